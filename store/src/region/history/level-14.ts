/**
 * How entries of level 14 write history: all versions of a key are in its history row, which has a TTL. Every replica
 * must apply them as release 0.6.0 does. A write of level 15 converts such a row.
 */
import { KeyHistory, toBytes, type StoredHistory } from "@rhea/proto";
import { HISTORY } from "../../format/keys.js";
import { encodeEnvelope, expiryOf, valueIn } from "../../format/value-envelope.js";
import type { Row } from "../apply/write-revision.js";
import type { KeyWrite } from "./key-write.js";
import { addWrite, trim, unexpired, withCurrent } from "./versions.js";

/** A row outlasts its last version's age by this much, because reads measure that age on another clock. */
const EXPIRY_MARGIN_MS = 60_000;

/** `nowMs` and `timestamp`: the entry's wall time and region time. */
export function recordInOneRow(write: KeyWrite, nowMs: number, timestamp: number): Row[] {
  const { stored, current, next, kind, origin, revision } = write;
  const [key, retention] = [HISTORY + write.key, { ...write.retention, gapEndMs: 0 }];
  let history: StoredHistory;
  if (kind === "intent" || (next !== undefined && next.revision !== revision)) {
    if (stored !== undefined && stored.updatedMs >= retention.sinceMs) return [];
    history = withCurrent(stored, next ?? unexpired(current), retention, nowMs);
  } else {
    history = withCurrent(stored, current, retention, nowMs);
    if (!addWrite(history, next, revision, origin) && current === undefined) return [];
  }
  trim(history, retention, nowMs);
  const last = history.versions.at(-1);
  if (last !== undefined) last.value = null;
  history.updatedMs = Math.max(nowMs, retention.sinceMs);
  const expiresAt = timestamp + retention.maxAgeMs + EXPIRY_MARGIN_MS;
  return [{ key, envelope: encodeEnvelope(key, toBytes(KeyHistory, history), revision, expiresAt) }];
}

/** `envelope`: the key's history row, verified. */
export function purgeOneRow(userKey: string, envelope: Buffer, revision: number): Row[] {
  const [key, history] = [HISTORY + userKey, KeyHistory.decode(valueIn(envelope))];
  for (const version of history.versions) version.value = null;
  return [{ key, envelope: encodeEnvelope(key, toBytes(KeyHistory, history), revision, expiryOf(envelope)) }];
}
