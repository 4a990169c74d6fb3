/**
 * What a region knows of one idempotency key, and its stored form. This is replicated state, so changing anything here
 * needs a new feature level.
 */
import { EMPTY_BYTES, isInRange, overlaps, toLatin1, type KeyRange } from "@rhea/common";
import { CommandResult, type Command } from "@rhea/proto";
import { emptySession, type SessionRecord } from "../format/session-record.js";

/** A key's id has the time in its UUID to this precision. */
export const SLICE_MS = 512;
/** Two keys of one user and slice are confused by a chance of 2^-48. The later one then counts as reused. */
export const RANDOM_BYTES = 6;
/** The estimated memory of a record without its texts. */
const RECORD_BYTES = 256;
/** A longer result counts against the budget of results, and not that of keys. */
const SMALL_RESULT_BYTES = 256;

/** All texts are Latin-1. */
export interface KeyRecord {
  /** Region time of the write. */
  readonly usedAt: number;
  readonly fingerprint: string;
  /** Undefined if it was too large to keep. */
  readonly result: string | undefined;
  /**
   * Where a repeat goes: the key that routes it, or for a range deletion the parts that this region has deleted.
   * Undefined if the record is from level 12.
   */
  readonly place: string | readonly KeyRange[] | undefined;
}

export function keyId(user: number, issuedAt: number, random: Uint8Array): string {
  const id = Buffer.allocUnsafe(12 + RANDOM_BYTES);
  id.set(random.subarray(0, RANDOM_BYTES), id.writeDoubleBE(Math.floor(issuedAt / SLICE_MS), id.writeUInt32BE(user)));
  return toLatin1(id);
}

export const userOf = (id: string): number =>
  ((id.charCodeAt(0) << 24) | (id.charCodeAt(1) << 16) | (id.charCodeAt(2) << 8) | id.charCodeAt(3)) >>> 0;

export const sliceStartOf = (id: string): number => Buffer.from(id, "latin1").readDoubleBE(4) * SLICE_MS;

export const fingerprintOf = ({ idempotency }: Command): string => toLatin1(idempotency?.fingerprint ?? EMPTY_BYTES);

export const rangeOf = ({ key, endKey }: Command): KeyRange => ({ start: toLatin1(key), end: toLatin1(endKey) });

export const rangesOf = (record: KeyRecord | undefined): readonly KeyRange[] =>
  typeof record?.place === "object" ? record.place : [];

/** Whether the command failed a condition, and its request will try again, so that nothing is recorded. */
export function isProvisionalFailure({ idempotency }: Command, result: Uint8Array): boolean {
  if (idempotency?.provisional !== true) return false;
  const { applied, error } = CommandResult.decode(result);
  return !applied && (error === null || error.code === "CONDITION_FAILED");
}

export const largeBytesOf = ({ result = "" }: KeyRecord): number =>
  result.length > SMALL_RESULT_BYTES ? result.length : 0;

/** The estimated memory, without a large result. */
export function keyBytesOf(record: KeyRecord): number {
  const { place = "", result = "" } = record;
  const placeBytes =
    typeof place === "string"
      ? place.length
      : place.reduce((sum, { start, end }) => sum + RECORD_BYTES / 2 + start.length + end.length, 0);
  return RECORD_BYTES + placeBytes + result.length - largeBytesOf(record);
}

/** Whether a repeat may go to the region with this range. */
export function belongsTo({ place }: KeyRecord, range: KeyRange): boolean {
  if (place === undefined) return true;
  if (typeof place === "string") return isInRange(place, range.start, range.end);
  return place.some((deleted) => overlaps(deleted, range));
}

const FIELD = { fingerprint: 0, result: 1, key: 2, ranges: 3 } as const;

/** A key is stored like a session, so that it is included in snapshots, retained data and digests. */
export function toStored({ usedAt, fingerprint, result, place }: KeyRecord): SessionRecord {
  const stored = { ...emptySession(), lruRank: 1, usedAt };
  stored.results.set(FIELD.fingerprint, fingerprint).set(FIELD.result, result);
  if (typeof place === "string") stored.results.set(FIELD.key, place);
  else if (place !== undefined) stored.results.set(FIELD.ranges, JSON.stringify(place, ["start", "end"]));
  return stored;
}

export function fromStored({ usedAt, results }: SessionRecord): KeyRecord {
  const ranges = results.get(FIELD.ranges);
  return {
    usedAt,
    fingerprint: results.get(FIELD.fingerprint) ?? "",
    result: results.get(FIELD.result),
    place: ranges === undefined ? results.get(FIELD.key) : (JSON.parse(ranges) as KeyRange[]),
  };
}
