/**
 * Idempotency keys as entries of feature level 12 record them, after a claim. No rule or stored form here may change.
 * A region's first entry of a later level moves them to `idempotency-keys.ts`.
 *
 * The keys live in a session table of their own, so that they cannot evict native clients. A session holds the keys
 * that one user issued within one slice of time, and a key's seq is taken from its id. The table's invariant carries
 * over: a key that was recorded is still there, or was issued before its user's watermark.
 */
import { coversRange, fromLatin1, overlaps, toLatin1, type KeyRange } from "@rhea/common";
import { CommandKind, FINGERPRINT_BYTES, type Command } from "@rhea/proto";
import type { SessionRecord } from "../format/session-record.js";
import { RangeSet } from "../kv/range-set.js";
import { APPLIED, type IdempotencyKeys } from "./idempotency-keys.js";
import {
  RANDOM_BYTES,
  SLICE_MS,
  fingerprintOf,
  isProvisionalFailure,
  keyId,
  rangeOf,
  type KeyRecord,
} from "./key-record.js";
import { mergeTables, shifted } from "./merge-tables.js";
import {
  SessionTable,
  isClientId,
  type CommandIdentity,
  type Origin,
  type SessionLookup,
  type TablePolicy,
} from "./session-table.js";

/** The credit covers the row of a slice at about 10,000 keys a second. */
const POLICY: TablePolicy = { evicts: "oldest issued", creditBytes: 128 << 10 };
/** No key has this seq. */
const UNUSED_SEQ = 0;

/** A key's record is its fingerprint, one of these, and a payload. */
const STATE = {
  /** No result yet. */
  claimed: "c",
  /** The payload is the result. */
  done: "d",
  /** The result was too large to keep. */
  lost: "l",
  /** The payload is the JSON of the ranges that were deleted. Each region gets its own part of a range deletion. */
  ranges: "r",
} as const;

const stateOf = (record: string): string => record.charAt(FINGERPRINT_BYTES);
const payloadOf = (record: string): string => record.slice(FINGERPRINT_BYTES + 1);
const rangesOf = (record: string): KeyRange[] =>
  stateOf(record) === STATE.ranges ? (JSON.parse(payloadOf(record)) as KeyRange[]) : [];

type Records = ReturnType<SessionTable["takeDirty"]>;

export class ClaimedKeys {
  #table = new SessionTable(POLICY);
  /** Changes to the table from before a merge that are still to be stored. */
  #beforeMerge: Records | undefined;

  get bytes(): number {
    return this.#table.bytes;
  }

  /** Checks a command before it is applied. */
  lookup(command: Command, user: number): SessionLookup {
    const identity = identityOf(command, user);
    const known = this.#table.lookup(identity, user);
    if (known.kind !== "duplicate") return known;
    const { result: record } = known;
    if (!record.startsWith(fingerprintOf(command))) return { kind: "reused" };
    if (command.kind === CommandKind.CMD_CLAIM)
      return command.value === null ? { kind: "duplicate", result: APPLIED } : { kind: "new" };
    if (stateOf(record) === STATE.done) return { kind: "duplicate", result: payloadOf(record) };
    if (stateOf(record) === STATE.lost) return { kind: "applied" };
    const [deleted, { start, end }] = [rangesOf(record), rangeOf(command)];
    if (deleted.some((range) => coversRange(range, start, end))) return { kind: "duplicate", result: APPLIED };
    if (deleted.some((range) => overlaps(range, { start, end }))) return { kind: "divided" };
    // The claim may be from one side of a merge, and the other side may have evicted the result.
    return this.#table.lookup({ ...identity, seq: UNUSED_SEQ }, user);
  }

  /** Remembers a command that {@link ClaimedKeys.lookup} found new. Returns false if its result is too large. */
  record(command: Command, result: Uint8Array, origin: Origin, timestamp: number): boolean {
    if (isProvisionalFailure(command, result)) return true;
    const [identity, fingerprint] = [identityOf(command, origin.user), fingerprintOf(command)];
    const known = this.#table.lookup(identity, origin.user);
    const before = known.kind === "duplicate" ? known.result : fingerprint + STATE.claimed;
    const keep = (record: string): boolean => this.#table.record(identity, fromLatin1(record), origin, timestamp);
    if (command.kind === CommandKind.CMD_CLAIM) {
      if (command.value === null || !keep(fingerprint + STATE.done + toLatin1(command.value))) keep(before);
      return true;
    }
    const isRange = command.kind === CommandKind.CMD_DELETE_RANGE;
    if (keep(isRange ? withRanges(before, [rangeOf(command)]) : fingerprint + STATE.done + toLatin1(result)))
      return true;
    keep(fingerprint + STATE.lost);
    return false;
  }

  /** See {@link SessionTable.expire}. */
  expire(idleMs: number, timestamp: number, issuedBefore: number): void {
    this.#table.expire(idleMs, timestamp, issuedBefore);
  }

  /** Adds the keys of a merged neighbour. `shiftMs` converts its clock to this region's. */
  absorb(other: ClaimedKeys, shiftMs: number): void {
    // A replica that has restarted has no such empty table, and must reach the same ranks.
    if (other.#table.records().size === 0) return;
    this.#beforeMerge = this.takeDirty();
    this.#table = mergeTables(this.#table, shifted(other.#table, shiftMs), joined).copy(POLICY);
  }

  /** See {@link SessionTable.takeDirty}. */
  takeDirty(): Records {
    const [earlier, records] = [this.#beforeMerge, this.#table.takeDirty()];
    this.#beforeMerge = undefined;
    return earlier === undefined ? records : new Map([...earlier, ...records]);
  }

  /** Gives `keys` the results and watermarks. Returns the deletions of all records. `timestamp`: region time. */
  moveTo(keys: IdempotencyKeys, timestamp: number): Records {
    const deleted: Records = new Map([...this.takeDirty().keys()].map((id) => [id, undefined]));
    const records: [string, KeyRecord][] = [];
    const watermarks: [number, number][] = [];
    const random = Buffer.alloc(RANDOM_BYTES);
    for (const [id, session] of [...this.#table.records()].sort(([a], [b]) => (a < b ? -1 : 1))) {
      const { user, usedAt, oldestIssuedAt, newestIssuedAt } = session;
      deleted.set(id, undefined);
      if (!isClientId(id) && oldestIssuedAt > 0) watermarks.push([user, oldestIssuedAt]);
      for (const [seq, record] of session.results) {
        if (record === undefined || stateOf(record) === STATE.claimed) continue;
        random.writeUIntBE(seq - UNUSED_SEQ - 1, 0, RANDOM_BYTES);
        const result = stateOf(record) === STATE.done ? payloadOf(record) : undefined;
        const place = stateOf(record) === STATE.ranges ? rangesOf(record) : undefined;
        const fingerprint = record.slice(0, FINGERPRINT_BYTES);
        records.push([keyId(user, newestIssuedAt, random), { usedAt, fingerprint, result, place }]);
      }
    }
    keys.adopt(records, watermarks, timestamp);
    return deleted;
  }

  load(id: string, record: SessionRecord): void {
    this.#table.load(id, record);
  }

  /** A copy for a child region; every record of it still has to be stored. */
  copy(): ClaimedKeys {
    const copy = new ClaimedKeys();
    copy.#table = this.#table.copy();
    return copy;
  }
}

/** Two keys of one slice share a seq by a chance of 2^-48. The later one then counts as reused. */
function identityOf({ clientId: id, issuedAt }: Command, user: number): CommandIdentity {
  const clientId = Buffer.allocUnsafe(16);
  clientId.writeDoubleBE(Math.floor(issuedAt / SLICE_MS), clientId.writeDoubleBE(user));
  let seq = 0;
  for (let i = 0; i < RANDOM_BYTES; i++) seq = seq * 256 + (id[i] ?? 0);
  return { clientId, seq: UNUSED_SEQ + 1 + seq, lowestOutstanding: 0, issuedAt };
}

function withRanges(record: string, more: readonly KeyRange[]): string {
  const { ranges } = new RangeSet([...rangesOf(record), ...more]);
  return record.slice(0, FINGERPRINT_BYTES) + STATE.ranges + JSON.stringify(ranges);
}

/** What two merging regions know of one key. */
function joined(a: string, b: string): string {
  if (stateOf(a) === STATE.ranges && stateOf(b) === STATE.ranges) return withRanges(a, rangesOf(b));
  return stateOf(a) === STATE.claimed ? b : a;
}
