/** Carries out the decision on slow stores: marks them, tells them, and persists the marks for the next PD leader. */
import type { Logger } from "@rhea/common";
import { nextSlowStates, reportedSlowCause, type Cluster, type SlowState } from "../cluster/index.js";
import type { SessionTable } from "./sessions.js";
import type { StoreManager } from "./store-manager.js";

/** The parts of the coordinator that it uses. */
interface Dependencies {
  readonly cluster: Cluster;
  readonly sessions: SessionTable;
  readonly storeManager: StoreManager;
  readonly logger: Logger;
  requestPlanning(): void;
}

export class SlowStoreTracker {
  readonly #pd: Dependencies;
  /** Stores whose mark has yet to be written. Eviction does not wait for that, because PD may share the slow disk. */
  readonly #unsaved = new Set<number>();
  #states = new Map<number, SlowState>();

  /** Must not read from `pd`, which creates this tracker before its other components. */
  constructor(pd: Dependencies) {
    this.#pd = pd;
  }

  /**
   * `intervalMs` is the nominal time between ticks. With the measured time, one sample after a pause of PD could mark a
   * store.
   */
  tick(nowMs: number, intervalMs: number): void {
    const { cluster, sessions, storeManager, logger } = this.#pd;
    const stores = cluster.stores.all().filter(({ lifecycle }) => lifecycle !== "tombstone");
    this.#states = nextSlowStates(stores, this.#states, nowMs, intervalMs);
    for (const store of stores) {
      const { storeId, name, probes } = store;
      const slowCause = this.#states.get(storeId)?.cause ?? "";
      if (slowCause !== store.slowCause) {
        this.#unsaved.add(storeId);
        if (slowCause === "") logger.log("info", "store is no longer slow", { storeId, name });
        else logger.log("warn", "store is slow", { storeId, name, cause: slowCause, ...probes?.latency });
      }
      const isAvoided = slowCause !== "" && cluster.settings.slowStoreEvictLimit > 0;
      if (store.isAvoided && !isAvoided) this.#pd.requestPlanning();
      cluster.stores.setSlow(storeId, { slowCause, isAvoided });
      sessions.sendSlowCause(storeId, isAvoided ? reportedSlowCause(store, nowMs) : "");
      // After a failure the next tick tries again.
      if (this.#unsaved.delete(storeId))
        storeManager.changeStore(storeId, () => ({})).catch(() => this.#unsaved.add(storeId));
    }
  }
}
