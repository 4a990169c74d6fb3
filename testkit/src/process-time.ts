/**
 * The event loop of one process, turn by turn as Node has it: timers, then what arrived, then the tasks of the turn's end. How long a turn
 * lasts, and so what else arrives in it, is drawn from the seed; so is the order of what is due at once when a process wakes from a stall.
 */
import type { Clock, Scheduler, TimerHandle } from "@rhea/common";
import type { EventQueue } from "./event-queue.js";
import type { SimRandom } from "./random.js";

/** How busy a process is. */
export interface Pace {
  /** Chance that a turn lasts, so that more arrives before its tasks run. */
  readonly longTurnRatio: number;
  /** How long such a turn lasts at most, in ms. */
  readonly turnMs: number;
  /** Chance that the process stalls within a turn: its machine is busy, its garbage is collected. */
  readonly stallRatio: number;
  /** How long such a stall lasts at most, in ms. */
  readonly stallMs: number;
}

/** The time of one process: may drift, jump and pause; ends with the process. */
export interface ProcessTime {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Brings something from outside, a message or the end of a disk operation: runs now, or when the process can. What has one lane keeps its order. */
  arrive(lane: object, run: () => void): void;
  /** Nothing planned by this process runs any more. */
  kill(): void;
  /** Holds back everything of this process until `durationMs` have passed, as SIGSTOP does. */
  pause(durationMs: number): void;
  /** Moves the wall clock. */
  jumpWall(deltaMs: number): void;
}

/** A process that always has time. */
const IDLE: Pace = { longTurnRatio: 0, turnMs: 0, stallRatio: 0, stallMs: 0 };

/** Draws how busy a process is: half of them are idle. */
export function pickPace(random: SimRandom): Pace {
  if (random.chance(0.5)) return IDLE;
  return {
    longTurnRatio: random.fraction(),
    turnMs: 0.2 + random.fraction() * 2,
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
  readonly lane: object;
  readonly run: () => void;
}

/** A loop waits for arrivals, in the phase of that name, when it has nothing to do. */
class Loop {
  readonly #queue: EventQueue;
  readonly #random: SimRandom;
  readonly #pace: Pace;
  #isAlive = true;
  #stalledUntilMs = 0;
  #phase: "timers" | "arrivals" | "tasks" = "arrivals";
  readonly #due: Timer[] = [];
  readonly #arrived: Arrival[] = [];
  /** Wait for the end of the turn, at `#turnEndsMs`. */
  #tasks: (() => void)[] = [];
  #turnEndsMs = 0;
  /** The tasks of a turn that ends now. */
  #ending: (() => void)[] = [];
  #next: { readonly atMs: number; readonly planned: TimerHandle } | undefined;

  constructor(queue: EventQueue, random: SimRandom, pace: Pace) {
    this.#queue = queue;
    this.#random = random;
    this.#pace = pace;
  }

  kill(): void {
    this.#isAlive = false;
  }

  stall(durationMs: number): void {
    this.#stalledUntilMs = Math.max(this.#stalledUntilMs, this.#queue.nowMs + durationMs);
  }

  arrive(lane: object, run: () => void): void {
    if (!this.#isAlive) return;
    if (this.#isWaiting()) run();
    else {
      this.#arrived.push({ lane, run });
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
    const { longTurnRatio, turnMs, stallRatio, stallMs } = this.#pace;
    const isLong = longTurnRatio > 0 && this.#random.chance(longTurnRatio);
    this.#turnEndsMs = this.#queue.nowMs + (isLong ? this.#random.fraction() * turnMs : 0);
    if (stallRatio > 0 && this.#random.chance(stallRatio)) this.stall(this.#random.fraction() * stallMs);
    this.#continue();
  }

  #isWaiting(): boolean {
    return this.#phase === "arrivals" && this.#arrived.length === 0 && this.#queue.nowMs >= this.#stalledUntilMs;
  }

  /** Plans the next step, if there is anything to do. */
  #continue(): void {
    const isTurnOpen = this.#phase === "arrivals" && this.#arrived.length === 0 && this.#tasks.length > 0;
    const isIdle = this.#phase === "arrivals" && this.#arrived.length + this.#tasks.length + this.#due.length === 0;
    if (isIdle) return;
    const { nowMs } = this.#queue;
    const atMs = Math.max(nowMs, this.#stalledUntilMs, isTurnOpen ? this.#turnEndsMs : 0);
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

  /** A stall may have begun when all that had arrived was seen to: then the turn goes on with what comes next. */
  #wake(): void {
    if (this.#phase !== "arrivals" || this.#random.chance(0.5)) return;
    if (this.#tasks.length > 0) this.#endTurn();
    else this.#phase = "timers";
  }

  #endTurn(): void {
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
    else if (this.#queue.nowMs >= this.#turnEndsMs) {
      this.#endTurn();
      this.#step();
    }
  }

  /** The first of any lane. */
  #takeArrival(): void {
    const picked = this.#arrived[this.#random.int(this.#arrived.length)];
    const at = this.#arrived.findIndex(({ lane }) => lane === picked?.lane);
    this.#arrived.splice(at, 1)[0]?.run();
  }
}

/** Gives a process its time. `rate`: speed of its clock against the world's (1 = exact). Default pace: idle. */
export function createProcessTime(
  queue: EventQueue,
  random: SimRandom,
  options: { readonly rate: number; readonly wallOffsetMs: number; readonly pace?: Pace },
): ProcessTime {
  const bornMs = queue.nowMs;
  const { rate, wallOffsetMs, pace = IDLE } = options;
  const loop = new Loop(queue, random, pace);
  let wallJumpMs = 0;
  return {
    clock: {
      monotonicMs: () => (queue.nowMs - bornMs) * rate,
      wallMs: () => Math.round(1_700_000_000_000 + queue.nowMs * rate + wallOffsetMs + wallJumpMs),
    },
    scheduler: {
      setTimer: (delayMs, run) => loop.setTimer(delayMs / rate, run),
      nextTurn: (run) => {
        loop.nextTurn(run);
      },
    },
    arrive: (lane, run) => {
      loop.arrive(lane, run);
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
