/**
 * The steps of an operation on a region: their types, completion conditions, timeouts and protobuf conversions. Pure.
 */
import { fromLatin1, toLatin1 } from "@rhea/common";
import { StepKind, type OperationStep, type OperationStepInit } from "@rhea/proto";
import {
  isJoint,
  isVoter,
  peerById,
  regionFromProto,
  regionToProto,
  type RegionDescriptor,
  type RegionView,
} from "../cluster/index.js";

/**
 * A region that splits off. An empty key lets the store choose. A region id of 0 is filled in when the operation is
 * made; the peers, one for each member of the parent, whenever the step is sent.
 */
interface SplitChild {
  /** The name must end in `Key`, by which /debug/cluster recognizes and hides user keys. */
  readonly splitKey: string;
  readonly childRegionId: number;
  readonly childPeerIds: readonly number[];
}

/** As on the wire: the first child, then the others by ascending keys. */
type SplitStep = SplitChild & { readonly kind: "split"; readonly furtherChildren?: readonly SplitChild[] };

/**
 * One step. A peer id of 0 in a proposal stands for "the new peer on this store": it is filled in when the operation is
 * made.
 */
export type Step =
  /** Done when the peer is a member and has caught up with the leader. */
  | { readonly kind: "addLearner"; readonly storeId: number; readonly peerId: number }
  | { readonly kind: "promote"; readonly storeId: number; readonly peerId: number }
  | { readonly kind: "transferLeader"; readonly storeId: number; readonly peerId: number }
  | { readonly kind: "removePeer"; readonly storeId: number; readonly peerId: number }
  | SplitStep
  | MergeStep;

/**
 * The last step of a merge operation on the source region. It is sent to the target's leader, with both current epochs.
 */
export interface MergeStep {
  readonly kind: "merge";
  readonly source: RegionDescriptor;
  readonly target: Pick<RegionDescriptor, "regionId" | "confVer" | "version">;
}

/** A split at these ascending keys, or at as many of the store's choice if they are empty. */
export function splitStep([splitKey = "", ...further]: readonly string[]): Step {
  const child = (key: string) => ({ splitKey: key, childRegionId: 0, childPeerIds: [] });
  return { kind: "split", ...child(splitKey), furtherChildren: further.map(child) };
}

/** All regions that a step splits off. */
export function childrenOf(step: Step): readonly SplitChild[] {
  return step.kind === "split" ? [step, ...(step.furtherChildren ?? [])] : [];
}

/** The split with ids for each of its children, which are numbered from 0. */
export function withChildIds(step: SplitStep, idsOf: (at: number) => Partial<SplitChild>): Step {
  const furtherChildren = (step.furtherChildren ?? []).map((child, i) => ({ ...child, ...idsOf(i + 1) }));
  return { ...step, ...idsOf(0), furtherChildren };
}

/** Timeout of each step. For a peer that is catching up, it counts from its last progress. */
export const STEP_TIMEOUT_MS: Record<Step["kind"], number> = {
  addLearner: 600_000,
  promote: 60_000,
  transferLeader: 15_000,
  removePeer: 60_000,
  split: 60_000,
  merge: 60_000,
};

/** Whether the region shows that the step is done. `version`: the region's version when the operation was made. */
export function isStepDone(step: Step, region: RegionView, version: number): boolean {
  switch (step.kind) {
    case "addLearner": {
      const peer = peerById(region, step.peerId);
      if (peer === undefined) return false;
      return isVoter(peer) || hasCaughtUp(region, step.peerId);
    }
    case "promote": {
      const peer = peerById(region, step.peerId);
      return peer !== undefined && isVoter(peer) && !isJoint(region);
    }
    case "transferLeader":
      return region.leaderPeerId === step.peerId;
    case "removePeer":
      return peerById(region, step.peerId) === undefined;
    case "split":
      return region.splitVersion > version;
    case "merge":
      return false; // it shows in the target
  }
}

/**
 * Whether the region reflects the step's membership change, even if the step is not done yet. Each such change raises
 * confVer by 1.
 */
export function changedMembership(step: Step, region: RegionDescriptor): boolean {
  switch (step.kind) {
    case "addLearner":
      return peerById(region, step.peerId) !== undefined;
    case "promote": {
      const peer = peerById(region, step.peerId);
      return peer !== undefined && isVoter(peer);
    }
    case "removePeer":
      return peerById(region, step.peerId) === undefined;
    case "transferLeader":
    case "split":
    case "merge":
      return false;
  }
}

/** Whether the leader says that the peer is close behind it. */
export function hasCaughtUp(region: RegionView, peerId: number): boolean {
  return region.caughtUpPeerIds.includes(peerId) && !region.pendingPeerIds.includes(peerId);
}

const KINDS: Record<Step["kind"], StepKind> = {
  addLearner: StepKind.ADD_LEARNER,
  promote: StepKind.PROMOTE,
  transferLeader: StepKind.TRANSFER_LEADER,
  removePeer: StepKind.REMOVE_PEER,
  split: StepKind.SPLIT,
  merge: StepKind.MERGE,
};

/** Writes a step for the wire, with the epoch that the store must find. Role 0 is a voter, and 1 a learner. */
export function stepToProto(
  step: Step,
  at: { operationId: number; stepIndex: number; regionId: number; confVer: number; version: number },
): OperationStepInit {
  const head = {
    operationId: at.operationId,
    stepIndex: at.stepIndex,
    regionId: at.regionId,
    epoch: { confVer: at.confVer, version: at.version },
    kind: KINDS[step.kind],
  };
  switch (step.kind) {
    case "split":
      return {
        ...head,
        splitKey: fromLatin1(step.splitKey),
        childRegionId: step.childRegionId,
        childPeerIds: step.childPeerIds,
        furtherChildren: (step.furtherChildren ?? []).map((child) => ({
          ...child,
          splitKey: fromLatin1(child.splitKey),
        })),
      };
    case "merge": {
      const { regionId, confVer, version } = step.target;
      return { ...head, regionId, epoch: { confVer, version }, source: regionToProto(step.source) };
    }
    case "addLearner":
      return { ...head, peer: { peerId: step.peerId, storeId: step.storeId, role: 1 } };
    case "promote":
    case "transferLeader":
    case "removePeer":
      return { ...head, peer: { peerId: step.peerId, storeId: step.storeId, role: 0 } };
  }
}

/** Reads a persisted step; undefined for a kind that this version does not know. */
export function stepFromProto(step: OperationStep): Step | undefined {
  const kind = (Object.keys(KINDS) as Step["kind"][]).find((name) => KINDS[name] === step.kind);
  if (kind === undefined) return undefined;
  if (kind === "merge") {
    const { regionId, epoch, source } = step;
    if (source === null || epoch === null) return undefined;
    const { confVer, version } = epoch;
    return { kind, source: regionFromProto(source), target: { regionId, confVer, version } };
  }
  if (kind === "split")
    return { kind, ...childFromProto(step), furtherChildren: step.furtherChildren.map(childFromProto) };
  const { peer } = step;
  return { kind, storeId: peer?.storeId ?? 0, peerId: peer?.peerId ?? 0 };
}

function childFromProto({
  splitKey,
  childRegionId,
  childPeerIds,
}: OperationStep["furtherChildren"][number]): SplitChild {
  return { splitKey: toLatin1(splitKey), childRegionId, childPeerIds };
}

/** Says what the step does: `removePeer 14 on store 3`. */
export function describeStep(step: Step): string {
  return "peerId" in step ? `${step.kind} ${step.peerId} on store ${step.storeId}` : step.kind;
}
