/** Serves a region's reads. Each batch shares one ReadIndex round, after which range and epoch are rechecked and the state is read. */
import { EMPTY_BYTES, RheaError, fromLatin1, prefixedLatin1, toLatin1 } from "@rhea/common";
import { LIMITS, ReadKind, type KeyValueInit, type Read, type ReadResultInit } from "@rhea/proto";
import { readChanges } from "./watch/watch-read.js";
import { createYielder, eachInSlices } from "../base/time-slices.js";
import { ExpiryFilter } from "./expiry/expiry-filter.js";
import type { BatchTask } from "./batcher.js";
import type { KeyRange } from "../format/descriptor.js";
import { DATA, SEQUENCES, namespaceRange } from "../format/keys.js";
import type { KvSnapshot } from "../kv/engine.js";
import { checkKey, checkKeyCount, checkRange } from "./commands/checks.js";
import { owns } from "./commands/command-range.js";
import { decodeSequence } from "./commands/decision.js";
import { epochError, frozenError, keyError, notLeaderError, notServedError, peerError } from "./epoch-errors.js";
import { Freshness } from "./freshness.js";
import { readLock } from "./lock-read.js";
import type { PendingRead, ReplySink } from "./reply-sink.js";
import type { RegionView } from "./view.js";
import { readAccess } from "./transactions/conflicts.js";

/** Rows asked of an iterator at a time. */
const SLICE_ROWS = 256;
/** Small values delay other work less, so they are discounted: by `ofPage` in a keys-only page, and by `ofWork` when charging the user. */
const SMALL_VALUE = { bytes: 256 << 10, ofPage: 1 / 16, ofWork: 1 / 3 } as const;
/** The minimum that an expired row counts against a page, which bounds the rows skipped per page. */
const EXPIRED_ROW_BYTES = 64;
/** A page that takes this long (many tombstones, or overload) is charged by time, however small it is. */
const SLOW_PAGE_MS = 250;
/** A multi-get reads no further key after this many bytes: clients then ask for half of the keys at a time. */
const MAX_MULTI_GET_BYTES = 1 << 20;

/** Reads that wait for the next batch. */
export class ReadQueue implements BatchTask {
  readonly #region: RegionView;
  readonly #freshness: Freshness;
  #pending: PendingRead[] = [];

  constructor(region: RegionView) {
    this.#region = region;
    this.#freshness = new Freshness(region.context.env.clock);
  }

  /** Queues a read. Stale reads, and bounded-staleness reads whose bound is met, are served at once from local state. */
  submit(pending: PendingRead): void {
    if (pending.read.stale || this.#freshness.allows(pending.read.maxStalenessMs)) {
      serve(this.#region, pending);
      return;
    }
    this.#pending.push(pending);
    if (this.#pending.length === 1) this.#region.context.readBatcher.schedule(this);
  }

  /** Serves a read that has passed ReadIndex already and was then parked. */
  serveAgain(pending: PendingRead): void {
    serve(this.#region, pending);
  }

  runBatch(): void {
    const all = this.#pending;
    if (all.length === 0) return;
    this.#pending = [];
    const batch = this.#region.context.readBatcher.beginRound(all.length);
    const startMs = this.#freshness.beginRound();
    const failBatch = (error: unknown): void => {
      batch.endRound();
      const response = peerError(this.#region, RheaError.from(error));
      for (const { id, sink } of all) sink.error(id, response);
    };
    try {
      this.#region
        .requireNode()
        .readIndex()
        .then(() => {
          this.#freshness.onServed(startMs);
          for (const pending of all) serve(this.#region, pending);
          batch.endRound();
        }, failBatch);
    } catch (error) {
      failBatch(error);
    }
  }

  /** Fails all queued reads. */
  failAll(error: RheaError): void {
    const all = this.#pending;
    this.#pending = [];
    for (const { id, sink } of all) sink.error(id, error);
  }
}

function serve(region: RegionView, pending: PendingRead): void {
  const { sink, read } = pending;
  const isScan =
    read.kind === ReadKind.READ_SCAN ||
    read.kind === ReadKind.READ_REVERSE_SCAN ||
    read.kind === ReadKind.READ_SCAN_SEQUENCES;
  const mayTakeLong = isScan || read.kind === ReadKind.READ_MULTI_GET || read.kind === ReadKind.READ_CHANGES;
  if (sink.whenReady === undefined) void serveNow(region, pending);
  else sink.whenReady({ mayTakeLong, serve: () => serveNow(region, pending) });
}

/** Shared, because a stack trace costs more than a read. */
export const DEADLINE_PASSED = new RheaError("DEADLINE_EXCEEDED", "the operation timed out in the store's queue");

function serveNow(region: RegionView, pending: PendingRead): Promise<void> | undefined {
  if (region.exclusive !== undefined) {
    region.exclusive.then(serve.bind(undefined, region, pending), fail.bind(undefined, region, pending));
    return undefined;
  }
  try {
    if (region.context.env.clock.monotonicMs() > (pending.deadlineMs ?? Infinity)) throw DEADLINE_PASSED;
    const { stale, maxStalenessMs } = pending.read;
    const expiryFilter = new ExpiryFilter(region.time, stale || maxStalenessMs > 0, pending.requestedAt);
    const result = executeRead(region, pending, expiryFilter);
    if (result instanceof Promise) return respondLater(region, pending, expiryFilter, result);
    if (result !== undefined) respondOrWait(region, pending, expiryFilter, result);
  } catch (error) {
    fail(region, pending, error);
  }
  return undefined;
}

function respondLater(
  region: RegionView,
  pending: PendingRead,
  expiryFilter: ExpiryFilter,
  result: Promise<ReadResultInit>,
) {
  return result.then(
    (page) => respondOrWait(region, pending, expiryFilter, page),
    (error: unknown) => fail(region, pending, error),
  );
}

/** If the result contains a key whose TTL has elapsed locally, advances region time through the log and repeats the read. */
function respondOrWait(
  region: RegionView,
  pending: PendingRead,
  expiryFilter: ExpiryFilter,
  result: ReadResultInit,
): void {
  if (expiryFilter.expiredBytes > 0) pending.sink.onValuesRead?.(expiryFilter.expiredBytes);
  if (!expiryFilter.isBehind) pending.sink.read(pending.id, withRoutingHints(region, pending, result));
  else
    region.advanceClock().then(
      () => serve(region, { ...pending, requestedAt: expiryFilter.requestedAt }),
      (error: unknown) => pending.sink.error(pending.id, peerError(region, RheaError.from(error))),
    );
}

/** Adds leader and membership hints. Followers serve reads, so a read-only client would never learn them from an error. */
function withRoutingHints(region: RegionView, { read, epoch }: PendingRead, result: ReadResultInit): ReadResultInit {
  const membersChanged = epoch !== undefined && epoch.confVer < region.descriptor.epoch.confVer;
  // A replica that has not asked its leader may name one that is long gone.
  const usedReadIndex = !region.isLeader && !read.stale && read.maxStalenessMs === 0;
  if (!usedReadIndex && !membersChanged) return result;
  // In place: a spread copy, and encoding one, would cost as much as all the rest of a get.
  return Object.assign(result, { membersChanged, leaderStoreId: usedReadIndex ? (region.leader?.storeId ?? 0) : 0 });
}

function waitsForIntents(region: RegionView, pending: PendingRead): boolean {
  return region.intentWaits.holds(pending, readAccess(pending.read), () => serve(region, pending));
}

function fail(region: RegionView, { id, sink }: PendingRead, error: unknown): void {
  const response = RheaError.from(error);
  if (response.code === "CORRUPTION") region.reportFault(response);
  sink.error(id, response);
}

/** Undefined: the read waits for a lock, a change or an intent. */
function executeRead(
  region: RegionView,
  pending: PendingRead,
  expiryFilter: ExpiryFilter,
): ReadResultInit | Promise<ReadResultInit> | undefined {
  const { id, read, epoch, sink } = pending;
  if (region.state !== "live" || region.hasLeft) throw notServedError(region);
  if (region.fault !== undefined) throw notLeaderError(region);
  if (region.isFrozen) throw frozenError(region);
  if (region.isIncomplete) {
    const why = `store ${region.context.storeId} is still replacing or deleting its data`;
    throw new RheaError("LEADER_NOT_AVAILABLE", `region ${region.regionId}: ${why}: ask another, or retry later`, {
      details: { regionId: region.regionId },
    });
  }
  if (epoch !== undefined && epoch.version !== region.descriptor.epoch.version) {
    throw epochError(region, epoch, [toLatin1(read.key)]);
  }
  if (!region.intents.isEmpty && waitsForIntents(region, pending)) return undefined;
  switch (read.kind) {
    case ReadKind.READ_GET: {
      const value = readValue(region, DATA, read.key, expiryFilter);
      sink.onValuesRead?.(value?.length ?? 0);
      countRead(region, read.key, value);
      return { value: value ?? null, exists: value !== undefined };
    }
    case ReadKind.READ_CONTAINS_KEY:
    case ReadKind.READ_TTL: {
      const value = readValue(region, DATA, read.key, expiryFilter);
      sink.onValuesRead?.(value?.length ?? 0);
      countRead(region, read.key, value);
      const featureLevel = read.withFeatureLevel ? region.context.featureLevel : undefined;
      return { exists: value !== undefined, ttlMs: expiryFilter.ttlMs, featureLevel };
    }
    case ReadKind.READ_LOCK:
      ownKey(region, read.key);
      return readLock(region, read, id, sink, expiryFilter);
    case ReadKind.READ_MULTI_GET:
      return multiGet(region, read, sink, expiryFilter);
    case ReadKind.READ_LATEST_SEQUENCE: {
      const value = readValue(region, SEQUENCES, read.key);
      countRead(region, read.key, value);
      return { exists: value !== undefined, sequence: decodeSequence(value, region.sequenceFloor) };
    }
    case ReadKind.READ_SCAN:
    case ReadKind.READ_REVERSE_SCAN:
    case ReadKind.READ_SCAN_SEQUENCES:
      return scan(region, read, sink, expiryFilter);
    case ReadKind.READ_CHANGES:
      return readChanges(region, pending);
    case ReadKind.READ_NONE:
      break;
  }
  throw new RheaError("VERSION_UNSUPPORTED", `read kind ${read.kind} is not known to this store`);
}

/** Counts the keys looked up and the bytes found, even if the response omits them. */
function countRead({ load }: RegionView, key: Uint8Array, value: Buffer | undefined): void {
  load.read(1, value === undefined ? 0 : key.length + value.length);
}

/** Reads one value as applied here. Throws KEY_NOT_IN_REGION, CORRUPTION. */
export function readValue(
  region: RegionView,
  namespace: string,
  key: Uint8Array,
  expiryFilter = new ExpiryFilter(region.time),
): Buffer | undefined {
  return valueAt(region, region.context.overlay, prefixedLatin1(namespace, ownKey(region, key)), expiryFilter);
}

/** Returns the key. Throws KEY_TOO_LARGE, KEY_NOT_IN_REGION. */
function ownKey(region: RegionView, key: Uint8Array): Uint8Array {
  checkKey(key);
  if (!owns(region.descriptor, key)) throw keyError(region, toLatin1(key));
  return key;
}

function valueAt(
  region: RegionView,
  state: Pick<KvSnapshot, "get">,
  engineKey: string,
  expiryFilter: ExpiryFilter,
): Buffer | undefined {
  const envelope = state.get(engineKey);
  region.context.hotRanges.note(region, engineKey, envelope?.length ?? 0);
  return envelope === undefined ? undefined : expiryFilter.open(engineKey, envelope);
}

/** Reads all values from one snapshot. Key order means that most engine blocks are decompressed only once. */
function multiGet(
  region: RegionView,
  read: Read,
  sink: ReplySink,
  expiryFilter: ExpiryFilter,
): ReadResultInit | Promise<ReadResultInit> {
  checkKeyCount(read.keys.length, LIMITS.readKeys);
  const { overlay, env } = region.context;
  const keys = read.keys.map((key) => toLatin1(ownKey(region, key))).sort();
  const entries: KeyValueInit[] = [];
  let bytes = 0;
  let pinned: ReturnType<typeof overlay.pin> | undefined;
  const readOne = (key: string): void => {
    if (bytes + expiryFilter.expiredBytes > MAX_MULTI_GET_BYTES) {
      sink.onValuesRead?.(bytes + expiryFilter.expiredBytes);
      throw new RheaError(
        "BATCH_TOO_LARGE",
        `multiGet: the values exceed ${MAX_MULTI_GET_BYTES} bytes: ask for fewer keys`,
      );
    }
    const value = valueAt(region, pinned ?? overlay, DATA + key, expiryFilter);
    if (value === undefined) return;
    bytes += value.length + key.length;
    const entry = { key: fromLatin1(key), value: read.keysOnly ? EMPTY_BYTES : value };
    const { revision, ttlMs } = expiryFilter;
    entries.push(read.withRevisions ? { ...entry, revision, ttlMs } : entry);
  };
  const finish = (): ReadResultInit => {
    sink.onValuesRead?.(bytes);
    region.load.read(keys.length, bytes);
    return { entries };
  };
  const rest = eachInSlices(env, keys, readOne, (workedMs) => {
    pinned ??= overlay.pin();
    sink.onSlowWork?.(workedMs);
  });
  return rest === undefined ? finish() : rest.finally(() => pinned?.close()).then(finish);
}

/** One page of [start, end) within the region, of one moment. */
async function scan(
  region: RegionView,
  read: Read,
  sink: ReplySink,
  expiryFilter: ExpiryFilter,
): Promise<ReadResultInit> {
  checkRange(read.key, read.endKey);
  const { limits, env } = region.context;
  const startMs = env.clock.monotonicMs();
  const isOfSequences = read.kind === ReadKind.READ_SCAN_SEQUENCES;
  const page = await scanPage(region, {
    namespace: isOfSequences ? SEQUENCES : DATA,
    start: toLatin1(read.key),
    end: toLatin1(read.endKey),
    isReverse: read.kind === ReadKind.READ_REVERSE_SCAN,
    maxRows: read.limit === 0 ? limits.scanRows : Math.min(read.limit, limits.scanRows),
    maxBytes: limits.scanBytes,
    keysOnly: read.keysOnly,
    expiryFilter,
  });
  sink.onValuesRead?.(page.workBytes);
  const tookMs = env.clock.monotonicMs() - startMs;
  if (tookMs >= SLOW_PAGE_MS) sink.onSlowWork?.(tookMs);
  if (isOfSequences && !read.keysOnly)
    for (const row of page.rows) row.value = Buffer.from(String(decodeSequence(row.value)));
  return { entries: page.rows, more: page.more, lastKey: page.lastKey };
}

/** What a page holds at most, and of which range (Latin-1; clamped to the region's). */
export interface PageRequest extends KeyRange {
  /** Default: users' values. */
  readonly namespace?: typeof DATA | typeof SEQUENCES;
  readonly isReverse: boolean;
  readonly maxRows: number;
  readonly maxBytes: number;
  readonly keysOnly: boolean;
  /** Default: by the applied timestamp. */
  readonly expiryFilter?: ExpiryFilter;
}

interface Page {
  readonly rows: { key: Buffer; value: Buffer; ttlMs: number }[];
  readonly more: boolean;
  /** With `more`: the expired key at which it ends, if it does. */
  readonly lastKey?: Buffer | undefined;
  readonly workBytes: number;
}

/** Reads a page as applied here at the moment of the call; yields while it is long. Throws KEY_NOT_IN_REGION, CORRUPTION. */
export async function scanPage(region: RegionView, request: PageRequest): Promise<Page> {
  const { namespace = DATA, expiryFilter = new ExpiryFilter(region.time) } = request;
  const { start, end } = clampToRegion(region, request);
  const iterator = region.context.overlay.iterate({
    ...namespaceRange(namespace, start, end),
    reverse: request.isReverse,
  });
  const { clock, scheduler } = region.context.env;
  const maybeYield = createYielder(clock, scheduler);
  const rows: Page["rows"] = [];
  /** The row examined last, if it had expired. */
  let expired: string | undefined;
  let [bytes, workBytes, foundBytes] = [0, 0, 0];
  try {
    for (;;) {
      const wanted = expired === undefined ? request.maxRows - rows.length + 1 : SLICE_ROWS;
      const slice = await iterator.next(Math.min(wanted, SLICE_ROWS));
      if (slice.length === 0) return { rows, workBytes, more: false };
      for (const { key, value } of slice) {
        if (rows.length >= request.maxRows || (bytes >= request.maxBytes && bytes > 0))
          return {
            rows,
            workBytes,
            more: true,
            lastKey: expired === undefined ? undefined : fromLatin1(expired.slice(1)),
          };
        const user = expiryFilter.open(key, value);
        expired = user === undefined ? key : undefined;
        if (user === undefined) {
          bytes += Math.max(EXPIRED_ROW_BYTES, key.length + value.length);
          continue;
        }
        rows.push({
          key: fromLatin1(key.slice(1)),
          value: request.keysOnly ? EMPTY_BYTES : user,
          ttlMs: expiryFilter.ttlMs,
        });
        const isSmall = user.length <= SMALL_VALUE.bytes;
        const rowBytes = key.length + Math.floor(user.length * (isSmall && request.keysOnly ? SMALL_VALUE.ofPage : 1));
        bytes += rowBytes;
        region.context.hotRanges.note(region, key, rowBytes);
        foundBytes += key.length - DATA.length + user.length;
        workBytes += rowBytes * (isSmall ? SMALL_VALUE.ofWork : 1);
      }
      await maybeYield();
    }
  } finally {
    region.load.read(rows.length, foundBytes);
    await iterator.close();
  }
}

function clampToRegion(region: RegionView, range: KeyRange): KeyRange {
  const { descriptor } = region;
  const start = range.start > descriptor.start ? range.start : descriptor.start;
  const end = range.end === "" || (descriptor.end !== "" && descriptor.end < range.end) ? descriptor.end : range.end;
  if (end !== "" && start >= end) throw keyError(region, range.start);
  return { start, end };
}
