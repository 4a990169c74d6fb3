/**
 * Simulates one process's clock and event loop. As in Node, an iteration runs timers, then I/O callbacks ("arrivals"),
 * then immediates ("tasks"). The seed decides how long an iteration lasts, and the order of the callbacks that are due
 * after a stall.
 */
import type { Clock, Scheduler, TimerHandle } from "@rhea/common";
import type { EventQueue } from "./event-queue.js";
import type { SimRandom } from "./random.js";

/** How busy a process is. */
export interface ProcessLoad {
  /** Probability that an iteration takes time, so that more I/O arrives before its tasks run. */
  readonly longIterationRatio: number;
  /** The maximum duration of such an iteration. */
  readonly iterationMs: number;
  /** Probability of a stall within an iteration, as from preemption or garbage collection. */
  readonly stallRatio: number;
  /** How long such a stall lasts at most, in ms. */
  readonly stallMs: number;
}

/** The time of one process: may drift, jump and pause; ends with the process. */
export interface ProcessTime {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /**
   * Delivers a message or disk completion, as soon as the process can run. Callbacks from the same source keep their
   * order.
   */
  arrive(source: object, run: () => void): void;
  /** Cancels all of the process's callbacks. */
  kill(): void;
  /** Suspends the process, like SIGSTOP. */
  pause(durationMs: number): void;
  /** Moves the wall clock. */
  jumpWall(deltaMs: number): void;
}

/** A process without delays. */
const IDLE: ProcessLoad = { longIterationRatio: 0, iterationMs: 0, stallRatio: 0, stallMs: 0 };

/** Picks a random load. Half of all processes are idle. */
export function pickLoad(random: SimRandom): ProcessLoad {
  if (random.chance(0.5)) return IDLE;
  return {
    longIterationRatio: random.fraction(),
    iterationMs: 0.2 + random.fraction() * 2,
    stallRatio: random.chance(0.5) ? random.fraction() * 0.001 : 0,
    stallMs: random.between(5, 80),
  };
}

class Timer implements TimerHandle {
  run: (() => void) | undefined;

  constructor(run: () => void) {
    this.run = run;
  }

  cancel(): void {
    this.run = undefined;
  }
}

interface Arrival {
  readonly source: object;
  readonly run: () => void;
}

/** An idle loop waits in the arrivals phase, like libuv's poll phase. */
class Loop {
  readonly #queue: EventQueue;
  readonly #random: SimRandom;
  readonly #load: ProcessLoad;
  #isAlive = true;
  #stalledUntilMs = 0;
  #phase: "timers" | "arrivals" | "tasks" = "arrivals";
  readonly #due: Timer[] = [];
  readonly #arrived: Arrival[] = [];
  /** Run at the end of the iteration. */
  #tasks: (() => void)[] = [];
  #iterationEndsMs = 0;
  /** The tasks of the iteration that is ending. */
  #ending: (() => void)[] = [];
  /** The one step that is scheduled, if any. Each step is an event of its own, so promises settle between callbacks. */
  #next: { readonly atMs: number; readonly planned: TimerHandle } | undefined;

  constructor(queue: EventQueue, random: SimRandom, load: ProcessLoad) {
    this.#queue = queue;
    this.#random = random;
    this.#load = load;
  }

  kill(): void {
    this.#isAlive = false;
  }

  stall(durationMs: number): void {
    this.#stalledUntilMs = Math.max(this.#stalledUntilMs, this.#queue.nowMs + durationMs);
  }

  arrive(source: object, run: () => void): void {
    if (!this.#isAlive) return;
    if (this.#isWaiting()) run();
    else {
      this.#arrived.push({ source, run });
      this.#continue();
    }
  }

  setTimer(delayMs: number, run: () => void): TimerHandle {
    const timer = new Timer(run);
    this.#queue.plan(delayMs, () => {
      if (!this.#isAlive || timer.run === undefined) return;
      if (this.#isWaiting() && this.#tasks.length === 0 && this.#due.length === 0) timer.run();
      else {
        this.#due.push(timer);
        this.#continue();
      }
    });
    return timer;
  }

  nextTurn(run: () => void): void {
    this.#tasks.push(run);
    if (this.#tasks.length > 1) return;
    const { longIterationRatio, iterationMs, stallRatio, stallMs } = this.#load;
    const isLong = longIterationRatio > 0 && this.#random.chance(longIterationRatio);
    this.#iterationEndsMs = this.#queue.nowMs + (isLong ? this.#random.fraction() * iterationMs : 0);
    if (stallRatio > 0 && this.#random.chance(stallRatio)) this.stall(this.#random.fraction() * stallMs);
    this.#continue();
  }

  /** Whether a new arrival can run at once, without overtaking a queued one or cutting a stall short. */
  #isWaiting(): boolean {
    return this.#phase === "arrivals" && this.#arrived.length === 0 && this.#queue.nowMs >= this.#stalledUntilMs;
  }

  /** Plans the next step, if there is anything to do. */
  #continue(): void {
    const isIterationOpen = this.#phase === "arrivals" && this.#arrived.length === 0 && this.#tasks.length > 0;
    const isIdle = this.#phase === "arrivals" && this.#arrived.length + this.#tasks.length + this.#due.length === 0;
    if (isIdle) return;
    const { nowMs } = this.#queue;
    const atMs = Math.max(nowMs, this.#stalledUntilMs, isIterationOpen ? this.#iterationEndsMs : 0);
    if (this.#next !== undefined) {
      if (this.#next.atMs === atMs) return;
      this.#next.planned.cancel();
    }
    const isStalled = this.#stalledUntilMs > nowMs;
    const planned = this.#queue.plan(atMs - nowMs, () => {
      this.#next = undefined;
      if (!this.#isAlive) return;
      if (this.#queue.nowMs >= this.#stalledUntilMs) {
        if (isStalled) this.#wake();
        this.#step();
      }
      this.#continue();
    });
    this.#next = { atMs, planned };
  }

  /** Resumes after a stall. If all arrivals had been handled before it, the iteration continues with its next phase. */
  #wake(): void {
    if (this.#phase !== "arrivals" || this.#random.chance(0.5)) return;
    if (this.#tasks.length > 0) this.#endIteration();
    else this.#phase = "timers";
  }

  #endIteration(): void {
    this.#phase = "tasks";
    this.#ending = this.#tasks;
    this.#tasks = [];
  }

  /** Runs one callback: promises settle before the next. */
  #step(): void {
    if (this.#phase === "tasks") {
      const task = this.#ending.splice(this.#random.int(this.#ending.length), 1)[0];
      if (this.#ending.length === 0) this.#phase = this.#due.length > 0 ? "timers" : "arrivals";
      task?.();
    } else if (this.#phase === "timers") {
      const timer = this.#due.shift();
      if (this.#due.length === 0) this.#phase = "arrivals";
      timer?.run?.();
    } else if (this.#arrived.length > 0) this.#takeArrival();
    else if (this.#tasks.length === 0) this.#phase = "timers";
    else if (this.#queue.nowMs >= this.#iterationEndsMs) {
      this.#endIteration();
      this.#step();
    }
  }

  /** Takes the oldest arrival of a random source. */
  #takeArrival(): void {
    const picked = this.#arrived[this.#random.int(this.#arrived.length)];
    const at = this.#arrived.findIndex(({ source }) => source === picked?.source);
    this.#arrived.splice(at, 1)[0]?.run();
  }
}

/**
 * `rate` is the speed of the process's clock relative to simulated time; 1 means no drift. The default load is idle.
 */
export function createProcessTime(
  queue: EventQueue,
  random: SimRandom,
  options: { readonly rate: number; readonly wallOffsetMs: number; readonly load?: ProcessLoad },
): ProcessTime {
  const startedMs = queue.nowMs;
  const { rate, wallOffsetMs, load = IDLE } = options;
  const loop = new Loop(queue, random, load);
  let wallJumpMs = 0;
  return {
    clock: {
      monotonicMs: () => (queue.nowMs - startedMs) * rate,
      wallMs: () => Math.round(1_700_000_000_000 + queue.nowMs * rate + wallOffsetMs + wallJumpMs),
    },
    scheduler: {
      setTimer: (delayMs, run) => loop.setTimer(delayMs / rate, run),
      nextTurn: (run) => {
        loop.nextTurn(run);
      },
    },
    arrive: (source, run) => {
      loop.arrive(source, run);
    },
    kill: () => {
      loop.kill();
    },
    pause: (durationMs) => {
      loop.stall(durationMs);
    },
    jumpWall: (deltaMs) => {
      wallJumpMs += deltaMs;
    },
  };
}
