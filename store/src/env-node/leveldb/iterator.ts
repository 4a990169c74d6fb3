/** LevelDB iterators that hold no snapshot. */
import type { ClassicLevel } from "classic-level";
import { EMPTY_BYTES, fromLatin1, toLatin1 } from "@rhea/common";
import type { KvEntry, KvIterator, KvRange } from "../../kv/engine.js";
import { readError } from "./errors.js";
import { SCAN_THREADS } from "./threads.js";

export type Level = ClassicLevel<Buffer, Buffer>;
export type LevelSnapshot = ReturnType<Level["snapshot"]>;

/**
 * Returns a stand-in for a snapshot, with which an iterator can outlive it. A LevelDB iterator pins its tables and
 * memtables itself, and uses the snapshot only while it is created, but abstract-level calls `ref` at every step, and
 * that throws after `close`. This relies on classic-level 3.0.0 keeping the native handle in an own property.
 */
function withoutReferences(snapshot: LevelSnapshot): LevelSnapshot {
  return Object.assign({}, snapshot, { ref: () => undefined, unref: () => undefined });
}

/** Opens the iterators of one database, and limits how many of them read at a time. */
export class Iterators {
  readonly #level: Level;
  #readers = 0;
  readonly #waiting: (() => void)[] = [];

  constructor(level: Level) {
    this.#level = level;
  }

  /** Scans the state of `snapshot`, which may be closed as soon as this returns. */
  open({ start, end, reverse = false }: KvRange, snapshot: LevelSnapshot, keysOnly = false): KvIterator {
    const iterator = this.#level.iterator({
      gte: fromLatin1(start),
      ...(end !== "" && { lt: fromLatin1(end) }),
      reverse,
      values: !keysOnly,
      fillCache: !keysOnly,
      highWaterMarkBytes: 256 * 1024,
      snapshot: withoutReferences(snapshot),
    });
    return {
      next: async (max) => {
        let rows: [Buffer, Buffer | undefined][];
        if (++this.#readers > SCAN_THREADS) await new Promise<void>((resolve) => this.#waiting.push(resolve));
        try {
          rows = await iterator.nextv(max);
        } catch (error) {
          throw readError(this.#level.location, error);
        } finally {
          this.#readers--;
          this.#waiting.shift()?.();
        }
        return rows.map(([key, value = EMPTY_BYTES]): KvEntry => ({ key: toLatin1(key), value }));
      },
      close: () => iterator.close(),
    };
  }
}
