/**
 * Relates a consistent cut (a cluster-wide snapshot) to earlier backups. The cut is pinned meanwhile, so this never
 * lists the whole repository.
 */
import { RheaError } from "@rhea/common";
import type { Cut } from "../cut/cut.js";
import { findLastEntry, listHeads } from "../repository/chain.js";
import { firstReadable, type Manifest, type Origin } from "../repository/manifest.js";
import { headName, parseChain, parseManifestName, rfc3339 } from "../repository/names.js";
import { mapConcurrently } from "../repository/read-ahead.js";
import type { Repository } from "../repository/restore-point.js";

export async function newestManifest(repository: Repository, clusterId: number): Promise<Manifest | undefined> {
  const { store } = repository;
  const ids = await listHeads(store, `${clusterId}-`);
  const heads = await mapConcurrently(ids, (id) => store.get(headName(id)));
  // A chain keeps growing while the base of the next is copied, and a wrong clock may have dated another after both.
  const recent = [...new Set(ids.map(({ chain }) => chain))].filter((chain) => !parseChain(chain).isOnce).slice(-3);
  const growing = ids.filter(({ chain }) => recent.includes(chain));
  const tails = await mapConcurrently(growing, async (id) => (await findLastEntry(store, id)) ?? []);
  const entries = [...heads.flatMap((head) => parseManifestName(head?.toString() ?? "") ?? []), ...tails.flat()];
  entries.sort((a, b) => b.timeMs - a.timeMs);
  let newest = await firstReadable(repository, entries);
  if (newest === undefined) return undefined;
  for (const name of recent) {
    if (name === newest.entry.chain || !newest.entry.isComplete) continue;
    const last = await firstReadable(
      repository,
      entries.filter(({ chain }) => chain === name),
    );
    if (last !== undefined && last.highestRevision > newest.highestRevision) newest = last;
  }
  return newest;
}

/**
 * Whether all stores have restarted since `archived`, and no region has reached its revision. Their disks may then have
 * been lost or rolled back, and a new backup must not supersede the newer data in the repository.
 */
export function isBehind(cut: Cut, archived: Manifest): boolean {
  return (
    !archived.storeBoots.some((boot) => cut.storeBoots.includes(boot)) &&
    cut.regions.every(({ revision }) => revision < archived.highestRevision)
  );
}

export function behindError({ clusterId, timeMs }: Manifest): RheaError {
  const summary =
    `cluster ${clusterId} has older data than its backup of ${rfc3339(timeMs)}, and must not supersede it. ` +
    "If its volumes were lost, run rheactl restore. To keep data from volume copies, run rheactl recover --from-copies. " +
    "Or back up to a new location";
  return new RheaError("OPERATION_REFUSED", summary, { details: { summary } });
}

/** Undefined unless the cluster was restored from another cluster's point in this repository. */
export async function findOrigin(repository: Repository, cut: Cut): Promise<Origin | undefined> {
  // A point's id has the same random suffix as its segment's id.
  const suffix = /Z-[0-9a-f]{8}/.exec(cut.restoredFrom ?? "")?.[0];
  if (suffix === undefined) return undefined;
  const head = (await listHeads(repository.store)).find(({ segment }) => segment.endsWith(suffix));
  if (head === undefined) return undefined;
  const sourceId = parseChain(head.chain).clusterId;
  const clusterId = (await newestManifest(repository, sourceId))?.restoredFrom?.clusterId ?? sourceId;
  return clusterId === cut.clusterId ? undefined : { clusterId, timeMs: cut.timeMs };
}
