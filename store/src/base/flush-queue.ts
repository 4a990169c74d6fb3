/** Coalesces flushes: each scheduled task runs once, after the current event-loop iteration's I/O callbacks. */
import type { Scheduler } from "@rhea/common";

/** Work that is done once per event-loop iteration. It must not throw, or the remaining tasks of the run are lost. */
export interface Flushable {
  flush(): void;
}

/** Runs tasks at the end of the event-loop iteration in which they were scheduled. */
export class FlushQueue {
  readonly #scheduler: Scheduler;
  #tasks = new Set<Flushable>();
  #isScheduled = false;

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  schedule(task: Flushable): void {
    this.#tasks.add(task);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#scheduler.nextTurn(() => this.run());
  }

  /**
   * Runs the scheduled tasks now, and again after the callbacks of promises that have just been resolved. Reads are
   * served in those, and their replies would otherwise wait for the next iteration.
   */
  runWithContinuations(): void {
    this.run();
    void Promise.resolve().then(() => this.run());
  }

  /** Runs the scheduled tasks now, which may be early. A task that they schedule waits for the next run. */
  run(): void {
    this.#isScheduled = false;
    const tasks = this.#tasks;
    if (tasks.size === 0) return;
    this.#tasks = new Set();
    for (const task of tasks) task.flush();
  }
}
