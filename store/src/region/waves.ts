/**
 * Paces what a busy store hands to raft. A round of raft costs as much as dozens of operations, so the next wave gathers while one is under way.
 * The wait is limited to the estimated CPU time of the wave in flight: waves overlap if the network or a disk is slow, or a region is in trouble.
 * Nothing waits behind a single round of a few operations.
 */
import type { Scheduler, TimerHandle } from "@rhea/common";

const COST_MS = { round: 0.5, operation: 0.05 } as const;
/** etcd clients do not batch, so their writes trickle in, and only a longer wait makes large entries. One write stays below `WAIT_MS.least`, so nothing waits behind it. */
const KEYSPACE_COST_MS = { round: 0, operation: 0.9 } as const;
/** Timers cannot wait less than 1 ms. */
const WAIT_MS = { least: 1, most: 10 } as const;

/** Work that is done once per wave. */
export interface WaveTask {
  runWave(): void;
}

/** The rounds that began in one turn. */
export interface Wave {
  /** One of them is over. */
  endRound(): void;
}

export class Waves {
  readonly #scheduler: Scheduler;
  readonly #parent: Waves | undefined;
  #tasks = new Set<WaveTask>();
  #isScheduled = false;
  readonly #pauses = new Set<() => void>();
  #wave = this.#newWave();
  /** Of the newest wave. */
  #rounds = 0;
  #costMs = 0;
  /** Runs while the next wave waits. */
  #timer: TimerHandle | undefined;

  constructor(scheduler: Scheduler, parent?: Waves) {
    this.#scheduler = scheduler;
    this.#parent = parent;
  }

  /** Separate batching for one keyspace, so that it waits for no other tenant's batch and delays none. A pause of this object applies to it too. */
  forKeyspace(): Waves {
    return new Waves(this.#scheduler, this);
  }

  /** Runs the task with the next wave, once however often it is asked for; at the end of this turn at the earliest. */
  schedule(task: WaveTask): void {
    this.#tasks.add(task);
    if (this.#timer === undefined) this.#runSoon();
  }

  /** Starts no wave until the returned function is called. Pauses may overlap, and resuming twice does no harm. */
  pause(): () => void {
    const resume = (): void => {
      if (this.#pauses.delete(resume)) this.#release();
    };
    this.#pauses.add(resume);
    return resume;
  }

  /** A task says that it has begun a round for so many operations. */
  beginRound(operations: number): Wave {
    this.#rounds++;
    const { round, operation } = this.#parent === undefined ? COST_MS : KEYSPACE_COST_MS;
    this.#costMs += round + operations * operation;
    return this.#wave;
  }

  #newWave(): Wave {
    const wave: Wave = {
      endRound: () => {
        if (wave === this.#wave && --this.#rounds === 0) this.#release();
      },
    };
    return wave;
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
      this.#parent.schedule({ runWave: () => this.#release() });
      return;
    }
    const tasks = this.#tasks;
    this.#tasks = new Set();
    this.#wave = this.#newWave();
    this.#rounds = this.#costMs = 0;
    for (const task of tasks) task.runWave();
    if (this.#rounds === 0 || this.#costMs < WAIT_MS.least || this.#tasks.size > 0) return;
    this.#timer = this.#scheduler.setTimer(Math.min(Math.floor(this.#costMs), WAIT_MS.most), () => this.#release());
  }
}
