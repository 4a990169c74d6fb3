/**
 * Runs the raft host's work on the event loop: schedules ticks and Ready cycles, caches the time, and turns any
 * exception into a fatal error.
 */
import { RheaError } from "@rhea/common";
import type { RaftHostOptions } from "./api.js";
import { Ticks, type TickTiming } from "./ticks.js";

export interface HostLoopOptions extends Pick<RaftHostOptions, "clock" | "scheduler" | "onFatal"> {
  readonly tickMs: number;
  onTick(timing: TickTiming): void;
  /** Processes the Readies of all groups that have work. */
  onCycle(): void;
  /** Called before any work while a tick is overdue, as after a long GC pause. */
  onOverdue(): void;
  /** Stops the host's other components. */
  onClose(): void;
}

export class HostLoop {
  /** Monotonic time at the start of the current event. */
  nowMs: number;
  readonly #options: HostLoopOptions;
  readonly #ticks: Ticks;
  #state: "new" | "running" | "closed" = "new";
  #isScheduled = false;

  constructor(options: HostLoopOptions) {
    const { clock, scheduler, tickMs } = options;
    this.#options = options;
    this.nowMs = clock.monotonicMs();
    this.#ticks = new Ticks({ clock, scheduler, tickMs, onTick: (timing) => this.run(() => options.onTick(timing)) });
  }

  get isNew(): boolean {
    return this.#state === "new";
  }

  get isRunning(): boolean {
    return this.#state === "running";
  }

  start(): void {
    this.#state = "running";
    this.#ticks.start();
  }

  close(): void {
    this.#state = "closed";
    this.#ticks.close();
    this.#options.onClose();
  }

  /** Requests a Ready cycle in the next event-loop iteration. Repeated requests are coalesced. */
  schedule(): void {
    if (this.#isScheduled || !this.isRunning) return;
    this.#isScheduled = true;
    this.#options.scheduler.nextTurn(() => {
      this.#isScheduled = false;
      this.run(() => this.#options.onCycle());
    });
  }

  /**
   * Refreshes `nowMs`. Call it before stepping incoming messages: after a process pause, its `onOverdue` voids leader
   * leases before they can confirm a read.
   */
  readTime(): void {
    this.nowMs = this.#options.clock.monotonicMs();
    if (this.#ticks.isOverdue(this.nowMs)) this.#options.onOverdue();
  }

  /** Refreshes the time and runs a guarded step, unless the host has stopped. */
  run(step: () => void): void {
    if (!this.isRunning) return;
    this.guard(() => {
      this.readTime();
      step();
    });
  }

  /** Runs a step that must not fail. An exception is a bug, and the host stops before it can corrupt anything. */
  guard(step: () => void): void {
    try {
      step();
    } catch (error) {
      this.fail(error);
    }
  }

  /** Stops the host and reports the error. Only the first call has an effect. */
  readonly fail = (error: unknown): void => {
    if (this.#state === "closed") return;
    this.close();
    this.#options.onFatal(RheaError.from(error));
  };
}
