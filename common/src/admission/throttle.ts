/**
 * Pauses busy tenants during a quiet tenant's call, but only while the store's thread has to wait for a CPU core. The call then spends most of
 * its time in the kernel's run queue, which the fair queue cannot reorder.
 */
import type { Environment, TimerHandle } from "../env.js";

/** On this store, per unit of weight. A tenant in between neither causes a pause nor is paused. */
const CALLS_PER_SECOND = { quiet: 150, busy: 300 } as const;
/** A tenant whose few calls take more of the thread than this is not quiet. */
const QUIET_MS_PER_SECOND = 250;
/** The time constant of the rates, and the shortest interval over which CPU contention is measured. */
const AVERAGING_MS = 1_000;
/** The CPU is contended if the thread spends this fraction of the time in the run queue. */
const CONTENDED_RATIO = 0.1;
/** Long enough for a read and the update after it, which may arrive at another store. */
const PAUSE_MS = 16;
/** A token bucket that limits the fraction of time spent paused. */
const BUDGET = { ratio: 0.5, burstMs: 80 } as const;

export interface ThrottleDependencies extends Pick<Environment, "clock" | "scheduler"> {
  /** The total time that the store's thread has waited for a core. Without it, no tenant is paused. */
  readonly cpuWaitMs?: (() => number) | undefined;
}

/** An exponentially weighted moving average. */
class Rate {
  #perSecond = 0;
  #updatedAtMs = -Infinity;

  /** Adds `amount`, and returns the rate per second. */
  update(nowMs: number, amount = 0): number {
    const decay = Math.exp((this.#updatedAtMs - nowMs) / AVERAGING_MS);
    this.#updatedAtMs = nowMs;
    return (this.#perSecond = this.#perSecond * decay + (amount * 1_000) / AVERAGING_MS);
  }
}

/** One tenant's state. */
export class ThrottleState {
  isPaused = false;
  readonly calls = new Rate();
  readonly time = new Rate();
  /** The tenant's total time at its last call. */
  busyMs = 0;
}

export class Throttle {
  /** For metrics: the length of all pauses. */
  totalMs = 0;
  readonly #deps: ThrottleDependencies;
  readonly #onResume: () => void;
  /** Invariant: includes the paused tenants. */
  readonly #busy = new Set<ThrottleState>();
  #cpu = { atMs: -Infinity, waitMs: 0, isContended: false };
  #budget = { atMs: -Infinity, leftMs: 0 };
  #pausedUntilMs = -Infinity;
  #timer: TimerHandle | undefined;

  constructor(deps: ThrottleDependencies, onResume: () => void) {
    this.#deps = deps;
    this.#onResume = onResume;
  }

  /** `busyMs`: all time that the tenant has used. */
  onCall(tenant: ThrottleState, weight: number, busyMs: number, nowMs: number): void {
    const rate = tenant.calls.update(nowMs, 1 / weight);
    const msPerSecond = tenant.time.update(nowMs, busyMs - tenant.busyMs);
    tenant.busyMs = busyMs;
    if (nowMs - this.#cpu.atMs >= AVERAGING_MS) this.#measureCpu(nowMs);
    if (rate > CALLS_PER_SECOND.busy) this.#busy.add(tenant);
    if (rate > CALLS_PER_SECOND.quiet || msPerSecond > QUIET_MS_PER_SECOND) return;
    for (const other of this.#busy)
      if (!other.isPaused && other.calls.update(nowMs) <= CALLS_PER_SECOND.busy) this.#busy.delete(other);
    if (this.#cpu.isContended && this.#busy.size > 0) this.#pause(nowMs);
  }

  #measureCpu(nowMs: number): void {
    const waitMs = this.#deps.cpuWaitMs?.() ?? 0;
    const isContended = waitMs - this.#cpu.waitMs > CONTENDED_RATIO * (nowMs - this.#cpu.atMs);
    this.#cpu = { atMs: nowMs, waitMs, isContended };
  }

  #pause(nowMs: number): void {
    const addedMs = nowMs + PAUSE_MS - Math.max(nowMs, this.#pausedUntilMs);
    const leftMs = Math.min(BUDGET.burstMs, this.#budget.leftMs + BUDGET.ratio * (nowMs - this.#budget.atMs));
    // An overdue timer must fire first, or long event-loop iterations could prolong a pause for ever.
    if (addedMs > leftMs || (this.#timer !== undefined && nowMs >= this.#pausedUntilMs)) return;
    this.#budget = { atMs: nowMs, leftMs: leftMs - addedMs };
    this.#pausedUntilMs = nowMs + PAUSE_MS;
    this.totalMs += addedMs;
    for (const tenant of this.#busy) tenant.isPaused = true;
    this.#timer?.cancel();
    this.#timer = this.#deps.scheduler.setTimer(PAUSE_MS, this.#resume);
  }

  readonly #resume = (): void => {
    const overrunMs = Math.max(0, this.#deps.clock.monotonicMs() - this.#pausedUntilMs);
    this.#budget.leftMs -= overrunMs;
    this.totalMs += overrunMs;
    this.#timer = undefined;
    for (const tenant of this.#busy) tenant.isPaused = false;
    this.#onResume();
  };
}
