/**
 * Reconstructs a snapshot's scan from a scan of a newer state and the old rows that the undo log has saved.
 *
 * Rows are merged only while both cursors have a row buffered or have ended, since an unread key could come first. An
 * empty slice means the end of a scan, so `next` reads on until it has a row.
 */
import type { KvEntry, KvIterator } from "../engine.js";

/** What a key held in the past. Without a value, it was absent. */
export interface OldRow {
  readonly value: Buffer | undefined;
}

/** A slice ends here, whatever the number of its rows: the engine's slices are bounded likewise. */
const SLICE_BYTES = 256 << 10;
/** The rows read ahead while the caller's own limit is small, because many of them may have to be skipped. */
const SKIP_ROWS = 256;

class Cursor {
  readonly #iterator: KvIterator;
  #rows: readonly KvEntry[] = [];
  #at = 0;
  #isDone = false;

  constructor(iterator: KvIterator) {
    this.#iterator = iterator;
  }

  /** Undefined at the end, or if it needs a refill. */
  get row(): KvEntry | undefined {
    return this.#rows[this.#at];
  }

  get needsRefill(): boolean {
    return this.#at >= this.#rows.length && !this.#isDone;
  }

  advance(): void {
    this.#at++;
  }

  async refill(max: number): Promise<void> {
    if (!this.needsRefill) return;
    this.#rows = await this.#iterator.next(max);
    this.#at = 0;
    this.#isDone = this.#rows.length === 0;
  }
}

/**
 * Scans `newer`, but for the keys of `changed` gives the row that `restore` returns, if it returns one. Both scans have
 * the same range and direction.
 */
export function restoreRows(
  newer: KvIterator,
  changed: KvIterator,
  isReverse: boolean,
  restore: (change: KvEntry) => OldRow | undefined,
): KvIterator {
  const [stored, changes] = [new Cursor(newer), new Cursor(changed)];

  /** Returns the rows up to the end of either cursor's slice. */
  const merge = (max: number): KvEntry[] => {
    const rows: KvEntry[] = [];
    for (let bytes = 0; rows.length < max && bytes < SLICE_BYTES && !stored.needsRefill && !changes.needsRefill;) {
      const [row, change] = [stored.row, changes.row];
      const isChangeNext = row === undefined || (change && (isReverse ? change.key >= row.key : change.key <= row.key));
      const next = isChangeNext === true ? change : row;
      if (next === undefined) break;
      let value = next.key === row?.key ? row.value : undefined;
      if (next.key === row?.key) stored.advance();
      if (next === change) {
        changes.advance();
        ({ value } = restore(change) ?? { value });
      }
      if (value === undefined) continue;
      rows.push({ key: next.key, value });
      bytes += value.length;
    }
    return rows;
  };

  return {
    next: async (max) => {
      for (let wanted = max; ; wanted = Math.max(max, SKIP_ROWS)) {
        await Promise.all([stored.refill(wanted), changes.refill(wanted)]);
        const rows = merge(max);
        if (rows.length > 0 || (!stored.needsRefill && !changes.needsRefill)) return rows;
      }
    },
    close: async () => {
      await Promise.all([newer.close(), changed.close()]);
    },
  };
}
