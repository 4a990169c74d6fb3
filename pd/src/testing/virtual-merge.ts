/** Merges in the virtual cluster: both regions are bound first, and a moment later the stores finish the merge or take it back. */
import type { OperationStep } from "@rhea/proto";
import type { VirtualTime } from "@rhea/testkit";
import { borderOf, peerOnStore, type RegionPeer } from "../cluster/index.js";
import type { VirtualRegion } from "./virtual-region.js";

const MERGE_MS = 100;

/** What a merge needs of the virtual cluster. */
interface World {
  readonly time: VirtualTime;
  readonly regions: Map<number, VirtualRegion>;
  readonly stores: ReadonlyMap<number, { readonly held: Map<number, unknown> }>;
  readonly executed: Map<number, number>;
  report(region: VirtualRegion): void;
  works(region: VirtualRegion, peer: RegionPeer): boolean;
}

/** Begins a merge as the target's leader would, or says why not. Throws where PD has asked for what it never may. */
export function beginMerge(world: World, target: VirtualRegion, step: OperationStep) {
  const source = world.regions.get(step.source?.regionId ?? 0);
  if (source !== undefined && target.mergingWith === source.regionId) return null;
  const isAt = ({ confVer, version }: VirtualRegion, epoch?: OperationStep["epoch"]) =>
    epoch?.confVer === confVer && epoch.version === version;
  if (source === undefined || !isAt(source, step.source?.epoch) || !isAt(target, step.epoch))
    return { code: "EPOCH_NOT_MATCH", message: "a region has changed" };
  if (source.mergingWith || target.mergingWith) return { code: "CONF_CHANGE_BUSY", message: "another merge" };
  const isAligned =
    source.peers.length === target.peers.length &&
    source.peers.every(({ storeId, role }) => peerOnStore(target, storeId)?.role === role);
  if (!isAligned || borderOf(source, target) === undefined)
    throw new Error(`PD merges regions ${source.regionId} and ${target.regionId}, which do not stand together`);
  [source.mergingWith, target.mergingWith] = [target.regionId, source.regionId];
  world.executed.set(step.kind, (world.executed.get(step.kind) ?? 0) + 1);
  world.report(source);
  world.report(target);
  world.time.plan(MERGE_MS, () => endMerge(world, source, target));
  return null;
}

function endMerge(world: World, source: VirtualRegion, target: VirtualRegion): void {
  source.mergingWith = target.mergingWith = 0;
  if (![source, target].every((region) => region.peers.every((peer) => world.works(region, peer)))) {
    source.version++;
    world.report(source);
  } else {
    if (target.endKey !== "" && target.endKey === source.startKey) target.endKey = source.endKey;
    else target.startKey = source.startKey;
    target.version = Math.max(source.version, target.version) + 1;
    target.size += source.size;
    target.keys += source.keys;
    world.regions.delete(source.regionId);
    // Peers that had left the source learn of its end from the other stores.
    for (const store of world.stores.values()) store.held.delete(source.regionId);
  }
  world.report(target);
}
