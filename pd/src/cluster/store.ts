/** One store as PD knows it: identity and intent (persisted), heartbeat state (not). */
import {
  StoreState,
  type PdStoreRecord,
  type PdStoreRecordInit,
  type Store,
  type StoreInit,
  type StoreLatency,
  type StoreStats,
} from "@rhea/proto";
import type { ClusterSettings } from "./settings.js";

/** The identity that a store reports. `uuid` and `bootNonce` are hexadecimal. */
export interface StoreIdentity {
  readonly storeId: number;
  readonly name: string;
  readonly address: string;
  readonly statusAddress: string;
  readonly raftAddress: string;
  /** The URL of the store's etcd API; empty if it has none. */
  readonly etcdUrl: string;
  readonly uuid: string;
  readonly incarnation: number;
  readonly bootNonce: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly version: string;
  readonly featureLevel: number;
}

/** The desired state of a store: `up` serves, `draining` is emptied, `tombstone` is gone permanently. */
export type StoreLifecycle = "up" | "draining" | "tombstone";

/**
 * A store with its heartbeat state. The table owns it; all others only read. /debug/cluster publishes every field, so a
 * secret one must be removed in status-pages.ts, as `uuid` and `bootNonce` are.
 */
export interface StoreView extends StoreIdentity {
  /** What counts for placement: {@link StoreView.setLabels} over {@link StoreView.ownLabels}. */
  readonly labels: Readonly<Record<string, string>>;
  /** The labels that the store registered with. */
  readonly ownLabels: Readonly<Record<string, string>>;
  /** Overrides set through SetStoreLabels. */
  readonly setLabels: Readonly<Record<string, string>>;
  readonly lifecycle: StoreLifecycle;
  /** Regions with a peer here when the drain began. */
  readonly drainTotal: number;
  /** Who began the drain. The operator acts on the values `operator` and `recovery`, and PD on `store`. */
  readonly drainOrigin: string;
  readonly diskLost: boolean;
  readonly diskLostReason: string;
  /** The highest write-ahead log position that the store has reported as durable. Only a forced recovery resets it. */
  readonly logFrame: number;
  /** A heartbeat stream is open. */
  readonly isConnected: boolean;
  /** Its process has told this leader that its disk is stale or damaged, and none has connected since. */
  readonly hasStaleDisk?: boolean;
  /** Monotonic ms of the last heartbeat, or of when this PD began to lead if there was none since. */
  readonly lastHeartbeatMs: number;
  readonly stats: StoreStats | undefined;
  /** The value of `RegionsView.peerRemovals` when these statistics arrived. /debug/cluster shows this field by name. */
  readonly departuresAtStats: number;
  /** Peers that have failed or are marked corrupt, by region id. */
  readonly faults: ReadonlyMap<number, { readonly peerId: number; readonly code: string; readonly message: string }>;
  /** When the store's leader eviction expires, in monotonic ms; 0 if there is none. */
  readonly evictLeadersUntilMs: number;
  /** Its last probe results, and when they arrived (monotonic ms). */
  readonly probes: { readonly latency: StoreLatency; readonly atMs: number } | undefined;
  /** Why it is marked as slow: disk, cpu or network. Empty if it is not. */
  readonly slowCause: string;
  /** It is marked as slow, and eviction is on. */
  readonly isAvoided: boolean;
}

/** The desired state of a store and what is known of its disk: the part of its record that PD changes. */
export type DesiredStoreState = Partial<
  Pick<StoreView, "lifecycle" | "drainTotal" | "drainOrigin" | "diskLost" | "diskLostReason" | "setLabels">
>;

/** How a store is doing: `disconnected` gets nothing new, a peer on a `down` store counts as lost. */
export type StoreHealth = "up" | "disconnected" | "down";

/** Classifies a store by the age of its last heartbeat. */
export function storeHealth(store: StoreView, nowMs: number, settings: ClusterSettings): StoreHealth {
  const silentMs = nowMs - store.lastHeartbeatMs;
  if (store.diskLost || store.lifecycle === "tombstone" || silentMs > settings.maxDownTimeMs) return "down";
  return silentMs > settings.disconnectedAfterMs ? "disconnected" : "up";
}

/** Whether the store is connected and has reported recently. Only then do its peers count in a quorum check. */
export function isLiveStore(store: StoreView | undefined, nowMs: number, settings: ClusterSettings): boolean {
  return store?.isConnected === true && storeHealth(store, nowMs, settings) === "up";
}

/**
 * Whether the store is busy for a reason other than write load. `engine_behind` lasts as long as clients saturate the
 * cluster, and repairs and drains cannot wait for that.
 */
export function isStalled({ stats }: StoreView): boolean {
  return stats?.isBusy === true && stats.busyReasons.join() !== "engine_behind";
}

/**
 * Whether the store is busy for any reason, or slow. It is then no target for balancing, and the last choice for
 * repairs.
 */
export function isBusyStore(store: StoreView | undefined): boolean {
  return store?.stats?.isBusy === true || store?.isAvoided === true;
}

/** Whether leaders should leave this store. */
export function isEvictingLeaders(store: StoreView, nowMs: number): boolean {
  return store.lifecycle === "draining" || store.evictLeadersUntilMs > nowMs || store.stats?.drainingLeaders === true;
}

/** Whether the store has asked to lead only if no other voter can. Unlike an evicted store, it still takes replicas. */
export function avoidsLeaders(store: StoreView | undefined): boolean {
  return store?.stats?.avoidsLeaders === true;
}

const toHex = (bytes: Uint8Array) => Buffer.from(bytes).toString("hex");

/** The fields of an identity that are the same on the wire. */
export function plainFields(store: Omit<StoreIdentity, "uuid" | "bootNonce">) {
  const { storeId, name, address, statusAddress, raftAddress, incarnation, labels, version, featureLevel } = store;
  return {
    storeId,
    name,
    address,
    statusAddress,
    raftAddress,
    etcdUrl: store.etcdUrl,
    incarnation,
    labels: { ...labels },
    version,
    featureLevel,
  };
}

/** Decodes a store's identity. */
export function identityFromProto(store: Store): StoreIdentity {
  return { ...plainFields(store), uuid: toHex(store.uuid), bootNonce: toHex(store.bootNonce) };
}

/** The state reported over RPC: the lifecycle takes precedence over the health. */
export function stateForWire(store: StoreView, nowMs: number, settings: ClusterSettings): StoreState {
  if (store.lifecycle === "tombstone") return StoreState.STORE_TOMBSTONE;
  if (store.lifecycle === "draining") return StoreState.STORE_DRAINING;
  const health = storeHealth(store, nowMs, settings);
  if (health === "down") return StoreState.STORE_DOWN;
  return health === "disconnected" ? StoreState.STORE_DISCONNECTED : StoreState.STORE_UP;
}

/** As {@link storeToProto}, for clients: without the uuid and boot nonce that prove a store's identity. */
export function storeToPublicProto(store: StoreIdentity, state: StoreState): StoreInit {
  const { uuid: _uuid, bootNonce: _bootNonce, ...shown } = storeToProto(store, state);
  return shown;
}

/** Writes a store for the wire, with a state as seen by {@link stateForWire}. */
export function storeToProto(
  store: StoreIdentity & Partial<Pick<StoreView, "diskLost">>,
  state: StoreState,
): StoreInit {
  return {
    ...plainFields(store),
    uuid: Buffer.from(store.uuid, "hex"),
    bootNonce: Buffer.from(store.bootNonce, "hex"),
    diskLost: store.diskLost ?? false,
    state,
  };
}

const PERSISTED_STATES: Record<StoreLifecycle, StoreState> = {
  up: StoreState.STORE_UP,
  draining: StoreState.STORE_DRAINING,
  tombstone: StoreState.STORE_TOMBSTONE,
};

/** Writes what is persisted of a store. */
export function storeToRecord(store: StoreView): PdStoreRecordInit {
  return {
    store: storeToProto({ ...store, labels: store.ownLabels }, PERSISTED_STATES[store.lifecycle]),
    drainTotal: store.drainTotal,
    drainOrigin: store.drainOrigin,
    diskLost: store.diskLost,
    diskLostReason: store.diskLostReason,
    setLabels: store.setLabels,
    logFrame: store.logFrame,
    slowCause: store.slowCause,
  };
}

/** What a persisted record holds, ready for {@link StoreTable.restore}; its labels are the store's own. */
export type PersistedStore = Omit<
  StoreView,
  | "isConnected"
  | "lastHeartbeatMs"
  | "stats"
  | "departuresAtStats"
  | "faults"
  | "evictLeadersUntilMs"
  | "ownLabels"
  | "probes"
  | "isAvoided"
>;

/** Reads a persisted store. */
export function storeFromRecord(record: PdStoreRecord): PersistedStore | undefined {
  if (record.store === null) return undefined;
  const { state } = record.store;
  return {
    ...identityFromProto(record.store),
    lifecycle:
      state === StoreState.STORE_TOMBSTONE ? "tombstone" : state === StoreState.STORE_DRAINING ? "draining" : "up",
    drainTotal: record.drainTotal,
    drainOrigin: record.drainOrigin,
    diskLost: record.diskLost,
    diskLostReason: record.diskLostReason,
    setLabels: { ...record.setLabels },
    logFrame: record.logFrame,
    slowCause: record.slowCause,
  };
}
