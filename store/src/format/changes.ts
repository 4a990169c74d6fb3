/**
 * The on-disk format of a changelog, the event history that watches read: chunks of changes and one metadata record
 * (docs/internals/watch.md).
 *
 * Snapshots send chunks to other stores in this encoding, so a new flag needs a feature level.
 */
import { ChangeKind } from "@rhea/proto";
import { withChecksum, encodeJsonRecord, verifyChecksum, decodeJsonRecord } from "./region-record.js";

/** A position in a changelog, which is ordered by step and then by key. It is the same on every replica. */
export interface LogPosition {
  /** Twice the revision; one less for the expiry of a value that the revision overwrites. */
  readonly step: number;
  /** Latin-1. */
  readonly key: string;
}

/** What happened to one key. */
export interface KeyChange extends LogPosition {
  readonly kind: ChangeKind;
  /** The value written by a put. */
  readonly value: Buffer | undefined;
  /** Undefined: there was none. `omitted`: it was not recorded. */
  readonly previous: Buffer | "omitted" | undefined;
  /** Shared by the changes of a write of several keys, in all regions. ASCII. */
  readonly transactionId?: string | undefined;
  /** The expiry group of the written or expired value, as 16 hex digits. */
  readonly expiryGroup?: string | undefined;
  /** Set if a put is only a renewal that left an expiry group: the value's revision. */
  readonly keptRevision?: number | undefined;
}

/**
 * All changes of a log from one position up to the next, which is exclusive. Each chunk begins where the one before it
 * ends.
 */
export interface Chunk {
  readonly from: LogPosition;
  readonly to: LogPosition;
  readonly changes: readonly KeyChange[];
}

/**
 * A log holds all changes from `start` up to `end`. Stored as JSON, so its field names and those of `LogPosition` must
 * not change.
 */
export interface ChangeLogRecord {
  /** The region that appends to this log. */
  readonly regionId: number;
  readonly start: LogPosition;
  readonly end: LogPosition;
  readonly bytes: number;
  /** Oldest first. Stored data may lack it, which only delays trimming. */
  readonly ages?: readonly StepAge[] | undefined;
}

/** The store has run for at least `ageMs` since a log reached `step`. */
export type StepAge = readonly [step: number, ageMs: number];

export function isBefore(a: LogPosition, b: LogPosition): boolean {
  return a.step === b.step ? a.key < b.key : a.step < b.step;
}

export const positionAt = (step: number): LogPosition => ({ step, key: "" });
export const positionAfter = ({ step, key }: LogPosition): LogPosition => ({ step, key: `${key}\0` });

/** `step f64 | key length u16 | key` */
const POSITION_BYTES = 10;
/** Then `kind u8 | value length u32 | previous length u32 | value | previous`. */
const LENGTHS_BYTES = 9;
/** A flag in `kind`: the change ends with `transaction ID length u16 | transaction ID`. */
const HAS_TRANSACTION = 0x80;
/** A flag in `kind`: an expiry group follows `previous`. */
const HAS_GROUP = 0x40;
const GROUP_BYTES = 8;
/** A flag in `kind`: `kept revision f64` follows the expiry group, if any. */
const HAS_KEPT_REVISION = 0x20;
const REVISION_BYTES = 8;
const NO_PREVIOUS = 0xffff_ffff;
const OMITTED = 0xffff_fffe;

/** The bytes of a change in its chunk. */
export function sizeOf({ key, value, previous, transactionId, expiryGroup, keptRevision }: KeyChange): number {
  const idBytes =
    (transactionId === undefined ? 0 : 2 + transactionId.length) +
    (expiryGroup ? GROUP_BYTES : 0) +
    (keptRevision ? REVISION_BYTES : 0);
  const previousBytes = typeof previous === "object" ? previous.length : 0;
  return POSITION_BYTES + LENGTHS_BYTES + key.length + (value?.length ?? 0) + previousBytes + idBytes;
}

export function encodeChunk({ from, to, changes }: Chunk): Buffer {
  let length = 2 * POSITION_BYTES + from.key.length + to.key.length;
  for (const change of changes) length += sizeOf(change);
  const bytes = Buffer.allocUnsafe(length);
  let at = writePosition(bytes, to, writePosition(bytes, from, 0));
  for (const change of changes) {
    const { kind, value, previous, transactionId, expiryGroup, keptRevision } = change;
    const flags =
      (transactionId === undefined ? 0 : HAS_TRANSACTION) |
      (expiryGroup ? HAS_GROUP : 0) |
      (keptRevision ? HAS_KEPT_REVISION : 0);
    at = bytes.writeUInt8(kind | flags, writePosition(bytes, change, at));
    at = bytes.writeUInt32LE(value?.length ?? 0, at);
    at = bytes.writeUInt32LE(previous === "omitted" ? OMITTED : (previous?.length ?? NO_PREVIOUS), at);
    if (value !== undefined) at += value.copy(bytes, at);
    if (typeof previous === "object") at += previous.copy(bytes, at);
    if (expiryGroup) at += bytes.write(expiryGroup, at, "hex");
    if (keptRevision) at = bytes.writeDoubleLE(keptRevision, at);
    if (transactionId === undefined) continue;
    at = bytes.writeUInt16LE(transactionId.length, at);
    at += bytes.write(transactionId, at, "latin1");
  }
  return withChecksum(bytes);
}

function writePosition(bytes: Buffer, { step, key }: LogPosition, offset: number): number {
  const at = bytes.writeUInt16LE(key.length, bytes.writeDoubleLE(step, offset));
  return at + bytes.write(key, at, "latin1");
}

/** The values share memory with the row. Throws CORRUPTION, VERSION_UNSUPPORTED. */
export function decodeChunk(row: Buffer): Chunk {
  const bytes = verifyChecksum(row, "chunk of the changelog");
  let at = 0;
  const take = (length: number): Buffer => bytes.subarray(at, (at += length));
  const readPosition = (): LogPosition => {
    const [step, length] = [bytes.readDoubleLE(at), bytes.readUInt16LE(at + 8)];
    at += POSITION_BYTES + length;
    return { step, key: bytes.toString("latin1", at - length, at) };
  };
  const [from, to] = [readPosition(), readPosition()];
  const changes: KeyChange[] = [];
  while (at < bytes.length) {
    const { step, key } = readPosition();
    const flagged = bytes.readUInt8(at);
    const kind = (flagged & ~(HAS_TRANSACTION | HAS_GROUP | HAS_KEPT_REVISION)) as ChangeKind;
    const [valueBytes, previousBytes] = [bytes.readUInt32LE(at + 1), bytes.readUInt32LE(at + 5)];
    at += LENGTHS_BYTES;
    const value = kind === ChangeKind.CHANGE_PUT ? take(valueBytes) : undefined;
    const absent = previousBytes === OMITTED ? "omitted" : undefined;
    const change: KeyChange = {
      step,
      key,
      kind,
      value,
      previous: previousBytes < OMITTED ? take(previousBytes) : absent,
      ...((flagged & HAS_GROUP) !== 0 && { expiryGroup: take(GROUP_BYTES).toString("hex") }),
      ...((flagged & HAS_KEPT_REVISION) !== 0 && { keptRevision: take(REVISION_BYTES).readDoubleLE() }),
    };
    if ((flagged & HAS_TRANSACTION) === 0) changes.push(change);
    else changes.push({ ...change, transactionId: take(take(2).readUInt16LE()).toString("latin1") });
  }
  return { from, to, changes };
}

export const encodeChangeLog: (record: ChangeLogRecord) => Buffer = encodeJsonRecord;

/** Throws CORRUPTION, VERSION_UNSUPPORTED. */
export function decodeChangeLog(row: Buffer): ChangeLogRecord {
  return decodeJsonRecord(row, "record of the changelog") as ChangeLogRecord;
}
