/**
 * Buffers the rows that an etcd keyspace writes during one raft entry. They must reach the engine atomically, or a
 * replay would apply the entry on top of a part of itself.
 */
import type { ChangedKeys } from "../key-tracking/changed-keys.js";
import type { PrefetchPriority } from "../kv/engine.js";
import type { Overlay } from "../overlay/overlay.js";
import { PackedLayer } from "../overlay/packed-layer.js";

/**
 * Rows beyond this count are packed into shared buffers where possible, to save heap. One range deletion writes a
 * tombstone row for each of its keys, and a follower cannot refuse a committed entry.
 */
const MAX_UNPACKED_ROWS = 1_024;

export class EntryRows {
  /** The number of rows put so far. */
  count = 0;
  bytes = 0;
  readonly #overlay: Overlay;
  /** Invariant: newer than a packed row of the same key. */
  readonly #unpacked = new Map<string, Buffer | undefined>();
  #packed: PackedLayer | undefined;

  constructor(overlay: Overlay) {
    this.#overlay = overlay;
  }

  /** Reads a row as it will be after the buffered rows are published. */
  get(key: string): Buffer | undefined {
    if (this.count > 0 && this.#unpacked.has(key)) return this.#unpacked.get(key);
    return this.#packed?.get(key) ?? this.#overlay.get(key);
  }

  /** See `KvEngine.prefetch`. */
  prefetch(keys: readonly string[], priority: PrefetchPriority): Promise<void> | undefined {
    return this.#overlay.prefetch(this.count === 0 ? keys : keys.filter((key) => !this.#has(key)), priority);
  }

  /** Whether the key has a write that the engine may lack. */
  isBuffered(key: string): boolean {
    return this.#has(key) || this.#overlay.isBuffered(key);
  }

  #has(key: string): boolean {
    return this.count > 0 && (this.#unpacked.has(key) || this.#packed?.has(key) === true);
  }

  put(key: string, value: Buffer | undefined): void {
    this.bytes += key.length + (value?.length ?? 0);
    const mayPack = ++this.count > MAX_UNPACKED_ROWS && value !== undefined && !this.#unpacked.has(key);
    if (!mayPack || !(this.#packed ??= new PackedLayer()).tryAppend(key, value)) this.#unpacked.set(key, value);
  }

  /** Records the keys as written by `revision`. Packed rows can be millions, so they are recorded as one range. */
  track(changedKeys: ChangedKeys, revision: number): void {
    const tracked = changedKeys.begin(revision);
    if (tracked === undefined) return;
    for (const key of this.#unpacked.keys()) tracked.add(key);
    const packed = this.#packed;
    if (packed === undefined || packed.size === 0) return;
    tracked.addRange({ start: packed.keyAt(0), end: `${packed.keyAt(packed.size - 1)}\0` });
  }

  /**
   * Hands all rows to the overlay, packed ones first so that newer ones replace them. Nothing may be put afterwards.
   */
  publish(): void {
    if (this.#packed !== undefined) this.#overlay.putAll(this.#packed);
    for (const [key, value] of this.#unpacked) this.#overlay.put(key, value);
  }
}
