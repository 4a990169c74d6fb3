/** A native user or a keyspace, with its share of a store's thread and memory. */
import type { Clock } from "../env.js";
import type { Dispatcher } from "./dispatcher.js";
import { Flow, JobQueue, type Step } from "./fair-queue.js";
import type { LoadShedder } from "./load-shedder.js";
import type { MemoryBudget, TenantBudgets } from "./memory-budget.js";

function createQueues(leases: Flow, network: Flow, high: Flow, normal: Flow) {
  const long = new JobQueue(normal);
  return {
    /** Proposing, applying, and loading an index. */
    apply: new JobQueue(high),
    /** Renewals of leases and locks. Each takes several jobs, so it has the top level, where no overload queues up. */
    leases: new JobQueue(leases),
    /**
     * Reading and writing connections, and forwarding calls. It has its own level, so that rejections do not wait
     * behind accepted calls.
     */
    network: new JobQueue(network),
    /** The next short step of a call that has started. */
    started: new JobQueue(high, { overflow: long }),
    /** New calls. */
    calls: new JobQueue(normal, { overflow: long }),
    /** New calls with large requests. */
    large: new JobQueue(normal, { overflow: long }),
    /** Calls that take many steps. */
    long,
    /** Watch events and large responses. The high weight lets watchers keep up with writers. */
    bulk: new JobQueue(normal, { weight: 4 }),
  };
}

/** A kind of work. A tenant's queues share its time, so that a flood of one kind cannot starve the others. */
export type QueueName = keyof ReturnType<typeof createQueues>;

export class Tenant {
  readonly kind: "user" | "keyspace";
  readonly name: string;
  /** The parent of `budgets`. Keep a reference to the tenant while anything is reserved. */
  readonly memory: MemoryBudget;
  readonly budgets: TenantBudgets;
  readonly shedder: LoadShedder;
  readonly #clock: Clock;
  readonly #dispatcher: Dispatcher;
  readonly #leases: Flow;
  readonly #network: Flow;
  readonly #high: Flow;
  readonly #normal: Flow;
  readonly #queues: Readonly<Record<QueueName, JobQueue>>;

  constructor(
    id: Pick<Tenant, "kind" | "name" | "memory" | "budgets" | "shedder">,
    clock: Clock,
    dispatcher: Dispatcher,
  ) {
    ({ kind: this.kind, name: this.name, memory: this.memory, budgets: this.budgets, shedder: this.shedder } = id);
    this.#clock = clock;
    this.#dispatcher = dispatcher;
    this.#leases = new Flow(dispatcher.leases);
    this.#network = new Flow(dispatcher.network);
    this.#high = new Flow(dispatcher.high);
    this.#normal = new Flow(dispatcher.normal, this.#high);
    this.#queues = createQueues(this.#leases, this.#network, this.#high, this.#normal);
  }

  /** Busy tenants get time in proportion to their weights. The default is 1. */
  get weight(): number {
    return this.#normal.weight;
  }

  set weight(weight: number) {
    this.#leases.weight = this.#network.weight = this.#high.weight = this.#normal.weight = weight;
  }

  /** Whether another tenant has been active on this store within the last second. */
  get hasNeighbours(): boolean {
    return this.#dispatcher.isShared;
  }

  /** Whether a new call would start without queueing. */
  get canStartCall(): boolean {
    return this.#dispatcher.normal.isFreeFor(this.#normal);
  }

  get jobCount(): number {
    return this.#leases.jobCount + this.#network.jobCount + this.#high.jobCount + this.#normal.jobCount;
  }

  /** For metrics: the time used, including estimates, and the calls that the load shedder has rejected. */
  get stats(): { readonly busyMs: number; readonly rejected: number } {
    const busyMs = this.#leases.totalMs + this.#network.totalMs + this.#high.totalMs + this.#normal.totalMs;
    return { busyMs, rejected: this.shedder.rejected };
  }

  /** How long its oldest call has waited for its next step. */
  queueDelayMs(): number {
    const nowMs = this.#clock.monotonicMs();
    const { calls, large, started, long } = this.#queues;
    return Math.max(calls.delayMs(nowMs), large.delayMs(nowMs), started.delayMs(nowMs), long.delayMs(nowMs));
  }

  /** How long its connections have waited to be read or written. */
  networkDelayMs(): number {
    return this.#queues.network.delayMs(this.#clock.monotonicMs());
  }

  /** Moves the waiting jobs of one queue to another, for priority inheritance. */
  moveJobs(from: QueueName, to: QueueName): void {
    for (const step of this.#queues[from].takeAll()) this.run(step, to);
  }

  /**
   * Calls `step` until it returns false, starting now or in a later iteration. A step should take under 0.2 ms, and
   * must not throw.
   */
  run(step: Step, queue: QueueName): void {
    this.#dispatcher.submit(this, this.#queues[queue], step);
  }

  /**
   * Counts the estimated time of work that the tenant causes outside its steps: in raft, the engine or the network. It
   * slows that queue's priority level.
   */
  charge(ms: number, queue: QueueName = "calls"): void {
    const { flow } = this.#queues[queue];
    flow.level.charge(flow, ms);
  }
}
