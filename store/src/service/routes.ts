/**
 * Routes as this store knows them: its own regions, for clients that reach no PD.
 *
 * Other stores also take the response as proof before they delete a replica or its data (`retention/other-stores.ts`).
 * A failed replica must therefore be left out, and a truncated list must set `more`.
 */
import { isInRange, toLatin1, overlaps, type KeyRange } from "@rhea/common";
import { PeerRole, type RouteMask, type StoreRoutesRequest, type StoreRoutesResponseInit } from "@rhea/proto";
import type { RegionHandle, StoreEngineOptions } from "../base/api.js";
import { requireCluster } from "../base/protocol.js";
import { descriptorToProto } from "../format/descriptor.js";
import type { ServedEngine } from "./served-engine.js";

/** Routes in one response at most. */
const MAX_ROUTES = 20_000;
/** The size limit of those routes: half of the largest message. */
const MAX_ROUTE_BYTES = 8 << 20;

/** Lists the live regions here that overlap the range, by start key, and the known stores. */
export function listRoutes(
  engine: ServedEngine,
  options: StoreEngineOptions,
  request: StoreRoutesRequest,
  mask?: RouteMask,
): StoreRoutesResponseInit {
  requireCluster(request.clusterId, options);
  const range = { start: toLatin1(request.startKey), end: toLatin1(request.endKey) };
  const limit = request.limit === 0 ? MAX_ROUTES : Math.min(request.limit, MAX_ROUTES);
  // These are handles, whose state is "error" for a failed replica. A failed `Region` itself stays "live".
  const live = engine.regions().filter((region) => region.state === "live");
  const shown = mask === undefined ? live : masked(live, mask, range, options.storeId);
  const found = shown.filter(({ descriptor }) => overlaps(descriptor, range));
  const routes = [];
  let bytes = 0;
  for (const { descriptor, leader } of found) {
    // Allow for the numeric fields of the region, its leader and its peers.
    bytes += descriptor.start.length + descriptor.end.length + 32 * (descriptor.peers.length + 2);
    if (routes.length === limit || bytes > MAX_ROUTE_BYTES) break;
    routes.push({
      region: descriptorToProto(descriptor),
      leader: leader === undefined ? null : { ...leader, role: PeerRole.VOTER },
    });
  }
  const unsureRegions = engine.host.waitingGroups().map(({ groupId }) => groupId);
  for (const { region } of routes) {
    // The caller may destroy a peer or its data based on this response.
    if (engine.internal(region.regionId)?.isRecordDurable === false) unsureRegions.push(region.regionId);
  }
  // Any client may call this, so omit the secrets by which a store proves its identity.
  const stores = (options.knownStores?.() ?? []).map(({ uuid: _uuid, bootNonce: _bootNonce, ...shown }) => shown);
  return { routes, stores, clusterId: options.clusterId, unsureRegions, more: routes.length < found.length };
}

type Route = Pick<RegionHandle, "descriptor" | "leader">;

/** A range that begins outside the user's grants gets a placeholder, which leads to this store's refusal. */
function masked(routes: readonly Route[], mask: RouteMask, { start }: KeyRange, storeId: number): Route[] {
  const shown = routes.flatMap(({ descriptor, leader }) => {
    const narrowed = mask.narrow(descriptor);
    return narrowed === undefined ? [] : [{ descriptor: { ...descriptor, ...narrowed }, leader }];
  });
  const gap = mask.gapAt(start);
  if (gap === undefined || shown.some(({ descriptor }) => isInRange(start, descriptor.start, descriptor.end)))
    return shown;
  const peers = [{ peerId: 0, storeId, role: PeerRole.VOTER }];
  return [{ descriptor: { ...gap, ...mask.placeholder(gap), peers }, leader: undefined }, ...shown];
}
