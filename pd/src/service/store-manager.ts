/**
 * The lifecycle of stores on PD's leader: registration, durable changes of their records, and the step from drained to
 * tombstone.
 */
import { RheaError, KeyedQueue, type Logger } from "@rhea/common";
import type { StoreInit } from "@rhea/proto";
import { requireLevel } from "@rhea/proto";
import {
  stateForWire,
  storeToPublicProto,
  storeToProto,
  type Cluster,
  type StoreIdentity,
  type DesiredStoreState,
  type StoreView,
} from "../cluster/index.js";
import type { IdAllocator, WriteBehind, Records } from "../metadata/index.js";
import type { OperationTable } from "../operations/index.js";
import { unknownPeerRisk, neededVoteRisk } from "../schedule/index.js";
import { requireAdmissible } from "./identity-rules.js";
import { undoRetirement } from "./stale-store.js";
import type { MetadataLoss } from "./metadata-loss.js";
import type { SessionTable } from "./sessions.js";
import type { ConfigManager } from "./config-manager.js";

/** Minimum interval between two writes of a store's log position. */
const SAVE_FRAME_MS = 3_000;

/** The parts of the coordinator that it uses. */
interface Dependencies {
  readonly cluster: Cluster;
  readonly operations: OperationTable;
  readonly sessions: SessionTable;
  readonly ids: IdAllocator;
  readonly records: Records;
  readonly writeBehind: WriteBehind;
  readonly loss: MetadataLoss;
  readonly logger: Logger;
  readonly config: ConfigManager;
  readonly leadingSinceMs: number;
  readonly isBootstrapped: boolean;
  nowMs(): number;
  requiredLevel(): number;
}

export class StoreManager {
  readonly #pd: Dependencies;
  readonly #savedFrames = new Map<number, { readonly logFrame: number; readonly atMs: number }>();
  /** By store. Otherwise an earlier write could overwrite a later one, or a drain be both cancelled and finished. */
  readonly #updateQueue = new KeyedQueue<number>();
  readonly #tombstoning = new Set<number>();
  /** Stores whose record is newer in memory than on disk. */
  readonly #unsaved = new Set<number>();

  constructor(pd: Dependencies) {
    this.#pd = pd;
  }

  /**
   * Registers or updates a store; durable when it resolves. `hasHistory`: it holds or ever held a region. Throws what
   * {@link requireAdmissible} and {@link MetadataLoss.admit} throw.
   */
  async putStore(identity: StoreIdentity, hasHistory = false, logEnd = 0): Promise<void> {
    const { stores } = this.#pd.cluster;
    await this.#pd.loss.admit(identity, hasHistory);
    const nowMs = this.#pd.nowMs();
    requireAdmissible(identity, this.#pd.cluster, nowMs, logEnd);
    const process = `store ${identity.storeId} (${identity.name}, version ${identity.version})`;
    requireLevel(process, identity.featureLevel, this.#pd.requiredLevel());
    const known = stores.get(identity.storeId);
    if (known === undefined && !this.#pd.ids.wasAllocated(identity.storeId)) {
      throw new RheaError("INVALID_ARGUMENT", `store id ${identity.storeId} was never allocated: get one from AllocId`);
    }
    const isNewStart = known !== undefined && identity.bootNonce !== known.bootNonce;
    if (known?.diskLost === true) {
      const change = undoRetirement(known) ?? (isNewStart ? { diskLost: false, diskLostReason: "" } : undefined);
      if (change !== undefined) {
        this.#pd.logger.log("warn", "store reported as lost came back with its identity", { storeId: known.storeId });
        stores.setDesiredState(known.storeId, change);
        this.#unsaved.add(known.storeId);
      }
    }
    // Unlike other changes, this one reaches memory first, with no await since the checks, so that a concurrent
    // registration is checked against it. If the write fails, `#unsaved` makes a retry write it again.
    const hasChanged = stores.putIdentity(identity, nowMs);
    if (!hasChanged && !this.#unsaved.has(identity.storeId)) return;
    this.#unsaved.add(identity.storeId);
    await this.changeStore(identity.storeId, () => ({}));
    this.#unsaved.delete(identity.storeId);
    this.broadcastStore(identity.storeId);
  }

  /**
   * Changes a store's record, first on disk, then in memory, after all earlier changes of that store. `decide` sees the
   * store at that time and returns the change ({} persists the record as it is), or undefined for none; it may throw.
   */
  changeStore(storeId: number, decide: (store: StoreView) => DesiredStoreState | undefined): Promise<void> {
    return this.#updateQueue.run(storeId, async () => {
      const store = this.#pd.cluster.stores.get(storeId);
      const change = store === undefined ? undefined : decide(store);
      if (store === undefined || change === undefined) return;
      await this.#pd.records.saveStore({ ...store, ...change });
      this.#pd.cluster.stores.setDesiredState(storeId, change);
    });
  }

  /**
   * Durably makes a store a tombstone, after flushing all region metadata. `mayBury` is checked before and after the
   * flush, and may throw; no peer is placed on the store in between.
   */
  buryStore(storeId: number, mayBury: (store: StoreView) => boolean): Promise<void> {
    const { stores } = this.#pd.cluster;
    return this.#updateQueue.run(storeId, async () => {
      const store = stores.get(storeId);
      if (store === undefined || !mayBury(store)) return;
      const { lifecycle } = store;
      stores.setDesiredState(storeId, { lifecycle: "draining" });
      try {
        await this.#pd.writeBehind.flush();
        if (!mayBury(store)) return;
        await this.#pd.records.saveStore({ ...store, lifecycle: "tombstone" });
        stores.setDesiredState(storeId, { lifecycle: "tombstone" });
      } finally {
        if (store.lifecycle !== "tombstone") stores.setDesiredState(storeId, { lifecycle });
      }
      if (this.#pd.cluster.pins.of(storeId).length > 0) this.#pd.config.setPins([{ storeId, ranges: [] }]);
      this.#pd.logger.log("info", "store is a tombstone", { storeId, name: store.name });
      this.broadcastStore(storeId);
    });
  }

  /**
   * Why the store may still have a peer that PD does not know of; empty if it cannot. `isForced` trusts the persisted
   * record of a region that has not reported for `maxDownTimeMs`, and treats a disconnected store as dead at once.
   */
  removalBlocker(storeId: number, isForced = false): string {
    const nowMs = this.#pd.nowMs();
    const mayGainPeer = this.#pd.operations.mayGainPeer(storeId, nowMs);
    const hasWaited = nowMs - this.#pd.leadingSinceMs > this.#pd.cluster.settings.maxDownTimeMs;
    const store = this.#pd.cluster.stores.get(storeId);
    return (
      unknownPeerRisk(storeId, this.#pd.cluster, {
        mayGainPeer,
        wasBootstrapped: this.#pd.isBootstrapped,
        hasWaited,
        isForced,
      }) || (store === undefined ? "" : neededVoteRisk(store, this.#pd.cluster, { isForced, nowMs }))
    );
  }

  /** All stores except tombstones, as sent to other stores. */
  storeList(): readonly StoreInit[] {
    return this.#pd.cluster.stores
      .all()
      .flatMap((store) => (store.lifecycle === "tombstone" ? [] : [this.#toProto(store)]));
  }

  /** A store as clients see it, without its uuid and boot nonce. */
  publicStore(store: StoreView): StoreInit {
    return storeToPublicProto(store, stateForWire(store, this.#pd.nowMs(), this.#pd.cluster.settings));
  }

  /** Notifies all stores of one store's change. */
  broadcastStore(storeId: number, overrides: StoreInit = {}): void {
    const store = this.#pd.cluster.stores.get(storeId);
    if (store !== undefined) this.#pd.sessions.broadcastStores([{ ...this.#toProto(store), ...overrides }]);
  }

  /** Turns drained stores into tombstones, and persists log positions. */
  tick(nowMs: number): void {
    for (const store of this.#pd.cluster.stores.all()) {
      this.#finishDrain(store);
      if (store.stats !== undefined) this.#saveLogFrame(store, nowMs);
    }
  }

  /** A store as other stores know it, with its present state. */
  #toProto(store: StoreView): StoreInit {
    return storeToProto(store, stateForWire(store, this.#pd.nowMs(), this.#pd.cluster.settings));
  }

  /**
   * Persists the position of a store's log. After a restart of the whole cluster, it may be the only way to detect a
   * rolled-back disk.
   */
  #saveLogFrame({ storeId, logFrame }: StoreView, nowMs: number): void {
    const saved = this.#savedFrames.get(storeId) ?? { logFrame: 0, atMs: -Infinity };
    if (logFrame === saved.logFrame || nowMs - saved.atMs < SAVE_FRAME_MS) return;
    this.#savedFrames.set(storeId, { logFrame, atMs: nowMs });
    // After a failure the next tick tries again.
    this.changeStore(storeId, () => ({})).catch(() => this.#savedFrames.delete(storeId));
  }

  #finishDrain({ storeId, lifecycle }: StoreView): void {
    if (lifecycle !== "draining" || this.#tombstoning.has(storeId) || !this.#isDrained(storeId)) return;
    this.#tombstoning.add(storeId);
    this.buryStore(storeId, (store) => store.lifecycle === "draining" && this.#isDrained(storeId))
      .catch((thrown: unknown) => {
        const error = RheaError.from(thrown);
        this.#pd.logger.log("warn", "a drained store could not be recorded as a tombstone, retrying", {
          storeId,
          code: error.code,
          error: error.message,
        });
      })
      .finally(() => this.#tombstoning.delete(storeId));
  }

  #isDrained(storeId: number): boolean {
    return this.#pd.cluster.regions.usage(storeId).regionIds.size === 0 && this.removalBlocker(storeId) === "";
  }
}
