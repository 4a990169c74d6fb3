/**
 * The idempotency keys of a region's writes, and their results (docs/internals/idempotency-keys.md). This is replicated
 * state, so changing a constant or a rule here needs a new feature level.
 *
 * Invariant: for `KEY_LIFETIME_MS` of region time after a write, the region that its repeat goes to has its record, or
 * a tombstone that covers it. No wall clock decides how long either is kept.
 */
import { coversRange, overlaps, toLatin1, type KeyRange } from "@rhea/common";
import { CommandKind, CommandResult, primaryKeyOf, toBytes, type Command } from "@rhea/proto";
import { encodeSession, type SessionRecord } from "../format/session-record.js";
import { RangeSet } from "../kv/range-set.js";
import { ALL_USERS, EvictedKeys } from "./evicted-keys.js";
import {
  belongsTo,
  fingerprintOf,
  fromStored,
  isProvisionalFailure,
  keyBytesOf,
  keyId,
  largeBytesOf,
  rangeOf,
  rangesOf,
  toStored,
  userOf,
  type KeyRecord,
} from "./key-record.js";
import { LARGEST_RESULT_BYTES, type SessionLookup } from "./session-table.js";

/** A gateway accepts a key for 11 minutes. The rest is for the request's duration, and for skew between gateways. */
export const KEY_LIFETIME_MS = 720_000;
/** Keys and large results have separate budgets, so neither evicts the other. */
const MAX_BYTES = { keys: 24 << 20, results: 16 << 20 } as const;
/** An eviction frees this part of a budget, because it scans all records. */
const FREED_RATIO = 1 / 32;
/** The part of the keys' budget that tombstones may take with their hashes. */
const TOMBSTONES_RATIO = 1 / 4;
/** What a split may add by copying the records and tombstones that it cannot divide. */
const COPIED_BYTES = 1 << 20;
/** The first character of a stored record's id. */
const STORED = { key: "k", tombstone: "t" } as const;

export const APPLIED = toLatin1(toBytes(CommandResult, { applied: true }));
/** Concatenating protobuf messages merges their fields. */
export const REPEATED = toBytes(CommandResult, { repeated: true });

type Entry = readonly [id: string, record: KeyRecord];

const idOf = ({ issuedAt, clientId }: Command, user: number): string => keyId(user, issuedAt, clientId);

export class IdempotencyKeys {
  /** By `usedAt`, provided that `#isInOrder`. Replicas may order records of the same time differently. */
  #records = new Map<string, KeyRecord>();
  #isInOrder = true;
  readonly #evicted = new EvictedKeys();
  readonly #dirty = new Set<string>();
  readonly #keyBytesByUser = new Map<number, number>();
  #keyBytes = 0;
  #largeBytes = 0;

  /** The estimated memory. */
  get bytes(): number {
    return this.#keyBytes + this.#largeBytes + this.#evicted.bytes;
  }

  /** Region time of the oldest write that is remembered; Infinity without any. */
  get idleSince(): number {
    const [oldest] = this.#inOrder().values();
    return Math.min(oldest?.usedAt ?? Infinity, this.#evicted.idleSince);
  }

  /** Checks a command before it is applied. */
  lookup(command: Command, user: number): SessionLookup {
    if (command.kind === CommandKind.CMD_CLAIM) return { kind: "new" };
    const [id, fingerprint] = [idOf(command, user), fingerprintOf(command)];
    const record = this.#records.get(id);
    if (record?.fingerprint === fingerprint) {
      if (typeof record.place !== "object")
        return record.result === undefined ? { kind: "applied" } : { kind: "duplicate", result: record.result };
      const { start, end } = rangeOf(command);
      if (record.place.some((range) => coversRange(range, start, end))) return { kind: "duplicate", result: APPLIED };
      if (record.place.some((range) => overlaps(range, { start, end }))) return { kind: "divided" };
    }
    if (this.#evicted.mayHave(id, fingerprint, command.issuedAt)) return { kind: "expired" };
    return record === undefined || record.fingerprint === fingerprint ? { kind: "new" } : { kind: "reused" };
  }

  /** Remembers a command that {@link IdempotencyKeys.lookup} found new. Returns false if its result is too large. */
  record(command: Command, result: Uint8Array, user: number, usedAt: number): boolean {
    if (isProvisionalFailure(command, result)) return true;
    const [id, fingerprint] = [idOf(command, user), fingerprintOf(command)];
    const known = this.#records.get(id);
    if (command.kind === CommandKind.CMD_CLAIM) {
      const { value } = command;
      if (value !== null && value.length <= LARGEST_RESULT_BYTES && known?.fingerprint === fingerprint)
        this.#append(id, { ...known, usedAt, result: toLatin1(value) });
      return true;
    }
    const place =
      command.kind === CommandKind.CMD_DELETE_RANGE
        ? united(rangesOf(known), [rangeOf(command)])
        : toLatin1(primaryKeyOf(command));
    const isKept = result.length <= LARGEST_RESULT_BYTES;
    this.#append(id, { usedAt, fingerprint, result: isKept ? toLatin1(result) : undefined, place });
    return isKept;
  }

  /** Forgets what has outlived its key. Above `maxBytes`, drops large results, and only then evicts keys. */
  expire(timestamp: number, maxBytes = Infinity): void {
    for (const [id, { usedAt }] of this.#inOrder()) {
      if (usedAt > timestamp - KEY_LIFETIME_MS) break;
      this.#set(id, undefined);
    }
    this.#evicted.expire(timestamp - KEY_LIFETIME_MS);
    this.#dropResults(maxBytes - this.#keyBytes - this.#evicted.bytes);
    this.#evictKeys(maxBytes);
  }

  /** Takes over records and watermarks of level 12. A watermark then refuses only the dates just before it. */
  adopt(records: Iterable<Entry>, watermarks: Iterable<readonly [user: number, date: number]>, nowMs: number): void {
    this.#unite(records);
    for (const [user, date] of watermarks) this.#evicted.addDates(user, date - KEY_LIFETIME_MS, date, nowMs);
  }

  /** Refuses every unknown key that is dated before `date`, for as long as a gateway can accept it. */
  refuseBefore(date: number, nowMs: number): void {
    this.#evicted.addDates(ALL_USERS, Math.max(0, date - KEY_LIFETIME_MS), date, nowMs);
  }

  /** Adds the keys of a merged neighbour. `shiftMs` converts its clock to this region's. */
  absorb(other: IdempotencyKeys, shiftMs: number): void {
    this.#evicted.absorb(other.#evicted, shiftMs);
    this.#unite([...other.#records].map(([id, record]) => [id, { ...record, usedAt: record.usedAt + shiftMs }]));
  }

  /** Keeps what belongs to the range `own`, and returns a table for each of `children`, which are in key order. */
  split(own: KeyRange, children: readonly KeyRange[]): IdempotencyKeys[] {
    const ranges = [own, ...children];
    const partsOf = (record: KeyRecord): number[] => {
      const { place } = record;
      if (typeof place === "string") return [children.findLastIndex(({ start }) => start <= place) + 1];
      return ranges.flatMap((range, at) => (belongsTo(record, range) ? at : []));
    };
    const shared = [...this.#records].filter(
      ([, record]) => typeof record.place !== "string" && (record.place === undefined || partsOf(record).length > 1),
    );
    const fit = (entries: readonly Entry[]): boolean =>
      entries.reduce((sum, [, record]) => sum + keyBytesOf(record) + largeBytesOf(record), 0) <=
      COPIED_BYTES / children.length;
    if (!fit(shared)) {
      const small = shared.map(([id, record]): Entry => [id, withoutLargeResult(record)]);
      if (fit(small)) for (const [id, record] of small) this.#set(id, record);
      else this.#evict(shared);
    }
    this.#evicted.trim(COPIED_BYTES / children.length);
    const tables = children.map(() => new IdempotencyKeys());
    for (const table of tables) table.#evicted.absorb(this.#evicted, 0);
    for (const [id, record] of this.#inOrder()) {
      const parts = partsOf(record);
      for (const table of parts.map((at) => tables[at - 1])) if (table !== undefined) table.#set(id, record);
      if (parts[0] !== 0) this.#set(id, undefined);
    }
    return tables;
  }

  /** Passes on an encoder for each changed record, or undefined for a deleted one, under its id for `load`. */
  takeDirty(put: (id: string, encode: (() => Buffer) | undefined) => void): void {
    for (const id of this.#dirty) {
      const record = this.#records.get(id);
      put(STORED.key + id, record && (() => encodeSession(toStored(record))));
    }
    this.#dirty.clear();
    this.#evicted.takeDirty((id, encode) => put(STORED.tombstone + id, encode));
  }

  load(storedId: string, stored: SessionRecord): void {
    const id = storedId.slice(1);
    if (storedId.startsWith(STORED.tombstone)) {
      this.#evicted.load(id, stored);
      return;
    }
    this.#set(id, fromStored(stored));
    this.#dirty.delete(id);
    this.#isInOrder = false;
  }

  #append(id: string, record: KeyRecord): void {
    this.#set(id, undefined);
    this.#set(id, record);
    if (this.#largeBytes > MAX_BYTES.results) this.#dropResults(MAX_BYTES.results * (1 - FREED_RATIO));
    if (this.#keyBytes + this.#evicted.bytes > MAX_BYTES.keys) this.#evictKeys(MAX_BYTES.keys * (1 - FREED_RATIO));
  }

  /** A key may have been used for different requests in two regions. One of those then gets a tombstone. */
  #unite(entries: Iterable<Entry>): void {
    const displaced: Entry[] = [];
    for (const [id, record] of entries) {
      const known = this.#records.get(id);
      if (known === undefined) this.#set(id, record);
      else if (known.fingerprint !== record.fingerprint) displaced.push([id, record]);
      else {
        const place = typeof known.place === "object" ? united(known.place, rangesOf(record)) : known.place;
        const usedAt = Math.max(known.usedAt, record.usedAt);
        this.#set(id, { ...known, usedAt, place, result: known.result ?? record.result });
      }
    }
    this.#evicted.add(displaced);
    this.#isInOrder = false;
  }

  #dropResults(maxBytes: number): void {
    for (const [id, record] of this.#oldest(this.#largeBytes - maxBytes, (_, one) => largeBytesOf(one)))
      this.#set(id, withoutLargeResult(record));
  }

  /** Evicts the oldest keys of the heaviest users. */
  #evictKeys(maxBytes: number): void {
    const excess = (): number => this.#keyBytes + this.#evicted.bytes - maxBytes;
    for (const [heaviest] of [...this.#keyBytesByUser].sort((a, b) => b[1] - a[1] || a[0] - b[0])) {
      if (excess() <= 0) return;
      const freed = this.#oldest(excess(), (id, record) => (userOf(id) === heaviest ? keyBytesOf(record) : 0));
      this.#evict(freed);
      this.#evicted.trim(maxBytes * TOMBSTONES_RATIO);
      // The new tombstones leave a small excess, for which no other user must lose keys.
      if (this.#keyBytesByUser.has(heaviest)) return;
    }
    this.#evicted.trim(maxBytes);
  }

  /** The oldest records that together free `bytes`. It takes all of one time or none, so that replicas agree. */
  #oldest(bytes: number, freedBy: (id: string, record: KeyRecord) => number): Entry[] {
    const taken: Entry[] = [];
    let left = bytes;
    for (const [id, record] of this.#inOrder()) {
      if (left <= 0 && record.usedAt !== taken.at(-1)?.[1].usedAt) break;
      const freed = freedBy(id, record);
      if (freed > 0) taken.push([id, record]);
      left -= freed;
    }
    return taken;
  }

  #evict(entries: readonly Entry[]): void {
    this.#evicted.add(entries);
    for (const [id] of entries) this.#set(id, undefined);
  }

  #set(id: string, record: KeyRecord | undefined): void {
    const known = this.#records.get(id);
    if (known === record) return;
    if (known !== undefined) this.#count(id, known, -1);
    if (record === undefined) this.#records.delete(id);
    else {
      this.#records.set(id, record);
      this.#count(id, record, 1);
    }
    this.#dirty.add(id);
  }

  #count(id: string, record: KeyRecord, sign: 1 | -1): void {
    const [user, bytes] = [userOf(id), sign * keyBytesOf(record)];
    const ofUser = (this.#keyBytesByUser.get(user) ?? 0) + bytes;
    if (ofUser === 0) this.#keyBytesByUser.delete(user);
    else this.#keyBytesByUser.set(user, ofUser);
    this.#keyBytes += bytes;
    this.#largeBytes += sign * largeBytesOf(record);
  }

  #inOrder(): Map<string, KeyRecord> {
    if (!this.#isInOrder) this.#records = new Map([...this.#records].sort((a, b) => a[1].usedAt - b[1].usedAt));
    this.#isInOrder = true;
    return this.#records;
  }
}

const united = (a: readonly KeyRange[], b: readonly KeyRange[]): readonly KeyRange[] =>
  new RangeSet([...a, ...b]).ranges;

const withoutLargeResult = (record: KeyRecord): KeyRecord =>
  largeBytesOf(record) === 0 ? record : { ...record, result: undefined };
