/**
 * How a key's history is stored, which stores and restores share (docs/internals/formats.md). The key's history row has
 * an index of its earlier versions, with enough of each to trim them and to find the one of a time without reading
 * their rows.
 */
import { EMPTY_BYTES, asBuffer } from "@rhea/common";
import { ChangeKind, KeyHistory, KeyVersion } from "../gen/rhea.js";
import { POLICY_LIMITS } from "./policies.js";

/** `slot u8 | flags u8 | time u48 | value length u24`, little-endian. The low two bits of the flags are the kind. */
const ENTRY_BYTES = 11;
const [KIND, IS_UNRECORDED, HAS_VALUE] = [3, 4, 8];

/**
 * A version with a `slot` comes from the index. Its revision, author and TTL are in its row, and so is its value, for
 * which it has an empty one here.
 */
export interface StoredVersion extends KeyVersion {
  readonly slot?: number;
  /** The length of the value in its row. */
  readonly bytes?: number;
}

export interface StoredHistory extends KeyHistory {
  versions: StoredVersion[];
}

/** Lists the versions of the index before those that the row holds itself. */
export function decodeStoredHistory(row: Uint8Array): StoredHistory {
  const history = KeyHistory.decode(row);
  const index = asBuffer(history.index);
  const versions: StoredVersion[] = [];
  for (let at = 0; at < index.length; at += ENTRY_BYTES) {
    const flags = index[at + 1] ?? 0;
    versions.push({
      kind: (flags & KIND) as ChangeKind,
      revision: 0,
      timeMs: index.readUIntLE(at + 2, 6),
      author: "",
      value: (flags & HAS_VALUE) === 0 ? null : EMPTY_BYTES,
      ttlMs: 0,
      isUnrecorded: (flags & IS_UNRECORDED) !== 0,
      slot: index[at] ?? 0,
      bytes: index.readUIntLE(at + 8, 3),
    });
  }
  for (const version of history.versions) versions.push(version);
  history.versions = versions;
  return history;
}

/** The slots that were in use when the history was stored. */
export function slotsOf({ index }: KeyHistory): number[] {
  const slots: number[] = [];
  for (let at = 0; at < index.length; at += ENTRY_BYTES) slots.push(index[at] ?? 0);
  return slots;
}

/**
 * The values that were replaced until this time have been purged. At level 14, a purge left no other mark than that.
 */
export function purgedUntilMs({ versions, maxAgeMs, purgedMs }: KeyHistory): number {
  if (maxAgeMs > 0) return purgedMs;
  const isPurged = (version?: KeyVersion): boolean => version?.kind === ChangeKind.CHANGE_PUT && version.value === null;
  return versions.findLast((_, at) => isPurged(versions[at - 1]))?.timeMs ?? 0;
}

/** Of the first `count` versions, the latest keeps its value, and earlier ones as far as the limit on bytes allows. */
export function dropValuesBeyondLimit(versions: readonly StoredVersion[], count: number): void {
  let bytes: number | undefined;
  for (let at = count - 1; at >= 0; at--) {
    const version = versions[at];
    if (!version?.value) continue;
    const isLatest = bytes === undefined;
    bytes = (bytes ?? 0) + (version.bytes ?? version.value.length);
    if (!isLatest && bytes > POLICY_LIMITS.historyBytes) version.value = null;
  }
}

/** Each version needs a slot. */
export function encodeIndex(versions: readonly StoredVersion[]): Buffer {
  const index = Buffer.allocUnsafe(versions.length * ENTRY_BYTES);
  let at = 0;
  for (const { slot = 0, kind, isUnrecorded, value, timeMs, bytes = 0 } of versions) {
    index[at] = slot;
    index[at + 1] = kind | (isUnrecorded ? IS_UNRECORDED : 0) | (value === null ? 0 : HAS_VALUE);
    index.writeUIntLE(timeMs, at + 2, 6);
    at = index.writeUIntLE(value === null ? 0 : bytes, at + 8, 3);
  }
  return index;
}

/** Completes a version of the index from its row. The index decides its time, and whether it still has its value. */
export function withRow({ timeMs, isUnrecorded, value }: StoredVersion, row: Uint8Array): KeyVersion {
  const version = KeyVersion.decode(row);
  version.timeMs = timeMs;
  version.isUnrecorded = isUnrecorded;
  if (value === null) version.value = null;
  return version;
}
