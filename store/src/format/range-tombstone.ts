/** The stored form of a range tombstone (docs/internals/range-deletion.md). */
import type { KeyRange } from "@rhea/common";
import { decodeJsonRecord, encodeJsonRecord } from "./region-record.js";

/** Deletes the values in a range of engine keys that were written at or before `revision`. `end` is never empty. */
export interface TombstoneRecord extends KeyRange {
  /** -1 if it hides nothing any more, and its range only awaits compaction. */
  readonly revision: number;
}

export function encodeTombstone({ start, end, revision }: TombstoneRecord): Buffer {
  return encodeJsonRecord({ start, end, revision });
}

/** Throws CORRUPTION, VERSION_UNSUPPORTED. */
export function decodeTombstone(row: Buffer): TombstoneRecord {
  return decodeJsonRecord(row, "range tombstone") as TombstoneRecord;
}
