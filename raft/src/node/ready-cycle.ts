/**
 * The Ready cycle, which is etcd's Ready loop for many groups: at most once per event-loop iteration, the host
 * processes all groups that have work. They share one log append, and one message batch per store.
 */
import type { Group } from "./group.js";
import type { ReadyBatch } from "./group-host.js";

export interface ReadyCycleOptions {
  /** Schedules {@link ReadyCycle.run} for the next event-loop iteration. */
  schedule(): void;
  /** Writes the records, and delivers `awaited` once they are durable. */
  write(output: ReadyBatch<Group>): void;
  /** Sends what was put into the outboxes. */
  flush(): void;
  /**
   * Called at the end of every cycle, even while some applies are deferred or still running, because the store sends
   * its replies here.
   */
  onApplied(): void;
}

export class ReadyCycle {
  readonly #options: ReadyCycleOptions;
  /** Invariant: exactly the groups with `isDirty`, once each. A group marked during a cycle waits for the next. */
  #dirty: Group[] = [];
  #count = 0;
  #hasDeferredApply = false;
  #isCollecting = false;

  constructor(options: ReadyCycleOptions) {
    this.#options = options;
  }

  /** Cycles so far. */
  get count(): number {
    return this.#count;
  }

  get hasWork(): boolean {
    return this.#dirty.length > 0;
  }

  /** Whether a Ready cycle is collecting from its groups, so that its flush is still to come. */
  get isCollecting(): boolean {
    return this.#isCollecting;
  }

  /** Schedules a group for the next cycle. */
  mark(group: Group): void {
    if (group.isDirty) return;
    group.isDirty = true;
    this.#dirty.push(group);
    this.#options.schedule();
  }

  /** Visits the marked groups: collect, write, send, apply. */
  run(): void {
    this.#count++;
    const groups = this.#dirty;
    this.#dirty = [];
    for (const group of groups) group.isDirty = false;
    const output: ReadyBatch<Group> = { records: [], awaited: [] };
    this.#isCollecting = true;
    for (const group of groups) group.ready.collect(output);
    this.#isCollecting = false;
    // Write before applying: application code could destroy a group, and the log would then reject its records.
    this.#options.write(output);
    // Sending need not wait for the disk, because votes and acknowledgements are held back in `awaited`.
    this.#options.flush();
    // The disk write starts only when this cycle ends. A lone follower therefore defers applying by one cycle, so that
    // it overlaps with the write and does not delay the ack to the leader. It never defers twice in a row.
    this.#hasDeferredApply = !this.#hasDeferredApply && groups.length === 1 && output.records.length > 0;
    for (const group of groups) group.ready.applyCommitted(this.#hasDeferredApply && !group.knownIsLeader);
    this.#options.onApplied();
  }
}
