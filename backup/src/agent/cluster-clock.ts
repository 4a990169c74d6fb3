/** The time by which the agent dates points, schedules bases and expires chains. No single machine's clock decides. */
import type { Environment } from "@rhea/common";
import { CLOCK_TOLERANCE_MS, type Cut } from "../cut/cut.js";

/** A larger change of the time is a step, and not drift or delay. */
export const MAX_CLOCK_STEP_MS = 60_000;

type Readings = Pick<Cut, "timeMs" | "storeTimesMs">;

/**
 * The median of the agent's and the stores' clocks. In a tie, as with one store, the earlier time wins because it
 * expires nothing, unless it is before the previous point.
 */
export function agreedTime({ timeMs, storeTimesMs = [] }: Readings, previousMs = 0): number {
  const times = [timeMs, ...storeTimesMs].sort((a, b) => a - b);
  const [earlier = timeMs, later = timeMs] = [times[(times.length - 1) >> 1], times[times.length >> 1]];
  return earlier >= previousMs - CLOCK_TOLERANCE_MS ? earlier : later;
}

/** Carries the time of the last cut forward by the monotonic clock. */
export class ClusterClock {
  readonly #env: Pick<Environment, "clock" | "logger">;
  #offsetMs: number;
  #steadySinceMs: number;
  /** Set while the agent's clock disagrees with most stores'. */
  warning: string | undefined;

  constructor(env: Pick<Environment, "clock" | "logger">) {
    this.#env = env;
    this.#steadySinceMs = env.clock.monotonicMs();
    this.#offsetMs = env.clock.wallMs() - this.#steadySinceMs;
  }

  /** Unix time. */
  nowMs(): number {
    return Math.floor(this.#env.clock.monotonicMs() + this.#offsetMs);
  }

  /** For how long this process has seen the time pass without a step. */
  steadyMs(): number {
    return this.#env.clock.monotonicMs() - this.#steadySinceMs;
  }

  observe({ timeMs, storeTimesMs = [] }: Readings, agreedMs: number): void {
    const { clock, logger } = this.#env;
    if (Math.abs(agreedMs - this.nowMs()) > MAX_CLOCK_STEP_MS) this.#steadySinceMs = clock.monotonicMs();
    this.#offsetMs = agreedMs - clock.monotonicMs();
    const aheadMs = timeMs - (storeTimesMs.toSorted((a, b) => a - b)[storeTimesMs.length >> 1] ?? timeMs);
    const warning =
      aheadMs === 0
        ? undefined
        : `the backup agent's clock is ${aheadMs > 0 ? "ahead of" : "behind"} the stores': synchronize the clocks`;
    if (warning !== undefined && warning !== this.warning) logger.log("warn", warning, { skewMs: Math.abs(aheadMs) });
    this.warning = warning;
  }
}
