/**
 * The format in which stores send rows to a backup, and in which the backup keeps them. Little-endian:
 * `version u8`, then per row `tag u8 | key length u32 | value length u32 | [expiry f64] | key | value`. A range's end
 * is stored as the value.
 */
import { EMPTY_BYTES, asBuffer, fromLatin1 } from "./bytes.js";
import { RheaError } from "./errors.js";

/** Keys are Latin-1 engine keys: a namespace character, then the user's key. */
export type RowChange =
  /** `expiresAtMs` is in region time, and Infinity for a row that never expires. */
  | { readonly kind: "put"; readonly key: string; readonly value: Buffer; readonly expiresAtMs: number }
  | { readonly kind: "delete"; readonly key: string }
  /** Deletes [start, end). `end` is never empty: the namespace `d` ends at `e`. */
  | { readonly kind: "deleteRange"; readonly start: string; readonly end: string };

const VERSION = 1;
const TAG = { put: 1, expiringPut: 2, delete: 3, deleteRange: 4 } as const;
const HEADER_BYTES = 9;
const EXPIRY_BYTES = 8;

/** Builds one block row by row. */
export class RowBlockWriter {
  // Filling with VERSION writes the block's first byte. Rows overwrite the rest.
  #buffer = Buffer.alloc(256, VERSION);
  #length = 1;
  #rowCount = 0;

  get byteLength(): number {
    return this.#length;
  }

  get rowCount(): number {
    return this.#rowCount;
  }

  add(row: RowChange): void {
    if (row.kind === "delete") this.#append(TAG.delete, row.key, EMPTY_BYTES);
    else if (row.kind === "deleteRange") this.#append(TAG.deleteRange, row.start, fromLatin1(row.end));
    else if (row.expiresAtMs === Infinity) this.#append(TAG.put, row.key, row.value);
    else this.#append(TAG.expiringPut, row.key, row.value, row.expiresAtMs);
  }

  finish(): Buffer {
    return this.#buffer.subarray(0, this.#length);
  }

  #append(tag: number, key: string, value: Uint8Array, expiresAtMs?: number): void {
    const at = this.#length;
    const keyAt = at + HEADER_BYTES + (expiresAtMs === undefined ? 0 : EXPIRY_BYTES);
    const end = keyAt + key.length + value.length;
    if (end > this.#buffer.length) {
      const larger = Buffer.allocUnsafe(Math.max(end, 2 * this.#buffer.length));
      this.#buffer.copy(larger, 0, 0, at);
      this.#buffer = larger;
    }
    const buffer = this.#buffer;
    buffer[at] = tag;
    buffer.writeUInt32LE(key.length, at + 1);
    buffer.writeUInt32LE(value.length, at + 5);
    if (expiresAtMs !== undefined) buffer.writeDoubleLE(expiresAtMs, at + HEADER_BYTES);
    buffer.write(key, keyAt, "latin1");
    buffer.set(value, keyAt + key.length);
    this.#length = end;
    this.#rowCount++;
  }
}

export function encodeRowBlock(rows: Iterable<RowChange>): Buffer {
  const writer = new RowBlockWriter();
  for (const row of rows) writer.add(row);
  return writer.finish();
}

/**
 * Yields the rows in the order in which to apply them. Values share memory with `bytes`. Throws CORRUPTION or
 * VERSION_UNSUPPORTED.
 */
export function* decodeRowBlock(bytes: Uint8Array): Generator<RowChange> {
  const block = asBuffer(bytes);
  const corrupt = (what: string): RheaError =>
    new RheaError("CORRUPTION", `row block of ${block.length} bytes: ${what}`);
  if (block.length === 0) throw corrupt("the header is missing");
  if (block[0] !== VERSION) {
    const what = `format version ${block.readUInt8(0)} is not supported; use a newer version of Rhea`;
    throw new RheaError("VERSION_UNSUPPORTED", `row block: ${what}`);
  }
  for (let at = 1; at < block.length;) {
    if (at + HEADER_BYTES > block.length) throw corrupt(`the row at offset ${at} is truncated`);
    const tag = block.readUInt8(at);
    const keyAt = at + HEADER_BYTES + (tag === TAG.expiringPut ? EXPIRY_BYTES : 0);
    const valueAt = keyAt + block.readUInt32LE(at + 1);
    const end = valueAt + block.readUInt32LE(at + 5);
    if (end > block.length) throw corrupt(`the row at offset ${at} is truncated`);
    const key = block.toString("latin1", keyAt, valueAt);
    if (tag === TAG.put || tag === TAG.expiringPut) {
      const expiresAtMs = tag === TAG.put ? Infinity : block.readDoubleLE(at + HEADER_BYTES);
      yield { kind: "put", key, value: block.subarray(valueAt, end), expiresAtMs };
    } else if (tag === TAG.delete) yield { kind: "delete", key };
    else if (tag === TAG.deleteRange)
      yield { kind: "deleteRange", start: key, end: block.toString("latin1", valueAt, end) };
    else throw corrupt(`the row at offset ${at} has the unknown tag ${tag}`);
    at = end;
  }
}
