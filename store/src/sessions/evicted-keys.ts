/**
 * Tombstones of the idempotency keys that a region has evicted while they can still be repeated. This is replicated
 * state, so changing anything here needs a new feature level.
 *
 * A tombstone covers the keys that one user dated within one period. It lists their hashes, so a new key with the same
 * date is still accepted. Without its hashes, it refuses all keys with those dates.
 */
import { crc32OfLatin1, fromLatin1, toLatin1 } from "@rhea/common";
import { emptySession, encodeSession, type SessionRecord } from "../format/session-record.js";
import { SLICE_MS, sliceStartOf, userOf, type KeyRecord } from "./key-record.js";

/** The long period is for raises and the watermarks of level 12, which cover many minutes. */
const PERIOD_MS = { short: 16 * SLICE_MS, long: 2 ** 20 } as const;
/** In place of a user, for a tombstone of the long period that covers everybody's keys. */
export const ALL_USERS = -1;
/** The estimated memory of a tombstone without its hashes. */
const TOMBSTONE_BYTES = 256;

interface Tombstone {
  /** The keys' dates lie in [from, to), by their clients' clocks. */
  readonly from: number;
  readonly to: number;
  /** Region time of the latest write. */
  readonly usedAt: number;
  /** Four bytes for each key, in Latin-1. */
  readonly hashes: string | undefined;
}

const idOf = (user: number, periodMs: number, date: number): string =>
  `${user}/${periodMs}/${Math.floor(date / periodMs)}`;

function hashOf(id: string, fingerprint: string): string {
  const hash = Buffer.allocUnsafe(4);
  hash.writeUInt32LE(crc32OfLatin1(id + fingerprint));
  return toLatin1(hash);
}

const bytesOf = (tombstone: Tombstone | undefined): number =>
  tombstone === undefined ? 0 : TOMBSTONE_BYTES + (tombstone.hashes?.length ?? 0);

export class EvictedKeys {
  readonly #tombstones = new Map<string, Tombstone>();
  readonly #dirty = new Set<string>();
  #bytes = 0;

  /** The estimated memory. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The earliest `usedAt`; Infinity without a tombstone. */
  get idleSince(): number {
    let since = Infinity;
    for (const { usedAt } of this.#tombstones.values()) since = Math.min(since, usedAt);
    return since;
  }

  /** True for every evicted key, and rarely for another that is as old. */
  mayHave(id: string, fingerprint: string, issuedAt: number): boolean {
    if (this.#bytes === 0) return false;
    const own = Object.values(PERIOD_MS).map((periodMs) => idOf(userOf(id), periodMs, issuedAt));
    return [...own, idOf(ALL_USERS, PERIOD_MS.long, issuedAt)].some((period) => {
      const tombstone = this.#tombstones.get(period);
      if (tombstone === undefined || issuedAt < tombstone.from || issuedAt >= tombstone.to) return false;
      return tombstone.hashes?.includes(hashOf(id, fingerprint)) ?? true;
    });
  }

  /** The order of `records` has no effect. */
  add(records: readonly (readonly [string, KeyRecord])[]): void {
    const touched = new Set<string>();
    for (const [id, { fingerprint, usedAt }] of records.toSorted(([a], [b]) => (a < b ? -1 : 1))) {
      const from = sliceStartOf(id);
      const period = idOf(userOf(id), PERIOD_MS.short, from);
      this.#join(period, { from, to: from + SLICE_MS, usedAt, hashes: hashOf(id, fingerprint) });
      touched.add(period);
    }
    // A string that was built by appending takes many times its length in memory, until it is copied.
    for (const period of touched) {
      const tombstone = this.#tombstones.get(period);
      if (tombstone?.hashes !== undefined)
        this.#set(period, { ...tombstone, hashes: toLatin1(fromLatin1(tombstone.hashes)) });
    }
  }

  /** Refuses all of a user's keys that are dated in [from, to), which is shorter than the long period. */
  addDates(user: number, from: number, to: number, usedAt: number): void {
    for (const date of [from, to - 1])
      this.#join(idOf(user, PERIOD_MS.long, date), { from, to, usedAt, hashes: undefined });
  }

  /** Adds another region's tombstones. `shiftMs` converts its clock to this region's. */
  absorb(other: EvictedKeys, shiftMs: number): void {
    for (const [id, tombstone] of other.#tombstones)
      this.#join(id, { ...tombstone, usedAt: tombstone.usedAt + shiftMs });
  }

  /** Drops the tombstones whose writes were all at or before this region time. */
  expire(usedUntil: number): void {
    for (const [id, { usedAt }] of this.#tombstones) if (usedAt <= usedUntil) this.#set(id, undefined);
  }

  /** Drops hashes, the oldest first, until the memory is within `maxBytes` or none is left. */
  trim(maxBytes: number): void {
    if (this.#bytes <= maxBytes) return;
    const oldestFirst = [...this.#tombstones].sort((a, b) => a[1].usedAt - b[1].usedAt || (a[0] < b[0] ? -1 : 1));
    for (const [id, tombstone] of oldestFirst)
      if (this.#bytes > maxBytes && tombstone.hashes !== undefined) this.#set(id, { ...tombstone, hashes: undefined });
  }

  /** Passes on an encoder for each changed tombstone, or undefined for a deleted one. */
  takeDirty(put: (id: string, encode: (() => Buffer) | undefined) => void): void {
    for (const id of this.#dirty) {
      const tombstone = this.#tombstones.get(id);
      put(id, tombstone && (() => encodeSession(toStored(tombstone))));
    }
    this.#dirty.clear();
  }

  load(id: string, { oldestIssuedAt: from, newestIssuedAt: to, usedAt, results }: SessionRecord): void {
    this.#set(id, { from, to, usedAt, hashes: results.get(0) });
    this.#dirty.delete(id);
  }

  #join(id: string, added: Tombstone): void {
    const known = this.#tombstones.get(id) ?? { ...added, hashes: "" };
    const hasHashes = known.hashes !== undefined && added.hashes !== undefined;
    this.#set(id, {
      from: Math.min(known.from, added.from),
      to: Math.max(known.to, added.to),
      usedAt: Math.max(known.usedAt, added.usedAt),
      hashes: hasHashes ? known.hashes + added.hashes : undefined,
    });
  }

  #set(id: string, tombstone: Tombstone | undefined): void {
    this.#bytes += bytesOf(tombstone) - bytesOf(this.#tombstones.get(id));
    if (tombstone === undefined) this.#tombstones.delete(id);
    else this.#tombstones.set(id, tombstone);
    this.#dirty.add(id);
  }
}

function toStored({ from, to, usedAt, hashes }: Tombstone): SessionRecord {
  const results = new Map([[0, hashes]]);
  return { ...emptySession(), lruRank: 1, oldestIssuedAt: from, newestIssuedAt: to, usedAt, results };
}
