/** Judges what a store says of itself against what PD knows: is it PD whose records are at fault? Pure. */
import type { StoreToPd } from "@rhea/proto";
import type { StoreIdentity } from "../cluster/index.js";

/** What PD knows when a store comes. */
export interface Knowledge {
  /** It has the record of a first region. */
  readonly isBootstrapped: boolean;
  /** Its records were rebuilt from what stores with data said: stores that were away then come later. */
  readonly wasRebuilt: boolean;
  /** The first id that was never given out. */
  readonly nextId: number;
  /** The uuid of the store that PD has under this id; undefined if it has none. */
  readonly knownUuid: string | undefined;
  /** Stores with a peer of some region, by PD's map. */
  readonly holders: number;
  /** Other stores that came with data and that PD never knew, since it leads. */
  readonly strangers: number;
}

/** `lost`: PD's records are gone or old. `stranger`: the store is not one of this cluster's, as far as PD can tell. */
export type Judgement = { readonly kind: "fine" } | { readonly kind: "lost" | "stranger"; readonly why: string };

const FINE: Judgement = { kind: "fine" };

/**
 * Judges a store that registers. Every store that ever held a region is in the records of a PD that gave it that region; one that is not shows that
 * they are not whole. But a single store of another cluster must not stop a PD that is well: where PD knows a cluster at work, as many strangers as
 * it has stores with regions have to come.
 */
export function judgeStore(store: StoreIdentity, hasHistory: boolean, knowledge: Knowledge): Judgement {
  const { isBootstrapped, wasRebuilt, nextId, knownUuid, holders, strangers } = knowledge;
  const who = `store ${store.storeId} (${store.name})`;
  const wasGivenOut = store.storeId < nextId;
  const isKnown = knownUuid === store.uuid;
  if (!isBootstrapped) {
    if (hasHistory) return { kind: "lost", why: `${who} holds data, and PD knows of no region` };
    return isKnown || wasGivenOut ? FINE : { kind: "lost", why: `${who} has an id that this PD never allocated` };
  }
  if (isKnown || !hasHistory) return FINE;
  if (wasRebuilt) return wasGivenOut ? FINE : { kind: "lost", why: `${who} holds data and has an id above all known` };
  const why = `${who} holds data, and PD has never known it`;
  return { kind: strangers + 1 >= holders ? "lost" : "stranger", why };
}

/**
 * Says what in a registered store's report PD cannot but know, and does not: a region or peer with an id above all that it has given out, or a peer on
 * a store that it never had. Peers without any state show nothing: whatever message comes first makes one. `isKnownStore` is true for every store where PD's records were rebuilt without all of them. Undefined: nothing.
 */
export function judgeReport(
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
