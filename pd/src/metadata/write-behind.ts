/**
 * Persists regions, pins (the key ranges of manually added learners) and requested operations in the background, one
 * batch at a time. A crash loses what is queued. Heartbeats report regions again, and a caller that needs durability
 * awaits `flush`. Ids, stores and the bootstrap record are written directly instead.
 *
 * Only the newest value of each record is queued. It leaves the queue once that very value is durable, so a failed
 * write is retried, and a change during a write is not lost.
 */
import { RheaError, type Logger, type Scheduler, type TimerHandle } from "@rhea/common";
import { descriptorOf, type KeyRange, type RegionDescriptor } from "../cluster/index.js";
import type { OperationView } from "../operations/index.js";
import type { Records } from "./records.js";

const RETRY_MS = 1000;
/** Regions per batch: far below the message size limit. */
const BATCH = 1000;

export class WriteBehind {
  readonly #records: Records;
  readonly #scheduler: Scheduler;
  readonly #logger: Logger;
  /** Region id -> what to write; undefined: remove. */
  readonly #regions = new Map<number, RegionDescriptor | undefined>();
  /** Operation id -> what to write; undefined: remove. */
  readonly #operations = new Map<number, OperationView | undefined>();
  readonly #pins = new Map<number, readonly KeyRange[]>();
  #isScheduled = false;
  #isClosed = false;
  #retry: TimerHandle | undefined;
  #flushing: Promise<void> = Promise.resolve();

  constructor(records: Records, scheduler: Scheduler, logger: Logger) {
    this.#records = records;
    this.#scheduler = scheduler;
    this.#logger = logger;
  }

  /** The number of records whose change is not durable yet. */
  get pending(): number {
    return this.#regions.size + this.#operations.size + this.#pins.size;
  }

  /** Whether a change of pins is not durable yet. */
  get hasPins(): boolean {
    return this.#pins.size > 0;
  }

  /**
   * Queues a store's pinned ranges. They are written before any later removal of an operation, so after a crash the
   * next leader either finds the pins or resumes the operation that sets them.
   */
  savePins(storeId: number, ranges: readonly KeyRange[]): void {
    this.#pins.set(storeId, ranges);
    this.#schedule();
  }

  saveRegion(region: RegionDescriptor): void {
    this.#regions.set(region.regionId, descriptorOf(region));
    this.#schedule();
  }

  removeRegion(regionId: number): void {
    this.#regions.set(regionId, undefined);
    this.#schedule();
  }

  saveOperation(operation: OperationView): void {
    this.#operations.set(operation.operationId, operation);
    this.#schedule();
  }

  removeOperation(operationId: number): void {
    this.#operations.set(operationId, undefined);
    this.#schedule();
  }

  /** Writes everything that is queued now; throws what the last batch threw. */
  async flush(): Promise<void> {
    this.#flushing = this.#flushing.catch(() => undefined).then(() => this.#writeAll());
    return this.#flushing;
  }

  /** Stops; what is queued and not durable is forgotten. */
  close(): void {
    this.#isClosed = true;
    this.#retry?.cancel();
  }

  #schedule(): void {
    if (this.#isScheduled || this.#isClosed) return;
    this.#isScheduled = true;
    this.#scheduler.nextTurn(() => {
      this.#isScheduled = false;
      if (!this.#isClosed) this.flush().catch((error: unknown) => this.#onFailure(error));
    });
  }

  #onFailure(thrown: unknown): void {
    if (this.#isClosed) return;
    const error = RheaError.from(thrown);
    this.#logger.log("warn", "metadata write failed, retrying", {
      code: error.code,
      error: error.message,
      pending: this.pending,
    });
    this.#retry?.cancel();
    this.#retry = this.#scheduler.setTimer(RETRY_MS, () => this.#schedule());
  }

  async #writeAll(): Promise<void> {
    while (this.#regions.size > 0 && !this.#isClosed) {
      const batch: [number, RegionDescriptor | undefined][] = [];
      for (const entry of this.#regions) if (batch.push(entry) === BATCH) break;
      const changed = batch.flatMap(([, region]) => region ?? []);
      const removed = batch.flatMap(([regionId, region]) => (region === undefined ? [regionId] : []));
      await this.#records.saveRegions(changed, removed);
      for (const [regionId, region] of batch)
        if (this.#regions.get(regionId) === region) this.#regions.delete(regionId);
    }
    // Copied before the pins are written, so that an operation that ends meanwhile is not removed before its pins are
    // saved.
    const operations = [...this.#operations];
    for (const [storeId, ranges] of [...this.#pins]) {
      await this.#records.savePins(storeId, ranges);
      if (this.#pins.get(storeId) === ranges) this.#pins.delete(storeId);
    }
    for (const [operationId, operation] of operations) {
      if (operation === undefined) await this.#records.removeOperation(operationId);
      else await this.#records.saveOperation(operation, operation.createdAtMs);
      if (this.#operations.get(operationId) === operation) this.#operations.delete(operationId);
    }
  }
}
