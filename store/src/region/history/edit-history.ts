/** Applies the commands that change histories without a write of their keys: a trim, a purge and a restore. */
import { fromLatin1, toLatin1, type KeyRange } from "@rhea/common";
import { KeyHistory, VERSION_ROWS_LEVEL, type StoredHistory } from "@rhea/proto";
import { createYielder } from "../../base/time-slices.js";
import { DATA, HISTORY, namespaceRange } from "../../format/keys.js";
import type { HistoryClock } from "../../format/region-record.js";
import { decodeEnvelope, encodeEnvelope, revisionOf } from "../../format/value-envelope.js";
import { inSlices } from "../../kv/engine.js";
import type { Prepared, StateChange } from "../apply/outcome.js";
import type { EntryCommand } from "../apply/read-entry.js";
import { deletion, writeRevision, type Row } from "../apply/write-revision.js";
import type { Region } from "../region.js";
import { isSettled } from "./clock.js";
import { raiseHistoryTime } from "./entry-time.js";
import { purgeOneRow } from "./level-14.js";
import { applyLimits, currentValueOf, historyRows, storedHistory, verifiedRow, withoutHistory } from "./rows.js";
import type { Rows } from "./rows.js";
import { deadlineOf, dropFutureTimes, hasEnded, keepsHistory, knownDeadlineMs, retentionOf } from "./versions.js";
import { trimDueMs, unexpired, withCurrent } from "./versions.js";

/** An entry edits no further key after it has written or read this much. Changing that needs a feature level. */
const ENTRY_LIMIT = { rows: 8_192, bytes: 8 << 20 } as const;

const keysOf = ({ command }: EntryCommand): string[] =>
  [...new Set(command.entries.map(({ key }) => toLatin1(key)))].sort();

const written =
  (region: Region, rows: readonly Row[]): StateChange =>
  (state) => {
    if (rows.length > 0) writeRevision(region, state, rows);
  };

/** Edits keys in their order, and returns those that did not fit into the entry. Throws CORRUPTION. */
async function editKeys(
  { context: { overlay, env } }: Region,
  keys: readonly string[],
  edit: (key: string, stored: Rows) => Row[],
  limit: Record<keyof typeof ENTRY_LIMIT, number> = ENTRY_LIMIT,
): Promise<{ rows: Row[]; rest: string[] }> {
  const maybeYield = createYielder(env.clock, env.scheduler);
  const rows: Row[] = [];
  let bytes = 0;
  const get = (key: string): Buffer | undefined => {
    const envelope = overlay.get(key);
    bytes += envelope?.length ?? 0;
    return envelope;
  };
  await overlay.prefetch([...keys.map((key) => DATA + key), ...keys.map((key) => HISTORY + key)], "high");
  for (const [at, key] of keys.entries()) {
    if (rows.length > limit.rows || bytes > limit.bytes) return { rows, rest: keys.slice(at) };
    rows.push(...edit(key, { get }));
    await maybeYield();
  }
  return { rows, rest: [] };
}

/** `change` finishes the command, unless keys are left for another entry. */
const withRest = (change: StateChange, keys: readonly string[]): Prepared =>
  keys.length === 0 ? change : { change, rest: { entries: keys.map((key) => ({ key: fromLatin1(key) })) } };

/** A key's history, completed from its value if a policy keeps it. An expiry is added only `withExpiry`. */
function openHistory({ policies, time }: Region, rows: Rows, key: string, nowMs: number, withExpiry = false) {
  const retention = retentionOf(policies.at(key));
  const stored = storedHistory(verifiedRow(rows, HISTORY + key), time.timestamp);
  if (stored !== undefined) dropFutureTimes(stored, nowMs);
  const current = retention && currentValueOf(verifiedRow(rows, DATA + key), time.timestamp);
  if (retention === undefined || (stored ?? current) === undefined) return { retention, history: stored };
  const deadlineMs = deadlineOf(current, knownDeadlineMs(stored, retention), nowMs);
  const isExpired = withExpiry && current !== undefined && current.ttlMs <= 0;
  const history = withCurrent(stored, isExpired ? current : unexpired(current), retention, nowMs, deadlineMs);
  history.deadlineMs = isExpired ? 0 : deadlineMs;
  return { retention, history, isExpired };
}

function trimKey(region: Region, rows: Rows, key: string, clock: HistoryClock, isForced = false): Row[] {
  const { retention, history } = openHistory(region, rows, key, clock.timeMs);
  if (history === undefined || (retention === undefined && history.maxAgeMs === 0)) return [];
  const { updatedMs } = history;
  applyLimits(history, retention, clock, isForced);
  const isOver = isSettled(clock) && hasEnded({ ...history, updatedMs }, retention, clock.timeMs);
  return isOver && !region.intents.holders.has(key)
    ? withoutHistory(key, history)
    : historyRows(rows, key, history, region.revision + 1);
}

/** Applies CMD_TRIM_HISTORY. It also stores the deadlines of values that have a TTL. */
export async function prepareTrim(region: Region, entryCommand: EntryCommand): Promise<Prepared> {
  const { historyClock: clock } = region;
  const edit = (key: string, rows: Rows): Row[] => (clock === undefined ? [] : trimKey(region, rows, key, clock));
  const { rows, rest } = await editKeys(region, keysOf(entryCommand), edit);
  return withRest(written(region, rows), rest);
}

/** Some histories of a range, in key order. `next`: where the rest begins. Throws CORRUPTION. */
export async function listHistories(
  { context, time }: Region,
  { start, end }: KeyRange,
): Promise<{ histories: Map<string, StoredHistory>; next: string | undefined }> {
  const maybeYield = createYielder(context.env.clock, context.env.scheduler);
  const histories = new Map<string, StoredHistory>();
  let [count, bytes] = [0, 0];
  for await (const slice of inSlices(context.overlay.iterate(namespaceRange(HISTORY, start, end)), 512)) {
    for (const { key, value } of slice) {
      if (++count > ENTRY_LIMIT.rows || bytes > ENTRY_LIMIT.bytes / 4) return { histories, next: key.slice(1) };
      bytes += decodeEnvelope(key, value).length;
      const history = storedHistory(value, time.timestamp);
      if (history !== undefined) histories.set(key.slice(1), history);
    }
    await maybeYield();
  }
  return { histories, next: undefined };
}

/**
 * Trims the next histories of a range to the limits that are about to change. Reads hide what is beyond the limits,
 * which would otherwise come back. `next`: where a further entry must continue.
 */
export async function trimRange(
  region: Region,
  range: KeyRange,
): Promise<{ change: StateChange; next: string | undefined }> {
  const { historyClock: clock, policies } = region;
  if (clock === undefined) return { change: () => undefined, next: undefined };
  const { histories, next } = await listHistories(region, range);
  const due = [...histories].flatMap(([key, history]) =>
    trimDueMs(history, retentionOf(policies.at(key)), clock.timeMs) <= clock.timeMs ? key : [],
  );
  const { rows, rest } = await editKeys(region, due, (key, stored) => trimKey(region, stored, key, clock, true));
  return { change: written(region, rows), next: rest[0] ?? next };
}

/** A value that has expired is an earlier one, so it goes too. */
function purgeKey(region: Region, rows: Rows, key: string, clock: HistoryClock | undefined): Row[] {
  const { retention, history, isExpired } = openHistory(region, rows, key, clock?.timeMs ?? Infinity, true);
  if (history === undefined) return [];
  if (retention === undefined || clock === undefined) return withoutHistory(key, history);
  applyLimits(history, retention, clock);
  for (const version of history.versions) version.value = null;
  history.purgedMs = Math.max(clock.timeMs, history.versions.at(-1)?.timeMs ?? 0);
  return [...(isExpired ? [deletion(DATA + key)] : []), ...historyRows(rows, key, history, region.revision + 1)];
}

/**
 * Drops the values of earlier versions. While a policy keeps history, their authors and times stay, so a purge hides no
 * change. A watch that has not passed the keys' last change would replay the values, and must start anew.
 */
export async function preparePurge(region: Region, entryCommand: EntryCommand): Promise<Prepared> {
  const isLevel14 = entryCommand.featureLevel < VERSION_ROWS_LEVEL;
  const purged: string[] = [];
  let changedRevision = 0;
  const purge = (key: string, stored: Rows): Row[] => {
    const envelope = verifiedRow(stored, HISTORY + key);
    if (envelope !== undefined) purged.push(key);
    changedRevision = Math.max(changedRevision, envelope ? revisionOf(envelope) : 0);
    if (!isLevel14) return purgeKey(region, stored, key, region.historyClock);
    return envelope === undefined ? [] : purgeOneRow(key, envelope, region.revision + 1);
  };
  const limit = isLevel14 ? { rows: Infinity, bytes: Infinity } : ENTRY_LIMIT;
  const { rows, rest } = await editKeys(region, keysOf(entryCommand), purge, limit);
  const { expired = [], history = [] } = Object.groupBy(rows, ({ key }) =>
    key.startsWith(DATA) ? "expired" : "history",
  );
  // Watches report a deletion by what it has replaced.
  const before = expired.length > 0 ? region.changes.beginEntry() : undefined;
  for (const { key } of expired) before?.get(key);
  const change: StateChange = (state) => {
    const [start, last] = [purged[0], purged.at(-1)];
    if (start !== undefined) region.changes.recordGap(changedRevision, { start, end: `${last}\0` });
    if (rows.length > 0) writeRevision(region, state, expired, undefined, history);
  };
  return withRest(change, rest);
}

/** A key whose history is being kept has a newer one than any backup's, which also records the restore. */
export function prepareRestoreHistory(region: Region, { command, featureLevel }: EntryCommand): StateChange {
  const { context, time, policies } = region;
  const revision = region.revision + 1;
  let latestMs = 0;
  const rows = command.entries.flatMap(({ key: name, value, ttlMs }): Row[] => {
    const key = toLatin1(name);
    if (policies.at(key).some(keepsHistory)) return [];
    const asItIs = {
      key: HISTORY + key,
      envelope: encodeEnvelope(HISTORY + key, value, revision, time.timestamp + ttlMs),
    };
    if (featureLevel < VERSION_ROWS_LEVEL) return [asItIs];
    const history = KeyHistory.decode(value);
    // An earlier run of the restore may have left rows.
    const former = storedHistory(verifiedRow(context.overlay, HISTORY + key), time.timestamp);
    latestMs = Math.max(latestMs, history.updatedMs);
    const own = history.maxAgeMs === 0 ? [asItIs] : historyRows(context.overlay, key, history, revision);
    return [...(former ? withoutHistory(key, former) : []), ...own];
  });
  return (state) => {
    written(region, rows)(state);
    if (latestMs > 0) raiseHistoryTime(state, latestMs);
  };
}
