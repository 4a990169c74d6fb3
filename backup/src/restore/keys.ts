/** Compares the backup's keys with the target's, and writes the differences. */
import type { RheaClient } from "@rhea/client";
import { RheaError, fromLatin1, toLatin1, type KeyRange } from "@rhea/common";
import { LIMITS } from "@rhea/proto";
import { NAMESPACE, type MaterializedRow } from "./materialize.js";
import { KeyWriter } from "./key-writer.js";
import { mergeJoin, type Batches } from "./layers.js";
import {
  targetKey,
  targetPrefix,
  type RestoreDependencies,
  type RestoreRequest,
  type RestoreScope,
} from "./request.js";
import { partsFor, sideBySide } from "./side-by-side.js";
import type { OpenPoint } from "./source.js";

/** `kept`: the target's key differs from the backup or is not in it, and stays. */
type Outcome = "added" | "changed" | "deleted" | "unchanged" | "kept";
export type KeyCounts = Record<Outcome, number>;

export interface KeyDifference {
  readonly outcome: "added" | "changed" | "deleted";
  readonly row: MaterializedRow;
}

export const noKeys = (): KeyCounts => ({ added: 0, changed: 0, deleted: 0, unchanged: 0, kept: 0 });

const PAGE = { rows: 10_000, bytes: 1 << 20 };
/** Covers the time between reading the clock and reading a key. */
const TTL_TOLERANCE_MS = 5_000;

async function* targetRows(
  client: RheaClient,
  scope: RestoreScope,
  part: KeyRange | undefined,
): Batches<MaterializedRow> {
  if (scope.kind === "key") {
    const entry = await client.getEntry(fromLatin1(scope.key));
    yield entry === undefined ? [] : [{ key: scope.key, value: entry.value, ttlMs: entry.ttlMs }];
    return;
  }
  let batch: MaterializedRow[] = [];
  let bytes = 0;
  const range = part
    ? { start: fromLatin1(part.start), end: fromLatin1(part.end) }
    : { prefix: fromLatin1(targetPrefix(scope)) };
  // A snapshot would make the stores save every row that the restore replaces, and can expire.
  const rows = client.iterator({ ...range, bufSize: PAGE.rows, consistent: false });
  for await (const { key, value, ttlMs } of rows) {
    batch.push({ key: toLatin1(key), value, ttlMs });
    bytes += key.length + value.length;
    if (batch.length < PAGE.rows && bytes < PAGE.bytes) continue;
    yield batch;
    [batch, bytes] = [[], 0];
  }
  yield batch;
}

/** Throws KEY_TOO_LARGE if the new prefix makes the key invalid. */
export function renamed(scope: RestoreScope, row: MaterializedRow): MaterializedRow {
  const key = targetKey(scope, row.key);
  if (key === row.key) return row;
  if (key.length > 0 && key.length <= LIMITS.keyBytes) return { ...row, key };
  const what = `key ${JSON.stringify(fromLatin1(row.key.slice(0, 80)).toString())} would have ${key.length} bytes`;
  throw new RheaError("KEY_TOO_LARGE", `${what}, and 1 to ${LIMITS.keyBytes} are allowed: choose another --to-prefix`);
}

/** Whether a live row equals the archived one. A TTL that has merely counted down since the point is still equal. */
function isSame(archived: MaterializedRow, live: MaterializedRow, ageMs: number): boolean {
  if (!archived.value.equals(live.value)) return false;
  if (archived.ttlMs === undefined || live.ttlMs === undefined) return archived.ttlMs === live.ttlMs;
  const usedMs = archived.ttlMs - live.ttlMs;
  return usedMs >= -TTL_TOLERANCE_MS && usedMs <= ageMs + TTL_TOLERANCE_MS;
}

interface CompareOptions {
  /** For a whole cluster: only these keys. */
  readonly part?: KeyRange | undefined;
  /** Gets the size of each batch of archived rows, once it is compared. */
  readonly onBytes: (bytes: number) => void;
  readonly onBatch: (batch: readonly KeyDifference[]) => Promise<void> | void;
}

/** Starts a phase that goes through all archived keys, and returns its `onBytes`. */
export function startKeyPhase(
  dependencies: RestoreDependencies,
  label: string,
  source: OpenPoint,
): CompareOptions["onBytes"] {
  const report = dependencies.startPhase(label, "bytes");
  let doneBytes = 0;
  return (bytes) => report((doneBytes += bytes), source.valueBytes);
}

/**
 * Passes the differences to `onBatch` in key order. `onBatch` may write them, because the scan of the target is always
 * past them.
 */
export async function compareKeys(
  dependencies: RestoreDependencies,
  { scope, onConflict }: RestoreRequest,
  source: OpenPoint,
  { part, onBytes, onBatch }: CompareOptions,
): Promise<KeyCounts> {
  const counts = noKeys();
  if (scope.kind === "keyspace") return counts;
  async function* archivedRows(): Batches<MaterializedRow> {
    for await (const batch of source.rows(NAMESPACE.values, part)) {
      yield batch.map((row) => renamed(scope, row));
      onBytes(batch.reduce((sum, { key, value }) => sum + key.length + value.length, 0));
    }
  }
  const outcomeOf = (archived: MaterializedRow | undefined, live: MaterializedRow | undefined): Outcome => {
    if (live === undefined) return "added";
    if (archived && isSame(archived, live, dependencies.nowMs() - source.point.timeMs)) return "unchanged";
    if (onConflict !== "replace") return "kept";
    return archived === undefined ? "deleted" : "changed";
  };
  const compare = (
    archived: MaterializedRow | undefined,
    live: MaterializedRow | undefined,
  ): KeyDifference | undefined => {
    const outcome = outcomeOf(archived, live);
    const row = archived ?? live;
    counts[outcome]++;
    return row === undefined || outcome === "unchanged" || outcome === "kept" ? undefined : { outcome, row };
  };
  for await (const batch of mergeJoin(archivedRows(), targetRows(dependencies.client, scope, part), compare))
    await onBatch(batch);
  return counts;
}

/** A whole cluster is written in several parts side by side. A prefix is not, because its cluster serves clients. */
export async function restoreKeys(
  dependencies: RestoreDependencies,
  request: RestoreRequest,
  source: OpenPoint,
): Promise<KeyCounts> {
  const onBytes = startKeyPhase(dependencies, "restoring keys", source);
  const parts =
    request.scope.kind === "cluster" ? await partsFor(dependencies.client.admin, source.ranges) : [undefined];
  const restore = (part: KeyRange | undefined) => restorePart(dependencies, request, source, { part, onBytes });
  const total = noKeys();
  for (const counts of await sideBySide(parts, parts.length, restore))
    for (const outcome of Object.keys(total) as Outcome[]) total[outcome] += counts[outcome];
  return total;
}

async function restorePart(
  dependencies: RestoreDependencies,
  request: RestoreRequest,
  source: OpenPoint,
  options: Omit<CompareOptions, "onBatch">,
): Promise<KeyCounts> {
  const writer = new KeyWriter(dependencies.client);
  // Only a whole cluster is closed, so elsewhere a client may write a key after the scan has found it absent.
  const mayOverwrite = request.onConflict === "replace" || request.scope.kind === "cluster";
  const onBatch = async (batch: readonly KeyDifference[]): Promise<void> => {
    const puts = batch.filter(({ outcome }) => outcome !== "deleted").map(({ row }) => row);
    await (mayOverwrite ? writer.put(puts) : writer.putIfAbsent(puts));
    await writer.delete(batch.filter(({ outcome }) => outcome === "deleted").map(({ row }) => row));
  };
  const comparing = compareKeys(dependencies, request, source, { ...options, onBatch });
  const counts = await comparing.finally(() => writer.drain());
  return { ...counts, added: counts.added - writer.presentCount, kept: counts.kept + writer.presentCount };
}
