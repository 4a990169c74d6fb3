/**
 * Handlers of the store RPCs: list, drain, cancel a drain, remove, report a lost disk, evict leaders and set labels.
 *
 * A store goes from up to draining and back, and finally to tombstone, which is permanent. Each change of its record is
 * decided inside the store manager's callback, which runs after the store's earlier changes, and is durable before the
 * response. Store records change in place, so the response shows the new state.
 */
import { type Caller, RheaError } from "@rhea/common";
import {
  StoreState,
  type EvictLeadersRequest,
  type GetStoresRequest,
  type GetStoresResponseInit,
  type ReportDiskLostRequest,
  type SetStoreLabelsRequest,
  type StoreInfoInit,
  type StoreRequest,
  type StoreResponseInit,
} from "@rhea/proto";
import {
  isLiveStore,
  currentLatency,
  reportedSlowCause,
  storeToPublicProto,
  peerOnStore,
  type StoreView,
} from "../cluster/index.js";
import { drainStatus, heapShortage } from "../schedule/index.js";
import type { Coordinator } from "./coordinator.js";
import { withStoreNames } from "./store-names.js";

/** A lease without a given time lasts this long, ms; nothing may ask for more than an hour. */
const DEFAULT_LEASE_MS = 60_000;
const MAX_LEASE_MS = 3_600_000;

/** What PD knows of a store. */
function storeInfo(store: StoreView, coordinator: Coordinator): StoreInfoInit {
  const { cluster } = coordinator;
  const nowMs = coordinator.nowMs();
  const usage = cluster.regions.usage(store.storeId);
  const { drainedRatio, blocked } = drainStatus(
    store,
    cluster,
    () => coordinator.storeManager.removalBlocker(store.storeId),
    nowMs,
  );
  return {
    store: coordinator.storeManager.publicStore(store),
    stats: store.stats ?? null,
    lastHeartbeatMsAgo: Math.max(0, Math.round(nowMs - store.lastHeartbeatMs)),
    regionCount: usage.regionIds.size,
    leaderCount: usage.leaderRegionIds.size,
    pendingPeerCount: countPending(store.storeId, coordinator),
    drainedRatio,
    drainBlocked: withStoreNames(
      blocked ||
        (store.lifecycle === "draining" ? heapShortage(store.storeId, coordinator.planner.context(nowMs)) : ""),
      cluster,
    ),
    drainTotal: store.drainTotal,
    drainOrigin: store.drainOrigin,
    diskLost: store.diskLost,
    staleDisk: store.hasStaleDisk ?? null,
    evictLeadersMsLeft: Math.max(0, Math.round(store.evictLeadersUntilMs - nowMs)),
    connected: store.isConnected,
    slowCause: store.lifecycle === "tombstone" ? "" : reportedSlowCause(store, nowMs),
    latency: currentLatency(store, nowMs) ?? null,
  };
}

function countPending(storeId: number, { cluster }: Coordinator): number {
  let count = 0;
  for (const regionId of cluster.regions.usage(storeId).regionIds) {
    const region = cluster.regions.get(regionId);
    if (region === undefined || region.pendingPeerIds.length === 0) continue;
    const peer = peerOnStore(region, storeId);
    if (peer !== undefined && region.pendingPeerIds.includes(peer.peerId)) count++;
  }
  return count;
}

/** Lists the stores by id; with lost metadata those that are connected, so that clients find them. */
export function getStores(coordinator: Coordinator, request: GetStoresRequest, caller?: Caller): GetStoresResponseInit {
  if (coordinator.loss.isLost) {
    coordinator.loss.requireOneCluster();
    const reporting = coordinator.loss.storeReports.stores();
    return {
      stores: reporting.map((store) => ({ store: storeToPublicProto(store, StoreState.STORE_UP), connected: true })),
    };
  }
  const stores = coordinator.cluster.stores.all();
  const wanted = request.includeTombstones ? stores : stores.filter((store) => store.lifecycle !== "tombstone");
  const infos = wanted.map((store) => storeInfo(store, coordinator));
  return { stores: caller?.role === "client" ? infos.map(withoutTenants) : infos };
}

/** Leaves out the keyspaces' loads, and the messages, which can name a keyspace. */
function withoutTenants({ stats, ...info }: StoreInfoInit): StoreInfoInit {
  const faults = stats?.faults?.map((fault) => ({ ...fault, message: "" })) ?? [];
  return { ...info, drainBlocked: "", stats: stats ? { ...stats, faults, disputes: [], keyspaces: [] } : null };
}

function requireStore(coordinator: Coordinator, storeId: number): StoreView {
  const store = coordinator.cluster.stores.get(storeId);
  if (store === undefined) throw new RheaError("NOT_FOUND", `store ${storeId} is unknown`);
  return store;
}

/** Notifies the other stores and the planner of a store's change, and returns the RPC's response. */
function announce(store: StoreView, coordinator: Coordinator): StoreResponseInit {
  coordinator.storeManager.broadcastStore(store.storeId);
  coordinator.requestPlanning();
  return { store: storeInfo(store, coordinator) };
}

/** Starts draining a store; it becomes a tombstone by itself. Repeating it changes nothing. */
export async function drainStore(coordinator: Coordinator, request: StoreRequest): Promise<StoreResponseInit> {
  const store = requireStore(coordinator, request.storeId);
  const { storeId } = store;
  const { origin } = request;
  await coordinator.storeManager.changeStore(storeId, ({ lifecycle }) => {
    if (lifecycle === "tombstone")
      throw new RheaError("OPERATION_REFUSED", `store ${storeId} is a tombstone: it cannot drain`);
    if (lifecycle === "draining") return undefined;
    const drainTotal = coordinator.cluster.regions.usage(storeId).regionIds.size;
    coordinator.logger.log("info", "draining store", { storeId, regions: drainTotal, origin });
    return { lifecycle: "draining", drainTotal, drainOrigin: origin };
  });
  return announce(store, coordinator);
}

/** Cancels a drain. The checkers clean up half-finished moves. Refused once the store is a tombstone. */
export async function cancelDrain(coordinator: Coordinator, request: StoreRequest): Promise<StoreResponseInit> {
  const store = requireStore(coordinator, request.storeId);
  const { storeId } = store;
  await coordinator.storeManager.changeStore(storeId, ({ lifecycle }) => {
    if (lifecycle === "tombstone") {
      throw new RheaError(
        "OPERATION_REFUSED",
        `store ${storeId} is a tombstone: its drain has finished, start a store with a new id`,
      );
    }
    if (lifecycle === "up") return undefined;
    coordinator.logger.log("info", "drain cancelled", { storeId, origin: request.origin });
    return { lifecycle: "up", drainTotal: 0, drainOrigin: "" };
  });
  cancelDrainOperations(coordinator, storeId);
  return announce(store, coordinator);
}

/** Ends the drain's own operations that would still take a peer or the leadership from the store. */
function cancelDrainOperations(coordinator: Coordinator, storeId: number): void {
  const { operations, cluster } = coordinator;
  const nowMs = coordinator.nowMs();
  for (const operation of [...operations.running()]) {
    if (operation.kind !== "drain-leader" && operation.kind !== "drain-region") continue;
    const region = cluster.regions.get(operation.regionId);
    const takesPeer = operation.steps.some((step) => step.kind === "removePeer" && step.storeId === storeId);
    const takesLeader = operation.kind === "drain-leader" && region?.leaderStoreId === storeId;
    if (takesPeer || takesLeader)
      operations.cancel(operation.operationId, `the drain of store ${storeId} was cancelled`, nowMs);
  }
}

/**
 * Makes a store without regions a tombstone. `force` is needed if it is up (its process is then told to stop), or while
 * some regions are permanently without a leader.
 */
export async function removeStore(coordinator: Coordinator, request: StoreRequest): Promise<StoreResponseInit> {
  const store = requireStore(coordinator, request.storeId);
  await coordinator.storeManager.buryStore(store.storeId, (now) => {
    if (now.lifecycle === "tombstone") return false;
    requireEmpty(now.storeId, request.force, coordinator);
    const isLive = isLiveStore(now, coordinator.nowMs(), coordinator.cluster.settings);
    if (isLive && now.lifecycle === "up" && !request.force)
      throw new RheaError("OPERATION_REFUSED", `store ${now.storeId} is up: drain it, or force the removal`);
    return true;
  });
  return { store: storeInfo(store, coordinator) };
}

function requireEmpty(storeId: number, isForced: boolean, coordinator: Coordinator): void {
  const left = coordinator.cluster.regions.usage(storeId).regionIds.size;
  const blocker = coordinator.storeManager.removalBlocker(storeId, isForced);
  if (left === 0 && blocker === "") return;
  const why =
    left > 0 ? `has peers of ${left} regions: drain it, or replace them, first` : `cannot be removed yet: ${blocker}`;
  throw new RheaError("OPERATION_REFUSED", `store ${storeId} ${why}`);
}

/** Marks a store as down at once: its data is gone. A later start with its identity clears it. */
export async function reportDiskLost(
  coordinator: Coordinator,
  request: ReportDiskLostRequest,
): Promise<StoreResponseInit> {
  const store = requireStore(coordinator, request.storeId);
  const { storeId } = store;
  const diskLostReason = `${request.origin}: ${request.reason}`;
  await coordinator.storeManager.changeStore(storeId, ({ lifecycle, diskLost }) => {
    if (lifecycle === "tombstone" || diskLost) return undefined;
    coordinator.logger.log("warn", "store has lost its disk", { storeId, reason: diskLostReason });
    return { diskLost: true, diskLostReason };
  });
  return announce(store, coordinator);
}

/**
 * Overrides the labels that a store registers with, also across its restarts. An empty value removes an override. Other
 * labels are unchanged.
 */
export async function setStoreLabels(
  coordinator: Coordinator,
  request: SetStoreLabelsRequest,
): Promise<StoreResponseInit> {
  const store = requireStore(coordinator, request.storeId);
  const { storeId } = store;
  const { labels, origin } = request;
  if ("" in labels) throw new RheaError("INVALID_ARGUMENT", `SetStoreLabels: store ${storeId}: a label has no name`);
  const before = store.setLabels;
  await coordinator.storeManager.changeStore(storeId, ({ lifecycle, setLabels }) => {
    if (lifecycle === "tombstone") throw new RheaError("OPERATION_REFUSED", `store ${storeId} is a tombstone`);
    const wanted = Object.entries({ ...setLabels, ...labels }).filter(([, value]) => value !== "");
    const hasChanged =
      wanted.length !== Object.keys(setLabels).length || wanted.some(([name, value]) => setLabels[name] !== value);
    if (!hasChanged) return undefined;
    const change = Object.fromEntries(wanted);
    coordinator.logger.log("info", "store labels set", { storeId, labels: JSON.stringify(change), origin });
    return { setLabels: change };
  });
  return store.setLabels === before ? { store: storeInfo(store, coordinator) } : announce(store, coordinator);
}

/** Evicts leaders from a store for as long as the lease is renewed. Not persisted: a new PD leader forgets it. */
export function evictLeaders(coordinator: Coordinator, request: EvictLeadersRequest): StoreResponseInit {
  const store = requireStore(coordinator, request.storeId);
  if (store.lifecycle === "tombstone")
    throw new RheaError("OPERATION_REFUSED", `store ${store.storeId} is a tombstone`);
  const ttlMs = request.ttlMs === 0 ? DEFAULT_LEASE_MS : request.ttlMs;
  if (ttlMs > MAX_LEASE_MS)
    throw new RheaError("INVALID_ARGUMENT", `EvictLeaders: a lease of ${ttlMs} ms, ${MAX_LEASE_MS} allowed`);
  coordinator.cluster.stores.setEvictLeaders(store.storeId, request.release ? 0 : coordinator.nowMs() + ttlMs);
  coordinator.requestPlanning();
  return { store: storeInfo(store, coordinator) };
}
