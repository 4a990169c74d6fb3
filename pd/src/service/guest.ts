/**
 * Supervises the coordinator of a guest cluster: one that shares the PD of another, the host. An exception stops only
 * that coordinator, and a new one is loaded from the metadata.
 *
 * At most one coordinator can write the guest's records. `start` closes the previous metadata handle and waits for its
 * writes before it loads, so the new coordinator sees all of them. An attempt whose handle is no longer `#metadata` has
 * been superseded, and its result or error is ignored.
 */
import { RheaError, backoffMs, type Logger, type Scheduler, type TimerHandle } from "@rhea/common";
import { DEFAULT_SETTINGS } from "../cluster/index.js";
import { GuestMetadata, Records, type MetadataStore } from "../metadata/index.js";
import type { CoordinatorOptions } from "./coordinator-options.js";
import { Coordinator } from "./coordinator.js";

/** Exponential backoff between restarts. */
const RETRY = { firstMs: 100, maxMs: 30_000 } as const;

/** What all guests of one leadership share. */
export interface GuestOptions extends Pick<CoordinatorOptions, "clock" | "scheduler" | "logger" | "self" | "plugins"> {
  readonly metadata: MetadataStore;
  readonly host: Coordinator;
}

export class Guest {
  readonly clusterId: number;
  /** Undefined while it loads, and after a failure. */
  coordinator: Coordinator | undefined;
  /** Why it is not served; empty if nothing has failed. */
  problem = "";
  /** Its last known feature level, which PD's members must support also while it has no coordinator. */
  #level = 0;
  readonly #options: GuestOptions;
  readonly #logger: Logger;
  /** The metadata handle of the current attempt: an earlier one can write no more. */
  #metadata: GuestMetadata | undefined;
  #written: Promise<unknown> = Promise.resolve();
  #retry: TimerHandle | undefined;
  #retries = 0;
  #failedAtMs = -Infinity;

  constructor(clusterId: number, options: GuestOptions) {
    this.clusterId = clusterId;
    this.#options = options;
    this.#logger = options.logger.child({ guest: clusterId });
  }

  /** What a member of PD must support to serve it. */
  get requiredLevel(): number {
    return this.coordinator?.requiredLevel() ?? this.#level;
  }

  /** Loads the metadata and starts a coordinator, replacing any current one. Never rejects. */
  async start(): Promise<void> {
    const { clusterId } = this;
    const { host, clock } = this.#options;
    const written = this.stop("PD is loading this cluster's records again");
    const metadata = (this.#metadata = new GuestMetadata(this.#options.metadata, clusterId));
    try {
      await written;
      const records = new Records(metadata);
      const persisted = await records.load(clock.monotonicMs());
      if (this.#metadata !== metadata) return;
      this.#level = persisted.featureLevel;
      const own = { ...this.#options, metadata };
      this.coordinator = new Coordinator({
        ...own,
        clusterId,
        // The flags of the process are the host's settings.
        settings: DEFAULT_SETTINGS,
        records,
        persisted,
        group: metadata.group,
        hostMembers: host.members,
        scheduler: this.#guardedScheduler(metadata),
        logger: this.#logger,
        onRecordsReplaced: () => {
          if (this.#metadata === metadata) void this.start();
        },
      });
      this.problem = "";
    } catch (thrown) {
      if (this.#metadata === metadata) this.fail(thrown);
    }
  }

  /** Closes its sessions with this message. Resolves when its pending writes have ended. */
  async stop(message: string): Promise<void> {
    const { coordinator } = this;
    this.#level = this.requiredLevel;
    this.#retry?.cancel();
    this.#written = Promise.all([this.#written, this.#metadata?.close()]).then(() => undefined);
    this.#metadata = undefined;
    this.coordinator = undefined;
    coordinator?.close({ code: "PD_NOT_LEADER", message });
    await this.#written;
  }

  /** Discards a coordinator that has thrown, and schedules a restart. */
  fail(thrown: unknown): void {
    const { clock, scheduler } = this.#options;
    const { code, message } = RheaError.from(thrown);
    const nowMs = clock.monotonicMs();
    this.#retries = nowMs - this.#failedAtMs > 2 * RETRY.maxMs ? 0 : this.#retries + 1;
    const inMs = backoffMs(RETRY, this.#retries);
    this.#failedAtMs = nowMs;
    this.problem = `${code}: ${message}`;
    this.#logger.log("error", "serving a guest failed, retrying", { code, error: message, inMs });
    void this.stop("PD failed to serve this cluster, and tries again");
    this.#retry = scheduler.setTimer(inMs, () => void this.start());
  }

  /** A scheduler whose callbacks' exceptions fail only this guest. */
  #guardedScheduler(attempt: GuestMetadata): Scheduler {
    const { scheduler } = this.#options;
    const guard = (run: () => void) => (): void => {
      try {
        run();
      } catch (thrown) {
        if (this.#metadata === attempt) this.fail(thrown);
      }
    };
    return {
      setTimer: (delayMs, run) => scheduler.setTimer(delayMs, guard(run)),
      nextTurn: (run) => scheduler.nextTurn(guard(run)),
    };
  }
}
