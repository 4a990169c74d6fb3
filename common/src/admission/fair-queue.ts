/**
 * Start-time fair queueing (Goyal, Vin and Cheng, 1996) for one priority level: the flow with the least virtual time
 * runs next, and its virtual time grows by the job's cost divided by its weight. The queues within a flow share its
 * time in the same way.
 * A flow is one tenant's work. Time is budgeted per iteration of the event loop.
 */
import type { Clock } from "../env.js";
import { Queue } from "./queue.js";

/** A job's steps run back to back for this long before another job is chosen. */
const QUANTUM_MS = 0.25;
/**
 * How far a flow's virtual time may be behind or ahead of its level's. The credit lets an idle flow overtake all busy
 * ones. The limit on debt keeps one large request from blocking its tenant for minutes on a store with hundreds of busy
 * tenants.
 */
const MAX_LAG_MS = { credit: 1, debt: 10 } as const;
/**
 * Virtual time hardly advances among many light flows. After this wait it skips ahead to a flow in debt, so that each
 * other flow overtakes it only once more.
 */
const AGING_MS = 250;

/**
 * A flow keeps running for this long, so that its queued calls share raft rounds. Calls therefore get cheaper as queues
 * grow.
 */
const BATCH_MS = 3;
/** Each flow that works in an iteration causes a raft round or a socket write, however few its calls are. */
const BATCH_COST_MS = 0.2;
/**
 * The time per iteration that a level or flow gets while the one above it is saturated. An overload therefore queues up
 * before calls start, where it can be shed.
 */
const MIN_ITERATION_MS = 0.5;

/** Does a small part of a job, and returns whether more remains. It must not throw. */
export type Step = () => boolean;

/** One kind of a flow's jobs, in order of arrival. */
export class JobQueue {
  readonly jobs = new Queue<{ readonly step: Step; readonly queuedAtMs: number }>();
  readonly flow: Flow;
  readonly weight: number;
  /** Where a job continues if it needs more than one quantum. */
  readonly overflow: JobQueue;
  /** How long this queue's previous quantum took. It caps the cost of the next one. */
  lastRunMs = 0;
  virtualMs = 0;

  constructor(flow: Flow, { weight = 1, overflow }: { readonly weight?: number; readonly overflow?: JobQueue } = {}) {
    this.flow = flow;
    this.weight = weight;
    this.overflow = overflow ?? this;
    flow.queues.push(this);
  }

  push(step: Step, nowMs: number): void {
    this.jobs.push({ step, queuedAtMs: nowMs });
    if (this.flow.jobCount++ > 0) return;
    this.flow.waitingSinceMs = nowMs;
    this.flow.level.backlogged.push(this.flow);
  }

  /** Removes the waiting jobs, and returns their steps. */
  takeAll(): Step[] {
    const steps = this.jobs.takeAll().map(({ step }) => step);
    if (steps.length > 0) this.flow.level.endJobs(this.flow, steps.length);
    return steps;
  }

  /** How long the oldest job has waited. */
  delayMs(nowMs: number): number {
    return nowMs - (this.jobs.first?.queuedAtMs ?? nowMs);
  }
}

/** One tenant's jobs at one priority level. */
export class Flow {
  readonly level: FairQueue;
  /** The same tenant's flow at the higher priority. */
  readonly above: Flow | undefined;
  readonly queues: JobQueue[] = [];
  weight = 1;
  /** The jobs in all of its queues, plus the job that is running. */
  jobCount = 0;
  virtualMs = 0;
  /** When it last ran, or got its first job. */
  waitingSinceMs = 0;
  /** Time used in this iteration, divided by the weight. */
  iterationMs = 0;
  /** All time that was ever counted. */
  totalMs = 0;

  constructor(level: FairQueue, above?: Flow) {
    this.above = above;
    this.level = level;
  }

  nextQueue(): JobQueue | undefined {
    let next: JobQueue | undefined;
    for (const queue of this.queues)
      if (queue.jobs.length > 0 && queue.virtualMs < (next?.virtualMs ?? Infinity)) next = queue;
    return next;
  }
}

export class FairQueue {
  /** Invariant: it has each flow whose `jobCount` is above 0 exactly once, and no others. */
  readonly backlogged: Flow[] = [];
  readonly #above: FairQueue | undefined;
  readonly #clock: Clock;
  /** The flows whose `iterationMs` is above 0. */
  readonly #charged: Flow[] = [];
  /** The level's virtual time. It follows the flow that is chosen to run, and never decreases. */
  #virtualMs = 0;
  /** The flow that keeps running until its virtual time reaches `#batchEndMs`. Invariant: it has jobs. */
  #current: Flow | undefined;
  #batchEndMs = 0;
  #iterationMs = 0;
  #limits = { iterationMs: 0, flowMs: 0 };

  constructor(clock: Clock, above?: FairQueue) {
    this.#above = above;
    this.#clock = clock;
  }

  /** Whether jobs could run, or so much of this iteration is used that the rest might split the next batch. */
  get needsNewIteration(): boolean {
    return this.backlogged.length > 0 || this.#iterationMs >= this.#limits.flowMs / 4;
  }

  /** Whether no job waits, and the flow has time left in this iteration. */
  isFreeFor(flow: Flow): boolean {
    return this.backlogged.length === 0 && !this.#isSpent && this.#leftMs(flow) > 0;
  }

  /** Until the next call, all flows together may use `iterationMs`, and each `flowMs` times its weight. */
  beginIteration(iterationMs: number, flowMs: number): void {
    this.#limits = { iterationMs, flowMs };
    this.#iterationMs = 0;
    for (const flow of this.#charged.splice(0)) flow.iterationMs = 0;
  }

  /** Counts `ms` against this iteration, and `costMs` against the flow's fair share. */
  charge(flow: Flow, ms: number, costMs = ms): void {
    if (flow.iterationMs === 0 && ms > 0) {
      this.#charged.push(flow);
      this.#iterationMs += BATCH_COST_MS;
    }
    // An estimate beyond the flow's own limit must not use up its neighbours' iteration.
    this.#iterationMs += Math.min(ms, Math.max(0, this.#limits.flowMs - flow.iterationMs) * flow.weight);
    flow.totalMs += ms;
    flow.iterationMs += ms / flow.weight;
    const startMs = Math.max(flow.virtualMs, this.#virtualMs - MAX_LAG_MS.credit);
    flow.virtualMs = Math.min(startMs + costMs / flow.weight, this.#virtualMs + MAX_LAG_MS.debt);
  }

  /**
   * Runs the next job for one quantum. Returns the time afterwards, or undefined if no job may run in this iteration.
   */
  runNext(beganMs: number): number | undefined {
    if (this.#isSpent) return undefined;
    const queue = this.#nextFlow(beganMs)?.nextQueue();
    const step = queue?.jobs.shift()?.step;
    if (queue === undefined || step === undefined) return undefined;
    const { flow } = queue;
    let hasMore: boolean, nowMs: number;
    do {
      hasMore = step();
      nowMs = this.#clock.monotonicMs();
    } while (hasMore && nowMs - beganMs < QUANTUM_MS);
    // An isolated overrun is usually a garbage collection or a preemption, which the tenant did not cause.
    const costMs = Math.min(nowMs - beganMs, Math.max(QUANTUM_MS, queue.lastRunMs));
    flow.waitingSinceMs = nowMs;
    queue.lastRunMs = nowMs - beganMs;
    this.charge(flow, nowMs - beganMs, costMs);
    for (const other of flow.queues) other.virtualMs = Math.max(other.virtualMs, queue.virtualMs);
    // Capped, or one slow step would hold its queue back for hundreds of its siblings' jobs.
    queue.virtualMs += Math.min(costMs, BATCH_MS) / queue.weight;
    if (hasMore) queue.overflow.push(step, nowMs);
    this.endJobs(flow, 1);
    return nowMs;
  }

  endJobs(flow: Flow, count: number): void {
    if ((flow.jobCount -= count) > 0) return;
    this.backlogged.splice(this.backlogged.indexOf(flow), 1);
    this.#current = undefined;
  }

  get #isSpent(): boolean {
    return (
      this.#iterationMs >=
      (this.#above !== undefined && this.#above.#isSpent ? MIN_ITERATION_MS : this.#limits.iterationMs)
    );
  }

  #leftMs(flow: Flow): number {
    const { above, iterationMs } = flow;
    return (above !== undefined && above.jobCount > 0 ? MIN_ITERATION_MS : this.#limits.flowMs) - iterationMs;
  }

  #nextFlow(nowMs: number): Flow | undefined {
    let next = this.#current;
    if (next !== undefined && this.#leftMs(next) > 0 && next.virtualMs < this.#batchEndMs) return next;
    next = undefined;
    for (const flow of this.backlogged) {
      if (flow.virtualMs < (next?.virtualMs ?? Infinity) && this.#leftMs(flow) > 0) next = flow;
      if (nowMs - flow.waitingSinceMs > AGING_MS)
        this.#virtualMs = Math.max(this.#virtualMs, flow.virtualMs + MAX_LAG_MS.credit);
    }
    this.#virtualMs = Math.max(this.#virtualMs, next?.virtualMs ?? 0);
    this.#batchEndMs = this.#virtualMs + BATCH_MS / (next?.weight ?? 1);
    return (this.#current = next);
  }
}
