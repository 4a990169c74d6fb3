/**
 * Relates a consistent cut (a cluster-wide snapshot) to earlier backups. The cut is pinned meanwhile, so this never
 * lists the whole repository.
 */
import { RheaError } from "@rhea/common";
import type { Cut } from "../cut/cut.js";
import { gapsError } from "../cut/key-ranges.js";
import { findLastEntry, listHeads } from "../repository/chain.js";
import { firstReadable, type Manifest, type Origin } from "../repository/manifest.js";
import { headName, parseChain, parseManifestName, rfc3339 } from "../repository/names.js";
import { mapConcurrently } from "../repository/read-ahead.js";
import type { Repository } from "../repository/restore-point.js";

/** A point's id has the same random suffix as its segment's id. */
const POINT_SUFFIX = /Z-[0-9a-f]{8}/;
const KEPT_RESTORED_POINTS = 8;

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

/** The point that PD names as the cluster's source. Its other marks are no points. */
function restoredPointOf({ restoredFrom = "" }: Cut): string | undefined {
  return POINT_SUFFIX.test(restoredFrom) ? restoredFrom : undefined;
}

/**
 * Throws unless the cut has the data of `archived`, the cluster's newest point, or somebody has chosen to give that up.
 * Only if all stores have restarted since can their disks have been lost or rolled back.
 */
export function requireNotBehind(cut: Cut, archived: Manifest): void {
  if (archived.storeBoots.some((boot) => cut.storeBoots.includes(boot))) return;
  const { clusterId, timeMs, highestRevision, bootstrappedAtMs = timeMs } = archived;
  const refusal = (advice: string): RheaError => {
    const problem = `cluster ${clusterId} has older data than its backup of ${rfc3339(timeMs)}, and must not supersede it`;
    const summary = `${problem}. ${advice}. Or back up to a new location`;
    return new RheaError("OPERATION_REFUSED", summary, { details: { summary } });
  };
  if ((cut.bootstrappedAtMs ?? 0) > bootstrappedAtMs && restoredPointOf(cut) === undefined)
    throw refusal("It has started empty since: run rheactl restore");
  const { from = 0, to = 0 } = cut.skipped ?? {};
  const hasSkippedIt = from < highestRevision && highestRevision < to;
  if (!hasSkippedIt && cut.regions.some(({ revision }) => revision >= highestRevision)) return;
  // With gaps, the cluster may only seem to be behind: the region with the highest revision may be in one.
  if (cut.gaps.length > 0) throw gapsError(cut.gaps);
  throw refusal(
    "If its volumes were lost, run rheactl restore. To keep data from volume copies, run rheactl recover --from-copies",
  );
}

/** What a manifest says about the cluster's beginnings. It is inherited, because a rebuilt PD forgets it. */
export function pastOf(
  cut: Cut,
  previous: Manifest | undefined,
): Pick<Manifest, "restoredPoints" | "isUnchecked" | "bootstrappedAtMs"> {
  const points = new Set([previous?.restoredPoints ?? [], restoredPointOf(cut) ?? []].flat());
  return {
    restoredPoints: points.size === 0 ? undefined : [...points].slice(-KEPT_RESTORED_POINTS),
    isUnchecked: (cut.restoredFrom ?? "") === "" ? previous === undefined || previous.isUnchecked : undefined,
    bootstrappedAtMs: (cut.bootstrappedAtMs ?? 0) > 0 ? cut.bootstrappedAtMs : previous?.bootstrappedAtMs,
  };
}

/** Undefined unless the cluster was restored from another cluster's point in this repository. */
export async function findOrigin(repository: Repository, cut: Cut): Promise<Origin | undefined> {
  const suffix = POINT_SUFFIX.exec(cut.restoredFrom ?? "")?.[0];
  if (suffix === undefined) return undefined;
  const head = (await listHeads(repository.store)).find(({ segment }) => segment.endsWith(suffix));
  if (head === undefined) return undefined;
  const sourceId = parseChain(head.chain).clusterId;
  const clusterId = (await newestManifest(repository, sourceId))?.restoredFrom?.clusterId ?? sourceId;
  return clusterId === cut.clusterId ? undefined : { clusterId, timeMs: cut.timeMs };
}
