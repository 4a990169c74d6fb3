/**
 * Recently used rows. A read from LevelDB costs as much as all the rest of a get, even when it has the row in memory.
 * Rows are packed into a ring of buffers with a set-associative index, because a million objects would slow every
 * garbage collection. The oldest buffer is evicted first, and a row that is read in the oldest quarter of the ring
 * moves to the front, so that cold reads do not evict hot rows.
 *
 * The cache does not see the engine's writes. Its owner must `put` or `forget` every key that it changes.
 */

/** The limit on a key and its value. */
export const LARGEST_BYTES = 16 << 10;
const CHUNK_BYTES = 128 << 10;
/** A row is `slot u32 | key length u16 | value length u16 | key | value`. */
const HEADER_BYTES = 8;
const KEY_LENGTH_AT = 4;
const VALUE_LENGTH_AT = 6;
/** The value length that marks a key as absent. */
const ABSENT = 0xffff;
/** Rows are addressed in these units, so that 32 bits cover {@link MAX_ROW_CACHE_BYTES}. */
const UNIT_BYTES = 8;
const CHUNK_UNITS = CHUNK_BYTES / UNIT_BYTES;
export const MAX_ROW_CACHE_BYTES = UNIT_BYTES * 2 ** 32;
/**
 * A slot is two words: the key's hash (0 if free) and the row's address. A bucket of eight fills one CPU cache line.
 */
const BUCKET_WORDS = 16;
/** This gives the index one slot per 128 bytes of cache. */
const BYTES_PER_BUCKET = 1_024;

interface Chunk {
  readonly bytes: Buffer;
  usedBytes: number;
}

/** FNV-1a, but never 0. */
function hashOf(key: string): number {
  let hash = 0x811c9dc5 | 0;
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x01000193);
  return hash >>> 0 || 1;
}

const rowBytes = (payloadBytes: number): number => Math.ceil((HEADER_BYTES + payloadBytes) / UNIT_BYTES) * UNIT_BYTES;

/** Keys are Latin-1. Values are copied in and out. */
export class RowCache {
  readonly #index: Uint32Array;
  readonly #maxChunks: number;
  /** Allocated as they are needed. */
  readonly #chunks: Chunk[] = [];
  #newest = -1;

  constructor(maxBytes: number) {
    this.#index = new Uint32Array(BUCKET_WORDS * Math.max(1, Math.floor(maxBytes / BYTES_PER_BUCKET)));
    this.#maxChunks = Math.floor((maxBytes - this.#index.byteLength) / CHUNK_BYTES);
  }

  /** Undefined: the key is not cached. Null: it is cached as absent. */
  get(key: string): Buffer | null | undefined {
    const hash = hashOf(key);
    const slot = this.#slotOf(hash);
    const value = slot === undefined ? undefined : this.#valueAt(slot, key);
    if (slot === undefined || value === undefined) return undefined;
    const copy = value && Buffer.allocUnsafe(value.length);
    if (value !== null) copy?.set(value);
    const age = this.#newest - Math.floor((this.#index[slot + 1] ?? 0) / CHUNK_UNITS);
    const isOld = (age + this.#maxChunks) % this.#maxChunks >= 0.75 * this.#maxChunks;
    if (isOld && this.#chunks.length === this.#maxChunks) this.#append(slot, hash, key, copy);
    return copy;
  }

  /** Compares only hashes, so it is rarely true for a key that is not cached. */
  mayHave(key: string): boolean {
    return this.#slotOf(hashOf(key)) !== undefined;
  }

  /** Replaces the key's row; null: the key is absent. If the new row is too large to keep, the old one is forgotten. */
  put(key: string, value: Uint8Array | null): void {
    if (key.length + (value?.length ?? 0) > LARGEST_BYTES || this.#maxChunks < 1) {
      this.forget(key);
      return;
    }
    const hash = hashOf(key);
    const slot = this.#slotOf(hash);
    const old = slot === undefined ? undefined : this.#valueAt(slot, key);
    if (value !== null && old?.length === value.length) old.set(value);
    else this.#append(slot ?? this.#slotToFill(hash), hash, key, value);
  }

  forget(key: string): void {
    const slot = this.#slotOf(hashOf(key));
    if (slot !== undefined) this.#index[slot] = 0;
  }

  clear(): void {
    if (this.#chunks.length > 0) this.#index.fill(0);
    for (const chunk of this.#chunks) chunk.usedBytes = 0;
    this.#newest = -1;
  }

  #bucketOf(hash: number): number {
    return (hash % (this.#index.length / BUCKET_WORDS)) * BUCKET_WORDS;
  }

  /** Invariant: at most one slot has a given hash, so keys that collide evict each other. */
  #slotOf(hash: number): number | undefined {
    const first = this.#bucketOf(hash);
    for (let slot = first; slot < first + BUCKET_WORDS; slot += 2) if (this.#index[slot] === hash) return slot;
    return undefined;
  }

  /** A free slot of the bucket, or else an arbitrary one. */
  #slotToFill(hash: number): number {
    const first = this.#bucketOf(hash);
    for (let slot = first; slot < first + BUCKET_WORDS; slot += 2) if (this.#index[slot] === 0) return slot;
    return first + 2 * (hash >>> 29);
  }

  /** A view of the slot's value; undefined if the row has another key. */
  #valueAt(slot: number, key: string): Buffer | null | undefined {
    const address = this.#index[slot + 1] ?? 0;
    const bytes = this.#chunks[Math.floor(address / CHUNK_UNITS)]?.bytes;
    const at = (address % CHUNK_UNITS) * UNIT_BYTES;
    if (bytes?.readUInt16LE(at + KEY_LENGTH_AT) !== key.length) return undefined;
    for (let i = 0; i < key.length; i++) if (bytes[at + HEADER_BYTES + i] !== key.charCodeAt(i)) return undefined;
    const valueAt = at + HEADER_BYTES + key.length;
    const length = bytes.readUInt16LE(at + VALUE_LENGTH_AT);
    return length === ABSENT ? null : bytes.subarray(valueAt, valueAt + length);
  }

  #append(slot: number, hash: number, key: string, value: Uint8Array | null): void {
    const size = rowBytes(key.length + (value?.length ?? 0));
    let chunk = this.#chunks[this.#newest];
    if (chunk === undefined || chunk.usedBytes + size > CHUNK_BYTES) chunk = this.#nextChunk();
    const { bytes, usedBytes: at } = chunk;
    bytes.writeUInt32LE(slot, at);
    bytes.writeUInt16LE(key.length, at + KEY_LENGTH_AT);
    bytes.writeUInt16LE(value?.length ?? ABSENT, at + VALUE_LENGTH_AT);
    for (let i = 0; i < key.length; i++) bytes[at + HEADER_BYTES + i] = key.charCodeAt(i);
    if (value !== null) bytes.set(value, at + HEADER_BYTES + key.length);
    chunk.usedBytes += size;
    this.#index[slot] = hash;
    this.#index[slot + 1] = this.#addressOf(at);
  }

  /** Advances the ring, and frees the slots that still point into the reused chunk. */
  #nextChunk(): Chunk {
    this.#newest = (this.#newest + 1) % this.#maxChunks;
    const chunk = (this.#chunks[this.#newest] ??= { bytes: Buffer.allocUnsafeSlow(CHUNK_BYTES), usedBytes: 0 });
    const { bytes, usedBytes } = chunk;
    for (let at = 0; at < usedBytes;) {
      const slot = bytes.readUInt32LE(at);
      if (this.#index[slot + 1] === this.#addressOf(at)) this.#index[slot] = 0;
      const length = bytes.readUInt16LE(at + VALUE_LENGTH_AT);
      at += rowBytes(bytes.readUInt16LE(at + KEY_LENGTH_AT) + (length === ABSENT ? 0 : length));
    }
    chunk.usedBytes = 0;
    return chunk;
  }

  /** The address of an offset in the newest chunk. */
  #addressOf(at: number): number {
    return this.#newest * CHUNK_UNITS + at / UNIT_BYTES;
  }
}
