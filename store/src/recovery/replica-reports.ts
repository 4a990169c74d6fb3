/** Describes a store's replicas for the planner of a forced recovery. */
import type { ReplicaReportInit } from "@rhea/proto";
import type { GroupLog } from "@rhea/raft";
import type { StoreEngineCore } from "../engine/store-engine.js";
import { descriptorToProto } from "../format/descriptor.js";
import { partnerOf } from "../region/merge/rules.js";
import type { Region } from "../region/region.js";

const PAGE_BYTES = 1 << 20;

export function describeReplicas(engine: StoreEngineCore): ReplicaReportInit[] {
  const { log } = engine.recoveryParts();
  const regions = [...engine.internals()].filter(({ state }) => state !== "destroyed");
  const orphans = engine.faults().filter(({ regionId }) => engine.internal(regionId) === undefined);
  return [
    ...regions.map((region) => report(region, log.group(region.regionId))),
    // The planner reads epoch version 0 as an unknown range, rather than as all keys.
    ...orphans.map(({ regionId, peerId }) => ({ region: { regionId, epoch: {} }, peerId, isBroken: true })),
  ];
}

function report(region: Region, log: GroupLog | undefined): ReplicaReportInit {
  const { peerId, revision, mergeState, isFrozen, appliedIndex } = region;
  const known = { region: descriptorToProto(region.descriptor), peerId, revision, regionTimeMs: region.time.timestamp };
  if (region.fault !== undefined || log === undefined) return { ...known, isBroken: true };
  // A split starts its children only once the parent's record is durable. Until then the report would lack them.
  const isSplitting = !region.isRecordDurable;
  return {
    ...known,
    lastTerm: log.term(log.lastIndex),
    lastIndex: log.lastIndex,
    hasData: region.state === "live",
    isApplying: isSplitting || appliedIndex < Math.max(log.hardState.commit, log.pendingInstall?.index ?? 0),
    hasPendingConfChange: hasConfChangeAfter(log, appliedIndex),
    mergingWith: mergeState === undefined ? 0 : partnerOf(mergeState),
    isFrozen,
  };
}

function hasConfChangeAfter(log: GroupLog, applied: number): boolean {
  for (let next = Math.max(applied, log.truncatedIndex) + 1; next <= log.lastIndex;) {
    const entries = log.entries(next, log.lastIndex + 1, PAGE_BYTES);
    if (entries.some(({ type }) => type !== "normal")) return true;
    next += entries.length;
  }
  return false;
}
