/**
 * The id allocator: serves ids from a durably reserved window, and extends the window in blocks before it runs out.
 *
 * No id is issued twice. The window's new end is durable before any id of the new block is issued, and a new leader
 * starts at the persisted end. The end moves by compare-and-put, so two leaders cannot reserve the same block.
 */
import { RheaError, type Logger } from "@rhea/common";
import { IdWindow } from "../cluster/index.js";
import type { Records } from "./records.js";

/** Ids per write. A restart skips what is left of the block: ids are never reused, gaps do not matter. */
const BLOCK = 1000;

/** The one source of store, region, peer and operation ids. */
export class IdAllocator {
  readonly #records: Records;
  readonly #logger: Logger;
  #window: IdWindow;
  #refilling: Promise<void> | undefined;

  /** `end`: the persisted end of the window. */
  constructor(records: Records, end: number, logger: Logger) {
    this.#records = records;
    this.#logger = logger;
    this.#window = new IdWindow(end);
  }

  /** Takes `count` ids at once, or undefined when the window is short; it is being refilled then. */
  take(count: number): number | undefined {
    const first = this.#window.take(count);
    if (this.#window.available < BLOCK / 4) {
      this.#refill(count).catch((thrown: unknown) => {
        const error = RheaError.from(thrown);
        this.#logger.log("warn", "no new ids", { code: error.code, error: error.message });
      });
    }
    return first;
  }

  /** Takes `count` (1..100,000) consecutive ids; waits for a refill if it has to. */
  async allocate(count: number): Promise<number> {
    for (;;) {
      const first = this.#window.take(count);
      if (first !== undefined) return first;
      await this.#refill(count);
    }
  }

  /** Waits until `count` ids can be taken at once. */
  async ensure(count: number): Promise<void> {
    while (this.#window.available < count) await this.#refill(count);
  }

  /**
   * The first id that was never allocated. It must exceed every id that any earlier leader issued: PD declares its
   * metadata lost when a store reports a region or peer id at or above it (rebuild/evidence.ts).
   */
  get next(): number {
    return this.#window.next;
  }

  /** Durably skips all ids below `end`, also for later leaders. Does nothing if the window already reaches that far. */
  async endAt(end: number): Promise<void> {
    await this.#refilling;
    if (end <= this.#window.end) return;
    requireExact(end);
    if (!(await this.#records.moveIdEnd(this.#window.end, end))) {
      throw new RheaError("PD_NOT_LEADER", `the id window no longer ends at ${this.#window.end}: retry`);
    }
    this.#window = new IdWindow(end);
  }

  /** Whether an id can have been allocated. */
  wasAllocated(id: number): boolean {
    return id > 0 && id < this.#window.next;
  }

  #refill(count: number): Promise<void> {
    this.#refilling ??= this.#moveEnd(count).finally(() => (this.#refilling = undefined));
    return this.#refilling;
  }

  async #moveEnd(count: number): Promise<void> {
    const from = this.#window.end;
    const to = from + Math.max(BLOCK, count);
    requireExact(to);
    if (!(await this.#records.moveIdEnd(from, to))) {
      throw new RheaError("PD_NOT_LEADER", `the id window no longer ends at ${from}: another PD leader moved it`);
    }
    this.#window.extend(to);
  }
}

/**
 * Refuses an end beyond 2^53 - 1, which a rebuild could take from a store's report. Ids would repeat there, and a
 * refill could loop forever because adding a block no longer changes the number.
 */
function requireExact(end: number): void {
  if (Number.isSafeInteger(end)) return;
  throw new RheaError(
    "OPERATION_REFUSED",
    `ids would run up to ${end}, 2^53 - 1 is allowed: stop the store that reports such ids`,
  );
}
