/** Chooses the point that a selector means. Damage is an error, and skipping newer partial points gives a warning. */
import { RheaError, overlaps } from "@rhea/common";
import { boundsOf, chainOf, chainsUpTo, endOf, type ChainSummary } from "./catalog.js";
import { byTime, type Chain } from "./chain.js";
import { chainEnds, earliestTimeOf, newestByData, pdTimeOf, takenBefore } from "./data-order.js";
import { describeGaps } from "../cut/key-ranges.js";
import { readManifest, type Manifest } from "./manifest.js";
import { pointId, rfc3339, timeOf, type ManifestEntry } from "./names.js";
import { CONCURRENT_REQUESTS, readAhead } from "./read-ahead.js";
import { MAX_POINT_GAP_MS, type PointSelector, type Repository } from "./restore-point.js";
import { describeWindows, groupByCluster, selectCluster, type ClusterPoints } from "./select-cluster.js";

function relevantGaps({ gaps }: Manifest, covering: PointSelector["covering"]): Manifest["gaps"] {
  return gaps.filter((gap) => covering?.some((range) => overlaps(gap, range)) ?? true);
}

async function lastCovering(
  repository: Repository,
  entries: readonly ManifestEntry[],
  covering: PointSelector["covering"],
) {
  const complete = entries.findLastIndex(({ isComplete }) => isComplete);
  const partial = covering === undefined ? [] : entries.slice(complete + 1).reverse();
  for await (const manifest of readAhead(partial, CONCURRENT_REQUESTS, (entry) => readManifest(repository, entry)))
    if (relevantGaps(manifest, covering).length === 0) return manifest.entry;
  return entries[complete];
}

interface Search {
  /** The last point that covers the ranges. */
  readonly entry: ManifestEntry | undefined;
  /** The last point of all. */
  readonly last: ManifestEntry | undefined;
  /** The covering points that were found in other chains. */
  readonly others: readonly ManifestEntry[];
  readonly damage: Chain["damage"];
}

/** Searches the points dated up to `atMs`, and lists only the chains that can have the last. */
export async function searchByDate(
  repository: Repository,
  chains: readonly ChainSummary[],
  { atMs = Infinity, covering }: PointSelector,
): Promise<Search> {
  const found: ManifestEntry[] = [];
  const lasts: ManifestEntry[] = [];
  const damage: Chain["damage"] = [];
  for (const summary of chainsUpTo(chains, atMs)) {
    if (endOf(summary) < (found.at(-1)?.timeMs ?? 0)) break;
    const chain = await summary.load();
    const earlier = chain.entries.filter(({ timeMs }) => timeMs <= atMs);
    const entry = await lastCovering(repository, earlier, covering);
    if (entry !== undefined) found.unshift(entry);
    found.sort(byTime);
    lasts.unshift(...earlier.slice(-1));
    damage.push(...chain.damage);
  }
  return { entry: found.pop(), others: found, last: lasts.sort(byTime).at(-1), damage };
}

/** As {@link searchByDate}, but corrects for dates that a wrong clock gave, and then adds to `warnings`. */
async function searchByData(
  repository: Repository,
  chains: readonly ChainSummary[],
  selector: PointSelector,
  warnings: string[],
): Promise<Search> {
  const { atMs, covering } = selector;
  const search = await searchByDate(repository, chains, selector);
  const { entry, others } = search;
  if (entry === undefined) return search;
  const newest = await newestByData(repository, chains, entry, [...others, ...chainEnds(chains, atMs)], atMs);
  if (newest !== entry) {
    warnings.push(`point ${pointId(entry)} has a later date but older data, so it is not used: a clock was wrong`);
    return searchByDate(
      repository,
      chains.filter(({ name }) => name === newest.chain),
      selector,
    );
  }
  if (atMs === undefined) return search;
  const later = (await chainOf(chains, entry)).entries.filter(({ timeMs }) => timeMs > atMs);
  const nextMs = later[0]?.timeMs ?? 0;
  if (nextMs - (search.last ?? entry).timeMs <= MAX_POINT_GAP_MS) return search;
  // The dates jump, after an outage or a step of the clock. PD's clock tells which, if it was right until then.
  if (earliestTimeOf(await readManifest(repository, entry)) < entry.timeMs) return search;
  const misdated = await takenBefore(repository, later, atMs);
  if (misdated === undefined) return search;
  warnings.push(
    `the dates of the points from ${rfc3339(nextMs)} on are ahead of PD's clock: using the last point that PD's clock puts before ${rfc3339(atMs)}`,
  );
  const corrected = await lastCovering(repository, misdated, covering);
  return corrected === undefined ? search : { ...search, entry: corrected, last: misdated.at(-1) };
}

async function findById(chains: readonly ChainSummary[], id = ""): Promise<ManifestEntry | undefined> {
  const timeMs = timeOf(id);
  for (const chain of chainsUpTo(chains, timeMs).filter((each) => endOf(each) >= timeMs)) {
    const entry = (await chain.load()).entries.find((each) => each.timeMs === timeMs && pointId(each) === id);
    if (entry !== undefined) return entry;
  }
  return undefined;
}

async function selectById(
  repository: Repository,
  chains: readonly ChainSummary[],
  { id, atMs, covering }: PointSelector,
) {
  if (atMs !== undefined) throw new RheaError("INVALID_ARGUMENT", "--at and --id both choose a point: give only one");
  const entry = await findById(chains, id);
  if (entry === undefined)
    throw new RheaError(
      "NOT_FOUND",
      `${repository.store.location} has no point ${JSON.stringify(id)}: see rheactl backup list`,
    );
  const manifest = await readManifest(repository, entry);
  const gaps = relevantGaps(manifest, covering);
  if (gaps.length === 0) return manifest;
  throw new RheaError("OPERATION_REFUSED", `point ${pointId(entry)} does not cover ${describeGaps(gaps)}`);
}

/** A damaged cluster counts, so that its damage is reported. */
async function usableClusters(
  repository: Repository,
  chains: readonly ChainSummary[],
  covering: PointSelector["covering"],
): Promise<ClusterPoints[]> {
  const usable: ClusterPoints[] = [];
  for (const cluster of groupByCluster(chains)) {
    const isUsable =
      cluster.chains.some(({ completeCount, damage }) => completeCount > 0 || damage.length > 0) ||
      (await searchByDate(repository, cluster.chains, { covering })).entry !== undefined;
    if (isUsable) usable.push(cluster);
  }
  return usable;
}

async function skippedWarning(
  repository: Repository,
  skipped: ManifestEntry,
  covering: PointSelector["covering"],
): Promise<string> {
  const gaps = relevantGaps(await readManifest(repository, skipped), covering);
  // A gap's own bounds may name another tenant's keyspace.
  const isScoped = covering?.every(({ start, end }) => start !== "" || end !== "") ?? false;
  const problem = `newer points, up to ${rfc3339(skipped.timeMs)}, are not used because they do not cover`;
  if (isScoped) return `${problem} these keys`;
  return `${problem} ${describeGaps(gaps)}; restore newer data of other ranges with --prefix or --keyspace`;
}

/** `chains` are those of the selector's cluster, if it names one. */
export async function selectPoint(
  repository: Repository,
  chains: readonly ChainSummary[],
  selector: PointSelector,
): Promise<{ target: Manifest; warnings: string[] }> {
  const { location } = repository.store;
  const { atMs, clusterId, covering } = selector;
  if (chains.length === 0)
    throw new RheaError(
      "NOT_FOUND",
      `${location} has no backups${clusterId === undefined ? "" : ` of cluster ${clusterId}`}`,
      { details: { hasNoBackups: clusterId === undefined } },
    );
  if (selector.id !== undefined) return { target: await selectById(repository, chains, selector), warnings: [] };

  const usable = await usableClusters(repository, chains, covering);
  const { cluster, warnings } = await selectCluster(repository, chains, usable, selector);
  const own = cluster?.chains ?? [];
  const limitMs = atMs ?? Infinity;
  const { entry, last, damage: found } = await searchByData(repository, own, selector, warnings);
  const damage = [...found, ...(cluster?.chains ?? chains).flatMap((chain) => chain.damage)].find(
    ({ fromMs, toMs }) => fromMs <= limitMs && toMs > (entry?.timeMs ?? atMs ?? 0),
  );
  if (damage !== undefined) throw damage.error;

  const skipped = last?.name === entry?.name ? undefined : last;
  const isAfterNewest =
    atMs !== undefined &&
    !boundsOf(own).some(({ isComplete, timeMs }) => isComplete && timeMs >= atMs) &&
    atMs > ((await searchByDate(repository, own, { covering })).entry?.timeMs ?? 0);
  if (entry !== undefined && !(isAfterNewest && skipped !== undefined)) {
    if (skipped !== undefined) warnings.push(await skippedWarning(repository, skipped, covering));
    if (isAfterNewest)
      warnings.push(`using the newest point, of ${rfc3339(entry.timeMs)}: no later write has been archived`);
    const target = await readManifest(repository, entry);
    if (pdTimeOf(target) > limitMs + MAX_POINT_GAP_MS)
      warnings.push(
        `this point may have later writes than its date says: PD's clock was at ${rfc3339(pdTimeOf(target))}, unless that clock was once ahead`,
      );
    return { target, warnings };
  }
  const windows = describeWindows(chains);
  if (atMs === undefined) throw new RheaError("NOT_FOUND", `${location} has no usable backup: ${windows}`);
  const advice = "choose a time in it, or set --id to a point from rheactl backup list --points";
  throw new RheaError("INVALID_ARGUMENT", `${rfc3339(atMs)} is outside the restorable window: ${windows}; ${advice}`);
}
