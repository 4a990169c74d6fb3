/**
 * The built-in handlers of a region heartbeat, in order: validate, persist, region-cache, statistics, held-peers,
 * operations, checkers, answer.
 *
 * They run synchronously, so what `validate` has found still holds when the map is updated. `operations` precedes
 * `checkers` and `answer`, so that one report can end an operation, start the next and send its first step.
 */
import { InvariantError } from "@rhea/common";
import type { OperationStepInit, RegionStats } from "@rhea/proto";
import {
  describeRegion,
  peerById,
  regionFromProto,
  type Cluster,
  type RegionDescriptor,
  type RegionView,
} from "../cluster/index.js";
import type { OperationTable } from "../operations/index.js";
import type { HeartbeatHandler, RegionReport } from "./pipeline.js";

export interface HandlerDependencies {
  readonly cluster: Cluster;
  readonly operations: OperationTable;
  /** Queues a region to be persisted, and evicted ones to be deleted. */
  readonly saveRegion: (region: RegionDescriptor, evicted: readonly RegionView[]) => void;
  /** Asks the checkers about a region without an operation. */
  readonly check: (region: RegionView) => void;
  readonly sendStep: (storeId: number, step: OperationStepInit) => void;
  /** Tells a store that its peer is no member any more, with the region as the proof. */
  readonly sendDestroy: (storeId: number, region: RegionDescriptor, peerId: number) => void;
  /** Removes and returns the suspected orphan peers: those that a store has but the region did not list. */
  readonly takeOrphanPeers: (region: RegionView) => readonly { readonly storeId: number; readonly peerId: number }[];
}

export function builtInHandlers(dependencies: HandlerDependencies): readonly HeartbeatHandler[] {
  return [
    validate(dependencies),
    persist(dependencies),
    regionCache(dependencies),
    statistics(dependencies),
    orphanPeers(dependencies),
    operations(dependencies),
    checkers(dependencies),
    respond(dependencies),
  ];
}

/** Refuses reports that are malformed or older than what is stored. A stale leader that is no member is told so. */
function validate({ cluster, sendDestroy }: HandlerDependencies): HeartbeatHandler {
  return {
    name: "validate",
    isRequired: true,
    handle(report) {
      const { region, leader, term } = report.stats;
      if (region === null || leader === null || region.epoch === null) return "region, epoch or leader is missing";
      if (leader.storeId !== report.storeId) return `leader is on store ${leader.storeId}, not on the reporting one`;
      if (!region.peers.some((peer) => peer.peerId === leader.peerId))
        return `leader ${leader.peerId} is not a peer of the region`;
      const known = cluster.regions.get(region.regionId);
      const { confVer, version } = region.epoch;
      if (known?.confVer === confVer && known.version === version) {
        return term < known.term ? `term ${term} is older than ${known.term}` : undefined;
      }
      const descriptor = regionFromProto(region);
      if (descriptor.endKey !== "" && descriptor.startKey >= descriptor.endKey) return "the range is empty";
      const classification = cluster.regions.classify(descriptor);
      if (classification.kind === "stale") {
        const { by } = classification;
        if (by.regionId === region.regionId && peerById(by, leader.peerId) === undefined && by.confVer > confVer) {
          sendDestroy(report.storeId, by, leader.peerId);
        }
        return `epoch (${confVer},${version}) is older than region ${by.regionId} (${by.confVer},${by.version})`;
      }
      report.newer = descriptor;
      report.evicts = classification.kind === "newer" ? classification.evicts : [];
      return undefined;
    },
  };
}

/** Queues changes of range, epoch and peers; statistics are never persisted. */
function persist({ cluster, saveRegion }: HandlerDependencies): HeartbeatHandler {
  return {
    name: "persist",
    isRequired: true,
    handle({ newer, evicts }) {
      if (newer === undefined) return undefined;
      checkReplaces(cluster, newer, evicts);
      saveRegion(newer, evicts);
      return undefined;
    },
  };
}

/** Throws InvariantError if the region's epoch would fall, or it would overlap any but older regions that it evicts. */
function checkReplaces({ regions }: Cluster, region: RegionDescriptor, evicts: readonly RegionView[]): void {
  const own = regions.get(region.regionId);
  if (own !== undefined && (region.version < own.version || region.confVer < own.confVer))
    throw new InvariantError(`${describeRegion(own)} would become ${describeRegion(region)}`);
  const other = regions
    .scan(region.startKey, region.endKey, regions.size)
    .find((one) => one !== own && !(one.version < region.version && evicts.includes(one)));
  if (other !== undefined) throw new InvariantError(`${describeRegion(region)} would overlap ${describeRegion(other)}`);
}

/** Updates the region map, and tells stores to destroy the peers that have left. */
function regionCache({ cluster, sendDestroy }: HandlerDependencies): HeartbeatHandler {
  return {
    name: "region-cache",
    isRequired: true,
    handle(report) {
      const regionId = report.stats.region?.regionId ?? 0;
      const { newer } = report;
      if (newer !== undefined) {
        // `put` changes `known` in place, so its old peers and range must be read first.
        const known = cluster.regions.get(regionId);
        const before = known?.peers ?? [];
        for (const older of known === undefined ? report.evicts : [known])
          cluster.splitGroups.record(older, newer, report.nowMs);
        cluster.regions.put(newer);
        for (const peer of before) {
          if (peerById(newer, peer.peerId) === undefined) sendDestroy(peer.storeId, newer, peer.peerId);
        }
      }
      report.region = cluster.regions.get(regionId);
      return report.region === undefined ? `region ${regionId} is not in the map` : undefined;
    },
  };
}

/** Records the leader and its statistics. */
function statistics({ cluster }: HandlerDependencies): HeartbeatHandler {
  return {
    name: "statistics",
    isRequired: true,
    handle(report) {
      const { region, stats } = report;
      if (region === undefined) return undefined;
      // A former leader's last report may have a newer epoch than its successor's first: accept the epoch, but not the
      // leader.
      if (stats.term < region.term) return `term ${stats.term} is older than ${region.term}`;
      cluster.regions.report(region.regionId, reportFields(stats, report));
      cluster.regionLoad.record(region, cluster.settings.hotRegionLoad);
      return undefined;
    },
  };
}

const NO_PEERS: readonly number[] = [];

function reportFields(stats: RegionStats, { storeId, nowMs }: RegionReport) {
  const ids = stats.downPeers.flatMap(({ peer }) => (peer === null ? [] : [peer.peerId]));
  return {
    leaderPeerId: stats.leader?.peerId ?? 0,
    leaderStoreId: storeId,
    term: stats.term,
    downPeerIds: ids.length === 0 ? NO_PEERS : ids,
    pendingPeerIds: stats.pendingPeers.length === 0 ? NO_PEERS : stats.pendingPeers.map((peer) => peer.peerId),
    caughtUpPeerIds: caughtUp(stats),
    approximateSize: stats.approximateSize,
    approximateKeys: stats.approximateKeys,
    bytesWritten: stats.bytesWritten,
    bytesRead: stats.bytesRead,
    keysWritten: stats.keysWritten,
    keysRead: stats.keysRead,
    intervalMs: Math.max(0, stats.intervalEnd - stats.intervalStart), // the store's wall clock may step back
    mergingWith: stats.mergingWith,
    reportedAtMs: nowMs,
  };
}

function caughtUp(stats: RegionStats): readonly number[] {
  const ids: number[] = [];
  for (const { peerId, caughtUp } of stats.progress) if (caughtUp) ids.push(peerId);
  return ids.length === 0 ? NO_PEERS : ids;
}

/**
 * Tells stores to destroy orphan peers. The store listed the peer well before this report, and a leader reports a
 * membership change at once, so a newly added peer would be in the report.
 */
function orphanPeers({ takeOrphanPeers, sendDestroy, operations }: HandlerDependencies): HeartbeatHandler {
  return {
    name: "held-peers",
    handle({ region }) {
      if (region === undefined) return undefined;
      for (const { storeId, peerId } of takeOrphanPeers(region)) {
        const isBeingAdded = operations
          .of(region.regionId)
          ?.steps.some((step) => "peerId" in step && step.peerId === peerId && step.kind !== "removePeer");
        if (peerById(region, peerId) === undefined && isBeingAdded !== true) sendDestroy(storeId, region, peerId);
      }
      return undefined;
    },
  };
}

/** Advances the region's operation. */
function operations(dependencies: HandlerDependencies): HeartbeatHandler {
  return {
    name: "operations",
    handle({ region, stats, nowMs }) {
      if (region === undefined) return undefined;
      dependencies.operations.advance(region, nowMs);
      dependencies.operations.recordProgress(region.regionId, stats.progress, nowMs);
      return undefined;
    },
  };
}

/** Asks what the region needs. */
function checkers(dependencies: HandlerDependencies): HeartbeatHandler {
  return {
    name: "checkers",
    handle({ region }) {
      if (region !== undefined && dependencies.operations.of(region.regionId) === undefined) dependencies.check(region);
      return undefined;
    },
  };
}

/** Sends the leader the step that is due; it is repeated with every report until the report shows it done. */
function respond(dependencies: HandlerDependencies): HeartbeatHandler {
  return {
    name: "answer",
    handle({ region, nowMs }) {
      const stepRecipient = region === undefined ? undefined : dependencies.operations.stepRecipient(region.regionId);
      if (stepRecipient === undefined || stepRecipient.leaderStoreId === 0) return undefined;
      const step = dependencies.operations.command(stepRecipient, nowMs);
      if (step !== undefined) dependencies.sendStep(stepRecipient.leaderStoreId, step);
      return undefined;
    },
  };
}
