/**
 * Serves a native watch on the leader as a long poll: returns the changes from the client's position (`LogPosition`),
 * or parks the read until there is one.
 */
import { RheaError, isInRange, toLatin1 } from "@rhea/common";
import {
  CommandKind,
  KeepChanges,
  LIMITS,
  WATCH_LIMITS,
  type ChangesPageInit,
  type Read,
  type ReadResultInit,
} from "@rhea/proto";
import { createYielder } from "../../base/time-slices.js";
import { isBefore, sizeOf, type LogPosition } from "../../format/changes.js";
import { checkRange } from "../commands/checks.js";
import { boundOutOfRange } from "../commands/command-range.js";
import { keyError, notLeaderError, peerError } from "../epoch-errors.js";
import type { PendingRead } from "../reply-sink.js";
import type { RegionView } from "../view.js";
import { ChangePage, SEEN_BYTES, positionToWire, within, type Query } from "../../changelog/change-page.js";
import type { ChangeSource } from "./region-changes.js";

/** The recording lease is renewed when less than the retention period remains, for this multiple of that period. */
const LEASE_FACTOR = 1.25;

/**
 * For a read whose epoch has been checked. Undefined: it is answered later. Throws NOT_LEADER, SERVER_BUSY, CORRUPTION
 * and the caller's errors.
 */
export function readChanges(
  region: RegionView,
  pending: PendingRead,
): ReadResultInit | Promise<ReadResultInit> | undefined {
  const { id, sink, read } = pending;
  const { query, requested, waitMs } = parse(region, read);
  // A follower learns of changes late, and cannot renew the lease.
  if (!region.isLeader) throw notLeaderError(region);
  if (!isRecorded(region, pending, query.withPrevious)) return undefined;
  const { changes, watchWaits } = region;
  if (changes.isAheadOfHead) {
    // A range deletion is about to publish its revision, and would not wake a read that parked now.
    region.context.env.scheduler.nextTurn(() => region.reads.serveAgain(pending));
    return undefined;
  }
  const { head } = changes;
  const from = within(query, requested ?? head);
  const isForeign = ![0, query.history, ...(changes.lease?.former ?? [])].includes(read.changes?.from?.history ?? 0);
  if (from.step > head.step && !isForeign) throw aheadError(region, read, from);
  const oldest = changes.oldest(query, query.withPrevious);
  if (isForeign || isBefore(from, oldest))
    return { changes: { next: read.changes?.from, oldest: positionToWire(query, oldest) } };
  const [source, ...others] = changes.sourcesAt(query, from);
  if (source === undefined || others.length > 0 || isOnDisk(source, from))
    return readLater(region, pending, query, from);
  const page = readFromMemory(pending, query, from, source);
  const response = counted(region, page.finish(head, !page.isEmpty && hasNoIntents(region, query)));
  const mayWait = requested !== undefined && waitMs > 0 && page.isEmpty && response.more !== true;
  return mayWait && watchWaits.add(query, waitMs, id, sink) ? undefined : { changes: response };
}

function parse(region: RegionView, read: Read): { query: Query; requested: LogPosition | undefined; waitMs: number } {
  if (read.changes === null || read.stale)
    throw new RheaError("INVALID_ARGUMENT", "a read of changes needs its query, and cannot be stale");
  const { from, withPrevious, waitMs, maxBytes } = read.changes;
  if (from !== null && (!Number.isSafeInteger(from.step) || from.key.length > LIMITS.keyBytes + 1))
    throw new RheaError("INVALID_ARGUMENT", "a read of changes begins at a mark that no store has given");
  checkRange(read.key, read.endKey);
  const outOfRangeKey = boundOutOfRange(read, region.descriptor);
  if (outOfRangeKey !== undefined) throw keyError(region, toLatin1(outOfRangeKey));
  const range = { start: toLatin1(read.key), end: toLatin1(read.endKey) };
  const history = region.changes.lease?.since ?? 0;
  return {
    query: { ...range, history, withPrevious, maxBytes: Math.min(maxBytes || Infinity, WATCH_LIMITS.pageBytes) },
    requested: from === null ? undefined : { step: from.step, key: toLatin1(from.key) },
    waitMs: Math.min(waitMs, WATCH_LIMITS.waitMs),
  };
}

/**
 * Renews the recording lease if that is due. Returns false if the lease does not cover a long poll; the read is then
 * served again after the renewal.
 */
function isRecorded(region: RegionView, pending: PendingRead, withPrevious: boolean): boolean {
  const { lease } = region.changes;
  // Check the time, because an expired lease is only removed by the next write, which may already be in the log.
  const leftMs = ((withPrevious ? lease?.previous : lease)?.until ?? -Infinity) - region.time.now();
  const neededMs = region.context.limits.changelogMs + WATCH_LIMITS.waitMs;
  if (leftMs >= neededMs) return true;
  const renewed = region.renewals[withPrevious ? "withPrevious" : "plain"].run({
    kind: CommandKind.CMD_KEEP_CHANGES,
    value: KeepChanges.encode({ forMs: Math.ceil(LEASE_FACTOR * neededMs), withPrevious }).finish(),
  });
  const isEnough = leftMs >= WATCH_LIMITS.waitMs;
  if (isEnough) renewed.catch(() => undefined); // the next read tries again
  else serveAfter(region, pending, renewed);
  return isEnough;
}

function serveAfter(region: RegionView, pending: PendingRead, renewed: Promise<void>): void {
  renewed.then(
    () => region.reads.serveAgain(pending),
    (thrown: unknown) => {
      const error = RheaError.from(thrown);
      pending.sink.error(pending.id, error.code === "VERSION_UNSUPPORTED" ? error : peerError(region, error));
    },
  );
}

/**
 * Only a linearizable read proves that the position is wrong: a replica that has just begun to lead may be behind the
 * watcher.
 */
function aheadError({ regionId, changes }: RegionView, read: Read, from: LogPosition): RheaError {
  const what = `region ${regionId} is at step ${changes.head.step}, the watch at ${from.step}`;
  return read.maxStalenessMs > 0
    ? new RheaError("LEADER_NOT_AVAILABLE", `${what}: retry`, { details: { regionId } })
    : new RheaError("INVALID_ARGUMENT", `${what}: its position is not of this data; watch without it`);
}

function hasNoIntents({ intents }: RegionView, { start, end }: Query): boolean {
  for (const key of intents.holders.keys()) if (isInRange(key, start, end)) return false;
  return true;
}

const isOnDisk = ({ log, until }: ChangeSource, from: LogPosition): boolean =>
  isBefore(from, log.memoryStart) && isBefore(from, until);

/**
 * Reads a page from the changelogs as of this call. With several logs, it ends at the earliest position where one of
 * them has more.
 */
async function readLater(
  region: RegionView,
  pending: PendingRead,
  query: Query,
  from: LogPosition,
): Promise<ReadResultInit> {
  const { head } = region.changes;
  const isSettled = hasNoIntents(region, query);
  const sources = region.changes.sourcesAt(query, from);
  const pages = await Promise.all(
    sources.map(async (source) => {
      const own = { ...query, start: source.start, end: source.end, maxBytes: query.maxBytes / sources.length };
      return isOnDisk(source, from)
        ? readFromDisk(region, pending, own, from, source)
        : readFromMemory(pending, own, from, source);
    }),
  );
  const page = new ChangePage(query, from, head);
  for (const { until } of pages) page.endAt(until);
  page.add(pages.flatMap(({ taken }) => taken).sort((a, b) => (isBefore(a, b) ? -1 : 1)));
  return { changes: counted(region, page.finish(head, isSettled)) };
}

function readFromMemory(
  { sink }: PendingRead,
  query: Query,
  from: LogPosition,
  { log, until }: ChangeSource,
): ChangePage {
  const page = new ChangePage(query, from, until);
  log.inMemory(from).every((list) => page.add(list));
  sink.onValuesRead?.(page.seenBytes);
  return page;
}

async function readFromDisk(
  region: RegionView,
  { sink }: PendingRead,
  query: Query,
  from: LogPosition,
  { log, until }: ChangeSource,
): Promise<ChangePage> {
  const { clock, scheduler } = region.context.env;
  const maybeYield = createYielder(clock, scheduler);
  const page = new ChangePage(query, from, isBefore(log.memoryStart, until) ? log.memoryStart : until);
  let [fetchedBytes, givenBytes] = [0, 0];
  for await (const { changes, to } of log.onDisk(from, (bytes) => (fetchedBytes += bytes))) {
    if (!page.add(changes)) break;
    for (const change of changes) givenBytes += sizeOf(change);
    if (givenBytes >= SEEN_BYTES) {
      page.endAt(to);
      break;
    }
    await maybeYield();
  }
  sink.onValuesRead?.(fetchedBytes);
  return page;
}

/** Each change that a watcher is given counts as a key that was read. */
function counted({ load }: RegionView, page: ChangesPageInit): ChangesPageInit {
  for (const { key, value, previous } of page.changes ?? [])
    load.read(1, (key?.length ?? 0) + (value?.length ?? 0) + (previous?.length ?? 0));
  return page;
}
