/** The on-disk format of a changelog, the event history that watches read: chunks of changes and one metadata record (docs/internals/watch.md). */
import { ChangeKind } from "@rhea/proto";
import { sealed, sealedJson, unsealed, unsealedJson } from "./region-record.js";

/** A position in a changelog, which is ordered by step and then by key. It is the same on every replica. */
export interface Mark {
  /** Twice the revision; one less for the expiry of a value that the revision overwrites. */
  readonly step: number;
  /** Latin-1. */
  readonly key: string;
}

/** What happened to one key. */
export interface KeyChange extends Mark {
  readonly kind: ChangeKind;
  /** The value written by a put. */
  readonly value: Buffer | undefined;
  /** Undefined: there was none. `omitted`: it was not recorded. */
  readonly previous: Buffer | "omitted" | undefined;
}

/** All changes of a log from one mark up to the next, which is exclusive. Each chunk begins where the one before it ends. */
export interface Chunk {
  readonly from: Mark;
  readonly to: Mark;
  readonly changes: readonly KeyChange[];
}

/** A log holds all changes from `start` up to `end`. */
export interface ChangeLogRecord {
  /** The region that appends to this log. */
  readonly regionId: number;
  readonly start: Mark;
  readonly end: Mark;
  readonly bytes: number;
}

export function isBefore(a: Mark, b: Mark): boolean {
  return a.step === b.step ? a.key < b.key : a.step < b.step;
}

export const markAt = (step: number): Mark => ({ step, key: "" });
export const markAfter = ({ step, key }: Mark): Mark => ({ step, key: `${key}\0` });

/** `step f64 | key length u16 | key` */
const MARK_BYTES = 10;
/** Then `kind u8 | value length u32 | previous length u32 | value | previous`. */
const LENGTHS_BYTES = 9;
const NO_PREVIOUS = 0xffff_ffff;
const OMITTED = 0xffff_fffe;

/** The bytes of a change in its chunk. */
export function sizeOf({ key, value, previous }: KeyChange): number {
  const previousBytes = typeof previous === "object" ? previous.length : 0;
  return MARK_BYTES + LENGTHS_BYTES + key.length + (value?.length ?? 0) + previousBytes;
}

export function encodeChunk({ from, to, changes }: Chunk): Buffer {
  let length = 2 * MARK_BYTES + from.key.length + to.key.length;
  for (const change of changes) length += sizeOf(change);
  const bytes = Buffer.allocUnsafe(length);
  let at = writeMark(bytes, to, writeMark(bytes, from, 0));
  for (const change of changes) {
    const { kind, value, previous } = change;
    at = bytes.writeUInt8(kind, writeMark(bytes, change, at));
    at = bytes.writeUInt32LE(value?.length ?? 0, at);
    at = bytes.writeUInt32LE(previous === "omitted" ? OMITTED : (previous?.length ?? NO_PREVIOUS), at);
    if (value !== undefined) at += value.copy(bytes, at);
    if (typeof previous === "object") at += previous.copy(bytes, at);
  }
  return sealed(bytes);
}

function writeMark(bytes: Buffer, { step, key }: Mark, offset: number): number {
  const at = bytes.writeUInt16LE(key.length, bytes.writeDoubleLE(step, offset));
  return at + bytes.write(key, at, "latin1");
}

/** The values share memory with the row. Throws CORRUPTION, VERSION_UNSUPPORTED. */
export function decodeChunk(row: Buffer): Chunk {
  const bytes = unsealed(row, "chunk of the changelog");
  let at = 0;
  const take = (length: number): Buffer => bytes.subarray(at, (at += length));
  const readMark = (): Mark => {
    const [step, length] = [bytes.readDoubleLE(at), bytes.readUInt16LE(at + 8)];
    at += MARK_BYTES + length;
    return { step, key: bytes.toString("latin1", at - length, at) };
  };
  const [from, to] = [readMark(), readMark()];
  const changes: KeyChange[] = [];
  while (at < bytes.length) {
    const { step, key } = readMark();
    const kind = bytes.readUInt8(at) as ChangeKind;
    const [valueBytes, previousBytes] = [bytes.readUInt32LE(at + 1), bytes.readUInt32LE(at + 5)];
    at += LENGTHS_BYTES;
    const value = kind === ChangeKind.CHANGE_PUT ? take(valueBytes) : undefined;
    if (previousBytes < OMITTED) changes.push({ step, key, kind, value, previous: take(previousBytes) });
    else changes.push({ step, key, kind, value, previous: previousBytes === OMITTED ? "omitted" : undefined });
  }
  return { from, to, changes };
}

export const encodeChangeLog: (record: ChangeLogRecord) => Buffer = sealedJson;

/** Throws CORRUPTION, VERSION_UNSUPPORTED. */
export function decodeChangeLog(row: Buffer): ChangeLogRecord {
  return unsealedJson(row, "record of the changelog") as ChangeLogRecord;
}
