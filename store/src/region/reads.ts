/** Reads of one region: one ReadIndex for all of a wave, then range and version are checked again and the state is read. */
import { EMPTY_BYTES, RheaError, fromLatin1, prefixedLatin1, toLatin1 } from "@rhea/common";
import { LIMITS, ReadKind, type KeyValueInit, type Read, type ReadResultInit } from "@rhea/proto";
import { readChanges } from "../changelog/watch-read.js";
import { createPacer, eachInSlices } from "../engine/pacer.js";
import { Sight } from "../expiry/sight.js";
import type { WaveTask } from "./waves.js";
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

/** Rows asked of an iterator at a time. */
const SLICE_ROWS = 256;
/** A scan reads small values in slices and holds up others less. They count as this part of their length: in a page of keys only, and then as heavy work. */
const SMALL_VALUE = { bytes: 256 << 10, ofPage: 1 / 16, ofWork: 1 / 3 } as const;
/** An expired row counts as so many bytes of a page at least, which so ends after some thousands of them. */
const EXPIRED_ROW_BYTES = 64;
/** A page that takes so long has met very many deleted keys, or a store that has too much to do: it counts as heavy work, however short it is. */
const SLOW_PAGE_MS = 250;
/** A multi-get reads no further key after so many bytes: clients then ask for half of the keys at a time. */
const MAX_MULTI_GET_BYTES = 1 << 20;

/** Reads that wait for the next wave. */
export class ReadQueue implements WaveTask {
  readonly #region: RegionView;
  readonly #freshness: Freshness;
  #pending: PendingRead[] = [];

  constructor(region: RegionView) {
    this.#region = region;
    this.#freshness = new Freshness(region.context.env.clock);
  }

  /** Takes a read in; a stale one is served at once from what is applied here, as is one for which that is fresh enough. */
  submit(pending: PendingRead): void {
    if (pending.read.stale || this.#freshness.allows(pending.read.maxStalenessMs)) {
      serve(this.#region, pending);
      return;
    }
    this.#pending.push(pending);
    if (this.#pending.length === 1) this.#region.context.readWaves.schedule(this);
  }

  /** Serves a read that has had its turn in a wave, and has waited for something else since. */
  serveAgain(pending: PendingRead): void {
    serve(this.#region, pending);
  }

  runWave(): void {
    const all = this.#pending;
    if (all.length === 0) return;
    this.#pending = [];
    const wave = this.#region.context.readWaves.beginRound(all.length);
    const beganMs = this.#freshness.beginRound();
    const failWave = (error: unknown): void => {
      wave.endRound();
      const answer = peerError(this.#region, RheaError.from(error));
      for (const { id, sink } of all) sink.error(id, answer);
    };
    try {
      this.#region
        .requireNode()
        .readIndex()
        .then(() => {
          this.#freshness.onServed(beganMs);
          for (const pending of all) serve(this.#region, pending);
          wave.endRound();
        }, failWave);
    } catch (error) {
      failWave(error);
    }
  }

  /** Answers everything that waits. */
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
    const sight = new Sight(region.time, stale || maxStalenessMs > 0, pending.askedAt);
    const result = executeRead(region, pending, sight);
    if (result instanceof Promise) return answerLater(region, pending, sight, result);
    if (result !== undefined) answerOrWait(region, pending, sight, result);
  } catch (error) {
    fail(region, pending, error);
  }
  return undefined;
}

function answerLater(region: RegionView, pending: PendingRead, sight: Sight, result: Promise<ReadResultInit>) {
  return result.then(
    (page) => answerOrWait(region, pending, sight, page),
    (error: unknown) => fail(region, pending, error),
  );
}

/** A result that shows a key past its time is dropped: the read is served again when the log says that the key has expired. */
function answerOrWait(region: RegionView, pending: PendingRead, sight: Sight, result: ReadResultInit): void {
  if (sight.expiredBytes > 0) pending.sink.onValuesRead?.(sight.expiredBytes);
  if (!sight.isBehind) pending.sink.read(pending.id, withNews(region, pending, result));
  else
    region.pushTime().then(
      () => serve(region, { ...pending, askedAt: sight.askedAt }),
      (error: unknown) => pending.sink.error(pending.id, peerError(region, RheaError.from(error))),
    );
}

/** A client that only reads is served all the same, so no error tells it of another leader or other members. */
function withNews(region: RegionView, { read, epoch }: PendingRead, result: ReadResultInit): ReadResultInit {
  const membersChanged = epoch !== undefined && epoch.confVer < region.descriptor.epoch.confVer;
  // A replica that has not asked its leader may name one that is long gone.
  const hasAsked = !region.isLeader && !read.stale && read.maxStalenessMs === 0;
  if (!hasAsked && !membersChanged) return result;
  // In place: a spread copy, and encoding one, would cost as much as all the rest of a get.
  return Object.assign(result, { membersChanged, leaderStoreId: hasAsked ? (region.leader?.storeId ?? 0) : 0 });
}

function fail(region: RegionView, { id, sink }: PendingRead, error: unknown): void {
  const answer = RheaError.from(error);
  if (answer.code === "CORRUPTION") region.reportFault(answer);
  sink.error(id, answer);
}

/** Undefined: the read waits for a lock or a change. */
function executeRead(
  region: RegionView,
  pending: PendingRead,
  sight: Sight,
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
  switch (read.kind) {
    case ReadKind.READ_GET: {
      const value = readValue(region, DATA, read.key, sight);
      sink.onValuesRead?.(value?.length ?? 0);
      countRead(region, read.key, value);
      return { value: value ?? null, exists: value !== undefined };
    }
    case ReadKind.READ_CONTAINS_KEY:
    case ReadKind.READ_TTL: {
      const value = readValue(region, DATA, read.key, sight);
      sink.onValuesRead?.(value?.length ?? 0);
      countRead(region, read.key, value);
      return { exists: value !== undefined, ttlMs: sight.ttlMs };
    }
    case ReadKind.READ_LOCK:
      ownKey(region, read.key);
      return readLock(region, read, id, sink, sight);
    case ReadKind.READ_MULTI_GET:
      return multiGet(region, read, sink, sight);
    case ReadKind.READ_LATEST_SEQUENCE: {
      const value = readValue(region, SEQUENCES, read.key);
      countRead(region, read.key, value);
      return { exists: value !== undefined, sequence: decodeSequence(value, region.sequenceFloor) };
    }
    case ReadKind.READ_SCAN:
    case ReadKind.READ_REVERSE_SCAN:
    case ReadKind.READ_SCAN_SEQUENCES:
      return scan(region, read, sink, sight);
    case ReadKind.READ_CHANGES:
      return readChanges(region, pending);
    case ReadKind.READ_NONE:
      break;
  }
  throw new RheaError("VERSION_UNSUPPORTED", `read kind ${read.kind} is not known to this store`);
}

/** Every read counts the keys that it looks at, and the keys and values that it finds, whatever of them its answer has. */
function countRead({ load }: RegionView, key: Uint8Array, value: Buffer | undefined): void {
  load.read(1, value === undefined ? 0 : key.length + value.length);
}

/** Reads one value as applied here. Throws KEY_NOT_IN_REGION, CORRUPTION. */
export function readValue(
  region: RegionView,
  namespace: string,
  key: Uint8Array,
  sight = new Sight(region.time),
): Buffer | undefined {
  return valueAt(region, region.context.overlay, prefixedLatin1(namespace, ownKey(region, key)), sight);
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
  sight: Sight,
): Buffer | undefined {
  const envelope = state.get(engineKey);
  region.context.hotRanges.note(region, engineKey, envelope?.length ?? 0);
  return envelope === undefined ? undefined : sight.open(engineKey, envelope);
}

/** All values are of the moment of the call, however long it takes. In key order, so that a block of the engine is mostly unpacked once. */
function multiGet(
  region: RegionView,
  read: Read,
  sink: ReplySink,
  sight: Sight,
): ReadResultInit | Promise<ReadResultInit> {
  checkKeyCount(read.keys.length, LIMITS.readKeys);
  const { overlay, env } = region.context;
  const keys = read.keys.map((key) => toLatin1(ownKey(region, key))).sort();
  const entries: KeyValueInit[] = [];
  let bytes = 0;
  let pinned: ReturnType<typeof overlay.pin> | undefined;
  const readOne = (key: string): void => {
    if (bytes + sight.expiredBytes > MAX_MULTI_GET_BYTES) {
      sink.onValuesRead?.(bytes + sight.expiredBytes);
      throw new RheaError(
        "BATCH_TOO_LARGE",
        `multiGet: the values exceed ${MAX_MULTI_GET_BYTES} bytes: ask for fewer keys`,
      );
    }
    const value = valueAt(region, pinned ?? overlay, DATA + key, sight);
    if (value === undefined) return;
    bytes += value.length + key.length;
    entries.push({ key: fromLatin1(key), value: read.keysOnly ? EMPTY_BYTES : value });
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
async function scan(region: RegionView, read: Read, sink: ReplySink, sight: Sight): Promise<ReadResultInit> {
  checkRange(read.key, read.endKey);
  const { limits, env } = region.context;
  const beganMs = env.clock.monotonicMs();
  const isOfSequences = read.kind === ReadKind.READ_SCAN_SEQUENCES;
  const page = await scanPage(region, {
    namespace: isOfSequences ? SEQUENCES : DATA,
    start: toLatin1(read.key),
    end: toLatin1(read.endKey),
    isReverse: read.kind === ReadKind.READ_REVERSE_SCAN,
    maxRows: read.limit === 0 ? limits.scanRows : Math.min(read.limit, limits.scanRows),
    maxBytes: limits.scanBytes,
    keysOnly: read.keysOnly,
    sight,
  });
  sink.onValuesRead?.(page.workBytes);
  const tookMs = env.clock.monotonicMs() - beganMs;
  if (tookMs >= SLOW_PAGE_MS) sink.onSlowWork?.(tookMs);
  if (isOfSequences && !read.keysOnly)
    for (const row of page.rows) row.value = Buffer.from(String(decodeSequence(row.value)));
  return { entries: page.rows, more: page.more, lastKey: page.lastKey };
}

/** What a page holds at most, and of which range (Latin-1; cut to the region's). */
export interface PageRequest extends KeyRange {
  /** Default: users' values. */
  readonly namespace?: typeof DATA | typeof SEQUENCES;
  readonly isReverse: boolean;
  readonly maxRows: number;
  readonly maxBytes: number;
  readonly keysOnly: boolean;
  /** Default: by the applied stamp. */
  readonly sight?: Sight;
}

interface Page {
  readonly rows: { key: Buffer; value: Buffer; ttlMs: number }[];
  readonly more: boolean;
  /** With `more`: the expired key at which it ends, if it does. */
  readonly lastKey?: Buffer | undefined;
  readonly workBytes: number;
}

/** Reads a page as applied here at the moment of the call; steps aside while it is long. Throws KEY_NOT_IN_REGION, CORRUPTION. */
export async function scanPage(region: RegionView, request: PageRequest): Promise<Page> {
  const { namespace = DATA, sight = new Sight(region.time) } = request;
  const { start, end } = cutToRegion(region, request);
  const iterator = region.context.overlay.iterate({
    ...namespaceRange(namespace, start, end),
    reverse: request.isReverse,
  });
  const { clock, scheduler } = region.context.env;
  const pace = createPacer(clock, scheduler);
  const rows: Page["rows"] = [];
  /** The row looked at last, if it had expired. */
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
        const user = sight.open(key, value);
        expired = user === undefined ? key : undefined;
        if (user === undefined) {
          bytes += Math.max(EXPIRED_ROW_BYTES, key.length + value.length);
          continue;
        }
        rows.push({ key: fromLatin1(key.slice(1)), value: request.keysOnly ? EMPTY_BYTES : user, ttlMs: sight.ttlMs });
        const isSmall = user.length <= SMALL_VALUE.bytes;
        const rowBytes = key.length + Math.floor(user.length * (isSmall && request.keysOnly ? SMALL_VALUE.ofPage : 1));
        bytes += rowBytes;
        region.context.hotRanges.note(region, key, rowBytes);
        foundBytes += key.length - DATA.length + user.length;
        workBytes += rowBytes * (isSmall ? SMALL_VALUE.ofWork : 1);
      }
      await pace();
    }
  } finally {
    region.load.read(rows.length, foundBytes);
    await iterator.close();
  }
}

function cutToRegion(region: RegionView, range: KeyRange): KeyRange {
  const { descriptor } = region;
  const start = range.start > descriptor.start ? range.start : descriptor.start;
  const end = range.end === "" || (descriptor.end !== "" && descriptor.end < range.end) ? descriptor.end : range.end;
  if (end !== "" && start >= end) throw keyError(region, range.start);
  return { start, end };
}
