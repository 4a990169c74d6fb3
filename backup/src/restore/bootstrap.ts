/** Decides whether a new cluster starts empty or from the backups in the location that it will archive to. */
import { RheaError } from "@rhea/common";
import { STARTED_EMPTY } from "@rhea/proto";
import { listChains } from "../repository/catalog.js";
import { chainOfData, parseChain, rfc3339, type ManifestEntry } from "../repository/names.js";
import { findPoint } from "../repository/resolve.js";
import { MAX_POINT_GAP_MS, type PointSelector, type Repository } from "../repository/restore-point.js";
import { clustersNamed, groupByCluster, identifyClusters, type ClusterPoints } from "../repository/select-cluster.js";
import { SiteReader, bestInformed, siteOf, currentEpoch } from "../repository/sites.js";
import type { RestoreDependencies } from "./request.js";

const POLL_MS = 15_000;

export interface BootstrapRequest {
  /**
   * A former cluster's backups are restored in mode `if-exists`, and are an error in mode `empty`. Mode `check`
   * precedes a restore of the selector's point or, without one, from another location.
   */
  readonly mode: "if-exists" | "empty" | "check";
  /** If it names a time, a point or a cluster, the cluster never starts empty. */
  readonly selector: PointSelector;
  /** Allows an empty start, or a restore of older data, if this cluster was the last to archive. */
  readonly supersedeClusterId?: number | undefined;
  /** The point of an interrupted restore into the cluster. */
  readonly unfinished?: string | undefined;
}

interface Dependencies extends Pick<RestoreDependencies, "repository" | "nowMs" | "sleep"> {
  /** Explains a wait. */
  notify(message: string): void;
}

/**
 * Only reads. Takes up to two minutes if a former cluster has archived recently. Throws ALREADY_EXISTS for backups that
 * are in the way, OPERATION_REFUSED if their cluster still archives, and any error of the location.
 */
export async function decideBootstrap(
  dependencies: Dependencies,
  request: BootstrapRequest,
): Promise<"empty" | "restore"> {
  const { repository } = dependencies;
  const { mode, selector, supersedeClusterId, unfinished = STARTED_EMPTY } = request;
  const isPartlyRestored = unfinished !== STARTED_EMPTY;
  if (mode === "empty" && isPartlyRestored) {
    const advice = "finish it with --bootstrap=if-exists, or accept partial data with rheactl restore --abort";
    throw new RheaError("OPERATION_REFUSED", `the restore of point ${unfinished} is unfinished: ${advice}`);
  }
  const isPinned = (selector.atMs ?? selector.id ?? selector.clusterId) !== undefined;
  if ((mode === "check" || isPinned) && !isPartlyRestored) await refuseOutdatedSource(repository, request, isPinned);
  if (mode === "check") return "restore";
  const former = await formerClusters(repository, request);
  const newest = former.at(-1);
  const isInTheWay = newest !== undefined && newest.clusterId !== supersedeClusterId;
  if (mode === "empty" && isInTheWay) {
    const problem = `${repository.store.location} has backups of cluster ${newest.clusterId}, up to ${rfc3339(newest.last.timeMs)}`;
    const advice = `to restore them, set --bootstrap=if-exists; to start empty, set --supersede-cluster=${newest.clusterId} or choose another location`;
    throw new RheaError("ALREADY_EXISTS", `${problem}: ${advice}`);
  }
  if (mode === "if-exists" && isInTheWay && selector.clusterId === undefined)
    await refuseBesideStandby(repository, newest.clusterId);
  await waitUntilStopped(dependencies, request, former);
  return isInTheWay || isPinned || isPartlyRestored ? "restore" : "empty";
}

/**
 * A fixed source may be left over from an earlier restore. The cluster that resulted has archived since, and restoring
 * the same source again would drop all of that.
 */
async function refuseOutdatedSource(repository: Repository, request: BootstrapRequest, isHere: boolean): Promise<void> {
  const { selector, supersedeClusterId } = request;
  const all = await identifyClusters(repository, groupByCluster(await listChains(repository.store)));
  const former = clustersNamed(all, selector.clusterName);
  const newest = former.at(-1);
  if (newest === undefined || newest.clusterId === supersedeClusterId) return;
  let problem = `${repository.store.location} has backups of cluster ${newest.clusterId}, up to ${rfc3339(newest.last.timeMs)}`;
  if (isHere) {
    const point = await findPoint(repository, selector);
    const originalId = all.find(({ clusterId }) => clusterId === point.clusterId)?.origin?.clusterId ?? point.clusterId;
    const namesPoint = (selector.atMs ?? selector.id) !== undefined;
    const successor = former.findLast(({ origin, restoredPoints }) => {
      if (restoredPoints?.includes(point.id) === true) return true;
      // Another point than last time is a new decision.
      if (namesPoint && restoredPoints !== undefined) return false;
      return origin?.clusterId === originalId && origin.timeMs > point.timeMs;
    });
    if (successor === undefined) return;
    problem += `, and cluster ${successor.clusterId} has continued from point ${point.id} or a later one`;
  }
  const advice = `to go back to the older data, set --supersede-cluster=${newest.clusterId}`;
  throw new RheaError("ALREADY_EXISTS", `${problem}: ${advice}`);
}

/** The newest comes last. Other names count only if there is nothing else to restore, as after a rename. */
async function formerClusters(repository: Repository, request: BootstrapRequest): Promise<ClusterPoints[]> {
  const all = await identifyClusters(repository, groupByCluster(await listChains(repository.store)));
  if (all.length === 0) await refuseOrphanedData(repository, request);
  const { clusterName } = request.selector;
  const hasName = all.some(({ name }) => name === clusterName);
  const named = hasName || request.mode === "empty" ? clustersNamed(all, clusterName) : all;
  // A standby of another name may have taken over.
  const sites = named.length === 0 ? [] : await new SiteReader(repository).read();
  const groups = named.flatMap(({ clusterId }) => siteOf(sites, clusterId) ?? []);
  const isInGroup = (id: number): boolean => groups.some(({ groupId }) => groupId === siteOf(sites, id)?.groupId);
  return all.filter((each) => named.includes(each) || isInGroup(each.clusterId));
}

/** A restored cluster is in no group, so nothing would keep it and a promoted standby from both serving. */
async function refuseBesideStandby(repository: Repository, sourceId: number): Promise<void> {
  const sites = await new SiteReader(repository).read();
  const other = sites.find(
    ({ groupId, clusterId }) => groupId === siteOf(sites, sourceId)?.groupId && clusterId !== sourceId,
  );
  if (other === undefined) return;
  const problem = `the clusters ${sourceId} and ${other.clusterId} are a primary and its standby, and one may still run`;
  const { clusterId } = currentEpoch(bestInformed(other, sites));
  const advice = `make this cluster a standby, or if both are lost, set --source-cluster=${clusterId}`;
  throw new RheaError("OPERATION_REFUSED", `${problem}: ${advice}`);
}

/** Data without manifests is a first backup in progress, or what is left of one. */
async function refuseOrphanedData({ store }: Repository, { supersedeClusterId }: BootstrapRequest): Promise<void> {
  let clusterId: number | undefined;
  for await (const { name } of store.list("data/")) {
    const chain = chainOfData(name);
    if (chain === undefined) continue;
    clusterId = parseChain(chain).clusterId;
    if (clusterId === supersedeClusterId) return;
  }
  if (clusterId === undefined) return;
  const problem = `${store.location} has an unfinished or damaged backup of cluster ${clusterId}, without a restore point`;
  throw new RheaError("ALREADY_EXISTS", `${problem}: to start empty, set --supersede-cluster=${clusterId}`);
}

/** Of each chain, because the one that grows may not have the latest date. */
function lastContinuousPoints(clusters: readonly ClusterPoints[]): ManifestEntry[] {
  return clusters.flatMap(({ chains }) => chains.flatMap(({ isOnce, bounds }) => (isOnce ? [] : bounds.slice(-1))));
}

/** Only the absence of new points tells a lost cluster from an idle one. */
async function waitUntilStopped(
  dependencies: Dependencies,
  request: BootstrapRequest,
  former: readonly ClusterPoints[],
): Promise<void> {
  const { repository } = dependencies;
  const known = lastContinuousPoints(former);
  const startMs = dependencies.nowMs();
  // The former agent's clock may have been ahead.
  const endMs = Math.min(startMs, Math.max(...known.map(({ timeMs }) => timeMs))) + MAX_POINT_GAP_MS;
  if (endMs <= startMs) return;
  dependencies.notify(
    `waiting ${Math.ceil((endMs - startMs) / 1000)} s to see whether the former cluster still archives`,
  );
  for (let nowMs = startMs; nowMs < endMs; nowMs = dependencies.nowMs()) {
    await dependencies.sleep(Math.min(POLL_MS, endMs - nowMs));
    const points = lastContinuousPoints(await formerClusters(repository, request));
    const added = points.find(({ name }) => !known.some((each) => each.name === name));
    if (added === undefined) continue;
    const problem = `cluster ${parseChain(added.chain).clusterId} still archives to ${repository.store.location}`;
    throw new RheaError("OPERATION_REFUSED", `${problem}: stop it, or give this cluster a location of its own`);
  }
}
