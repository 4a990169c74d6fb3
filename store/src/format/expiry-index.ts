/** The records of expiry indexes (docs/internals/formats.md). Decoders throw CORRUPTION and VERSION_UNSUPPORTED. */
import { decodeJsonRecord, verifyChecksum, withChecksum } from "./region-record.js";

/** The row with this engine key was written with this expiry, in region time. It may have changed since. */
export interface ExpiryEntry {
  readonly key: string;
  readonly expiresAt: number;
}

/** One replica's index, as JSON. */
export interface ExpiryIndexRecord {
  /** Oldest first. */
  readonly runIds: readonly number[];
  /** Whether every row with a TTL has an entry. */
  readonly isComplete: boolean;
}

/** The last row of a run, as JSON. */
export interface ExpiryRunRecord {
  readonly entryCount: number;
}

const ENTRY_HEADER_BYTES = 10;

export const decodeExpiryIndex = (record: Buffer) => decodeJsonRecord(record, "expiry index") as ExpiryIndexRecord;
export const decodeExpiryRun = (record: Buffer) => decodeJsonRecord(record, "expiry run") as ExpiryRunRecord;

/** `(expiresAt:f64 keyBytes:u16 key)*` */
export function encodeExpiryChunk(entries: readonly ExpiryEntry[]): Buffer {
  const bytes = Buffer.allocUnsafe(entries.reduce((sum, { key }) => sum + ENTRY_HEADER_BYTES + key.length, 0));
  let at = 0;
  for (const { key, expiresAt } of entries) {
    at = bytes.writeDoubleLE(expiresAt, at);
    at = bytes.writeUInt16LE(key.length, at);
    at += bytes.write(key, at, "latin1");
  }
  return withChecksum(bytes);
}

export function decodeExpiryChunk(record: Buffer): ExpiryEntry[] {
  const bytes = verifyChecksum(record, "expiry chunk");
  const entries: ExpiryEntry[] = [];
  for (let at = 0; at < bytes.length;) {
    const keyAt = at + ENTRY_HEADER_BYTES;
    const end = keyAt + bytes.readUInt16LE(at + 8);
    entries.push({ key: bytes.toString("latin1", keyAt, end), expiresAt: bytes.readDoubleLE(at) });
    at = end;
  }
  return entries;
}
