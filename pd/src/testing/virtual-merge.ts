/**
 * Simulates a merge for PD's tests: both regions enter the merging state, and a moment later the merge commits or rolls
 * back.
 */
import type { OperationStep } from "@rhea/proto";
import type { VirtualTime } from "@rhea/testkit";
import { sharedBoundary, peerOnStore, type RegionPeer } from "../cluster/index.js";
import type { VirtualRegion } from "./virtual-region.js";

const MERGE_MS = 100;

/** What a merge needs of the virtual cluster. */
interface Simulation {
  readonly time: VirtualTime;
  readonly regions: Map<number, VirtualRegion>;
  readonly stores: ReadonlyMap<number, { readonly held: Map<number, unknown> }>;
  readonly executed: Map<number, number>;
  report(region: VirtualRegion): void;
  works(region: VirtualRegion, peer: RegionPeer): boolean;
}

/** Begins a merge as the target's leader would, or says why not. Throws where PD has asked for what it never may. */
export function beginMerge(sim: Simulation, target: VirtualRegion, step: OperationStep) {
  const source = sim.regions.get(step.source?.regionId ?? 0);
  if (source !== undefined && target.mergingWith === source.regionId) return null;
  const isAt = ({ confVer, version }: VirtualRegion, epoch?: OperationStep["epoch"]) =>
    epoch?.confVer === confVer && epoch.version === version;
  if (source === undefined || !isAt(source, step.source?.epoch) || !isAt(target, step.epoch))
    return { code: "EPOCH_NOT_MATCH", message: "a region has changed" };
  if (source.mergingWith || target.mergingWith) return { code: "CONF_CHANGE_BUSY", message: "another merge" };
  const isAligned =
    source.peers.length === target.peers.length &&
    source.peers.every(({ storeId, role }) => peerOnStore(target, storeId)?.role === role);
  if (!isAligned || sharedBoundary(source, target) === undefined)
    throw new Error(`PD merges regions ${source.regionId} and ${target.regionId}, which do not stand together`);
  [source.mergingWith, target.mergingWith] = [target.regionId, source.regionId];
  sim.executed.set(step.kind, (sim.executed.get(step.kind) ?? 0) + 1);
  sim.report(source);
  sim.report(target);
  sim.time.plan(MERGE_MS, () => endMerge(sim, source, target));
  return null;
}

function endMerge(sim: Simulation, source: VirtualRegion, target: VirtualRegion): void {
  source.mergingWith = target.mergingWith = 0;
  if (![source, target].every((region) => region.peers.every((peer) => sim.works(region, peer)))) {
    source.version++;
    sim.report(source);
  } else {
    if (target.endKey !== "" && target.endKey === source.startKey) target.endKey = source.endKey;
    else target.startKey = source.startKey;
    target.version = Math.max(source.version, target.version) + 1;
    target.size += source.size;
    target.keys += source.keys;
    sim.regions.delete(source.regionId);
    // Peers that had left the source learn of its end from the other stores.
    for (const store of sim.stores.values()) store.held.delete(source.regionId);
  }
  sim.report(target);
}
