/**
 * PD's in-memory table of stores. It neither validates nor persists a change: its callers do both.
 *
 * Records change in place, so a `StoreView` shows later changes too, until another uuid takes its id. No id is ever
 * deleted: a removed store stays as a tombstone, so that PD can refuse it. Updates to an unknown id are ignored.
 */
import type { StoreLatency, StoreStats } from "@rhea/proto";
import {
  plainFields,
  type PersistedStore,
  type StoreIdentity,
  type DesiredStoreState,
  type StoreView,
} from "./store.js";

/**
 * A reported log position above this is ignored: recording it would make the store look rolled back at every later
 * start.
 */
const MAX_FRAME = 2 ** 48;

type Mutable<T> = { -readonly [K in keyof T]: T[K] };
type StoreRecord = Mutable<StoreView>;

/** Read access to {@link StoreTable}. */
export interface StoresView {
  get(storeId: number): StoreView | undefined;
  /** All stores, tombstones included, by id. */
  all(): readonly StoreView[];
}

export class StoreTable implements StoresView {
  readonly #stores = new Map<number, StoreRecord>();
  #ordered: readonly StoreRecord[] | undefined;

  get(storeId: number): StoreView | undefined {
    return this.#stores.get(storeId);
  }

  all(): readonly StoreView[] {
    this.#ordered ??= [...this.#stores.values()].sort((a, b) => a.storeId - b.storeId);
    return this.#ordered;
  }

  /** Records a persisted store; its silence counts from `nowMs`. */
  restore(persisted: PersistedStore, nowMs: number): void {
    this.#add({
      ...persisted,
      ownLabels: persisted.labels,
      labels: { ...persisted.labels, ...persisted.setLabels },
      isConnected: false,
      lastHeartbeatMs: nowMs,
      stats: undefined,
      departuresAtStats: 0,
      faults: new Map(),
      evictLeadersUntilMs: 0,
      probes: undefined,
      isAvoided: false,
    });
  }

  /**
   * Adds or updates a store's identity. A different uuid under the same id replaces the whole record. Returns whether
   * anything changed.
   */
  putIdentity(identity: StoreIdentity, nowMs: number): boolean {
    const known = this.#stores.get(identity.storeId);
    if (known?.uuid !== identity.uuid) {
      const fresh = { drainTotal: 0, drainOrigin: "", diskLost: false, diskLostReason: "", setLabels: {} };
      this.restore({ ...identity, lifecycle: "up", logFrame: 0, slowCause: "", ...fresh }, nowMs);
      return true;
    }
    const before = pickIdentity({ ...known, labels: known.ownLabels });
    const hasChanged = JSON.stringify(before) !== JSON.stringify(pickIdentity(identity));
    const { labels: ownLabels } = identity;
    Object.assign(known, pickIdentity(identity), { ownLabels, labels: { ...ownLabels, ...known.setLabels } });
    return hasChanged;
  }

  /** Notes that the heartbeat stream opened or closed. */
  setConnected(storeId: number, isConnected: boolean): void {
    const store = this.#stores.get(storeId);
    if (store === undefined) return;
    store.isConnected = isConnected;
    if (isConnected) delete store.hasStaleDisk;
  }

  markStaleDisk(storeId: number): void {
    const store = this.#stores.get(storeId);
    if (store !== undefined) store.hasStaleDisk = true;
  }

  /** Records a heartbeat and its statistics, if any. `peerRemovals` counts the peers removed from the store so far. */
  recordHeartbeat(storeId: number, stats: StoreStats | null, nowMs: number, peerRemovals = 0): void {
    const store = this.#stores.get(storeId);
    if (store === undefined) return;
    store.lastHeartbeatMs = nowMs;
    if (stats === null) return;
    store.stats = stats;
    if (stats.logFrame <= MAX_FRAME) store.logFrame = Math.max(store.logFrame, stats.logFrame);
    store.departuresAtStats = peerRemovals;
    store.faults = new Map(
      stats.faults.map(({ regionId, peerId, code, message }) => [regionId, { peerId, code, message }]),
    );
  }

  recordLatency(storeId: number, latency: StoreLatency, atMs: number): void {
    const store = this.#stores.get(storeId);
    if (store !== undefined) store.probes = { latency, atMs };
  }

  setSlow(storeId: number, mark: Pick<StoreView, "slowCause" | "isAvoided">): void {
    Object.assign(this.#stores.get(storeId) ?? {}, mark);
  }

  /** Accepts a shorter log at the store's next start. Only for a forced recovery. */
  forgetLogFrame(storeId: number): void {
    const store = this.#stores.get(storeId);
    if (store !== undefined) store.logFrame = 0;
  }

  /** Changes the store's desired state. */
  setDesiredState(storeId: number, change: DesiredStoreState): void {
    const store = this.#stores.get(storeId);
    if (store === undefined) return;
    Object.assign(store, change);
    if (change.setLabels !== undefined) store.labels = { ...store.ownLabels, ...store.setLabels };
  }

  /** Sets until when leaders leave this store; 0 ends it. */
  setEvictLeaders(storeId: number, untilMs: number): void {
    const store = this.#stores.get(storeId);
    if (store !== undefined) store.evictLeadersUntilMs = untilMs;
  }

  #add(record: StoreRecord): void {
    this.#stores.set(record.storeId, record);
    this.#ordered = undefined;
  }
}

function pickIdentity(store: StoreIdentity): StoreIdentity {
  return { ...plainFields(store), uuid: store.uuid, bootNonce: store.bootNonce };
}
