/** Brings back the history of keys and the policies that keep it (docs/internals/history.md). */
import type { RheaClient } from "@rhea/client";
import { RheaError, asBuffer, crc32, fromLatin1, quoteKey } from "@rhea/common";
import {
  ChangeKind,
  KeyHistory,
  PolicyParts,
  ROW_KINDS,
  decodeStoredHistory,
  dropValuesBeyondLimit,
  policyCallsOf,
  purgedUntilMs,
} from "@rhea/proto";
import { toBytes, withRow, type KeyVersion, type LostInterval, type StoredHistory } from "@rhea/proto";
import type { CommittedWrite } from "./intents.js";
import { mergeJoin, type Batches } from "./layers.js";
import type { MaterializedPoint, MaterializedRow } from "./materialize.js";
import type { RestoreSource } from "./source.js";

const { CHANGE_PUT, CHANGE_DELETE, CHANGE_EXPIRE } = ChangeKind;

/** The rows of a key's earlier versions, by slot. */
interface VersionRows {
  readonly key: string;
  readonly bySlot: Map<number | undefined, Buffer>;
}

async function* versionRows(point: MaterializedPoint): Batches<VersionRows> {
  let last: VersionRows | undefined;
  for await (const rows of point.rows(ROW_KINDS.versions.prefix)) {
    const complete: VersionRows[] = [];
    for (const { key, slot, value } of rows) {
      if (last !== undefined && last.key !== key) complete.push(last);
      if (last?.key !== key) last = { key, bySlot: new Map() };
      last.bySlot.set(slot, value);
    }
    yield complete;
  }
  if (last !== undefined) yield [last];
}

/** A key's history with all its versions in it. Throws CORRUPTION. */
function assemble({ key, value }: MaterializedRow, rows: VersionRows | undefined): StoredHistory {
  const history = decodeStoredHistory(value);
  const versions = history.versions.map((version): KeyVersion => {
    if (version.slot === undefined) return version;
    const row = rows?.bySlot.get(version.slot);
    if (row !== undefined) return withRow(version, row);
    throw new RheaError("CORRUPTION", `the backup lacks a version of key ${quoteKey(fromLatin1(key))}`);
  });
  return { ...history, versions, index: new Uint8Array() };
}

/**
 * A restore drops a value that has expired, and applies a committed write. This records both as the key's region would
 * have. `stored`: the value before that.
 */
function addPendingChanges(history: StoredHistory, stored: MaterializedRow | undefined, write?: CommittedWrite): void {
  const { versions, checksum, deadlineMs } = history;
  const last = versions.at(-1);
  if ((last?.kind === CHANGE_PUT) !== (stored !== undefined) || checksum !== (stored ? crc32(stored.value) : 0)) return;
  const hasExpired = (stored?.ttlMs ?? 1) <= 0;
  if (last !== undefined && stored !== undefined && (hasExpired || write)) last.value = stored.value;
  const add = (kind: ChangeKind, atMs: number, author = "", ttlMs = 0): void => {
    const timeMs = Math.max(atMs, versions.at(-1)?.timeMs ?? 0);
    versions.push({ kind, revision: 0, timeMs, author, value: null, ttlMs, isUnrecorded: false });
    [history.checksum, history.deadlineMs, history.updatedMs] = [0, 0, Math.max(history.updatedMs, timeMs)];
  };
  if (hasExpired && deadlineMs > 0 && deadlineMs <= (write?.origin?.timeMs ?? Infinity)) add(CHANGE_EXPIRE, deadlineMs);
  if (!write?.origin || (write.value === undefined && versions.at(-1)?.kind !== CHANGE_PUT)) return;
  add(write.value ? CHANGE_PUT : CHANGE_DELETE, write.origin.timeMs, write.origin.author, write.ttlMs);
  history.checksum = write.value ? crc32(write.value) : 0;
}

async function* completeHistories(point: MaterializedPoint): Batches<MaterializedRow & { history: StoredHistory }> {
  const writes = new Map(point.committedWrites.map((write) => [write.key, write]));
  const batches = mergeJoin(
    point.rows(ROW_KINDS.history.prefix),
    versionRows(point),
    (row, versions) => row && { ...row, history: assemble(row, versions) },
  );
  for await (const batch of batches) {
    const pending = batch.filter(
      ({ key, history }) => writes.has(key) || (history.versions.at(-1)?.ttlMs ?? 0) + history.deadlineMs > 0,
    );
    const [first, last] = [pending[0], pending.at(-1)];
    const stored = new Map<string, MaterializedRow | undefined>(pending.map(({ key }) => [key, undefined]));
    if (first !== undefined && last !== undefined)
      for await (const rows of point.storedValues({ start: first.key, end: `${last.key}\0` }))
        for (const row of rows) if (stored.has(row.key)) stored.set(row.key, row);
    for (const { key, history } of pending) {
      addPendingChanges(history, stored.get(key), writes.get(key));
      dropValuesBeyondLimit(history.versions, history.versions.length);
    }
    yield batch;
  }
}

/**
 * Drops the values that were purged or had aged out by the newest point. If the key has no history there, all its
 * earlier versions are gone.
 */
function dropPurged(history: StoredHistory, newest: MaterializedRow | undefined): void {
  const { versions } = history;
  if (newest === undefined) {
    versions.splice(0, versions.length - 1);
    history.wasAbsent = false;
    return;
  }
  const later = decodeStoredHistory(newest.value);
  const purgedMs = Math.max(purgedUntilMs(later), later.maxAgeMs === 0 ? 0 : later.updatedMs - later.maxAgeMs);
  for (const [at, version] of versions.entries())
    if ((versions[at + 1]?.timeMs ?? Infinity) <= purgedMs) version.value = null;
  history.purgedMs = Math.max(history.purgedMs, Math.min(purgedMs, history.updatedMs));
}

export async function restoreHistory(client: RheaClient, { chosen, newest }: RestoreSource): Promise<void> {
  const restored = mergeJoin(completeHistories(chosen), newest.rows(ROW_KINDS.history.prefix), (row, later) => {
    if (row === undefined) return undefined;
    const { key, history, ttlMs = history.maxAgeMs } = row;
    dropPurged(history, later);
    return { key, ttlMs, value: asBuffer(toBytes(KeyHistory, history)) };
  });
  for await (const rows of restored) if (rows.length > 0) await policyCallsOf(client).restoreHistory(rows);
}

/** Call it after the values and their history are written, or it would record the restore as a change of every key. */
export async function restorePolicies(client: RheaClient, point: MaterializedPoint, gap: LostInterval): Promise<void> {
  const rows = (await Array.fromAsync(point.rows(ROW_KINDS.policies.prefix))).flat();
  await policyCallsOf(client).restore(
    rows.flatMap(({ value }) => PolicyParts.decode(value).parts),
    gap,
  );
}
