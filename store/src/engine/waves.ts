/**
 * Paces what a busy store hands to raft. A round of raft costs as much as dozens of operations, so while one wave of them is under way, the next one
 * gathers. It waits no longer than the one before is thought to take of the processors: where a slow network or disk makes a round long, or a region is
 * in trouble, waves overlap. A few operations never wait.
 */
import type { Scheduler, TimerHandle } from "@rhea/common";
import type { TurnTask } from "./turn-queue.js";

const COST_MS = { round: 0.5, operation: 0.05 } as const;
/** Timers know no shorter wait. */
const WAIT_MS = { least: 1, most: 10 } as const;

/** The rounds that began in one turn. */
export interface Wave {
  /** One of them is over. */
  endRound(): void;
}

export class Waves {
  readonly #scheduler: Scheduler;
  #tasks = new Set<TurnTask>();
  #isScheduled = false;
  #wave = this.#newWave();
  /** Of the newest wave. */
  #rounds = 0;
  #costMs = 0;
  /** Runs while the next wave waits. */
  #timer: TimerHandle | undefined;

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /** Runs the task with the next wave, once however often it is asked for; at the end of this turn at the earliest. */
  schedule(task: TurnTask): void {
    this.#tasks.add(task);
    if (this.#timer === undefined) this.#runSoon();
  }

  /** A task says that it has begun a round for so many operations. */
  beginRound(operations: number): Wave {
    this.#rounds++;
    this.#costMs += COST_MS.round + operations * COST_MS.operation;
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
    const tasks = this.#tasks;
    this.#tasks = new Set();
    this.#isScheduled = false;
    this.#wave = this.#newWave();
    this.#rounds = this.#costMs = 0;
    for (const task of tasks) task.runTurn();
    if (this.#rounds === 0 || this.#costMs < WAIT_MS.least || this.#isScheduled) return;
    this.#timer = this.#scheduler.setTimer(Math.min(Math.floor(this.#costMs), WAIT_MS.most), () => this.#release());
  }
}
