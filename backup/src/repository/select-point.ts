/** Chooses the point that a selector means. Damage is an error, and skipping newer partial points gives a warning. */
import { RheaError, overlaps } from "@rhea/common";
import { entriesOf, type Chain } from "./catalog.js";
import { describeGaps } from "../cut/key-ranges.js";
import { readManifest, type Manifest } from "./manifest.js";
import { pointId, rfc3339, type ManifestEntry } from "./names.js";
import { CONCURRENT_REQUESTS, readAhead } from "./read-ahead.js";
import type { PointSelector, Repository } from "./restore-point.js";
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

/** A damaged cluster counts, so that its damage is reported. */
async function usableClusters(
  repository: Repository,
  chains: readonly Chain[],
  covering: PointSelector["covering"],
): Promise<ClusterPoints[]> {
  const usable: ClusterPoints[] = [];
  for (const cluster of groupByCluster(chains)) {
    const isUsable =
      cluster.entries.some(({ isComplete }) => isComplete) ||
      chains.some(({ clusterId, damage }) => clusterId === cluster.clusterId && damage.length > 0) ||
      (await lastCovering(repository, cluster.entries, covering)) !== undefined;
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
  chains: readonly Chain[],
  selector: PointSelector,
): Promise<{ target: Manifest; warnings: string[] }> {
  const { location } = repository.store;
  const { atMs, clusterId, covering } = selector;
  // The operator recognizes the ending "has no backups", and then suggests `restoreFrom.ifExists`.
  if (chains.length === 0)
    throw new RheaError(
      "NOT_FOUND",
      `${location} has no backups${clusterId === undefined ? "" : ` of cluster ${clusterId}`}`,
    );
  if (selector.id !== undefined) return { target: await selectById(repository, chains, selector), warnings: [] };

  const usable = await usableClusters(repository, chains, covering);
  const { cluster, warnings } = await selectCluster(repository, chains, usable, selector);
  const entries = cluster?.entries ?? [];
  const limitMs = atMs ?? Infinity;
  const earlier = entries.filter(({ timeMs }) => timeMs <= limitMs);
  const entry = await lastCovering(repository, earlier, covering);
  const damage = chains
    .flatMap((chain) => (cluster === undefined || chain.clusterId === cluster.clusterId ? chain.damage : []))
    .find(({ fromMs, toMs }) => fromMs <= limitMs && toMs > (entry?.timeMs ?? atMs ?? 0));
  if (damage !== undefined) throw damage.error;

  const skipped = earlier.at(-1) === entry ? undefined : earlier.at(-1);
  const isAfterNewest = atMs !== undefined && atMs > ((await lastCovering(repository, entries, covering))?.timeMs ?? 0);
  if (entry !== undefined && !(isAfterNewest && skipped !== undefined)) {
    if (skipped !== undefined) warnings.push(await skippedWarning(repository, skipped, covering));
    if (isAfterNewest)
      warnings.push(`using the newest point, of ${rfc3339(entry.timeMs)}: no later write has been archived`);
    return { target: await readManifest(repository, entry), warnings };
  }
  const windows = describeWindows(chains);
  if (atMs === undefined) throw new RheaError("NOT_FOUND", `${location} has no usable backup: ${windows}`);
  const advice = "choose a time in it, or an --id from rheactl backup list --points";
  throw new RheaError("INVALID_ARGUMENT", `${rfc3339(atMs)} is outside the restorable window: ${windows}; ${advice}`);
}
