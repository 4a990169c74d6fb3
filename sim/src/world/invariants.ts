/** Checks over all stores of a simulation: ranges, epochs, convergence. */
import type { Operation, ScanRegionsResponse } from "@rhea/client";
import { InvariantError } from "@rhea/common";
import type { Row } from "@rhea/etcd";
import { PeerRole, ROW_KINDS, keyspaceRange } from "@rhea/proto";
import { descriptorFromProto, differences, digestRegion, type RegionDescriptor, type RegionHandle } from "@rhea/store";
import { ROW } from "@rhea/etcd";
import type { SimStore } from "./sim-store.js";

const KEYSPACES = ROW_KINDS.keyspaces.prefix;

/** What is looked at of a store. */
export type SeenStore = Pick<SimStore, "node" | "storeId" | "engine">;

/** Voters and learners of each region. */
export interface ReplicaCounts {
  readonly replicas?: number;
  readonly learners?: number;
}

/**
 * Checks every live store: its regions do not overlap; regions with equal epochs are equal on all stores; no comparison
 * found replicas that differ. Throws InvariantError.
 */
export function checkRegionInvariants(stores: readonly SeenStore[]): void {
  const byEpoch = new Map<string, string>();
  for (const { storeId, engine } of stores) {
    if (engine === undefined) continue;
    if (engine.comparisons.counts.divergent > 0)
      throw new InvariantError(`store ${storeId}: a comparison found replicas that differ`);
    let end = "";
    let endedBy = 0;
    for (const region of engine.regions()) {
      if (region.state !== "live") continue;
      const { descriptor } = region;
      const start = descriptor.start;
      if (endedBy !== 0 && (end === "" || start < end)) {
        throw new InvariantError(
          `store ${storeId}: regions ${endedBy} and ${region.regionId} overlap at ${JSON.stringify(start)}`,
        );
      }
      end = descriptor.end;
      endedBy = region.regionId;
      const key = `${region.regionId}@${descriptor.epoch.confVer},${descriptor.epoch.version}`;
      const shape = `${start}..${end}:${descriptor.peers
        .map((peer) => `${peer.peerId}/${peer.storeId}/${peer.role}`)
        .toSorted()
        .join(",")}`;
      const known = byEpoch.get(key);
      if (known !== undefined && known !== shape)
        throw new InvariantError(`region ${key} is both ${known} and ${shape}`);
      byEpoch.set(key, shape);
    }
  }
}

/**
 * Whether all stores are up, every region is led and has all its replicas, and the regions tile the keyspace: empty if
 * so, else what is missing. "still": also whether all stores have applied what their leaders have, and none has a
 * replica left of a region that was merged away.
 */
export function isConverged(
  stores: readonly SeenStore[],
  how: "members" | "still" = "still",
  { replicas = 3, learners = 0 }: ReplicaCounts = {},
): string {
  const down = stores.find((store) => store.engine === undefined);
  if (down !== undefined) return `${down.node} is not up`;
  const led = leaders(stores);
  if (led.length === 0) return "no region has a leader";
  let reach = "";
  for (const [i, { descriptor }] of led.entries()) {
    if (descriptor.start !== reach || (i > 0 && reach === ""))
      return `led regions do not tile the keyspace at ${JSON.stringify(reach)}`;
    reach = descriptor.end;
  }
  if (reach !== "") return `no leader for keys from ${JSON.stringify(reach)} on`;
  for (const { regionId, descriptor, appliedIndex } of led) {
    const voters = descriptor.peers.filter(({ role }) => role === PeerRole.VOTER);
    if (voters.length !== replicas || descriptor.peers.length !== replicas + learners)
      return `region ${regionId} has ${descriptor.peers.length} peers, ${voters.length} of them voters`;
    for (const { storeId } of descriptor.peers) {
      const store = stores.find((one) => one.storeId === storeId);
      if (store === undefined) return `region ${regionId} has a peer on store ${storeId}, which is lost`;
      const region = store.engine?.region(regionId);
      if (region === undefined) return `region ${regionId}: ${store.node} has no peer`;
      if (region.state !== "live") return `region ${regionId}: peer on ${store.node} is ${region.state}`;
      if (how === "still" && region.appliedIndex !== appliedIndex)
        return `region ${regionId}: ${store.node} applied ${region.appliedIndex} of ${appliedIndex}`;
    }
  }
  return how === "still" ? findOrphan(stores, new Set(led.map(({ regionId }) => regionId))) : "";
}

function findOrphan(stores: readonly SeenStore[], regionIds: ReadonlySet<number>): string {
  for (const { node, engine } of stores) {
    const orphan = engine?.regions().find(({ regionId }) => !regionIds.has(regionId));
    if (orphan !== undefined) return `${node} still has a peer of region ${orphan.regionId}, which is ${orphan.state}`;
  }
  return "";
}

/** The leaders' handles in key order; of two that claim a region the newer. */
export function leaders(stores: readonly SeenStore[]): readonly RegionHandle[] {
  const found = new Map<number, RegionHandle>();
  for (const { engine } of stores)
    for (const region of engine?.regions() ?? [])
      if (region.isLeader && region.term >= (found.get(region.regionId)?.term ?? 0)) found.set(region.regionId, region);
  return [...found.values()].toSorted((a, b) => (a.descriptor.start < b.descriptor.start ? -1 : 1));
}

/** Whether PD's map is that of the stores, and PD has nothing more to do: empty if so, else what differs. */
export function compareWithPd(
  stores: readonly SeenStore[],
  { routes }: ScanRegionsResponse,
  operations: readonly Operation[],
): string {
  const [operation] = operations;
  if (operation !== undefined) return `operation ${operation.operationId} (${operation.kind}) runs`;
  const shape = ({ regionId, start, end, epoch, peers }: RegionDescriptor): string =>
    `${regionId}@${epoch.confVer},${epoch.version} ${start}..${end} on ${peers
      .map(({ peerId, storeId }) => `${peerId}/${storeId}`)
      .toSorted()
      .join()}`;
  const known = routes.map(({ region }) => (region === null ? "nothing" : shape(descriptorFromProto(region))));
  const real = leaders(stores).map(({ descriptor }) => shape(descriptor));
  const at = real.findIndex((each, i) => each !== known[i]);
  if (at >= 0 || known.length !== real.length) return `PD has ${known[at] ?? "less"}, the stores ${real[at] ?? "less"}`;
  return "";
}

/** The rows that a store has of a keyspace, whether or not a replica there owns them. */
export async function keyspaceRows({ engine }: SeenStore, name: string): Promise<Row[]> {
  const [anyRegion] = engine?.internals() ?? [];
  const { start, end } = keyspaceRange(name);
  const iterator = anyRegion?.context.overlay.iterate({ start: KEYSPACES + start, end: KEYSPACES + end });
  const rows = [];
  for (let slice = await iterator?.next(512); slice?.length; slice = await iterator?.next(512)) rows.push(...slice);
  await iterator?.close();
  return rows.filter(({ key }) => key !== KEYSPACES + start + ROW.formerRevision);
}

/**
 * Compares the whole replicated state of each region's peers, and throws InvariantError if it differs. Returns why they
 * cannot be compared yet, or "". Call when {@link isConverged} says so.
 */
export async function compareReplicas(stores: readonly SeenStore[]): Promise<string> {
  for (const { regionId, descriptor } of leaders(stores)) {
    // A removed peer that was cut off keeps its old state until PD tells it.
    const replicas = stores
      .flatMap(({ engine }) => engine?.internal(regionId) ?? [])
      .filter(({ peerId }) => descriptor.peers.some((peer) => peer.peerId === peerId));
    if (replicas.some(({ unfinished }) => unfinished !== undefined)) return `region ${regionId} is busy`;
    const [first, ...others] = await Promise.all(replicas.map(digestRegion));
    for (const other of others) {
      if (other.index !== first?.index) return `region ${regionId} is still applying`;
      const parts = differences(first, other).join(", ");
      if (parts !== "") throw new InvariantError(`region ${regionId}: ${parts} differ at index ${first.index}`);
    }
  }
  return "";
}
