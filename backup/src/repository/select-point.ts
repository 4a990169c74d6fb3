/** Chooses the point that a selector means. It fails rather than fall back to an older point or another cluster. */
import { RheaError } from "@rhea/common";
import { entriesOf, type Chain } from "./catalog.js";
import { describeGaps, overlaps } from "./key-ranges.js";
import { readManifest, type Manifest } from "./manifest.js";
import { pointId, rfc3339, type ManifestEntry } from "./names.js";
import { CONCURRENT_REQUESTS, readAhead } from "./read-ahead.js";
import type { PointSelector, Repository } from "./restore-point.js";

/** A restore's default margin raises every region's revision by more than this. A new cluster starts near 0. */
const RESTORED_REVISION_JUMP = 1e9;

interface ClusterPoints {
  readonly clusterId: number;
  readonly entries: readonly ManifestEntry[];
  readonly first: ManifestEntry;
  readonly last: ManifestEntry;
}

/** The cluster with the newest point comes last. */
export function groupByCluster(chains: readonly Chain[]): ClusterPoints[] {
  return [...new Set(chains.map(({ clusterId }) => clusterId))]
    .flatMap((clusterId) => {
      const entries = entriesOf(chains.filter((chain) => chain.clusterId === clusterId));
      const [first, last] = [entries[0], entries.at(-1)];
      return first === undefined || last === undefined ? [] : [{ clusterId, entries, first, last }];
    })
    .sort((a, b) => a.last.timeMs - b.last.timeMs);
}

export function describeWindows(chains: readonly Chain[]): string {
  const windows = groupByCluster(chains).map(({ clusterId, entries }) => {
    const complete = entries.filter(({ isComplete }) => isComplete);
    const [first, last] = [complete[0], complete.at(-1)];
    if (first === undefined || last === undefined) return `cluster ${clusterId} has no complete point`;
    return `cluster ${clusterId} is restorable from ${rfc3339(first.timeMs)} to ${rfc3339(last.timeMs)}`;
  });
  return windows.join("; ") || "there are no backups";
}

async function wasRestoredFrom(repository: Repository, newer: ClusterPoints, older: ClusterPoints): Promise<boolean> {
  if (newer.first.timeMs <= older.last.timeMs) return false;
  const { lowestRevision } = await readManifest(repository, newer.last);
  return lowestRevision >= (await readManifest(repository, older.last)).highestRevision + RESTORED_REVISION_JUMP;
}

async function selectCluster(repository: Repository, chains: readonly Chain[], atMs: number | undefined) {
  const clusters = groupByCluster(chains).filter(
    ({ first, last }) => atMs === undefined || (first.timeMs <= atMs && atMs <= last.timeMs),
  );
  const newest = clusters.pop();
  if (newest === undefined) return undefined;
  for (const older of clusters) {
    if (await wasRestoredFrom(repository, newest, older)) continue;
    const problem = `${repository.store.location} has backups of several clusters: choose one with --source-cluster`;
    throw new RheaError("INVALID_ARGUMENT", `${problem}; ${describeWindows(chains)}`);
  }
  return newest;
}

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

async function selectById(repository: Repository, chains: readonly Chain[], { id, atMs, covering }: PointSelector) {
  if (atMs !== undefined) throw new RheaError("INVALID_ARGUMENT", "--at and --id both choose a point: give only one");
  const entry = entriesOf(chains).findLast((each) => pointId(each) === id);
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

/** `chains` are those of the selector's cluster, if it names one. */
export async function selectPoint(
  repository: Repository,
  chains: readonly Chain[],
  selector: PointSelector,
): Promise<Manifest> {
  const { location } = repository.store;
  const { atMs, clusterId, covering } = selector;
  if (chains.length === 0)
    throw new RheaError(
      "NOT_FOUND",
      `${location} has no backups${clusterId === undefined ? "" : ` of cluster ${clusterId}`}`,
    );
  if (selector.id !== undefined) return selectById(repository, chains, selector);

  const cluster = await selectCluster(repository, chains, atMs);
  const entries = cluster?.entries ?? [];
  const limitMs = atMs ?? Infinity;
  const entry = await lastCovering(
    repository,
    entries.filter(({ timeMs }) => timeMs <= limitMs),
    covering,
  );
  const damage = chains
    .flatMap((chain) => (cluster === undefined || chain.clusterId === cluster.clusterId ? chain.damage : []))
    .find(({ fromMs, toMs }) => fromMs <= limitMs && toMs > (entry?.timeMs ?? atMs ?? 0));
  if (damage !== undefined) throw damage.error;

  const isTooLate = atMs !== undefined && atMs > ((await lastCovering(repository, entries, covering))?.timeMs ?? 0);
  if (entry !== undefined && !isTooLate) return readManifest(repository, entry);
  const windows = describeWindows(chains);
  if (atMs === undefined) throw new RheaError("NOT_FOUND", `${location} has no usable backup: ${windows}`);
  const advice = "omit --at for the newest point";
  throw new RheaError("INVALID_ARGUMENT", `${rfc3339(atMs)} is outside the restorable window: ${windows}; ${advice}`);
}
