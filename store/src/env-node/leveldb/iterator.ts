/** LevelDB iterators that hold no snapshot. */
import { fromLatin1, type RheaError } from "@rhea/common";
import type { KvIterator, KvRange } from "../../kv/engine.js";
import type { Level } from "./binding.js";
import { unpackSlice } from "./packed-rows.js";
import { SCAN_THREADS } from "./threads.js";

const PACKED = { packed: true };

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
  readonly #failRead: (error: unknown) => RheaError;
  #readers = 0;
  readonly #waiting: (() => void)[] = [];

  /** `failRead` gets the error of a read, and returns the one to throw. */
  constructor(level: Level, failRead: (error: unknown) => RheaError) {
    this.#level = level;
    this.#failRead = failRead;
  }

  /** Scans the state of `snapshot`, which may be closed as soon as this returns. */
  open({ start, end, reverse = false }: KvRange, snapshot: LevelSnapshot, keysOnly = false): KvIterator {
    const iterator = this.#level.iterator({
      ...PACKED,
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
        let rows: [slice: Buffer, unused: Buffer][];
        if (++this.#readers > SCAN_THREADS) await new Promise<void>((resolve) => this.#waiting.push(resolve));
        try {
          rows = await iterator.nextv(max);
        } catch (error) {
          throw this.#failRead(error);
        } finally {
          this.#readers--;
          this.#waiting.shift()?.();
        }
        return unpackSlice(rows[0]?.[0]);
      },
      close: () => iterator.close(),
    };
  }
}
