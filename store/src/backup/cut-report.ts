/** What a store reports about its replicas when a hold is released. */
import type { CutLeaderInit, CutReplicaInit } from "@rhea/proto";
import type { RaftHost } from "@rhea/raft";
import { descriptorToProto } from "../format/descriptor.js";
import type { Region } from "../region/region.js";
import type { PinnedRegion } from "./read-blocks.js";
import { isDrained, type WriteHold } from "./write-hold.js";

/** Leaves out replicas that wait for admission: their disk may be an older copy, which has forgotten a vote. */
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

export function reportLeader(region: Region, hold: WriteHold): CutLeaderInit {
  const { bond, revision } = region;
  return {
    region: descriptorToProto(region.descriptor),
    term: region.node?.term,
    drained: isDrained(region),
    unchanged: hold.isUnchanged(region),
    merge: bond && { targetId: bond.target.regionId, attempt: bond.attempt },
    revision,
    trackedFromRevision: region.changedKeys.history(revision).fromRevision,
    regionTimeMs: region.expiries.earliest === undefined ? 0 : hold.regionTimeMs(region),
    sequenceFloor: region.sequenceFloor,
    approximateBytes: Math.max(0, Math.round(region.load.approximateSize)),
  };
}
