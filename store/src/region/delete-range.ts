/**
 * Applies a range deletion (docs/internals/range-deletion.md). A small range is an ordinary write, and a large one is
 * hidden by a tombstone. Rows are deleted in batches only to give watchers their events. Values with history are always
 * deleted by ordinary writes, because each must be kept, and a large range of them takes several entries.
 *
 * Replicas may choose different methods, because all leave the same visible rows and raise the revision once. A large
 * deletion changes the engine before the applied index moves. After a crash in between, the replica serves no reads
 * until it has applied the entry again.
 */
import { RheaError, fromLatin1, intersection, isInRange, toLatin1, type KeyRange } from "@rhea/common";
import { POLICY_LIMITS, VERSION_ROWS_LEVEL, type Extent } from "@rhea/proto";
import { createYielder } from "../base/time-slices.js";
import { DATA, namespaceRange } from "../format/keys.js";
import { decodeEnvelope } from "../format/value-envelope.js";
import { inSlices, type KvEntry, type KvRange } from "../kv/engine.js";
import { MIN_SAMPLES, totalOf } from "../overlay/key-sample.js";
import type { Region } from "./region.js";
import type { Prepared, StateChange } from "./apply/outcome.js";
import type { EntryCommand } from "./apply/read-entry.js";
import { HistoryRecorder } from "./history/recorder.js";
import { keepsHistory } from "./history/versions.js";
import { deletion, writeRevision } from "./apply/write-revision.js";

/** Above this size, even a few rows are not an ordinary write. */
const FEW_BYTES = 256 << 10;
/** Above this size, watchers get no events. */
const WATCHED_BYTES = 32 << 20;
/** An entry of level 14 deletes a range with history at once, and refuses a larger one. */
const LEVEL_14_LIMIT = { keys: 65_536, bytes: 64 << 20 } as const;
const SLICE_ROWS = 512;
/** A scan that takes this long is charged to its user. */
const SLOW_MS = 50;

/** Resolves to the change that publishes the deletion as the next revision. Throws CORRUPTION. */
export async function deleteRange(region: Region, entryCommand: EntryCommand): Promise<Prepared> {
  const { user, pending } = entryCommand;
  const { env, overlay, limits, rangeDeletions, tombstones } = region.context;
  const userKeys = remainingKeys(entryCommand);
  const range = namespaceRange(DATA, userKeys.start, userKeys.end);
  const scan = <T>(work: () => Promise<T>): Promise<T> =>
    rangeDeletions.run(user, async () => {
      const startMs = env.clock.monotonicMs();
      const result = await work();
      const tookMs = env.clock.monotonicMs() - startMs;
      if (tookMs >= SLOW_MS) pending?.sink.onSlowWork?.(tookMs);
      return result;
    });
  if (region.policies.overlapping(userKeys).some(keepsHistory)) {
    const prepared = await scan(() => deleteWithHistory(region, entryCommand, userKeys));
    if (prepared !== undefined) return prepared;
  }
  if (tombstones.overlaps(range)) await overlay.flush();
  const ordinary = { keys: limits.rangeRows, bytes: FEW_BYTES };
  const mayBeFew = limits.rangeRows > 0 && !isFarAbove(region, range, ordinary);
  const few = mayBeFew ? await scan(() => fewRows(region, range, ordinary)) : undefined;
  if (region.state === "destroyed") return () => undefined;
  if (few !== undefined) return deleteRows(region, entryCommand, range, few);
  const before = region.changes.beginEntry();
  const onSlice = before && ((rows: readonly KvEntry[]) => record(region, rows));
  const watched = { keys: limits.watchedRangeRows, bytes: WATCHED_BYTES };
  const givesEvents = async (): Promise<boolean> =>
    !isFarAbove(region, range, watched) &&
    scan(() => isWithin(region, inSlices(overlay.iterate(range), SLICE_ROWS), watched));
  const isRowByRow = before !== undefined && (await givesEvents());
  await region.runExclusive(async () => {
    if (region.state === "destroyed") return;
    const sampled = region.context.sample.keysIn([range]);
    // With the first batch, because a replay of this entry may find few rows.
    region.size.onRangeDeleted(range);
    if (isRowByRow) {
      const { keys, keyBytes } = await scan(() => overlay.clearRange(region.regionId, range, onSlice));
      region.load.wrote(keys, keyBytes);
    } else {
      // Both go into one batch: a replay of this entry finds no rows, and would not know that events are missing.
      region.changes.recordGap(region.revision + 1, userKeys);
      tombstones.add(range, region.revision);
      const keys = Math.max(Math.round(totalOf(sampled).keys), limits.rangeRows + 1);
      region.load.wrote(keys, keys * (sampled[0]?.key ?? range.start).length);
      await overlay.flush();
    }
    region.isAheadOfRevision = true;
  });
  return (state) => {
    region.isAheadOfRevision = false;
    state.revision++;
    region.changedKeys.begin(region.revision)?.addRange(range);
  };
}

/** The command's range, without the part that its earlier entries have deleted. */
function remainingKeys({ command, featureLevel }: EntryCommand): KeyRange {
  const [start, end] = [toLatin1(command.key), toLatin1(command.endKey)];
  const resumeKey = featureLevel < VERSION_ROWS_LEVEL || command.expect === null ? start : toLatin1(command.expect);
  return { start: isInRange(resumeKey, start, end) ? resumeKey : start, end };
}

/** Deletes the first rows of a range, and leaves the others to further entries. Undefined if no value has history. */
async function deleteWithHistory(
  region: Region,
  entryCommand: EntryCommand,
  userKeys: KeyRange,
): Promise<Prepared | undefined> {
  const rangeOf = ({ start, end }: KeyRange): KvRange => namespaceRange(DATA, start, end);
  const range = rangeOf(userKeys);
  if (entryCommand.featureLevel < VERSION_ROWS_LEVEL) {
    const rows = await rowsWithin(region, range, LEVEL_14_LIMIT);
    return rows === undefined ? tooManyVersions(region) : deleteRows(region, entryCommand, range, rows);
  }
  let hasHistory = false;
  for (const part of region.policies.overlapping(userKeys).filter(keepsHistory))
    hasHistory ||=
      (await rowsWithin(region, rangeOf(intersection(part, userKeys)), { keys: 0, bytes: 0 })) === undefined;
  if (!hasHistory) return undefined;
  const { rows, next } = await firstRows(region, range, POLICY_LIMITS.deletedAtOnce);
  const end = next?.key ?? range.end;
  const change = await deleteRows(region, entryCommand, { start: range.start, end }, rows);
  // The command keeps its whole range, which its idempotency key then records.
  return end === range.end ? change : { change, rest: { expect: fromLatin1(end.slice(1)) } };
}

/** Deletes all rows of the range in one ordinary write. */
async function deleteRows(
  region: Region,
  entryCommand: EntryCommand,
  range: KvRange,
  found: readonly KvEntry[],
): Promise<StateChange> {
  if (region.state === "destroyed") return () => undefined;
  const before = region.changes.beginEntry();
  for (const row of found) before?.add(row);
  const rows = found.map(({ key }) => deletion(key));
  const recorder = HistoryRecorder.for(region, entryCommand, () => found.map(({ key }) => key.slice(DATA.length)));
  recorder?.addScanned(found);
  await recorder?.readAhead();
  const history = await recorder?.rowsInSlices(rows, null, entryCommand.pending?.sink);
  return (state) => {
    // A state loaded from disk or a snapshot may already lack rows that its next entry deletes, so backups need the
    // whole range.
    const { changedKeys, revision } = region;
    const isFirstTracked = changedKeys.history(revision).fromRevision === revision;
    writeRevision(region, state, rows, undefined, history);
    if (isFirstTracked) changedKeys.begin(revision + 1)?.addRange(range);
  };
}

function tooManyVersions({ regionId }: Region): RheaError {
  const { keys, bytes } = LEVEL_14_LIMIT;
  const why = `the range has history, and over ${keys} keys or ${bytes >> 20} MiB in region ${regionId}`;
  return new RheaError("BATCH_TOO_LARGE", `${why}: delete smaller ranges, or turn the history off first`);
}

/**
 * Whether the size sample shows, without a scan, that the range exceeds the limit. The factor 1.4 allows for about
 * three standard errors. It spares the regions of a very large deletion from waiting for each other's scans.
 */
function isFarAbove({ context }: Region, range: KvRange, limit: Extent): boolean {
  const sampled = context.sample.keysIn([range]);
  const { keys, bytes } = totalOf(sampled);
  return sampled.length >= MIN_SAMPLES && (keys > 1.4 * limit.keys || bytes > 1.4 * limit.bytes);
}

/** All rows of the range; undefined if they are many. Flush the overlay first if the range has a tombstone. */
async function fewRows(region: Region, range: KvRange, limit: Extent): Promise<KvEntry[] | undefined> {
  const { kv, tombstones } = region.context;
  kv.reclaimer?.noteScan(range);
  // The few rows may lie among any number of hidden ones.
  if (tombstones.overlaps(range) && !(await isWithin(region, tombstones.rowsToScan(range), limit))) return undefined;
  return rowsWithin(region, range, limit);
}

/** The visible rows of the range, which are the same on every replica; undefined if they exceed the limit. */
async function rowsWithin(region: Region, range: KvRange, limit: Extent): Promise<KvEntry[] | undefined> {
  const { rows, next } = await firstRows(region, range, limit);
  return next === undefined ? rows : undefined;
}

/** The first visible rows of the range. `next`: the row that would exceed the limit. */
async function firstRows(
  { context }: Region,
  range: KvRange,
  limit: Extent,
): Promise<{ rows: KvEntry[]; next?: KvEntry }> {
  const maybeYield = createYielder(context.env.clock, context.env.scheduler);
  const rows: KvEntry[] = [];
  let bytes = 0;
  for await (const slice of inSlices(context.overlay.iterate(range), Math.min(limit.keys + 1, 4 * SLICE_ROWS))) {
    for (const row of slice) {
      bytes += row.value.length;
      if (rows.length === limit.keys || bytes > limit.bytes) return { rows, next: row };
      rows.push(row);
    }
    await maybeYield();
  }
  return { rows };
}

async function isWithin({ context }: Region, slices: AsyncIterable<KvEntry[]>, limit: Extent): Promise<boolean> {
  const maybeYield = createYielder(context.env.clock, context.env.scheduler);
  let [rows, bytes] = [0, 0];
  for await (const slice of slices) {
    for (const { value } of slice) bytes += value.length;
    if ((rows += slice.length) > limit.keys || bytes > limit.bytes) return false;
    await maybeYield();
  }
  return true;
}

function record(region: Region, rows: readonly KvEntry[]): void {
  for (const { key, value } of rows) decodeEnvelope(key, value);
  const replaced = rows.map(({ key, value }) => ({ key, before: value, after: undefined }));
  region.changes.record(region.revision + 1, replaced);
}
