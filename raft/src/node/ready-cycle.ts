/** The turn: once per event-loop turn at most, the groups in which something happened are visited together. */
import type { Group } from "./group.js";
import type { ReadyBatch } from "./group-host.js";

/** What a turn does beside visiting groups. */
export interface ReadyCycleOptions {
  /** Asks for {@link Turn.run} in the next turn of the event loop. */
  schedule(): void;
  /** Writes the records; `awaited` is told once they are durable. */
  write(output: ReadyBatch<Group>): void;
  /** Sends what was put into the outboxes. */
  flush(): void;
  /** All groups have applied. */
  onApplied(): void;
}

/** Groups to visit, and the visit. */
export class ReadyCycle {
  readonly #options: ReadyCycleOptions;
  #dirty: Group[] = [];
  #count = 0;
  #hasDeferredApply = false;
  #isCollecting = false;

  constructor(options: ReadyCycleOptions) {
    this.#options = options;
  }

  /** Turns so far. */
  get count(): number {
    return this.#count;
  }

  get hasWork(): boolean {
    return this.#dirty.length > 0;
  }

  /** Whether a turn is collecting from its groups, so that its flush is still to come. */
  get isCollecting(): boolean {
    return this.#isCollecting;
  }

  /** Puts a group on the list of the next turn. */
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
    // Nothing of the embedder has run since the records were collected.
    this.#options.write(output);
    this.#options.flush();
    // The disk begins when this turn ends. A lone follower applies while it works, not before: its leader waits for the disk alone. Never twice in a row.
    this.#hasDeferredApply = !this.#hasDeferredApply && groups.length === 1 && output.records.length > 0;
    for (const group of groups) group.ready.applyCommitted(this.#hasDeferredApply && !group.knownIsLeader);
    this.#options.onApplied();
  }
}
