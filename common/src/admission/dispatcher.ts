/**
 * Runs tenants' jobs at four priority levels, from the highest: leases, network, high and normal. Each level has a time
 * budget per event-loop iteration, so that raft and the network keep running. A level runs only while those above it
 * have no job that may run.
 *
 * Jobs never nest: a job that is submitted by another waits until that one has returned. Whenever a job is left
 * waiting, the next iteration is scheduled, so the thread never idles while there is work.
 */
import type { Environment } from "../env.js";
import { FairQueue, type JobQueue, type Step } from "./fair-queue.js";

type Dependencies = Pick<Environment, "clock" | "scheduler">;

/**
 * Time per iteration for all tenants and for one. Both grow by `stretch` times what the rest of the last iteration
 * took, so that long iterations cannot starve a level.
 */
const LEVELS = {
  leases: { iterationMs: 24, tenantMs: 8, stretch: 0.25 },
  network: { iterationMs: 64, tenantMs: 8, stretch: 0.5 },
  high: { iterationMs: 48, tenantMs: 8, stretch: 0.5 },
  normal: { iterationMs: 8, tenantMs: 6, stretch: 0.1 },
} as const;
const MAX_STRETCHED_ITERATION_MS = 50;
/** While iterations are shortened, the high and normal levels get this fraction of their time. */
const SHORTENED = { ratio: 1 / 4, forMs: 1_000 } as const;
const SHARED_FOR_MS = 1_000;

export class Dispatcher {
  readonly leases: FairQueue;
  readonly network: FairQueue;
  readonly high: FairQueue;
  readonly normal: FairQueue;
  /** Whether more than one tenant has been active recently, as of the last job. */
  isShared = false;
  readonly #env: Dependencies;
  #lastTenant: object | undefined;
  #sharedUntilMs = -Infinity;
  #shortenedUntilMs = -Infinity;
  #isRunning = false;
  /** When the next iteration was scheduled. Undefined if none is. */
  #scheduledAtMs: number | undefined;

  constructor(env: Dependencies) {
    this.#env = env;
    this.leases = new FairQueue(env.clock);
    this.network = new FairQueue(env.clock);
    this.high = new FairQueue(env.clock);
    this.normal = new FairQueue(env.clock, this.high);
    this.#beginIteration(0);
  }

  /**
   * Queues a job. It starts within this call if its tenant has time left in this iteration and no other job is running.
   */
  submit(tenant: object, queue: JobQueue, step: Step): void {
    const nowMs = this.#env.clock.monotonicMs();
    if (tenant !== (this.#lastTenant ?? tenant)) this.#sharedUntilMs = nowMs + SHARED_FOR_MS;
    this.#lastTenant = tenant;
    this.isShared = nowMs < this.#sharedUntilMs;
    queue.push(step, nowMs);
    if (!this.#isRunning) this.#dispatch(nowMs);
  }

  shortenIterations(): void {
    this.#shortenedUntilMs = this.#env.clock.monotonicMs() + SHORTENED.forMs;
  }

  #dispatch(beganMs: number): void {
    const { leases, network, high, normal } = this;
    let nowMs = beganMs;
    this.#isRunning = true;
    for (
      let endMs;
      (endMs = leases.runNext(nowMs) ?? network.runNext(nowMs) ?? high.runNext(nowMs) ?? normal.runNext(nowMs)) !==
      undefined;
    )
      nowMs = endMs;
    this.#isRunning = false;
    // While no job waits and little of the budgets is used, they carry over to later iterations without being renewed.
    // That saves a lightly loaded store one callback per iteration.
    if (
      this.#scheduledAtMs !== undefined ||
      !(leases.needsNewIteration || network.needsNewIteration || high.needsNewIteration || normal.needsNewIteration)
    )
      return;
    this.#scheduledAtMs = nowMs;
    this.#env.scheduler.nextTurn(this.#onIteration);
  }

  readonly #onIteration = (): void => {
    const nowMs = this.#env.clock.monotonicMs();
    this.#beginIteration(nowMs);
    this.#dispatch(nowMs);
  };

  #beginIteration(nowMs: number): void {
    const elapsedMs = Math.min(MAX_STRETCHED_ITERATION_MS, nowMs - (this.#scheduledAtMs ?? nowMs));
    this.#scheduledAtMs = undefined;
    for (const level of ["leases", "network", "high", "normal"] as const) {
      const { iterationMs, tenantMs, stretch } = LEVELS[level];
      const ratio = nowMs < this.#shortenedUntilMs && (level === "high" || level === "normal") ? SHORTENED.ratio : 1;
      this[level].beginIteration(ratio * (iterationMs + stretch * elapsedMs), tenantMs + stretch * elapsedMs);
    }
  }
}
