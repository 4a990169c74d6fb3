/**
 * Tracks one group's proposals on the leader: parked under backpressure, queued for the next Ready cycle, then in the
 * log until applied or dropped.
 *
 * Each accepted proposal ends exactly once: `take` returns it, or `onDropped` reports it. It holds a share of the
 * process's budget from when it is queued until then; a parked proposal holds none.
 */
import { RheaError } from "@rhea/common";
import { ProposalDroppedError, type RawNode } from "../../core/index.js";
import type { Entry } from "../../core/types.js";
import type { HostLimits, NodeMetrics, Task } from "../api.js";
import { busy, tooLarge } from "../node-errors.js";
import type { ProposalBudget } from "./proposal-budget.js";

/** The largest entry. It must fit a 16 MiB message, or it would block replication permanently. */
const MAX_ENTRY_BYTES = 15 * 1024 * 1024;

/** A proposal in the log whose outcome is open. */
interface Tracked {
  readonly index: number;
  readonly term: number;
  readonly task: Task;
  /** Monotonic ms at which it was proposed. */
  readonly sinceMs: number;
}

/** Fills consumed slots, so that their data can be garbage-collected. */
const SETTLED: Tracked = { index: 0, term: 0, task: { data: new Uint8Array() }, sinceMs: 0 };

/** A proposal that waits for capacity. */
interface Parked {
  readonly task: Task;
  /** Monotonic. */
  readonly deadlineMs: number;
}

export interface ProposalQueueOptions {
  readonly groupId: number;
  readonly limits: Pick<HostLimits, "maxPendingProposals" | "maxProposalBytes">;
  /** The limit shared by all groups of the process. */
  readonly budget: ProposalBudget;
  /** Schedules a Ready cycle, as there may be capacity now. */
  readonly onCapacity: () => void;
  /** Called when a proposal ends without being applied with its context. */
  readonly onDropped: (context: unknown, error: RheaError) => void;
}

/** Statistics of the queue, since the start. */
export type ProposalStats = Omit<NodeMetrics["proposals"], "pending" | "pendingBytes" | "waitingForRoom">;

/**
 * Keeps proposals in the order of their indexes, so that applying an entry finds its task at the head. Invariant:
 * `take` is called for every applied index, so a proposal whose index has passed was overwritten.
 */
export class ProposalQueue {
  readonly #options: ProposalQueueOptions;
  #parked: Parked[] = [];
  #parkedBytes = 0;
  #waiting: Task[] = [];
  #tracked: Tracked[] = [];
  #head = 0;
  /** Bytes of the proposals that are queued or in the log. */
  #bytes = 0;
  #proposed = 0;
  #proposedBytes = 0;
  #busy = 0;
  #dropped = 0;
  #applied = 0;
  #latencyMs = 0;

  constructor(options: ProposalQueueOptions) {
    this.#options = options;
  }

  /** Proposals that wait for the Ready cycle or are in the log. */
  get count(): number {
    return this.#waiting.length + this.#tracked.length - this.#head;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Proposals that wait for capacity. */
  get parked(): number {
    return this.#parked.length;
  }

  get hasWaiting(): boolean {
    return this.#waiting.length > 0 || this.#parked.length > 0;
  }

  get stats(): ProposalStats {
    return {
      proposed: this.#proposed,
      proposedBytes: this.#proposedBytes,
      busy: this.#busy,
      dropped: this.#dropped,
      applied: this.#applied,
      latencyMs: this.#latencyMs,
    };
  }

  /**
   * Queues a proposal. At the limits it is parked until `deadlineMs` (monotonic), or rejected if that is undefined.
   * @throws RheaError SERVER_BUSY if it can be neither queued nor parked; BATCH_TOO_LARGE above 15 MiB.
   */
  add(task: Task, deadlineMs: number | undefined): void {
    if (task.data.length > MAX_ENTRY_BYTES) throw tooLarge(this.#options.groupId, task.data.length, MAX_ENTRY_BYTES);
    // Parked proposals go first, even if a smaller new one would fit.
    if (this.#parked.length === 0 && this.#hasCapacity(task.data.length)) {
      this.#admit(task);
      return;
    }
    const { maxPendingProposals, maxProposalBytes } = this.#options.limits;
    const isTooMuch =
      this.#parked.length >= maxPendingProposals || this.#parkedBytes + task.data.length > maxProposalBytes;
    if (deadlineMs === undefined || isTooMuch) {
      this.#busy++;
      throw this.#busyError();
    }
    this.#parked.push({ task, deadlineMs });
    this.#parkedBytes += task.data.length;
    this.#options.budget.wait(this.#options.onCapacity);
  }

  /** Drops the parked proposals whose deadline has passed. */
  expire(nowMs: number): void {
    if (!this.#parked.some(({ deadlineMs }) => deadlineMs <= nowMs)) return;
    const expired = this.#parked.filter(({ deadlineMs }) => deadlineMs <= nowMs);
    this.#parked = this.#parked.filter(({ deadlineMs }) => deadlineMs > nowMs);
    for (const { task } of expired) {
      this.#parkedBytes -= task.data.length;
      this.#busy++;
      this.#options.onDropped(task.context, this.#busyError());
    }
    if (this.#parked.length === 0) this.#options.budget.cancelWait(this.#options.onCapacity);
  }

  /** Passes all queued proposals to the core. Drops those that it rejects or whose expected term has passed. */
  submit(raw: RawNode, nowMs: number, notLeader: () => RheaError): void {
    const { term, state } = raw.basicStatus();
    if (state !== "leader") {
      this.#refuseWaiting(notLeader);
      return;
    }
    this.#unpark();
    const tasks = this.#waiting;
    this.#waiting = [];
    const isStale = ({ expectedTerm }: Task): boolean => expectedTerm !== undefined && expectedTerm !== term;
    const fresh = tasks.some(isStale) ? tasks.filter((task) => !isStale(task)) : tasks;
    if (fresh.length < tasks.length) {
      const message = `the term is now ${term}: the proposal was not made`;
      this.#refuse(tasks.filter(isStale), () => new RheaError("PROPOSAL_DROPPED", message));
    }
    if (fresh.length === 0 || this.#propose(raw, fresh, term, nowMs)) return;
    for (const task of fresh) this.#propose(raw, [task], term, nowMs);
  }

  /** Returns the task of an entry that is being applied, if it was proposed here; what it overwrote is dropped. */
  take(entry: Entry, nowMs: number): Task | undefined {
    while (this.#head < this.#tracked.length) {
      const tracked = this.#tracked[this.#head] as Tracked;
      if (tracked.index > entry.index) return undefined;
      this.#advance();
      const { index, term, task, sinceMs } = tracked;
      this.#release(task);
      if (index === entry.index && term === entry.term) {
        this.#applied++;
        this.#latencyMs += nowMs - sinceMs;
        return task;
      }
      const what = `the entry at index ${index}, term ${term} was overwritten by one of term ${entry.term}`;
      this.#drop(task, new RheaError("STALE_COMMAND", `${what}: it was not applied, retry it`));
    }
    return undefined;
  }

  /**
   * Drops the proposals above `committed`, except those of `exceptTerm`, because this peer will not learn their outcome
   * soon.
   */
  drop(why: () => RheaError, exceptTerm: number, committed = 0): void {
    const stays = ({ term, index }: Tracked): boolean => term === exceptTerm || index <= committed;
    const gone = this.#tracked.slice(this.#head).filter((tracked) => !stays(tracked));
    this.#tracked = this.#tracked.slice(this.#head).filter(stays);
    this.#head = 0;
    for (const { task } of gone) {
      this.#release(task);
      this.#drop(task, why());
    }
  }

  /** Drops the proposals up to an installed snapshot's index, which may or may not contain them. */
  dropUpTo(index: number, why: () => RheaError): void {
    while (this.#head < this.#tracked.length) {
      const tracked = this.#tracked[this.#head] as Tracked;
      if (tracked.index > index) return;
      this.#advance();
      this.#release(tracked.task);
      this.#drop(tracked.task, why());
    }
  }

  /**
   * Drops all proposals. Those not yet in the log are certainly not applied; the rest may still be applied by other
   * peers.
   */
  clear(why: (maybeApplied: boolean) => RheaError): void {
    this.#refuseWaiting(() => why(false));
    this.drop(() => why(true), 0);
  }

  #hasCapacity(bytes: number): boolean {
    const { limits, budget } = this.#options;
    const { count } = this;
    const fits = count < limits.maxPendingProposals && (count === 0 || this.#bytes + bytes <= limits.maxProposalBytes);
    return fits && budget.hasCapacity(bytes);
  }

  #admit(task: Task): void {
    const bytes = task.data.length;
    this.#waiting.push(task);
    this.#bytes += bytes;
    this.#proposed++;
    this.#proposedBytes += bytes;
    this.#options.budget.take(bytes);
  }

  #release({ data }: Task): void {
    this.#bytes -= data.length;
    this.#options.budget.release(data.length);
  }

  /** Queues parked proposals in order, while there is capacity. */
  #unpark(): void {
    if (this.#parked.length === 0) return;
    let admitted = 0;
    for (const { task } of this.#parked) {
      if (!this.#hasCapacity(task.data.length)) break;
      this.#admit(task);
      this.#parkedBytes -= task.data.length;
      admitted++;
    }
    this.#parked = this.#parked.slice(admitted);
    if (this.#parked.length > 0) this.#options.budget.wait(this.#options.onCapacity);
    else this.#options.budget.cancelWait(this.#options.onCapacity);
  }

  /**
   * Proposes tasks as consecutive entries; false when there is no capacity for that many, but there may be for some.
   */
  #propose(raw: RawNode, tasks: readonly Task[], term: number, sinceMs: number): boolean {
    let index: number;
    try {
      index = raw.proposeMany(
        tasks.map(({ data }) => data),
        tasks.some(({ lazyCommit }) => lazyCommit !== true),
      );
    } catch (error) {
      if (!(error instanceof ProposalDroppedError)) throw error;
      if (error.reason === "uncommittedLimit" && tasks.length > 1) return false;
      this.#refuse(tasks, () => error);
      return true;
    }
    const isBehind = index <= (this.#tracked.at(-1)?.index ?? 0);
    for (const task of tasks) this.#tracked.push({ index: index++, term, task, sinceMs });
    if (isBehind) this.#sort();
    return true;
  }

  /**
   * Restores index order: proposals left from this peer's earlier term as leader may have the same or higher indexes.
   */
  #sort(): void {
    this.#tracked = this.#tracked.slice(this.#head).sort((a, b) => a.index - b.index || a.term - b.term);
    this.#head = 0;
  }

  /** Drops what is not in the log. */
  #refuseWaiting(why: () => RheaError): void {
    const tasks = this.#waiting;
    this.#waiting = [];
    this.#refuse(tasks, why);
    if (this.#parked.length === 0) return;
    const parked = this.#parked;
    this.#parked = [];
    this.#parkedBytes = 0;
    this.#options.budget.cancelWait(this.#options.onCapacity);
    for (const { task } of parked) this.#drop(task, why());
  }

  #refuse(tasks: readonly Task[], why: () => RheaError): void {
    for (const task of tasks) {
      this.#release(task);
      this.#drop(task, why());
    }
  }

  #drop({ context }: Task, error: RheaError): void {
    this.#dropped++;
    this.#options.onDropped(context, error);
  }

  #busyError(): RheaError {
    const { groupId, budget } = this.#options;
    const here = `${this.count} proposals of ${this.#bytes} bytes, and ${this.#parked.length} before them,`;
    return busy(groupId, `${here} wait here, ${budget.count} of ${budget.bytes} bytes in the process`);
  }

  #advance(): void {
    this.#tracked[this.#head++] = SETTLED;
    if (this.#head === this.#tracked.length) {
      this.#tracked = [];
      this.#head = 0;
    } else if (this.#head >= 1024 && this.#head * 2 > this.#tracked.length) {
      this.#tracked = this.#tracked.slice(this.#head);
      this.#head = 0;
    }
  }
}
