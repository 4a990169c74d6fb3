/**
 * Adaptive batching of raft proposals and ReadIndex requests. A raft round costs far more than an operation in it, so
 * the next batch accumulates while one is in flight. The wait is capped at the estimated CPU time of the batch in
 * flight, so batches overlap if the network, a disk or a region is slow. A single small round delays nothing.
 */
import type { Scheduler, TimerHandle } from "@rhea/common";

const COST_MS = { round: 0.5, operation: 0.05, max: 10 } as const;
/**
 * etcd clients do not batch, so their writes trickle in, and only a longer wait makes large entries. One write stays
 * below `MIN_WAIT_MS`, so nothing waits behind it.
 */
const KEYSPACE_COST_MS = { round: 0, operation: 0.9, max: 20 } as const;
/** Timers cannot wait less than 1 ms. */
const MIN_WAIT_MS = 1;

/** Work that is done once per batch. */
export interface BatchTask {
  runBatch(): void;
}

/** The rounds that began in one event-loop iteration. */
export interface Batch {
  /** Call it when one of the rounds completes. */
  endRound(): void;
}

export class Batcher {
  readonly #scheduler: Scheduler;
  readonly #parent: Batcher | undefined;
  #tasks = new Set<BatchTask>();
  #isScheduled = false;
  readonly #pauses = new Set<() => void>();
  #batch = this.#newBatch();
  /** The number of rounds in the newest batch. */
  #rounds = 0;
  #costMs = 0;
  /** Runs while the next batch waits. */
  #timer: TimerHandle | undefined;

  constructor(scheduler: Scheduler, parent?: Batcher) {
    this.#scheduler = scheduler;
    this.#parent = parent;
  }

  /**
   * Separate batching for one keyspace, so that it waits for no other tenant's batch and delays none. A pause of this
   * object applies to it too.
   */
  forKeyspace(): Batcher {
    return new Batcher(this.#scheduler, this);
  }

  /**
   * Runs the task with the next batch, once however often it is asked for; at the end of this event-loop iteration at
   * the earliest.
   */
  schedule(task: BatchTask): void {
    this.#tasks.add(task);
    if (this.#timer === undefined) this.#runSoon();
  }

  /**
   * Starts no batch until the returned function is called. Pauses may overlap, and resuming twice does no harm. A
   * backup's cut uses this to hold back a store's writes (`write-pause.ts`). It is no barrier: a proposal queue runs
   * its own batch when its region's epoch has changed.
   */
  pause(): () => void {
    const resume = (): void => {
      if (this.#pauses.delete(resume)) this.#release();
    };
    this.#pauses.add(resume);
    return resume;
  }

  /** Called by a task for each raft round that it starts. */
  beginRound(operations: number): Batch {
    this.#rounds++;
    const { round, operation, max } = this.#parent === undefined ? COST_MS : KEYSPACE_COST_MS;
    this.#costMs = Math.min(max, this.#costMs + round + operations * operation);
    return this.#batch;
  }

  #newBatch(): Batch {
    const batch: Batch = {
      endRound: () => {
        if (batch === this.#batch && --this.#rounds === 0) this.#release();
      },
    };
    return batch;
  }

  #release(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    if (this.#tasks.size > 0) this.#runSoon();
  }

  #runSoon(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#scheduler.nextTurn(() => this.#run());
  }

  #run(): void {
    this.#isScheduled = false;
    if (this.#pauses.size > 0) return;
    if (this.#parent !== undefined && this.#parent.#pauses.size > 0) {
      this.#parent.schedule({ runBatch: () => this.#release() });
      return;
    }
    const tasks = this.#tasks;
    this.#tasks = new Set();
    this.#batch = this.#newBatch();
    this.#rounds = this.#costMs = 0;
    for (const task of tasks) task.runBatch();
    if (this.#rounds === 0 || this.#costMs < MIN_WAIT_MS || this.#tasks.size > 0) return;
    this.#timer = this.#scheduler.setTimer(Math.floor(this.#costMs), () => this.#release());
  }
}
