/**
 * Handlers of the GetRegion, ScanRegions and PlaceKeyspace RPCs.
 *
 * Routes come from the leader's memory, without confirming its leadership. They may be outdated, and may have gaps just
 * after a split. That is safe, because a store checks each request against its own region.
 */
import { RheaError, toLatin1, type Caller } from "@rhea/common";
import type {
  GetRegionRequest,
  GetRegionResponseInit,
  PlaceKeyspaceRequest,
  PlaceKeyspaceResponseInit,
  RegionRouteInit,
  ScanRegionsRequest,
  ScanRegionsResponseInit,
  StoreInit,
} from "@rhea/proto";
import { peerById, regionToProto, type RegionView } from "../cluster/index.js";
import { unknownRegion } from "../schedule/index.js";
import type { Coordinator } from "./coordinator.js";
import { regionsFor } from "./masked-regions.js";
import { regionHealth } from "./region-health.js";

const DEFAULT_SCAN = 1000;
/** At least `REGION_PAGE` in operator/src/platforms/pd-view.ts, which takes a shorter page for the last one. */
const MAX_SCAN = 10_000;
const MAX_PREFETCH = 1000;

/** Finds a region by key or id, with up to `prefetch` that follow it. */
export function getRegion(coordinator: Coordinator, request: GetRegionRequest, caller?: Caller): GetRegionResponseInit {
  requireBootstrapped(coordinator);
  const regions = regionsFor(coordinator, caller);
  const key = toLatin1(request.key);
  const { regionId } = request;
  const region = regionId === 0 ? regions.find(key) : regions.get(regionId);
  if (region === undefined) {
    // Every key has a region, so that error is retryable. An unknown id is not.
    if (regionId !== 0) throw unknownRegion(regionId, coordinator.cluster);
    const what = `the region of key ${JSON.stringify(key)}`;
    throw new RheaError("REGION_NOT_FOUND", `${what} is not known: no leader has reported it yet`);
  }
  const more = Math.min(request.prefetch, MAX_PREFETCH);
  const following = more === 0 || region.endKey === "" ? [] : regions.scan(region.endKey, "", more);
  return routesResponse([region, ...following], coordinator);
}

/** Lists regions in key order. */
export function scanRegions(
  coordinator: Coordinator,
  request: ScanRegionsRequest,
  caller?: Caller,
): ScanRegionsResponseInit {
  requireBootstrapped(coordinator);
  const limit = request.limit === 0 ? DEFAULT_SCAN : Math.min(request.limit, MAX_SCAN);
  const regions = regionsFor(coordinator, caller).scan(toLatin1(request.startKey), toLatin1(request.endKey), limit);
  const nowMs = coordinator.nowMs();
  const health = request.withHealth ? regions.map((region) => regionHealth(region, coordinator.cluster, nowMs)) : [];
  return { ...routesResponse(regions, coordinator), health };
}

/** Has a keyspace's range split off, and names its region once there is one. */
export async function placeKeyspace(
  coordinator: Coordinator,
  { name }: PlaceKeyspaceRequest,
): Promise<PlaceKeyspaceResponseInit> {
  requireBootstrapped(coordinator);
  return { regionId: await coordinator.keyspaces.place(name) };
}

export function requireBootstrapped({ isBootstrapped, clusterId }: Coordinator): void {
  if (!isBootstrapped)
    throw new RheaError("NOT_BOOTSTRAPPED", `cluster ${clusterId} has no region yet: its first store creates one`);
}

function routesResponse(
  regions: readonly RegionView[],
  coordinator: Coordinator,
): { routes: RegionRouteInit[]; stores: StoreInit[] } {
  const storeIds = new Set(regions.flatMap((region) => region.peers.map((peer) => peer.storeId)));
  const stores = [...storeIds].flatMap((storeId) => {
    const store = coordinator.cluster.stores.get(storeId);
    return store === undefined ? [] : [coordinator.storeManager.publicStore(store)];
  });
  const routes = regions.map((region) => ({
    region: regionToProto(region),
    leader: peerById(region, region.leaderPeerId) ?? null,
  }));
  return { routes, stores };
}
