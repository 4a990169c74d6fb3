/**
 * Decodes and encodes the rows of a key with history: its value, its history row, and a row for each earlier version.
 */
import { EMPTY_BYTES, RheaError } from "@rhea/common";
import { KeyHistory, KeyVersion, decodeStoredHistory, encodeIndex, purgedUntilMs, slotsOf } from "@rhea/proto";
import { toBytes, versionRowKey, withRow, type StoredHistory, type StoredVersion } from "@rhea/proto";
import { HISTORY } from "../../format/keys.js";
import type { HistoryClock } from "../../format/region-record.js";
import { decodeEnvelope, encodeEnvelope, expiryOf, revisionOf, valueIn } from "../../format/value-envelope.js";
import type { KvEngine } from "../../kv/engine.js";
import { isSettled } from "./clock.js";
import { limitsOf, trim, type CurrentValue, type Retention } from "./versions.js";

export type Rows = Pick<KvEngine, "get">;

/** Reused, because allocating it costs more than the rest of a write's index. */
const USED_SLOTS = new Uint8Array(128);

/** An engine key and its new envelope; undefined deletes it. */
interface Row {
  readonly key: string;
  readonly envelope: Buffer | undefined;
}

/** Throws CORRUPTION. */
export function verifiedRow(rows: Rows, engineKey: string): Buffer | undefined {
  const envelope = rows.get(engineKey);
  if (envelope !== undefined) decodeEnvelope(engineKey, envelope);
  return envelope;
}

/** Only for an envelope that has been verified. `timestamp`: the region's time. */
export function currentValueOf(envelope: Buffer | undefined, timestamp: number): CurrentValue | undefined {
  return (
    envelope && { value: valueIn(envelope), revision: revisionOf(envelope), ttlMs: expiryOf(envelope) - timestamp }
  );
}

/** Only for an envelope that has been verified. Undefined if the row is absent, or is of level 14 and has expired. */
export function storedHistory(envelope: Buffer | undefined, timestamp: number): StoredHistory | undefined {
  return envelope && expiryOf(envelope) > timestamp ? decodeStoredHistory(valueIn(envelope)) : undefined;
}

/** Completes a version from its row, if it has one. Throws CORRUPTION. */
export function loadVersion(rows: Rows, key: string, version: StoredVersion): KeyVersion {
  if (version.slot === undefined) return version;
  const rowKey = versionRowKey(key, version.slot);
  const envelope = rows.get(rowKey);
  if (envelope !== undefined) return withRow(version, decodeEnvelope(rowKey, envelope));
  throw new RheaError(
    "CORRUPTION",
    `a version of a key of length ${key.length} has no row; this peer must be replaced`,
  );
}

/**
 * Trims a history that is about to be stored. Soon after a jump of the clock, age counts only if its limit has changed,
 * or with `isForced`.
 */
export function applyLimits(
  history: StoredHistory,
  retention: Retention | undefined,
  clock: HistoryClock,
  isForced = false,
): void {
  const limits = limitsOf(history, retention);
  if (limits === undefined) return;
  history.purgedMs = purgedUntilMs(history);
  trim(history, limits, isForced || isSettled(clock) || history.maxAgeMs !== limits.maxAgeMs ? clock.timeMs : 0);
  history.maxAgeMs = limits.maxAgeMs;
  if (retention !== undefined) history.updatedMs = Math.max(clock.timeMs, retention.sinceMs);
}

/**
 * The rows that store a history in place of the one that it was decoded from. A new version takes the slot of a trimmed
 * one, so a key that is written often leaves no tombstones. Only a version that loses its value is read, which may
 * throw CORRUPTION.
 */
export function historyRows(stored: Rows, key: string, history: StoredHistory, revision: number): Row[] {
  const rows: Row[] = [];
  const earlier = history.versions.slice(0, -1);
  const isUsed = USED_SLOTS.fill(0);
  for (const { slot } of earlier) if (slot !== undefined) isUsed[slot] = 1;
  for (let at = 0; at < earlier.length; at++) {
    const version = earlier[at] as StoredVersion;
    if (version.slot !== undefined && (version.value !== null || version.bytes === 0)) continue;
    const { slot = isUsed.indexOf(0), kind, timeMs, value, isUnrecorded } = version;
    const [rowKey, bytes] = [versionRowKey(key, slot), toBytes(KeyVersion, loadVersion(stored, key, version))];
    rows.push({ key: rowKey, envelope: encodeEnvelope(rowKey, bytes, revision) });
    earlier[at] = {
      kind,
      revision: 0,
      timeMs,
      author: "",
      value,
      ttlMs: 0,
      isUnrecorded,
      slot,
      bytes: value?.length ?? 0,
    };
    isUsed[slot] = 1;
  }
  for (const slot of slotsOf(history))
    if (isUsed[slot] === 0) rows.push({ key: versionRowKey(key, slot), envelope: undefined });
  const latest = history.versions.slice(-1);
  // The key's own row has this value.
  for (const version of latest) version.value = null;
  [history.versions, history.index] = [latest, earlier.length === 0 ? EMPTY_BYTES : encodeIndex(earlier)];
  const rowKey = HISTORY + key;
  rows.push({ key: rowKey, envelope: encodeEnvelope(rowKey, toBytes(KeyHistory, history), revision) });
  return rows;
}

/** The deletions that remove a stored history. */
export function withoutHistory(key: string, history: StoredHistory): Row[] {
  const keys = [HISTORY + key, ...slotsOf(history).map((slot) => versionRowKey(key, slot))];
  return keys.map((rowKey) => ({ key: rowKey, envelope: undefined }));
}
