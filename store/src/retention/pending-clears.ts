/**
 * A durable queue of key ranges to delete in the background after their region is gone. Keys carry no region id, so a
 * range must be cleared before a snapshot is installed on it.
 */
import { deferred, RheaError, overlaps, subtractRanges, type Deferred, type Logger, type KeyRange } from "@rhea/common";
import { PENDING_CLEAR_RANGE, pendingClearKey, rowRanges, sequenceOfKey } from "../format/keys.js";
import { encodeJsonRecord, decodeJsonRecord } from "../format/region-record.js";
import { inSlices, type KvEngine } from "../kv/engine.js";
import { sampledRanges, type KeySample } from "../overlay/key-sample.js";
import type { Overlay } from "../overlay/overlay.js";

interface Clear extends KeyRange {
  readonly sequence: number;
  readonly done: Deferred;
}

export interface PendingClearsOptions {
  readonly kv: KvEngine;
  readonly overlay: Overlay;
  readonly sample: Pick<KeySample, "clear">;
  /** Ranges of regions that hold data here and share a key with `range`: these are never cleared, whoever asks. */
  readonly owned: (range: KeyRange) => readonly KeyRange[];
  /** The same for retained data that is still in the engine. */
  readonly retained: (range: KeyRange) => readonly KeyRange[];
  readonly logger: Logger;
  readonly onFailed: (error: RheaError) => void;
}

export class PendingClears {
  readonly #options: PendingClearsOptions;
  #clears: Clear[] = [];
  #sequence = 0;
  #running: Promise<void> | undefined;
  #isStarted = false;
  #isClosed = false;

  constructor(options: PendingClearsOptions) {
    this.#options = options;
  }

  get size(): number {
    return this.#clears.length;
  }

  /** Loads the persisted state. */
  async load(): Promise<void> {
    for await (const rows of inSlices(this.#options.kv.iterate(PENDING_CLEAR_RANGE), 100)) {
      for (const { key, value } of rows) {
        const range = decodeJsonRecord(value, "pending clear") as KeyRange;
        this.#sequence = Math.max(this.#sequence, sequenceOfKey(key));
        this.#clears.push({ sequence: sequenceOfKey(key), start: range.start, end: range.end, done: deferred() });
      }
    }
  }

  /** Starts processing. Call it only after all regions are loaded, or their ranges would look unowned. */
  start(): void {
    this.#isStarted = true;
    this.#run();
  }

  /**
   * Records a range; its clearing begins once the record is durable. Call it in the same synchronous step that removes
   * the range's owner, or the range would look free while it still holds rows.
   */
  add(range: KeyRange): void {
    const { start, end } = range;
    const sequence = ++this.#sequence;
    this.#options.overlay.put(pendingClearKey(sequence), encodeJsonRecord({ start, end }));
    this.#clears.push({ sequence, start, end, done: deferred() });
    this.#run();
  }

  /** Starts processing the queue, unless that is in progress. */
  #run(): void {
    if (!this.#isStarted || this.#running !== undefined || this.#isClosed || this.#clears.length === 0) return;
    this.#running = this.#work().catch((error: unknown) => this.#options.onFailed(RheaError.from(error)));
  }

  /**
   * Resolves when nothing is left to be cleared in the range. Rejects with SHUTTING_DOWN when the store stops before.
   */
  async finish(range: KeyRange): Promise<void> {
    this.#run();
    const awaited = this.#clears.filter((clear) => overlaps(clear, range));
    if (awaited.length > 0 && this.#isClosed) throw stopping();
    await Promise.all(awaited.map(({ done }) => done.promise));
  }

  /** Starts no further clear; the list is durable. Resolves when the one in progress has ended. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const { done } of this.#clears) done.reject(stopping());
    await this.#running;
  }

  async #work(): Promise<void> {
    const { overlay } = this.#options;
    for (let clear = this.#clears[0]; clear !== undefined && !this.#isClosed; clear = this.#clears[0]) {
      await overlay.flush();
      for (const part of this.#ownerless(clear)) await this.#clear(part);
      overlay.put(pendingClearKey(clear.sequence), undefined);
      // A waiter is about to write to the range, so the record must be durably gone first.
      await overlay.flush();
      this.#clears.shift();
      clear.done.resolve();
    }
    this.#running = undefined;
  }

  /** The unowned parts of the range. Live regions own nothing of it, unless something went wrong before. */
  #ownerless({ start, end }: KeyRange): KeyRange[] {
    const { owned: ownedOf, retained } = this.#options;
    const owned = ownedOf({ start, end });
    if (owned.length > 0) {
      this.#options.logger.log("error", "a range that was to be cleared overlaps live regions: keeping their part", {
        regions: owned.length,
      });
    }
    return subtractRanges({ start, end }, [...owned, ...retained({ start, end })]);
  }

  async #clear(part: KeyRange): Promise<void> {
    for (const { start, end } of rowRanges(part)) await this.#options.kv.clearRange(start, end);
    this.#options.sample.clear(sampledRanges(part));
  }
}

const stopping = (): RheaError => new RheaError("SHUTTING_DOWN", "the store shut down before the range was cleared");
