/** An embedded node's metrics and health, which the application serves on its own port. */
import { toLatin1, type Disk, type RheaError, type Scheduler } from "@rhea/common";
import { nodeClock } from "@rhea/common/env-node";
import { certificateExpiries } from "@rhea/rpc";
import {
  createStoreMetrics,
  leaderlessRegions,
  readiness,
  watchLoopLag,
  type HandlerOutcome,
  type HealthCheck,
  type RunningStore,
} from "@rhea/store";
import { processUsage } from "@rhea/store/env-node";

/** The state of a node's own store. */
export interface NodeHealth {
  /** Whether the store serves, as `/readyz` of `rhea-store` reports it. It depends neither on other nodes nor on PD. */
  readonly isReady: boolean;
  /** How many of this node's replicas know of no leader. It stays above 0 while a region has no quorum. */
  readonly leaderlessRegions: number;
  readonly checks: readonly HealthCheck[];
}

export class NodeStatus {
  readonly #disk: Disk;
  readonly #startedMs = nodeClock.monotonicMs();
  readonly #refusals = new Map<string, number>();
  readonly #stats: Parameters<typeof createStoreMetrics>[3];
  readonly #hasPd: boolean;
  #store: RunningStore | undefined;
  #stopReason: string | undefined;

  /** `scheduler` must end its timers when the node stops. */
  constructor(disk: Disk, scheduler: Scheduler, invocations: Readonly<Record<HandlerOutcome, number>>, hasPd: boolean) {
    this.#hasPd = hasPd;
    const loopLag = watchLoopLag({ clock: nodeClock, scheduler }).times;
    this.#disk = disk;
    this.#stats = { ...processUsage, refusals: this.#refusals, certificateExpiries, loopLag, invocations };
  }

  /** Undefined while the store starts over. */
  onRunning(store: RunningStore | undefined): void {
    if (this.#stopReason === undefined) this.#store = store;
  }

  /** Called without an error when the application closes the node. */
  onStopped(error?: RheaError): void {
    this.#stopReason ??= error === undefined ? "closed" : `${error.code}: ${error.message}`;
    this.#store = undefined;
  }

  onRefused(path: string): void {
    this.#refusals.set(path, (this.#refusals.get(path) ?? 0) + 1);
  }

  async metrics(): Promise<string> {
    if (this.#store === undefined) return "";
    return createStoreMetrics(this.#store, { clock: nodeClock, disk: this.#disk }, this.#startedMs, this.#stats)();
  }

  hasReplica(key: Uint8Array): boolean {
    return this.#store?.engine.hasReplica(toLatin1(key)) ?? false;
  }

  health(): NodeHealth {
    const store = this.#store;
    const checks = store
      ? readiness(store, true).filter(({ name }) => this.#hasPd || name !== "pd")
      : [{ name: "serving", isOk: false, detail: this.#stopReason ?? "restarting" }];
    const isReady = checks.every(({ isOk }) => isOk);
    return { isReady, leaderlessRegions: store ? leaderlessRegions(store.engine) : 0, checks };
  }
}
