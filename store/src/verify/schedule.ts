/** Chooses the next region for a replica consistency check. Pure: the caller supplies time and randomness. */

/** What the schedule examines, of a region that is led here. */
export interface ScheduledRegion {
  readonly regionId: number;
  readonly appliedIndex: number;
}

/** How a comparison ended: all replicas are equal, or something is left to do. */
export type Outcome = "complete" | "open";

interface Plan {
  dueMs: number;
  /** Applied index right after the last complete comparison; 0: none yet. */
  comparedIndex: number;
  /** Times that the region was passed over because nothing had happened in it. */
  skipped: number;
}

/** An unchanged region is skipped at most this many times, because its disks can still corrupt data. */
const MAX_SKIPPED = 6;
/** An inconclusive check is retried after this time, or after the interval if that is shorter. */
const RETRY_MS = 600_000;

/** The schedule of the regions that one store leads: each is due once per interval, spread evenly. */
export class CompareSchedule {
  readonly #intervalMs: number;
  readonly #randomInt: (bound: number) => number;
  #plans = new Map<number, Plan>();

  /** `randomInt` gives a whole number in [0, bound). */
  constructor(intervalMs: number, randomInt: (bound: number) => number) {
    this.#intervalMs = intervalMs;
    this.#randomInt = randomInt;
  }

  /** Takes the region that waits longest, if one is due. Regions that are not given any more are forgotten. */
  next(regions: Iterable<ScheduledRegion>, nowMs: number): number | undefined {
    const plans = new Map<number, Plan>();
    let first: { readonly regionId: number; readonly plan: Plan } | undefined;
    for (const { regionId, appliedIndex } of regions) {
      const plan = this.#plans.get(regionId) ?? this.#begin(nowMs);
      plans.set(regionId, plan);
      if (plan.dueMs > nowMs) continue;
      if (appliedIndex === plan.comparedIndex && plan.skipped < MAX_SKIPPED) {
        plan.skipped++;
        plan.dueMs = nowMs + this.#intervalMs;
      } else if (first === undefined || plan.dueMs < first.plan.dueMs) first = { regionId, plan };
    }
    this.#plans = plans;
    if (first === undefined) return undefined;
    // A comparison that fails never reaches `done`, so its retry is scheduled in advance.
    first.plan.dueMs = nowMs + Math.min(RETRY_MS, this.#intervalMs);
    return first.regionId;
  }

  /** Notes how a comparison ended, scheduled or not. */
  done(regionId: number, outcome: Outcome, comparedIndex: number, nowMs: number): void {
    const plan = this.#plans.get(regionId);
    if (plan === undefined) return;
    plan.skipped = 0;
    plan.comparedIndex = outcome === "complete" ? comparedIndex : 0;
    plan.dueMs = nowMs + (outcome === "complete" ? this.#intervalMs : Math.min(RETRY_MS, this.#intervalMs));
  }

  #begin(nowMs: number): Plan {
    return { dueMs: nowMs + this.#randomInt(this.#intervalMs), comparedIndex: 0, skipped: 0 };
  }
}
