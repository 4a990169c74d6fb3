/**
 * A store's report for a consistent cut (a cluster-wide consistent snapshot). The backup agent uses it to decide which
 * leaders' states are valid.
 *
 * The agent accepts a leader's state only if the leader has applied its whole log, has not changed since the hold, and
 * a quorum of voters reports no higher term. Call these functions synchronously with pinning the engine snapshot, so
 * that the report describes that snapshot.
 */
import { FenceMode, type CutLeaderInit, type CutReplicaInit } from "@rhea/proto";
import type { RaftHost } from "@rhea/raft";
import { descriptorToProto } from "../format/descriptor.js";
import type { Region } from "../region/region.js";
import type { PinnedRegion } from "./read-blocks.js";
import { isDrained, type WritePause } from "./write-pause.js";

/** Omits replicas that await the stale-disk check, because a rolled-back disk may have lost a vote. */
export function reportReplicas(regions: Iterable<Region>, host: RaftHost): CutReplicaInit[] {
  const waiting = new Set(host.waitingGroups().map(({ groupId }) => groupId));
  const replicas: CutReplicaInit[] = [];
  for (const { regionId, peerId, node, state, fault } of regions) {
    if (node === undefined || state === "destroyed" || fault !== undefined || waiting.has(regionId)) continue;
    replicas.push({ regionId, peerId, term: node.term });
  }
  return replicas;
}

export function pinRegion({ descriptor, revision, changedKeys }: Region): PinnedRegion {
  return { range: descriptor, revision, history: changedKeys.history(revision) };
}

export function reportLeader(region: Region, hold: WritePause): CutLeaderInit {
  const { mergeState, revision } = region;
  return {
    region: descriptorToProto(region.descriptor),
    term: region.node?.term,
    drained: isDrained(region),
    unchanged: hold.isUnchanged(region),
    merge: mergeState && { targetId: mergeState.target.regionId, attempt: mergeState.attempt },
    revision,
    trackedFromRevision: region.changedKeys.history(revision).fromRevision,
    regionTimeMs: region.expiries.earliest === undefined ? 0 : hold.regionTimeMs(region),
    sequenceFloor: region.sequenceFloor,
    approximateBytes: region.size.bytes,
    isMirror: region.fence?.mode === FenceMode.FENCE_MIRROR,
  };
}
