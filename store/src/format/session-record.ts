/**
 * One client's session as stored, after a checksum header:
 * `floor | newest issuedAt | [oldest issuedAt | usedAt | lruRank | user] | (seq | length u32 | result)*`, all f64.
 * Version 1 lacks what is in brackets; it stays the form of sessions that only legacy entries have used.
 *
 * Replica comparisons hash these bytes, so all releases must encode a session identically. `sessions/` also stores its
 * watermarks and the parts of a merged region in this form, with other meanings for the fields.
 */
import { withChecksum, verifyChecksum } from "./region-record.js";

/** A region's deduplication state for one client (raft thesis, section 6.3). */
export interface SessionRecord {
  /** The client has acknowledged or abandoned every seq below this. */
  floor: number;
  newestIssuedAt: number;
  /** Commands issued before this time may have been recorded in an earlier, evicted session of the client. */
  oldestIssuedAt: number;
  /** Region time of its last command. */
  usedAt: number;
  /** Orders the sessions of a table by their last command; 0: that was in a legacy entry. */
  lruRank: number;
  /** The owning user's id; 0 for an administrator, or after a legacy entry. */
  user: number;
  /**
   * Results by seq in order of application, all at or above `floor`; undefined where it is not kept. Latin-1: a small
   * Buffer would hold on to the 8 KiB that it was cut from.
   */
  readonly results: Map<number, string | undefined>;
}

/** Seq and length. */
export const RESULT_HEAD_BYTES = 12;
const DROPPED = 0xffff_ffff;
const FIELDS = {
  1: ["floor", "newestIssuedAt"],
  2: ["floor", "newestIssuedAt", "oldestIssuedAt", "usedAt", "lruRank", "user"],
} as const;
/** Up to this length a loop copies faster than a call into Node. */
const SHORT = 32;

export function emptySession(): SessionRecord {
  return { floor: 0, newestIssuedAt: 0, oldestIssuedAt: 0, usedAt: 0, lruRank: 0, user: 0, results: new Map() };
}

export function encodeSession(session: SessionRecord): Buffer {
  const version = session.lruRank === 0 ? 1 : 2;
  let length = 8 * FIELDS[version].length;
  for (const result of session.results.values()) length += RESULT_HEAD_BYTES + (result?.length ?? 0);
  const bytes = Buffer.allocUnsafe(length);
  let at = 0;
  for (const field of FIELDS[version]) at = bytes.writeDoubleLE(session[field], at);
  for (const [seq, result] of session.results) {
    at = bytes.writeDoubleLE(seq, at);
    at = bytes.writeUInt32LE(result?.length ?? DROPPED, at);
    if (result === undefined) continue;
    if (result.length > SHORT) at += bytes.write(result, at, "latin1");
    else for (let i = 0; i < result.length; i++) bytes[at++] = result.charCodeAt(i);
  }
  return withChecksum(bytes, version);
}

/** Decodes a session. Throws CORRUPTION, VERSION_UNSUPPORTED. */
export function decodeSession(record: Buffer): SessionRecord {
  const version = record[0] === 2 ? 2 : 1;
  const bytes = verifyChecksum(record, "session record", version);
  const session = emptySession();
  for (const [i, field] of FIELDS[version].entries()) session[field] = bytes.readDoubleLE(8 * i);
  for (let at = 8 * FIELDS[version].length; at < bytes.length;) {
    const seq = bytes.readDoubleLE(at);
    const length = bytes.readUInt32LE(at + 8);
    at += RESULT_HEAD_BYTES;
    session.results.set(seq, length === DROPPED ? undefined : bytes.toString("latin1", at, at + length));
    if (length !== DROPPED) at += length;
  }
  return session;
}
