/** Chooses whose backups to use, where several clusters share a repository. */
import { RheaError } from "@rhea/common";
import { boundsOf, type ChainSummary } from "./catalog.js";
import { earliestTimeOf, newestComplete } from "./data-order.js";
import { firstReadable, readManifest, type Origin } from "./manifest.js";
import { rfc3339, type ManifestEntry } from "./names.js";
import { mapConcurrently } from "./read-ahead.js";
import { MAX_POINT_GAP_MS, type PointSelector, type Repository } from "./restore-point.js";
import { SiteReader, bestInformed, hasHead, siteOf, type Epoch } from "./sites.js";

/** A copy that outlives its source by this much may have replaced it, as in a migration. */
const MAX_COPY_LEAD_MS = 24 * 3_600_000;

export interface ClusterPoints {
  readonly clusterId: number;
  readonly chains: readonly ChainSummary[];
  readonly first: ManifestEntry;
  readonly last: ManifestEntry;
}

/** The cluster with the newest point comes last. */
export function groupByCluster(chains: readonly ChainSummary[]): ClusterPoints[] {
  return [...new Set(chains.map(({ clusterId }) => clusterId))]
    .flatMap((clusterId) => {
      const own = chains.filter((chain) => chain.clusterId === clusterId);
      const bounds = boundsOf(own);
      const [first, last] = [bounds[0], bounds.at(-1)];
      return first === undefined || last === undefined ? [] : [{ clusterId, chains: own, first, last }];
    })
    .sort((a, b) => a.last.timeMs - b.last.timeMs);
}

export function describeWindows(chains: readonly ChainSummary[]): string {
  const windows = groupByCluster(chains).map(({ clusterId, chains: own }) => {
    const complete = boundsOf(own).filter(({ isComplete }) => isComplete);
    const [first, last] = [complete[0], complete.at(-1)];
    if (first === undefined || last === undefined) return `cluster ${clusterId} has no complete point`;
    return `cluster ${clusterId} is restorable from ${rfc3339(first.timeMs)} to ${rfc3339(last.timeMs)}`;
  });
  return windows.join("; ") || "there are no backups";
}

/**
 * A cluster's points, with its name and origin from its manifests. Both are undefined if the manifests are unreadable.
 */
export interface ArchivedCluster extends ClusterPoints {
  readonly name: string | undefined;
  readonly origin: Origin | undefined;
  readonly restoredPoints: readonly string[] | undefined;
  readonly isUnchecked: boolean;
  /**
   * When its newest data was archived. Partial points do not count: a cluster that is replaced for a lost quorum may
   * keep writing them.
   */
  readonly endMs: number;
}

export function identifyClusters(
  repository: Repository,
  clusters: readonly ClusterPoints[],
): Promise<ArchivedCluster[]> {
  return mapConcurrently(clusters, async (cluster) => {
    const manifest = await firstReadable(repository, [cluster.last, cluster.first]);
    // The end only serves to compare clusters.
    const end = (clusters.length > 1 ? await newestComplete(repository, cluster.chains) : undefined) ?? cluster.last;
    const point = end === manifest?.entry ? manifest : await firstReadable(repository, [end]);
    const endMs = point === undefined ? end.timeMs : earliestTimeOf(point);
    const { clusterName: name, restoredFrom: origin, restoredPoints, isUnchecked = false } = manifest ?? {};
    return { ...cluster, endMs, name, origin, restoredPoints, isUnchecked };
  });
}

/** The clusters that have this name or may have had it, and their successors under any name. */
export function clustersNamed(clusters: readonly ArchivedCluster[], name: string | undefined): ArchivedCluster[] {
  const matches = (each: ArchivedCluster) => name === undefined || (each.name ?? name) === name;
  const successors = lineagesOf(clusters).flatMap((lineage) => {
    const at = lineage.findIndex((each) => each.name === name);
    return at < 0 ? [] : lineage.slice(at);
  });
  return clusters.filter((each) => matches(each) || successors.includes(each));
}

async function restoreLineages(repository: Repository, clusters: readonly ClusterPoints[]): Promise<ClusterPoints[][]> {
  return clusters.length < 2 ? [[...clusters]] : lineagesOf(await identifyClusters(repository, clusters));
}

/**
 * Each original cluster, followed by its successors. A restored cluster that began while its predecessor still archived
 * is a copy, and is left out.
 */
function lineagesOf(clusters: readonly ArchivedCluster[]): ArchivedCluster[][] {
  const members = clusters.map((cluster) => ({
    cluster,
    originalId: cluster.origin?.clusterId ?? cluster.clusterId,
    startMs: cluster.origin?.timeMs ?? 0,
  }));
  const byOriginal = new Map<number, ArchivedCluster[]>();
  for (const { cluster, originalId, startMs } of members.sort((a, b) => a.startMs - b.startMs)) {
    const earlier = byOriginal.get(originalId) ?? [];
    if (earlier.every((each) => each.endMs < startMs)) byOriginal.set(originalId, [...earlier, cluster]);
  }
  return [...byOriginal.values()];
}

/**
 * The most recent cluster with points for the requested time, or undefined if the choice is ambiguous. Several lineages
 * count as one deployment that was created again if they never archived concurrently, their names agree, and the last
 * cluster was restored, or is named and was started empty on purpose.
 */
function currentCluster(
  clusters: readonly ArchivedCluster[],
  hasTime: (cluster: ClusterPoints) => boolean,
): ArchivedCluster | undefined {
  const lineages = lineagesOf(clusters).filter((each) => each.some(hasTime));
  const [last, ...others] = lineages.flatMap((each) => each.findLast(hasTime) ?? []).sort((a, b) => b.endMs - a.endMs);
  if (last === undefined || others.length === 0) return last;
  const own = lineages.find((each) => each.includes(last)) ?? [];
  const overlapsOwn = (other: ArchivedCluster) =>
    !own.includes(other) && own.some((each) => each.first.timeMs <= other.endMs && other.first.timeMs <= each.endMs);
  const isSameDeployment =
    (last.name ?? last.origin) !== undefined &&
    !last.isUnchecked &&
    others.every(({ name }) => name === undefined || name === last.name) &&
    !lineages.flat().some(overlapsOwn);
  return isSameDeployment ? last : undefined;
}

/**
 * Maps a primary and its standbys to the one that was the primary at `atMs`, or its predecessor if it has archived
 * nothing since. A replaced primary's diverged writes are thus never the default.
 */
async function primariesAt(
  repository: Repository,
  clusters: readonly ClusterPoints[],
  atMs = Infinity,
): Promise<(clusterId?: number) => number> {
  const sites = clusters.length < 2 ? [] : await new SiteReader(repository).read();
  const hasArchived = ({ clusterId, sinceMs }: Epoch): boolean =>
    boundsOf(clusters.find((each) => each.clusterId === clusterId)?.chains ?? []).some(
      ({ isComplete, timeMs }) => isComplete && timeMs > sinceMs,
    );
  return (clusterId = 0) => {
    const site = siteOf(sites, clusterId);
    const epoch =
      site &&
      bestInformed(site, sites).epochs.findLast(
        (each) => each.sinceMs < atMs && (hasHead(sites, each) || hasArchived(each)),
      );
    return epoch?.clusterId ?? clusterId;
  };
}

/** The chains of a cluster, of those that it was restored from, of its successors, and of their standbys. */
export async function relatedChains(
  repository: Repository,
  chains: readonly ChainSummary[],
  id: number,
): Promise<ChainSummary[]> {
  const lineages = await restoreLineages(repository, groupByCluster(chains));
  const sites = await new SiteReader(repository).read();
  const groupOf = (clusterId: number): number => siteOf(sites, clusterId)?.groupId ?? clusterId;
  const related = lineages
    .map((each) => each.map(({ clusterId }) => groupOf(clusterId)))
    .filter((each) => each.includes(groupOf(id)));
  const groups = new Set([groupOf(id), ...related.flat()]);
  return chains.filter(({ clusterId }) => groups.has(groupOf(clusterId)));
}

/**
 * Chooses among `clusters`, which are some of the clusters in `chains`. Throws INVALID_ARGUMENT if that would be a
 * guess.
 */
export async function selectCluster(
  repository: Repository,
  chains: readonly ChainSummary[],
  clusters: readonly ClusterPoints[],
  { atMs, preferredClusterId, successorOf, clusterName }: PointSelector,
): Promise<{ cluster: ClusterPoints | undefined; warnings: string[] }> {
  const primaryOf = await primariesAt(repository, clusters, atMs);
  const isPrimary = ({ clusterId }: ClusterPoints): boolean => primaryOf(clusterId) === clusterId;
  const usable = clusters.filter(isPrimary);
  const source = usable.find(({ clusterId }) => clusterId === primaryOf(successorOf));
  if (source !== undefined) {
    const lineage = (await restoreLineages(repository, usable)).find((each) =>
      each.some(({ clusterId }) => clusterId === primaryOf(successorOf)),
    );
    return { cluster: lineage?.at(-1) ?? source, warnings: [] };
  }
  const hasTime = ({ first, last }: ClusterPoints): boolean =>
    atMs === undefined || (first.timeMs <= atMs && atMs <= last.timeMs + MAX_POINT_GAP_MS);
  const inWindow = usable.filter(hasTime);
  const newest = inWindow.at(-1);
  const preferred = inWindow.find(({ clusterId }) => clusterId === primaryOf(preferredClusterId));
  if (preferred !== undefined || newest === undefined) return { cluster: preferred, warnings: [] };

  const identified = await identifyClusters(repository, clusters);
  // A promoted standby also goes by the name of the cluster that it has replaced.
  const named = identified
    .filter(({ name }) => name !== undefined && name === clusterName)
    .map(({ clusterId }) => primaryOf(clusterId));
  const all = identified
    .filter(isPrimary)
    .map((each) => (named.includes(each.clusterId) ? { ...each, name: clusterName } : each));
  const candidates = all.some((each) => each.name === clusterName && hasTime(each))
    ? clustersNamed(all, clusterName)
    : all;
  const cluster = currentCluster(candidates, hasTime);
  if (
    cluster === undefined ||
    (atMs === undefined && candidates.some((each) => each.endMs - cluster.endMs > MAX_COPY_LEAD_MS))
  ) {
    await readManifest(repository, newest.last); // reports a wrong key, which hides how clusters are related
    const problem = `${repository.store.location} has backups of several clusters: choose one with --source-cluster`;
    throw new RheaError("INVALID_ARGUMENT", `${problem}; ${describeWindows(chains)}`);
  }
  const warnings = groupByCluster(chains)
    .filter((other) => primaryOf(other.clusterId) !== cluster.clusterId && hasTime(other))
    .filter(({ last }) => last.timeMs > (atMs ?? cluster.last.timeMs) - MAX_POINT_GAP_MS)
    .map(
      ({ clusterId, last }) =>
        `using cluster ${cluster.clusterId}, but cluster ${clusterId} also has points here, up to ${rfc3339(last.timeMs)}: see --source-cluster`,
    );
  return { cluster, warnings };
}
