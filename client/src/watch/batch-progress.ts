/**
 * The position within a batch whose changes are delivered one by one, in an order that each key's changes keep. Pure.
 */
import { toLatin1 } from "@rhea/common";
import type { KeyChange } from "@rhea/proto";
import { keyAfter, type Range } from "../keys.js";
import type { Batch } from "./batch-reader.js";
import { isEvent } from "./events.js";
import { advance, clipTo, type Part, type Position } from "./position.js";

export class BatchProgress {
  readonly #start: Position;
  readonly #batch: Batch;
  /** For each log: how many of its leading changes are delivered, as of the last `position`. */
  readonly #counts: number[];
  /** The delivered changes that are not among those, oldest first for each key. */
  readonly #ahead = new Set<KeyChange>();

  constructor(start: Position, batch: Batch) {
    this.#start = start;
    this.#batch = batch;
    this.#counts = batch.logs.map(() => 0);
  }

  add(change: KeyChange): void {
    this.#ahead.add(change);
  }

  /** Resumes with exactly the changes that were not added. */
  get position(): Position {
    const position = [...this.#start];
    for (const [at, range] of this.#batch.ranges.entries()) {
      const log = this.#batch.logs[at] ?? [];
      let count = this.#counts[at] ?? 0;
      for (let next = log[count]; next && (this.#ahead.delete(next) || !isEvent(next)); next = log[count]) count++;
      this.#counts[at] = count;
      const last = log[count - 1];
      if (last !== undefined) this.#pass(position, range, last);
    }
    // A transaction can overtake an earlier change of another key in its region, so its keys get marks of their own.
    for (const change of this.#ahead) {
      const start = toLatin1(change.key);
      this.#pass(position, { start, end: keyAfter(start) ?? "" }, change);
    }
    return position;
  }

  /** Changes are ordered by step and then by key, so appending a zero byte resumes just after this one. */
  #pass(position: Part[], { start, end }: Range, { step, key }: KeyChange): void {
    for (const part of clipTo(this.#batch.end, { start, end }))
      advance(position, {
        ...part,
        from: { history: part.from.history, step, key: Buffer.concat([key, Buffer.alloc(1)]) },
      });
  }
}
