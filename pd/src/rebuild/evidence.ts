/**
 * Detects that PD's metadata is lost or rolled back, by comparing it with what stores report. Pure.
 *
 * PD persists its id window and a store's record before either is used. With intact metadata, it therefore never sees
 * an id from `nextId` on, or data on a store of its cluster that it does not know.
 */
import type { StoreToPd } from "@rhea/proto";
import type { StoreIdentity } from "../cluster/index.js";

/** PD's state when a store registers. */
export interface PdState {
  /** It has the record of a first region. */
  readonly isBootstrapped: boolean;
  /**
   * Its metadata was rebuilt from the reports of stores with data: stores that were unreachable then register later.
   */
  readonly wasRebuilt: boolean;
  /** The first id that was never allocated. */
  readonly nextId: number;
  /** The uuid of the store that PD has under this id; undefined if it has none. */
  readonly knownUuid: string | undefined;
  /** Stores with a peer of some region, by PD's map. */
  readonly storesWithPeers: number;
  /** Other unknown stores with data that have tried to register with this leader. */
  readonly foreignStores: number;
}

/** `lost`: PD's metadata is missing or stale. `foreign`: the store seems to belong to another cluster. */
export type Classification = { readonly kind: "fine" } | { readonly kind: "lost" | "foreign"; readonly why: string };

const FINE: Classification = { kind: "fine" };

/**
 * Classifies a registering store. An unknown store that has held a region shows that PD's metadata is incomplete. But
 * one store of another cluster must not stop a healthy PD, so a bootstrapped PD needs as many unknown stores as it has
 * stores with regions.
 */
export function classifyStore(store: StoreIdentity, hasHistory: boolean, state: PdState): Classification {
  const { isBootstrapped, wasRebuilt, nextId, knownUuid, storesWithPeers, foreignStores } = state;
  const who = `store ${store.storeId} (${store.name})`;
  const wasAllocated = store.storeId < nextId;
  const isKnown = knownUuid === store.uuid;
  if (!isBootstrapped) {
    if (hasHistory) return { kind: "lost", why: `${who} holds data, and PD knows of no region` };
    return isKnown || wasAllocated ? FINE : { kind: "lost", why: `${who} has an id that this PD never allocated` };
  }
  if (isKnown || !hasHistory) return FINE;
  if (wasRebuilt) return wasAllocated ? FINE : { kind: "lost", why: `${who} holds data and has an id above all known` };
  const why = `${who} holds data, and PD has never known it`;
  return { kind: foreignStores + 1 >= storesWithPeers ? "lost" : "foreign", why };
}

/**
 * Returns evidence of lost metadata in a heartbeat, if any: a region or peer id that PD never allocated, or a peer on
 * an unknown store. Uninitialized peers are ignored, because any raft message creates one. After a rebuild,
 * `isKnownStore` is always true.
 */
export function findLossEvidence(
  storeId: number,
  { heldPeers, regions }: Pick<StoreToPd, "heldPeers" | "regions">,
  nextId: number,
  isKnownStore: (storeId: number) => boolean,
): string | undefined {
  const show = (verb: string, regionId: number, peerId: number): string =>
    `store ${storeId} ${verb} peer ${peerId} of region ${regionId}, and PD has allocated no id from ${nextId} on`;
  for (const { regionId, peerId, confVer } of heldPeers)
    if (confVer > 0 && (regionId >= nextId || peerId >= nextId)) return show("holds", regionId, peerId);
  for (const { region } of regions)
    for (const peer of region?.peers ?? []) {
      const regionId = region?.regionId ?? 0;
      if (peer.peerId >= nextId || regionId >= nextId) return show("reports", regionId, peer.peerId);
      if (!isKnownStore(peer.storeId))
        return `store ${storeId} reports a peer of region ${regionId} on store ${peer.storeId}, and PD has never known that store`;
    }
  return undefined;
}
