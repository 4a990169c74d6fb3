/**
 * Applies a split: parent and children change in one engine batch, which is durable before a child's first log record.
 */
import { RheaError, toLatin1 } from "@rhea/common";
import { CommandResult, MAX_SPLIT_CHILDREN, type Command, type RowPrefix } from "@rhea/proto";
import { descriptorToProto, type RegionDescriptor } from "../format/descriptor.js";
import {
  DATA,
  HISTORY,
  INTENTS,
  KEYSPACES,
  LOCKS,
  POLICIES,
  SEQUENCES,
  TXN_RECORDS,
  VERSIONS,
} from "../format/keys.js";
import type { RegionSessions } from "../sessions/region-sessions.js";
import { whyUnsplittable } from "./keyspace/unsplittable.js";
import { refused, type Outcome } from "./apply/outcome.js";
import type { EntryCommand } from "./apply/read-entry.js";
import { checkNoOverlap, checkSameKeys } from "./invariants.js";
import { dividePolicies } from "./policies/change-policies.js";
import { Region } from "./region.js";
import type { StoredRegion } from "./replicated-state.js";
import { copyRangeIntents } from "./transactions/split-range-intents.js";

/**
 * Where a split's child starts its log, on every replica: an empty peer, at 0, is always sent a snapshot. Each replica
 * creates the child on its own, so this index and its term must be the same in all versions.
 */
export const FIRST_INDEX = 5;
/** The term of that first index. */
export const FIRST_TERM = 5;
/** The log stores ids in 48 bits. */
const MAX_ID = 2 ** 48 - 1;
/** A row goes to the part that has its key. Rows that also concern other keys must be divided first. */
const DIVIDE_ROWS: Record<RowPrefix, typeof copyRangeIntents | undefined> = {
  [DATA]: undefined,
  [KEYSPACES]: undefined,
  [HISTORY]: undefined,
  [VERSIONS]: undefined,
  [POLICIES]: dividePolicies,
  [LOCKS]: undefined,
  [SEQUENCES]: undefined,
  [INTENTS]: copyRangeIntents,
  [TXN_RECORDS]: undefined,
};

/** The epoch has been checked. */
export function prepareSplit(parent: Region, { command, pending, featureLevel }: EntryCommand): Outcome {
  const parts = planSplit(parent, command);
  if (parts instanceof RheaError) return refused(pending, parts);
  const { context } = parent;
  checkSameKeys(parent.descriptor, [parts.parent, ...parts.children]);
  checkNoOverlap(context.ranges, parent.descriptor, [parent]);
  let children: Region[] = [];
  return {
    change: (state) => {
      const splitKeys = parts.children.map(({ start }) => start);
      for (const divide of Object.values(DIVIDE_ROWS)) divide?.(parent, state, splitKeys);
      parent.watchWaits.wakeAll();
      state.setDescriptor(parts.parent);
      const entry = { featureLevel, timestamp: state.time.timestamp };
      const sessions = state.sessions.split(parts.parent, parts.children, entry, (...dropped) =>
        context.largeResults.put(...dropped),
      );
      children = parts.children.flatMap(
        (descriptor, at) => makeChild(parent, descriptor, sessions[at] as RegionSessions) ?? [],
      );
      for (const { size } of [...children, parent]) size.inherit(parent.size, parts.children.length + 1);
      context.expiryIndexes.onSplit(parent.regionId, children);
      state.intents = parent.intents.slice(parts.parent);
      state.policies = parent.policies.slice(parts.parent);
      parent.intentWaits.wake();
    },
    respond: async () => {
      await context.overlay.flush();
      for (const child of children) context.startChild(child, parent.isLeader);
      parent.lockWaits.wakeAll();
      parent.reservations.wakeAll();
      const regions = [parts.parent, ...parts.children].map(descriptorToProto);
      pending?.sink.command(
        pending.id,
        CommandResult.encode({ applied: true, revision: parent.revision, regions }).finish(),
      );
      context.onChanged(parent);
    },
  };
}

/** Gives a child its records, with the next batch. Undefined: this store gets no peer of it. */
function makeChild(parent: Region, descriptor: RegionDescriptor, sessions: RegionSessions): Region | undefined {
  const { context } = parent;
  const own = descriptor.peers.find((peer) => peer.storeId === context.storeId);
  const stored: StoredRegion = {
    record: {
      descriptor,
      peerId: own?.peerId ?? 0,
      confState: childConfState(parent, descriptor),
      logStarted: false,
      awaitingSnapshot: false,
      recording: parent.changes.forChild(descriptor.regionId),
      fence: parent.fence && { generation: parent.fence.generation, mode: parent.fence.mode },
    },
    applied: { ...parent.applyState(), index: FIRST_INDEX, term: FIRST_TERM },
    sessions,
    intents: parent.intents.slice(descriptor),
    policies: parent.policies.slice(descriptor),
  };
  if (own === undefined || !context.mayCreateChild({ descriptor, peerId: own.peerId })) {
    // A peer of the child was here and is gone, or waits for its own snapshot: what is left of the range belongs to
    // nobody.
    context.retain(stored, `it split off from region ${parent.regionId} when its own peer here had ended`);
    context.onInvocationsMissed(descriptor);
    return undefined;
  }
  const child = new Region(context, stored);
  child.changedKeys.inherit(parent.changedKeys);
  context.ranges.add(child);
  child.markRecordDirty();
  context.overlay.markSplit(child.regionId, parent.regionId);
  return child;
}

/** All parts, or why the split is refused: the same on every replica. */
function planSplit(
  parent: Region,
  command: Command,
): { parent: RegionDescriptor; children: RegionDescriptor[] } | RheaError {
  const { descriptor } = parent;
  const refuse = (why: string): RheaError =>
    new RheaError("OPERATION_REFUSED", `region ${parent.regionId}: cannot split: ${why}`, {
      details: { regionId: parent.regionId },
    });
  const { split } = command;
  if (split === null) return refuse("the command has no parameters");
  const whole = whyUnsplittable(descriptor, parent.context.overlay);
  if (whole !== undefined) return refuse(whole);
  const wanted = [split, ...split.furtherChildren];
  if (wanted.length > MAX_SPLIT_CHILDREN) return refuse(`${wanted.length} children, ${MAX_SPLIT_CHILDREN} are allowed`);
  const keys = wanted.map(({ splitKey }) => toLatin1(splitKey));
  if (
    keys.some((key, i) => key <= (keys[i - 1] ?? descriptor.start) || (descriptor.end !== "" && key >= descriptor.end))
  )
    return refuse("the split keys must be inside the region's range, and ascend");
  if (parent.confState.votersOutgoing.length > 0)
    return refuse("its membership is changing; retry when that has finished");
  const [regionIds, peerIds] = [new Set([parent.regionId]), new Set<number>()];
  const isNew = (taken: Set<number>, id: number): boolean => id >= 1 && id <= MAX_ID && taken.size < taken.add(id).size;
  for (const { childRegionId, childPeerIds } of wanted) {
    if (childPeerIds.length !== descriptor.peers.length)
      return refuse(`it has ${descriptor.peers.length} peers, the command brings ${childPeerIds.length} peer ids`);
    if (!isNew(regionIds, childRegionId) || !childPeerIds.every((id) => isNew(peerIds, id)))
      return refuse(`there can be no new region ${childRegionId} with the peers ${childPeerIds.join(", ")}`);
  }
  const epoch = { confVer: descriptor.epoch.confVer, version: descriptor.epoch.version + 1 };
  return {
    parent: { ...descriptor, end: toLatin1(split.splitKey), epoch },
    children: wanted.map(({ splitKey, childRegionId, childPeerIds }, at) => ({
      regionId: childRegionId,
      start: toLatin1(splitKey),
      end: keys[at + 1] ?? descriptor.end,
      epoch,
      peers: descriptor.peers.map((peer, i) => ({ ...peer, peerId: childPeerIds[i] ?? 0 })),
    })),
  };
}

function childConfState(parent: Region, child: RegionDescriptor): Region["confState"] {
  const childOf = new Map(parent.descriptor.peers.map((peer, i) => [peer.peerId, child.peers[i]?.peerId ?? 0]));
  const translate = (peers: readonly number[]): number[] =>
    peers.map((peer) => childOf.get(peer) ?? 0).sort((a, b) => a - b);
  return {
    voters: translate(parent.confState.voters),
    learners: translate(parent.confState.learners),
    votersOutgoing: [],
    learnersNext: [],
    autoLeave: false,
  };
}
