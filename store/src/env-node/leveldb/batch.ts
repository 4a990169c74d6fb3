/**
 * The writes of one LevelDB batch, in whichever of classic-level's two forms suits their size.
 *
 * A chained batch is filled row by row, at half the cost of an array. But it keeps its native copy of the rows until it
 * is garbage collected, and V8 does not count that memory. A follower seldom collects its old generation, and with
 * large rows would hold hundreds of megabytes. An array's copy is freed with the write, but is made in one step. So a
 * batch is chained only if its rows are small, or if it is too large for one step.
 */
import type { BatchOperation, ChainedBatch } from "classic-level";
import { asBuffer, fromLatin1 } from "@rhea/common";
import type { KvBatch } from "../../kv/engine.js";
import type { Level } from "./binding.js";
import { scratchKey } from "./scratch-key.js";

/** Copying either amount takes about 10 ms. */
const MAX_ARRAY = { rows: 2_048, bytes: 8 << 20 } as const;
/** The rows count as small if this many of the first have at most this size together. */
const SMALL_ROWS = { rows: 128, bytes: 32 << 10 } as const;

export class DatabaseBatch implements KvBatch {
  readonly #level: Level;
  /** Invariant: empty once `#chained` is set. */
  readonly #operations: BatchOperation<Level, Buffer, Buffer>[] = [];
  #bytes = 0;
  #chained: ChainedBatch<Level, Buffer, Buffer> | undefined;

  constructor(level: Level) {
    this.#level = level;
  }

  put(key: string, value: Uint8Array): void {
    this.#reserve(key.length + value.length);
    if (this.#chained) this.#chained.put(scratchKey(key), asBuffer(value));
    else this.#operations.push({ type: "put", key: fromLatin1(key), value: asBuffer(value) });
  }

  delete(key: string): void {
    this.#reserve(key.length);
    if (this.#chained) this.#chained.del(scratchKey(key));
    else this.#operations.push({ type: "del", key: fromLatin1(key) });
  }

  /** Only `Database.write` may call this, from its queue. */
  commit(sync: boolean): Promise<void> {
    return this.#chained?.write({ sync }) ?? this.#level.batch(this.#operations, { sync });
  }

  #reserve(bytes: number): void {
    this.#bytes += bytes;
    if (this.#chained) return;
    const rows = this.#operations.length;
    const areSmall = rows === SMALL_ROWS.rows && this.#bytes <= SMALL_ROWS.bytes;
    if (!areSmall && rows < MAX_ARRAY.rows && this.#bytes <= MAX_ARRAY.bytes) return;
    this.#chained = this.#level.batch();
    for (const operation of this.#operations.splice(0)) {
      if (operation.type === "put") this.#chained.put(operation.key, operation.value);
      else this.#chained.del(operation.key);
    }
  }
}
