/** Plans an AddOperation request: returns a proposal, finds it already done, or refuses it with the reason. Pure. */
import { RheaError } from "@rhea/common";
import {
  describeRegion,
  isInKeyspaceRange,
  isolationRefusal,
  isVoter,
  keyspaceOf,
  peerById,
  peerOnStore,
  surplusLearners,
  votersOf,
  type ClusterView,
  type RegionPeer,
  type RegionView,
} from "../cluster/index.js";
import {
  childrenOf,
  leaderRefusal,
  mergeOf,
  PRIORITY,
  checkLiveMajority,
  checkRemovalQuorum,
  REQUESTED_KINDS,
  splitStep,
  type OperationKind,
  type Proposal,
  type Step,
} from "../operations/index.js";
import type { ScheduleContext } from "./context.js";
import { keyspacePlacement } from "./keyspace-loads.js";
import { planRequestedMerge } from "./merge-plan.js";
import {
  addPeerSteps,
  addVoterSteps,
  planMove,
  planReplacement,
  removePeerStep,
  usableLearner,
  withRemoval,
} from "./move-steps.js";
import { changePin, pinChanges, type PinChange } from "./pin-changes.js";
import { chooseStore, placementRefusal, isRefusedBriefly } from "./placement.js";

/** The maximum number of pinned ranges per store. They share one record, and each key may be 4 KiB long. */
const MAX_PINNED_RANGES = 100;
const RETRY_AFTER_MS = 1_000;

/** A request; 0 and "" mean absent. */
export interface OperationRequest {
  readonly kind: OperationKind;
  readonly regionId: number;
  readonly storeId: number;
  readonly fromStoreId: number;
  readonly peerId: number;
  readonly splitKey: string;
  /** With `splitKey`, in any order. */
  readonly furtherSplitKeys?: readonly string[];
  /** For a merge: the neighbour that stays. */
  readonly targetRegionId?: number;
  readonly origin: "operator" | "user";
  readonly reason: string;
}

export type RequestOutcome =
  | { readonly kind: "propose"; readonly proposal: Proposal }
  /** No operation is needed. The caller only has to apply `pins`. */
  | { readonly kind: "done"; readonly rationale: string; readonly pins?: readonly PinChange[] };

/** Throws OPERATION_REFUSED, NOT_FOUND, INVALID_ARGUMENT or KEY_NOT_IN_REGION. */
export function planRequest(request: OperationRequest, context: ScheduleContext): RequestOutcome {
  const region = context.view.regions.get(request.regionId);
  if (region === undefined) {
    const successor = context.view.regions.history.mergedInto(request.regionId);
    if (request.kind === "merge" && successor !== undefined && [0, successor].includes(request.targetRegionId ?? 0))
      return { kind: "done", rationale: `it was merged into region ${successor}` };
    throw unknownRegion(request.regionId, context.view);
  }
  const outcome = planKind(request, region, context);
  const changes = outcome.kind === "done" ? (outcome.pins ?? []) : pinChanges(outcome.proposal, context.view);
  for (const { storeId, ranges } of changes) {
    if (ranges.length <= Math.max(MAX_PINNED_RANGES, context.view.pins.of(storeId).length)) continue;
    const counted = `store ${storeId} would have pinned learners in ${ranges.length} separate key ranges, ${MAX_PINNED_RANGES} allowed`;
    refuse(region, `${counted}: go on next to a range that it has, or use the setting learners`);
  }
  return outcome;
}

/** The error for an id that PD has no region of. */
export function unknownRegion(regionId: number, { regions }: ClusterView): RheaError {
  const successor = regions.history.mergedInto(regionId);
  const what =
    successor === undefined ? "is unknown to PD: see rheactl regions" : `was merged into region ${successor}`;
  return new RheaError("NOT_FOUND", `region ${regionId} ${what}`, { details: { regionId } });
}

function planKind(request: OperationRequest, region: RegionView, context: ScheduleContext): RequestOutcome {
  switch (request.kind) {
    case "add-peer":
      return planAdd(request, region, context);
    case "add-learner":
      return planAddLearner(request, region, context);
    case "remove-peer":
      return planRemove(request, region, context);
    case "replace-peer":
      return planReplace(request, region, context);
    case "transfer-leader":
      return planTransfer(request, region, context);
    case "split":
      return planSplit(request, region, context);
    case "merge":
      return planMerge(request, region, context);
    default:
      throw new RheaError(
        "INVALID_ARGUMENT",
        `operation kind ${request.kind} cannot be requested: use one of ${REQUESTED_KINDS.join(", ")}`,
      );
  }
}

function propose(request: OperationRequest, steps: readonly Step[], rationale: string): RequestOutcome {
  const { regionId, kind, origin } = request;
  const reason = request.reason === "" ? rationale : `${request.reason}: ${rationale}`;
  return { kind: "propose", proposal: { regionId, kind, steps, origin, priority: PRIORITY.requested, reason } };
}

/** `isTransient`: the refusal ends by itself. A voter that is catching up, as after an election, is not live yet. */
function refuse(region: RegionView, why: string, isTransient = false): never {
  throw new RheaError("OPERATION_REFUSED", `${describeRegion(region)}: ${why}`, {
    details: { regionId: region.regionId, ...(isTransient && { retryAfterMs: RETRY_AFTER_MS }) },
  });
}

function planAdd(request: OperationRequest, region: RegionView, context: ScheduleContext): RequestOutcome {
  if (request.storeId === 0) {
    const learner = usableLearner(region, context);
    if (learner !== undefined)
      return propose(
        request,
        addVoterSteps(learner.storeId, learner.peerId),
        `learner ${learner.peerId} becomes a voter`,
      );
    const placement = chooseStore(region, [], context);
    if (placement.kind === "none") refuse(region, placement.reason, placement.isTransient);
    return propose(request, addVoterSteps(placement.store.storeId), `adding a peer on ${placement.rationale}`);
  }
  return proposeOn(request, region, undefined, `adding a peer on store ${request.storeId}`, context);
}

/** A learner that is there already is only pinned. */
function planAddLearner(request: OperationRequest, region: RegionView, context: ScheduleContext): RequestOutcome {
  const { storeId } = request;
  const { pins } = context.view;
  if (storeId === 0)
    throw new RheaError("INVALID_ARGUMENT", "add-learner needs storeId: the store that gets the learner");
  const steps = learnerSteps(region, storeId, context);
  if (peerOnStore(region, storeId) !== undefined && pins.has(storeId, region))
    return { kind: "done", rationale: `store ${storeId} has a pinned learner of the region` };
  requireLiveMajority(region, context);
  return propose(request, steps, `pinning a learner on store ${storeId}`);
}

function learnerSteps(region: RegionView, storeId: number, context: ScheduleContext): readonly Step[] {
  const present = peerOnStore(region, storeId);
  if (present === undefined) requireCapacity(region, storeId, context);
  else if (isVoter(present))
    refuse(
      region,
      `store ${storeId} has voter ${present.peerId}, and a voter never becomes a learner: choose another store`,
    );
  return addPeerSteps("learner", storeId, present?.peerId);
}

function requireCapacity(region: RegionView, storeId: number, context: ScheduleContext): void {
  const store = context.view.stores.get(storeId);
  if (store === undefined) throw new RheaError("NOT_FOUND", `store ${storeId} is unknown to PD`);
  const refusal = placementRefusal(store, context) ?? keyspacePlacement(region, context).refusal(storeId);
  if (refusal !== undefined)
    refuse(region, `store ${storeId} can take no peer: ${refusal}`, isRefusedBriefly(store, context));
}

/**
 * The outcome when the peers already match the request. It also unpins the store, or a checker would add a learner
 * there again.
 */
function doneWithoutPin(
  { regionId }: RegionView,
  storeId: number,
  rationale: string,
  { view }: ScheduleContext,
): RequestOutcome {
  return { kind: "done", rationale, pins: changePin(regionId, storeId, false, view) };
}

/** Adds a voter on the named store, in place of `leaving` if that is given. */
function proposeOn(
  request: OperationRequest,
  region: RegionView,
  leaving: RegionPeer | undefined,
  rationale: string,
  context: ScheduleContext,
): RequestOutcome {
  const present = peerOnStore(region, request.storeId);
  if (present !== undefined && isVoter(present)) {
    if (leaving === undefined)
      return doneWithoutPin(
        region,
        present.storeId,
        `store ${present.storeId} has voter ${present.peerId} of the region`,
        context,
      );
    return propose(request, [removePeerStep(leaving)], rationale);
  }
  const leavingIds = leaving === undefined ? [] : [leaving.peerId];
  const violation = isolationRefusal(region, request.storeId, leavingIds, context.view);
  if (violation !== undefined) refuse(region, `store ${request.storeId} is ${violation}`);
  if (present === undefined) requireCapacity(region, request.storeId, context);
  const added = addVoterSteps(request.storeId, present?.peerId);
  return propose(request, leaving === undefined ? added : withRemoval(added, leaving, context), rationale);
}

function planRemove(request: OperationRequest, region: RegionView, context: ScheduleContext): RequestOutcome {
  const peer = request.peerId !== 0 ? peerById(region, request.peerId) : peerOnStore(region, request.storeId);
  if (peer === undefined)
    return doneWithoutPin(region, request.peerId === 0 ? request.storeId : 0, "the region has no such peer", context);
  if (isVoter(peer) && votersOf(region).length === 1) refuse(region, `peer ${peer.peerId} is its only voter`);
  const quorum = checkRemovalQuorum(region, peer.peerId, context.view, context.nowMs);
  if (!quorum.isSafe) refuse(region, quorum.reason, true);
  return propose(
    request,
    [removePeerStep(peer)],
    `removing peer ${peer.peerId} from store ${peer.storeId}, ${quorum.rationale}`,
  );
}

function planReplace(request: OperationRequest, region: RegionView, context: ScheduleContext): RequestOutcome {
  const { fromStoreId, storeId } = request;
  if (fromStoreId === 0)
    throw new RheaError("INVALID_ARGUMENT", "replace-peer needs fromStoreId: the store whose peer is replaced");
  if (storeId === fromStoreId)
    throw new RheaError("INVALID_ARGUMENT", `replace-peer: store ${storeId} is both source and target`);
  const leaving = peerOnStore(region, fromStoreId);
  if (leaving === undefined) return { kind: "done", rationale: `store ${fromStoreId} has no peer of the region` };
  requireLiveMajority(region, context);
  const rationale = `replacing peer ${leaving.peerId} of store ${fromStoreId}`;
  const isReadReplica =
    !isVoter(leaving) && (context.view.pins.has(fromStoreId, region) || surplusLearners(region, context.view) <= 0);
  if (isReadReplica && storeId !== 0) {
    const steps = [...learnerSteps(region, storeId, context), removePeerStep(leaving)];
    return propose(request, steps, `${rationale} with a learner on store ${storeId}`);
  }
  const hasSurplus =
    votersOf(region).length > context.view.settings.replicas ||
    (!isVoter(leaving) && votersOf(region).length >= context.view.settings.replicas);
  const present = storeId === 0 ? undefined : peerOnStore(region, storeId);
  if (!hasSurplus && present !== undefined && isVoter(present)) {
    refuse(region, `store ${storeId} has voter ${present.peerId} already, so the region would lose a voter`);
  }
  if (storeId !== 0 && !hasSurplus)
    return proposeOn(request, region, leaving, `${rationale} with one on store ${storeId}`, context);
  // A learner that goes while voters are missing is not just removed: a voter elsewhere takes its place.
  const plan =
    isVoter(leaving) || hasSurplus || isReadReplica
      ? planReplacement(region, leaving, context)
      : planMove(region, leaving, context);
  if (plan.kind === "none") refuse(region, plan.reason, plan.isTransient);
  return propose(request, plan.steps, `${rationale}: ${plan.rationale}`);
}

/** Without a live majority nothing can be committed: the request could only hang. */
function requireLiveMajority(region: RegionView, context: ScheduleContext): void {
  const quorum = checkLiveMajority(region, context.view, context.nowMs);
  if (!quorum.isSafe) refuse(region, quorum.reason, true);
}

function planTransfer(request: OperationRequest, region: RegionView, context: ScheduleContext): RequestOutcome {
  const peer = request.peerId !== 0 ? peerById(region, request.peerId) : peerOnStore(region, request.storeId);
  if (peer === undefined) refuse(region, `store ${request.storeId} has no peer of it`);
  if (peer.peerId === region.leaderPeerId) return { kind: "done", rationale: `peer ${peer.peerId} leads the region` };
  const refusal = leaderRefusal(region, peer, context.view, context.nowMs);
  if (refusal !== undefined) refuse(region, `cannot lead: ${refusal}`);
  const step: Step = { kind: "transferLeader", storeId: peer.storeId, peerId: peer.peerId };
  return propose(request, [step], `leadership goes to peer ${peer.peerId} on store ${peer.storeId}`);
}

const splitKeysOf = ({ splitKey, furtherSplitKeys = [] }: OperationRequest): string[] =>
  [...new Set([splitKey, ...furtherSplitKeys])].sort();

function planSplit(request: OperationRequest, region: RegionView, { view }: ScheduleContext): RequestOutcome {
  const keyspace = keyspaceOf(region);
  if (keyspace !== undefined) refuse(region, `it belongs to keyspace ${keyspace}, and a keyspace is never split`);
  if (request.splitKey === "") return propose(request, [splitStep([])], "splitting near the middle");
  // After a split, the parent may be reported before its children.
  const keys = splitKeysOf(request).filter((key) => region.endKey !== key && view.regions.find(key)?.startKey !== key);
  if (keys.length === 0) return { kind: "done", rationale: "a region starts at this key" };
  if (keys.some((key) => key <= region.startKey || (region.endKey !== "" && key > region.endKey))) {
    const message = `${describeRegion(region)} does not hold the split key: choose a key in it, or name no region in rheactl split`;
    throw new RheaError("KEY_NOT_IN_REGION", message, { details: { regionId: region.regionId } });
  }
  if (keys.some(isInKeyspaceRange))
    refuse(
      region,
      "keys that begin with \\xff\\xffetcd/ are where keyspaces lie, and only PD splits there: choose another key",
    );
  return propose(
    request,
    [splitStep(keys)],
    `splitting at ${keys.length === 1 ? "the given key" : `${keys.length} given keys`}`,
  );
}

function planMerge(request: OperationRequest, region: RegionView, context: ScheduleContext): RequestOutcome {
  const { targetRegionId = 0 } = request;
  const target = context.view.regions.get(targetRegionId);
  if (target === undefined && targetRegionId !== 0) throw unknownRegion(targetRegionId, context.view);
  const plan = planRequestedMerge(region, target, context);
  if (plan.kind === "none") refuse(region, plan.reason);
  return propose(request, plan.steps, plan.rationale);
}

/** Whether an operation, running or finished, covers a retried request. The caller must match their regions. */
export function isSameRequest(request: OperationRequest, running: Proposal): boolean {
  if (running.kind !== request.kind) return false;
  const touches = (kind: Step["kind"], storeId: number) =>
    running.steps.some((step) => step.kind === kind && "storeId" in step && step.storeId === storeId);
  const concernsPeer = (kind: Step["kind"]) =>
    request.peerId === 0
      ? touches(kind, request.storeId)
      : running.steps.some((step) => step.kind === kind && "peerId" in step && step.peerId === request.peerId);
  switch (request.kind) {
    case "add-peer":
    case "add-learner":
      return request.storeId === 0 || touches("addLearner", request.storeId);
    case "remove-peer":
      return concernsPeer("removePeer");
    case "replace-peer":
      return (
        touches("removePeer", request.fromStoreId) && (request.storeId === 0 || touches("addLearner", request.storeId))
      );
    case "transfer-leader":
      return concernsPeer("transferLeader");
    case "split":
      return splitKeysOf(request).every((key) => running.steps.flatMap(childrenOf).some((c) => c.splitKey === key));
    case "merge":
      return (
        running.regionId === request.regionId &&
        [0, mergeOf(running)?.target.regionId].includes(request.targetRegionId ?? 0)
      );
    default:
      return false;
  }
}
