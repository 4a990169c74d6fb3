/**
 * An epoch counts only in the location where it began. One from elsewhere is taken for an improvised drill, and must
 * not fence a primary (docs/internals/standby.md).
 */
import { listHeads } from "../repository/chain.js";
import type { Repository } from "../repository/restore-point.js";
import { currentEpoch, type Epoch, type SiteRecord } from "../repository/sites.js";

const isSame = (a: Epoch, b: Epoch): boolean =>
  a.epoch === b.epoch && a.clusterId === b.clusterId && a.sinceMs === b.sinceMs;

const predecessorOf = ({ epochs, groupId }: SiteRecord): number => epochs.at(-2)?.clusterId ?? groupId;

/**
 * Whether publishing `own` would bring its current epoch into a location where the group is at an earlier one, or
 * another of the same number. `sites` are the group's records there.
 */
export async function bringsForeignEpoch(
  repository: Repository,
  own: SiteRecord,
  sites: readonly SiteRecord[],
): Promise<boolean> {
  const current = currentEpoch(own);
  if (current.epoch === 1 || sites.some(({ epochs }) => epochs.some((each) => isSame(each, current)))) return false;
  if (sites.some((each) => currentEpoch(each).epoch > current.epoch)) return false;
  // Between the commit of a switchover and its publication.
  if (current.handover !== undefined && predecessorOf(own) === own.clusterId) return false;
  if (own.isUnannounced === true && own.wantsPrimary && own.location === repository.store.location) return false;
  return hasOtherMembers(repository, own, sites);
}

/** Whether another member of the group has used the location. An unmounted directory, for example, has none. */
export async function hasOtherMembers(
  { store }: Repository,
  own: SiteRecord,
  sites: readonly SiteRecord[],
): Promise<boolean> {
  if (sites.some(({ clusterId }) => clusterId !== own.clusterId)) return true;
  return (await listHeads(store, `${predecessorOf(own)}-`)).length > 0;
}

/** Whether the record tells of a failover in another location, as when a drill's copy of this one is synced back. */
export function isCopiedIn(site: SiteRecord, sites: readonly SiteRecord[], location: string): boolean {
  const { clusterId, location: begunAt = location } = currentEpoch(site);
  return begunAt !== location && sites.find((each) => each.clusterId === clusterId)?.location !== location;
}
