/**
 * Converts the responses of PD's admin API into the planner's `PdView`, for both platforms.
 *
 * The view comes from several calls, so it is not a snapshot: its stores and regions may disagree. If any call fails,
 * the whole poll does. A region without a health entry counts as having no quorum and no recent report, so that the
 * planner leaves it alone. Tombstones must be included: the planner deletes a registered store's data only when it sees
 * one. A setting that PD lacks must stay absent, or the planner would send it in every reconcile.
 */
import type { Admin } from "@rhea/client";
import {
  CLUSTER_SETTINGS,
  PeerRole,
  STANDBY_GATE,
  StoreState,
  describeSlowCause,
  isLowOnSpace,
  isUnderReplicated,
  progressOf,
  type Operation,
  type RegionHealth,
  type RegionRoute,
  type StoreInfo,
} from "@rhea/proto";
import type { PdOperation, PdRegion, PdStore, PdView } from "../plan/index.js";

/** How many finished operations are asked for: enough to see the failures of the last seconds. */
const OPERATIONS = 200;

/** Regions per page. A region's two boundary keys can take 8 KiB, and a page must fit into a 16 MiB message. */
const REGION_PAGE = 1_000;

const STATES: Readonly<Record<StoreState, PdStore["state"]>> = {
  [StoreState.STORE_UP]: "up",
  [StoreState.STORE_DISCONNECTED]: "disconnected",
  [StoreState.STORE_DOWN]: "down",
  [StoreState.STORE_DRAINING]: "draining",
  [StoreState.STORE_TOMBSTONE]: "tombstone",
};

const NO_RECORDS = [[], { routes: [], health: [] }, []] as const;

/** The calls that a view is read with. */
export type PdReads = Pick<Admin, "clusterInfo" | "stores" | "regions" | "operations">;

/**
 * Polls the placement driver (PD) for the planner's view of members, stores, regions and operations. The caller keeps
 * `ageMs` up to date. If PD has lost its data, only its members are read.
 */
export async function readPdView(admin: PdReads, timeoutMs: number): Promise<PdView> {
  const options = { timeoutMs };
  const info = await admin.clusterInfo(options);
  // PD keeps `loss` after a rebuild. `rebuiltAt` is 0 until then, and `whole` is false until all ranges have reported.
  const recordsLost = info.loss?.rebuiltAt === 0 ? info.loss.evidence : undefined;
  const [stores, regions, operations] = await (recordsLost !== undefined
    ? NO_RECORDS
    : Promise.all([
        admin.stores({ ...options, includeTombstones: true }),
        info.bootstrapped ? readRegions(admin, timeoutMs) : { routes: [], health: [] }, // no region exists yet
        admin.operations({ ...options, includeFinished: true, limit: OPERATIONS }),
      ]));
  const health = new Map(regions.health.map((entry) => [entry.regionId, entry]));
  // A forced recovery makes PD forget all regions until their leaders report.
  const isPartial = info.loss?.whole === false || (info.bootstrapped && regions.routes.length === 0);
  return {
    ageMs: 0,
    isBootstrapped: info.bootstrapped,
    featureLevel: info.featureLevel,
    ...(info.restoredFrom ? { restoredFrom: info.restoredFrom } : {}),
    ...(info.restore ? { restoreGate: info.restore.atBootstrap ? ("closed" as const) : ("manual" as const) } : {}),
    ...(info.restore?.backup ? { hasRestoreBegun: true } : {}),
    ...(info.restore?.backup === STANDBY_GATE ? { restoreGate: "standby" as const } : {}),
    ...(recordsLost === undefined ? {} : { recordsLost }),
    ...(isPartial ? { isPartial: true as const } : {}),
    ...(info.awaitsStores ? { awaitsStores: true as const } : {}),
    members: info.members.map(({ memberId, name, leader, voter, healthy, silentMs }) => ({
      memberId,
      name,
      isLeader: leader,
      isVoter: voter,
      isHealthy: healthy,
      ...(silentMs === null ? {} : { silentMs }),
    })),
    config: {
      ...Object.fromEntries(
        Object.entries(info.config ?? {}).filter(([name, value]) => name in CLUSTER_SETTINGS && value !== null),
      ),
      replicas: info.config?.replicas ?? 0,
      logLevel: info.config?.logLevel ?? "",
      ...(info.config?.users ? { users: info.config.users } : {}),
      ...(info.config?.revocations ? { revocations: info.config.revocations } : {}),
    },
    stores: stores.map(toStore),
    regions: regions.routes.map((route) => toRegion(route, health)),
    disputes: stores.flatMap(({ stats }) => stats?.disputes ?? []),
    operations: operations.map(toOperation),
  };
}

async function readRegions(
  admin: PdReads,
  timeoutMs: number,
): Promise<{ readonly routes: RegionRoute[]; readonly health: RegionHealth[] }> {
  const routes: RegionRoute[] = [];
  const health: RegionHealth[] = [];
  let startKey: Uint8Array | undefined;
  for (;;) {
    const page = await admin.regions({ timeoutMs, withHealth: true, startKey, limit: REGION_PAGE });
    // A merge between two pages can make the first region cover the end of the previous page. Drop those duplicates.
    const first = page.routes[0]?.region?.startKey;
    const isSuperseded = ({ region }: RegionRoute) => first && region && Buffer.compare(region.startKey, first) >= 0;
    routes.length = routes.findLastIndex((route) => !isSuperseded(route)) + 1;
    routes.push(...page.routes);
    health.push(...page.health);
    startKey = page.routes.at(-1)?.region?.endKey;
    if (page.routes.length < REGION_PAGE || startKey === undefined || startKey.length === 0) return { routes, health };
  }
}

function toStore(info: StoreInfo): PdStore {
  return {
    storeId: info.store?.storeId ?? 0,
    name: info.store?.name ?? "",
    state: STATES[info.store?.state ?? StoreState.STORE_UP],
    heartbeatMsAgo: info.lastHeartbeatMsAgo,
    isConnected: info.connected,
    regionCount: info.regionCount,
    leaderCount: info.leaderCount,
    pendingPeerCount: info.pendingPeerCount,
    drainedRatio: info.drainedRatio,
    drainBlocked: info.drainBlocked,
    diskLost: info.diskLost,
    ...(info.staleDisk === true ? { hasStaleDisk: true } : {}),
    usedBytes: info.stats?.usedSize ?? 0,
    keptBytes: info.stats?.keptSize ?? 0,
    ...toSpace(info),
    ...(info.slowCause === "" ? {} : { slowness: describeSlowCause(info.slowCause) }),
    evictLeadersMsLeft: info.evictLeadersMsLeft,
    drainOrigin: info.drainOrigin,
    labels: { ...info.store?.labels },
    ...toPressure(info),
  };
}

function toSpace({ stats }: StoreInfo): Pick<PdStore, "isLowOnSpace" | "space" | "logSpace"> {
  if (!stats) return {};
  const { capacity, available, logCapacity, logAvailable, reserveSize: reserveBytes } = stats;
  return {
    ...(isLowOnSpace(stats) ? { isLowOnSpace: true } : {}),
    ...(capacity > 0 ? { space: { totalBytes: capacity, freeBytes: available, reserveBytes } } : {}),
    ...(logCapacity > 0 ? { logSpace: { totalBytes: logCapacity, freeBytes: logAvailable, reserveBytes } } : {}),
  };
}

function toPressure({ stats }: StoreInfo): Pick<PdStore, "pressure"> {
  if (!stats?.pressure) return {};
  const { queueDelayMs, busyPercent, callBytes, callLimitBytes, indexBytes, indexLimitBytes, load } = stats.pressure;
  const percent = (part: number, whole: number) => (whole === 0 ? 0 : (100 * part) / whole);
  const largest = stats.keyspaces.reduce((most, each) => Math.max(most, each.indexBytes), 0);
  const busiest = stats.keyspaces.reduce((most, each) => Math.max(most, each.readLoad + each.writeLoad), 0);
  return {
    pressure: {
      queueDelayMs,
      busyPercent,
      callPercent: percent(callBytes, callLimitBytes),
      indexPercent: percent(indexBytes, indexLimitBytes),
      largestIndexPercent: percent(largest, indexLimitBytes),
      busiestKeyspacePercent: percent(busiest, load),
    },
  };
}

function toRegion({ region }: RegionRoute, healthOf: ReadonlyMap<number, RegionHealth>): PdRegion {
  const regionId = region?.regionId ?? 0;
  const health = healthOf.get(regionId);
  const learners = region?.peers.filter(({ role }) => role === PeerRole.LEARNER).length ?? 0;
  return {
    regionId,
    peers: (region?.peers ?? []).map(({ peerId, storeId, role }) => ({
      peerId,
      storeId,
      isVoter: role !== PeerRole.LEARNER,
    })),
    sizeBytes: health?.approximateSize ?? 0,
    downPeerIds: health?.downPeerIds ?? [],
    reportedMsAgo: health?.reportedMsAgo ?? Number.MAX_SAFE_INTEGER,
    hasQuorum: health?.hasQuorum ?? false,
    wantedLearners: health?.wantedLearners ?? 0,
    isFullyReplicated: health?.fullyReplicated ?? false,
    isUnderReplicated: health === undefined || isUnderReplicated(health, learners),
    ...(health?.diskFull === true ? { isDiskFull: true } : {}),
    isolationProblem: health?.isolationProblem ?? "",
  };
}

function toOperation(operation: Operation): PdOperation {
  return {
    operationId: operation.operationId,
    regionId: operation.regionId,
    kind: operation.kind,
    origin: operation.origin,
    reason: operation.reason,
    ...progressOf(operation),
  };
}
