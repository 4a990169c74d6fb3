/** Makes an empty cluster a standby. A refusal leaves the cluster and the location as they were. */
import { RheaError } from "@rhea/common";
import { ROW } from "@rhea/etcd/files";
import { FenceMode, keyspaceOfKey, keyspaceRange } from "@rhea/proto";
import { listChains } from "../repository/catalog.js";
import type { Manifest } from "../repository/manifest.js";
import type { Repository } from "../repository/restore-point.js";
import { selectPoint } from "../repository/select-point.js";
import { currentEpoch, siteOf, type SiteRecord } from "../repository/sites.js";
import { ALL_KEYS, NAMESPACE } from "../restore/materialize.js";
import { isBeingRestored, refusal, type LocalSite } from "./local-site.js";

const hasOtherData = (): RheaError =>
  refusal(
    "ALREADY_EXISTS",
    "this cluster has data of its own, which a standby would replace: use a new, empty cluster",
  );

/**
 * A keyspace that has only its record, such as a `default` that a health check created, does not count. Nor does a
 * deleted one.
 */
async function hasData({ calls, call }: LocalSite): Promise<boolean> {
  const isKeyspaceRecord = (key: string): boolean =>
    [ROW.record, ROW.formerRevision].some(
      (row) => key === NAMESPACE.keyspaces + keyspaceRange(keyspaceOfKey(key.slice(1))).start + row,
    );
  for (const kind of Object.values(NAMESPACE))
    for await (const rows of calls.rows(kind, ALL_KEYS, call))
      if (rows.some(({ key }) => !isKeyspaceRecord(key))) return true;
  return false;
}

/** Rows of a higher feature level could be misread. */
export function requireLevelOf({ metadata }: Manifest, ownLevel: number): void {
  if (metadata === undefined || metadata.featureLevel <= ownLevel) return;
  const levels = `the primary is at feature level ${metadata.featureLevel}, and this cluster at ${ownLevel}`;
  throw refusal("VERSION_UNSUPPORTED", `${levels}: upgrade the standby`);
}

/** The newest complete point of a cluster other than `ownId`, preferably of a chain that goes on. */
export async function newestPoint(
  repository: Repository,
  ownId: number,
  clusterId: number | undefined,
): Promise<Manifest> {
  const chains = (await listChains(repository.store, clusterId)).filter((chain) => chain.clusterId !== ownId);
  if (chains.every(({ completeCount }) => completeCount === 0)) {
    const whose = clusterId === undefined ? "another cluster" : `cluster ${clusterId}`;
    throw refusal(
      "NOT_FOUND",
      `the location has no complete backup of ${whose}: --to must be where the primary archives`,
    );
  }
  const continuous = chains.filter(({ isOnce, completeCount }) => !isOnce && completeCount > 0);
  try {
    return (await selectPoint(repository, continuous.length > 0 ? continuous : chains, { clusterId })).target;
  } catch (thrown) {
    if (RheaError.from(thrown).code !== "INVALID_ARGUMENT") throw thrown;
    const ids = [...new Set(chains.map((chain) => chain.clusterId))].join(", ");
    throw refusal(
      "INVALID_ARGUMENT",
      `the location has backups of the clusters ${ids}: choose one with --source-cluster`,
    );
  }
}

export async function join(
  site: LocalSite,
  repository: Repository,
  sites: readonly SiteRecord[],
  sourceClusterId: number | undefined,
): Promise<void> {
  const info = await site.client.admin.clusterInfo(site.call);
  const { clusterId, featureLevel } = info;
  if (isBeingRestored(info) || (await hasData(site))) throw hasOtherData();
  const point = await newestPoint(repository, clusterId, sourceClusterId);
  requireLevelOf(point, featureLevel);
  const groupId = siteOf(sites, point.clusterId)?.groupId ?? point.clusterId;
  const epochs = [currentEpoch({ groupId, epochs: [] })];
  await site.replace({
    groupId,
    clusterId,
    role: "Standby",
    wantsPrimary: false,
    epochs,
    isJoining: true,
    location: repository.store.location,
  });
}

/** A client may have written since `join` looked. */
export async function finishJoining(site: LocalSite): Promise<void> {
  await site.setMode(FenceMode.FENCE_MIRROR);
  if (!(await hasData(site))) return site.update({ isJoining: undefined });
  await site.setMode(FenceMode.FENCE_OPEN);
  await site.replace(undefined);
  throw hasOtherData();
}
