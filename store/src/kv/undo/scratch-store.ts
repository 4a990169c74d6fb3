/** Where the undo log keeps its rows. They need not survive the process. */
import { createOrderedMap, fromLatin1, toLatin1 } from "@rhea/common";
import type { KvIterator, KvRange, KvView } from "../engine.js";
import { iterateTree } from "../tree-iterator.js";

/** Rows to put, or with undefined to delete. */
export type ScratchWrites = ReadonlyMap<string, Buffer | undefined>;

/** `iterate` must show the rows as of the call, because the undo log keeps writing while a snapshot is scanned. */
export interface ScratchStore extends KvView {
  /** Applies the writes atomically. */
  write(writes: ScratchWrites): Promise<void>;
  /** Discards all rows, after the pending writes. */
  close(): Promise<void>;
}

/** The memory of a row besides its key and value: two string headers and its share of the tree. */
const ROW_OVERHEAD_BYTES = 96;

export class MemoryScratchStore implements ScratchStore {
  /** Values are Latin-1 strings, because a small Buffer costs more, and keeps its whole pool alive. */
  readonly #tree = createOrderedMap<string>();
  /** The estimated memory of its rows. */
  bytes = 0;

  get(key: string): Buffer | undefined {
    const value = this.#tree.get(key);
    return value === undefined ? undefined : fromLatin1(value);
  }

  iterate(range: KvRange): KvIterator {
    return iterateTree(this.#tree.clone(), range, fromLatin1);
  }

  async write(writes: ScratchWrites): Promise<void> {
    for (const [key, value] of writes) {
      const replaced = this.#tree.get(key);
      if (replaced !== undefined) this.bytes -= ROW_OVERHEAD_BYTES + key.length + replaced.length;
      if (value === undefined) {
        this.#tree.delete(key);
        continue;
      }
      this.#tree.set(key, toLatin1(value));
      this.bytes += ROW_OVERHEAD_BYTES + key.length + value.length;
    }
  }

  async close(): Promise<void> {
    this.#tree.clear();
  }
}
