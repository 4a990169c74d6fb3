/** The operations that a scheduling plugin may request, and their validation. Called by the plugin runner. Pure. */
import { RheaError } from "@rhea/common";
import { LIMITS } from "@rhea/proto";
import { describeRegion, isBusyStore, isLiveStore, isVoter, peerOnStore, type RegionView } from "../cluster/index.js";
import { PRIORITY, type Proposal } from "../operations/index.js";
import {
  isHealthyRegion,
  isolationStoreIds,
  planRequest,
  sharedByPeer,
  sharedDomains,
  type OperationRequest,
  type ScheduleContext,
} from "../schedule/index.js";

const MAX_REASON_LENGTH = 200;

/** The request builders passed to plugins. None reduces a region's number of voters. */
export const REQUEST_BUILDERS = {
  transferLeader: (regionId: number, storeId: number, reason: string) =>
    ({ kind: "transfer-leader", regionId, storeId, reason }) as const,
  movePeer: (regionId: number, fromStoreId: number, storeId: number, reason: string) =>
    ({ kind: "replace-peer", regionId, fromStoreId, storeId, reason }) as const,
  split: (regionId: number, splitKey: string, reason: string) =>
    ({ kind: "split", regionId, splitKey, reason }) as const,
};

function invalid(why: string): never {
  throw new RheaError("INVALID_ARGUMENT", why);
}

function idOf(value: unknown, name: string): number {
  return typeof value === "number" && Number.isSafeInteger(value) && value > 0 ? value : invalid(`${name} is no id`);
}

/** Reads each field once, into a request of PD's own. Throws INVALID_ARGUMENT. */
export function parsePluginRequest(output: unknown): OperationRequest {
  const { kind, regionId, storeId, fromStoreId, splitKey, reason } = Object(output) as Record<string, unknown>;
  if (kind !== "transfer-leader" && kind !== "replace-peer" && kind !== "split")
    invalid("expected what transferLeader, movePeer or split returns");
  if (typeof reason !== "string" || reason === "") invalid("the reason is missing");
  const request = {
    kind,
    regionId: idOf(regionId, "regionId"),
    storeId: kind === "split" ? 0 : idOf(storeId, "storeId"),
    fromStoreId: kind === "replace-peer" ? idOf(fromStoreId, "fromStoreId") : 0,
    peerId: 0,
    splitKey: "",
    origin: "user",
    reason: reason.slice(0, MAX_REASON_LENGTH),
  } as const;
  if (kind !== "split") return request;
  if (typeof splitKey !== "string" || !/^[^\u0100-\uffff]+$/.test(splitKey) || splitKey.length > LIMITS.keyBytes)
    invalid(`the key must be 1 to ${LIMITS.keyBytes} characters, one per byte`);
  return { ...request, splitKey };
}

/** Whether plugins may change the region: it has a live leader and needs no repair. */
export function isEligibleForPlugins(region: RegionView, context: ScheduleContext): boolean {
  const { view, nowMs } = context;
  return isLiveStore(view.stores.get(region.leaderStoreId), nowMs, view.settings) && isHealthyRegion(region, context);
}

/**
 * Plans a plugin's request like an API request, with stricter rules and the lowest priority. Undefined if there is
 * nothing to do. Throws what {@link planRequest} throws.
 */
export function planPluginRequest(
  request: OperationRequest,
  by: Pick<Proposal, "kind" | "origin">,
  context: ScheduleContext,
): Proposal | undefined {
  const region = context.view.regions.get(request.regionId);
  const refusal = region && refusalOf(request, region, context);
  if (region !== undefined && refusal !== undefined)
    throw new RheaError("OPERATION_REFUSED", `${describeRegion(region)}: ${refusal}`);
  const outcome = planRequest(request, context);
  return outcome.kind === "done" ? undefined : { ...outcome.proposal, ...by, priority: PRIORITY.balance };
}

function refusalOf(request: OperationRequest, region: RegionView, context: ScheduleContext): string | undefined {
  if (!isEligibleForPlugins(region, context)) return "it is not fully healthy";
  if (isBusyStore(context.view.stores.get(request.storeId)) && request.storeId !== region.leaderStoreId)
    return `store ${request.storeId} is busy`;
  if (request.kind !== "replace-peer") return undefined;
  const { fromStoreId, storeId } = request;
  const leaving = peerOnStore(region, fromStoreId);
  const target = context.view.stores.get(storeId);
  if (leaving === undefined || !isVoter(leaving)) return `store ${fromStoreId} has no voter of it`;
  if (target === undefined) return `store ${storeId} is unknown to PD`;
  if (peerOnStore(region, storeId) !== undefined || context.view.pins.has(storeId, region))
    return `store ${storeId} has a peer of it, or is kept for a pinned learner`;
  const staying = isolationStoreIds(region, "voter", [leaving.peerId]);
  const isWorse = sharedDomains(target, staying, context) > sharedByPeer(region, leaving, context);
  return isWorse ? `on store ${storeId} its voters would share more failure domains` : undefined;
}
