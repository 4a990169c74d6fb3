/**
 * An overlay layer for many short rows that arrive in key order. It packs them outside the JavaScript heap, where a Map
 * would take 250 bytes per row.
 */
import { lowerBound, type Layer } from "./layer.js";

type Row = readonly [key: string, value: Buffer];

const BLOCK_ROWS = 128;
/** Longer rows are not packed: there are fewer of them, and copying their block would stall the event loop. */
const LONGEST_BYTES = 2 << 10;

interface Block {
  /** Keys and values in turn. */
  readonly bytes: Buffer;
  /** Where each of these begins, and the last ends. */
  readonly starts: Uint32Array;
}

function pack(rows: readonly Row[]): Block {
  const bytes = Buffer.allocUnsafeSlow(rows.reduce((sum, [key, value]) => sum + key.length + value.length, 0));
  const starts = new Uint32Array(2 * rows.length + 1);
  let [count, at] = [0, 0];
  for (const [key, value] of rows) {
    starts[++count] = at += bytes.write(key, at, "latin1");
    starts[++count] = at += value.copy(bytes, at);
  }
  return { bytes, starts };
}

export class PackedLayer implements Layer {
  size = 0;
  bytes = 0;
  readonly #blocks: Block[] = [];
  /** The last rows, too few for a block. */
  #unpacked: Row[] = [];
  #firstKey = "";
  #lastKey = "";

  /**
   * Returns false without a change if the row is too long or its key is not the highest so far. Do not call it once the
   * overlay has the layer. Deletions cannot be packed. Keys must be Latin-1, because they are stored with one byte per
   * character.
   */
  tryAppend(key: string, value: Buffer): boolean {
    if (key <= this.#lastKey || value.length > LONGEST_BYTES) return false;
    if (this.size++ === 0) this.#firstKey = key;
    this.#lastKey = key;
    this.bytes += key.length + value.length;
    if (this.#unpacked.push([key, value]) === BLOCK_ROWS) {
      this.#blocks.push(pack(this.#unpacked));
      this.#unpacked = [];
    }
    return true;
  }

  has(key: string): boolean {
    return this.get(key) !== undefined;
  }

  get(key: string): Buffer | undefined {
    if (key < this.#firstKey || key > this.#lastKey) return undefined;
    const index = lowerBound(this, key);
    return this.keyAt(index) === key ? this.#valueAt(index) : undefined;
  }

  keyAt(index: number): string {
    const [block, at] = [this.#blocks[Math.floor(index / BLOCK_ROWS)], index % BLOCK_ROWS];
    if (block === undefined) return this.#unpacked[at]?.[0] ?? "";
    return block.bytes.toString("latin1", block.starts[2 * at], block.starts[2 * at + 1]);
  }

  *entries(): Iterable<readonly [string, Buffer | undefined]> {
    for (let index = 0; index < this.size; index++) yield [this.keyAt(index), this.#valueAt(index)];
  }

  #valueAt(index: number): Buffer | undefined {
    const [block, at] = [this.#blocks[Math.floor(index / BLOCK_ROWS)], index % BLOCK_ROWS];
    if (block === undefined) return this.#unpacked[at]?.[1];
    return block.bytes.subarray(block.starts[2 * at + 1], block.starts[2 * at + 2]);
  }
}
