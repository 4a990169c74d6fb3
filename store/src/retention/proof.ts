/**
 * Decides from other stores' reports whether a peer was removed, and whether its range is safely replicated elsewhere.
 * Reports contain only applied memberships, and a missing report proves nothing. Pure.
 */
import { subtractRanges, type KeyRange } from "@rhea/common";
import { PeerRole } from "@rhea/proto";
import { FORCED_CONF_VERSIONS, type RegionDescriptor } from "../format/descriptor.js";

/**
 * Regions that stores hold live, by store. Callers must leave out replicas that are damaged or await the stale-disk
 * check, because each one listed counts towards a quorum.
 */
export type RegionsByStore = ReadonlyMap<number, readonly RegionDescriptor[]>;

/**
 * The newest membership of a region that a majority of its own voters holds; undefined where the responses prove none.
 * `withRange`: all of them hold its whole range too, and none has split since.
 */
export function heldMembership(
  regionId: number,
  regionsByStore: RegionsByStore,
  { withRange = false }: { readonly withRange?: boolean } = {},
): RegionDescriptor | undefined {
  const reported = new Map<number, RegionDescriptor>();
  for (const [storeId, regions] of regionsByStore) {
    const region = regions.find((held) => held.regionId === regionId);
    if (region?.peers.some((peer) => peer.storeId === storeId) === true) reported.set(storeId, region);
  }
  const newestFirst = [...reported.values()].sort(
    (a, b) => b.epoch.confVer - a.epoch.confVer || b.epoch.version - a.epoch.version,
  );
  return newestFirst.find((candidate) => {
    const { confVer, version } = candidate.epoch;
    const isHolder = (held: RegionDescriptor): boolean =>
      held.epoch.confVer >= confVer &&
      (!withRange || (held.epoch.version <= version && subtractRanges(candidate, [held]).length === 0));
    const holders = new Set([...reported].flatMap(([storeId, region]) => (isHolder(region) ? [storeId] : [])));
    return voterSets(candidate).every(
      (stores) => stores.filter((storeId) => holders.has(storeId)).length > stores.length / 2,
    );
  });
}

/** The stores of a region's voters; of the old and the new ones while the membership changes jointly. */
function voterSets({ peers }: RegionDescriptor): number[][] {
  const storesOf = (...roles: PeerRole[]): number[] =>
    peers.flatMap(({ role, storeId }) => (roles.includes(role) ? [storeId] : []));
  return [storesOf(PeerRole.VOTER, PeerRole.INCOMING_VOTER), storesOf(PeerRole.VOTER, PeerRole.DEMOTING_VOTER)];
}

/** What a quorum says of a peer: by which membership it is a member or was removed. */
export type Membership =
  | { readonly kind: "removed" | "member"; readonly by: RegionDescriptor }
  | { readonly kind: "unknown" };

/** Whether a quorum reports the peer as removed. `confVer` is that of a membership that included the peer, or lower. */
export function removalOf(
  peer: { readonly regionId: number; readonly peerId: number; readonly confVer: number },
  regionsByStore: RegionsByStore,
): Membership {
  const by = heldMembership(peer.regionId, regionsByStore);
  if (by === undefined) return { kind: "unknown" };
  if (by.peers.some(({ peerId }) => peerId === peer.peerId)) return { kind: "member", by };
  return by.epoch.confVer > peer.confVer ? { kind: "removed", by } : { kind: "unknown" };
}

/**
 * Whether quorums hold all keys of a former region, in the region itself or in successors from splits and merges, which
 * have a higher version. A membership that was reset by force since then is no proof, because it may lack acknowledged
 * writes.
 */
export function isHeldBySuccessors(former: RegionDescriptor, regionsByStore: RegionsByStore): boolean {
  const ids = new Set([...regionsByStore.values()].flatMap((regions) => regions.map(({ regionId }) => regionId)));
  const successors: KeyRange[] = [...ids].flatMap((regionId) => {
    const held = heldMembership(regionId, regionsByStore, { withRange: true });
    const isLater =
      held !== undefined &&
      held.epoch.confVer < former.epoch.confVer + FORCED_CONF_VERSIONS &&
      (regionId === former.regionId
        ? held.epoch.version >= former.epoch.version && held.epoch.confVer >= former.epoch.confVer
        : held.epoch.version > former.epoch.version);
    return isLater ? [held] : [];
  });
  return subtractRanges(former, successors).length === 0;
}
