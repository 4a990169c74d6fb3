/**
 * A set of quiesced raft groups with an incremental hash per bucket. Two stores compare these digests instead of
 * exchanging per-group heartbeats.
 *
 * For example, store 1 leads the quiesced groups 3, 4 and 67, and store 2 follows them. A group's bucket is its ID
 * modulo 64, and h hashes its `QuiescePoint`. Group 67 has woken on store 1, but store 2 missed that message:
 *
 *     bucket  store 1 sends  store 2 has     result
 *     3       h(3)           h(3) ^ h(67)    mismatch: groups 3 and 67 resume their own heartbeats
 *     4       h(4)           h(4)            match: this counts as a heartbeat for group 4
 *
 * XOR is its own inverse, so adding or removing a group updates its bucket's hash in constant time.
 */
import type { PeerId } from "../../core/types.js";

/** Buckets are compared and renewed independently, so a mismatch wakes only one bucket's groups. */
export const BUCKETS = 64;
const ENTRY_BYTES = 9;

/** What both sides must agree on about one quiesced group. */
export interface QuiescePoint {
  readonly groupId: number;
  readonly leader: PeerId;
  readonly follower: PeerId;
  readonly term: number;
  readonly commit: number;
}

/** Entries by group id. */
export class DigestSet<E extends QuiescePoint> {
  readonly #buckets: readonly Map<number, E>[] = Array.from({ length: BUCKETS }, () => new Map<number, E>());
  /** Two hashes per bucket: the exclusive-or over its entries. */
  readonly #hashes = new Uint32Array(2 * BUCKETS);
  /** The buckets' sizes. Every tick reads all of them, and reading the maps would miss the CPU cache. */
  readonly #sizes = new Uint32Array(BUCKETS);
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get(groupId: number): E | undefined {
    return this.#bucket(bucketOf(groupId)).get(groupId);
  }

  /** Adds an entry in place of an earlier one of the group. */
  add(entry: E): void {
    this.remove(entry.groupId);
    const bucket = bucketOf(entry.groupId);
    this.#bucket(bucket).set(entry.groupId, entry);
    this.#sizes[bucket] = this.#bucket(bucket).size;
    this.#size++;
    this.#mix(bucket, entry);
  }

  remove(groupId: number): E | undefined {
    const bucket = bucketOf(groupId);
    const entries = this.#bucket(bucket);
    const entry = entries.get(groupId);
    if (entry === undefined) return undefined;
    entries.delete(groupId);
    this.#sizes[bucket] = entries.size;
    this.#size--;
    this.#mix(bucket, entry);
    return entry;
  }

  /** Returns a copy of a bucket's entries; empty for an invalid bucket number. */
  entriesOf(bucket: number): readonly E[] {
    return [...(this.#buckets[bucket]?.values() ?? [])];
  }

  isEmptyBucket(bucket: number): boolean {
    return this.#sizes[bucket] === 0;
  }

  /** Returns the digests of all buckets that are not empty. */
  digest(): Uint8Array {
    const out = Buffer.allocUnsafe(ENTRY_BYTES * BUCKETS);
    let at = 0;
    for (let bucket = 0; bucket < BUCKETS; bucket++) {
      if (this.isEmptyBucket(bucket)) continue;
      out.writeUInt8(bucket, at);
      out.writeUInt32LE(this.#hashes[2 * bucket] ?? 0, at + 1);
      out.writeUInt32LE(this.#hashes[2 * bucket + 1] ?? 0, at + 5);
      at += ENTRY_BYTES;
    }
    return out.subarray(0, at);
  }

  /** Compares with another set's digest, and calls `visit` for each bucket that has entries on either side. */
  compare(digest: Uint8Array, visit: (bucket: number, isSame: boolean) => void): void {
    const view = new DataView(digest.buffer, digest.byteOffset, digest.byteLength);
    const seen = new Uint8Array(BUCKETS);
    for (let at = 0; at + ENTRY_BYTES <= view.byteLength; at += ENTRY_BYTES) {
      const bucket = view.getUint8(at);
      if (bucket >= BUCKETS || seen[bucket] === 1) continue;
      seen[bucket] = 1;
      const isSame =
        !this.isEmptyBucket(bucket) &&
        view.getUint32(at + 1, true) === this.#hashes[2 * bucket] &&
        view.getUint32(at + 5, true) === this.#hashes[2 * bucket + 1];
      visit(bucket, isSame);
    }
    for (let bucket = 0; bucket < BUCKETS; bucket++) {
      if (seen[bucket] === 0 && !this.isEmptyBucket(bucket)) visit(bucket, false);
    }
  }

  #bucket(bucket: number): Map<number, E> {
    return this.#buckets[bucket] as Map<number, E>;
  }

  #mix(bucket: number, entry: QuiescePoint): void {
    for (const hashIndex of [0, 1] as const) {
      const at = 2 * bucket + hashIndex;
      this.#hashes[at] = (this.#hashes[at] ?? 0) ^ hashOf(entry, hashIndex);
    }
  }
}

/** An entry with its group and the tick at which that quiesced. `G` is opaque here. */
export interface QuiescedEntry<G> extends QuiescePoint {
  readonly group: G;
  readonly sinceTick: number;
}

/** A set that also knows when each bucket was last found to be the same on the other side. */
export class RenewableSet<G, E extends QuiescedEntry<G>> extends DigestSet<E> {
  readonly #renewed = new Float64Array(BUCKETS);

  override add(entry: E): void {
    const bucket = bucketOf(entry.groupId);
    if (this.isEmptyBucket(bucket)) this.renew(bucket, entry.sinceTick);
    super.add(entry);
  }

  renew(bucket: number, tick: number): void {
    this.#renewed[bucket] = tick;
  }

  lastContactTick({ groupId, sinceTick }: E): number {
    return Math.max(sinceTick, this.#renewed[bucketOf(groupId)] ?? 0);
  }

  /** Returns the groups of buckets that were not renewed for `ticks`: whole buckets, until there are `enough`. */
  expired(tick: number, ticks: number, enough: number): readonly G[] {
    const expired: G[] = [];
    if (this.size === 0) return expired;
    for (let bucket = 0; bucket < BUCKETS && expired.length < enough; bucket++) {
      if (this.isEmptyBucket(bucket) || tick - (this.#renewed[bucket] ?? 0) < ticks) continue;
      for (const { group } of this.entriesOf(bucket)) expired.push(group);
    }
    return expired;
  }

  groups(): readonly G[] {
    const all: G[] = [];
    for (let bucket = 0; bucket < BUCKETS; bucket++) for (const { group } of this.entriesOf(bucket)) all.push(group);
    return all;
  }
}

function bucketOf(groupId: number): number {
  return groupId % BUCKETS;
}

/** Other stores compare these hashes with their own, so the function and `BUCKETS` are part of the wire format. */
function hashOf({ groupId, leader, follower, term, commit }: QuiescePoint, hashIndex: 0 | 1): number {
  let hash = hashIndex === 0 ? 0x9e3779b9 : 0x85ebca77;
  hash = mixed(hash, groupId, hashIndex);
  hash = mixed(hash, leader, hashIndex);
  hash = mixed(hash, follower, hashIndex);
  hash = mixed(hash, term, hashIndex);
  return mixed(hash, commit, hashIndex) >>> 0;
}

/** Mixes in an integer of up to 53 bits, with MurmurHash3's finalizer. The two hashes use different multipliers. */
function mixed(seed: number, value: number, hashIndex: 0 | 1): number {
  return avalanche(avalanche(seed ^ (value >>> 0), hashIndex) ^ Math.floor(value / 2 ** 32), hashIndex);
}

function avalanche(value: number, hashIndex: 0 | 1): number {
  let hash = value ^ (value >>> 16);
  hash = Math.imul(hash, hashIndex === 0 ? 0x85ebca6b : 0x7feb352d);
  hash ^= hash >>> (hashIndex === 0 ? 13 : 15);
  hash = Math.imul(hash, hashIndex === 0 ? 0xc2b2ae35 : 0x846ca68b);
  return hash ^ (hash >>> 16);
}
