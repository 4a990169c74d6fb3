/** Reads of one region: one ReadIndex for all of a wave, then range and version are checked again and the state is read. */
import { EMPTY_BYTES, RheaError, fromLatin1, prefixedLatin1, toLatin1 } from "@rhea/common";
import { LIMITS, ReadKind, type KeyValueInit, type Read, type ReadResultInit } from "@rhea/proto";
import { createPacer, eachInSlices } from "../engine/pacer.js";
import type { WaveTask } from "./waves.js";
import type { Epoch, KeyRange } from "../format/descriptor.js";
import { DATA, SEQUENCES, namespaceRange } from "../format/keys.js";
import { decodeEnvelope } from "../format/value-envelope.js";
import type { KvSnapshot } from "../kv/engine.js";
import { checkKey, checkKeyCount, checkRange } from "./commands/checks.js";
import { owns } from "./commands/command-range.js";
import { decodeSequence } from "./commands/decision.js";
import { epochError, keyError, notLeaderError, notServedError, peerError } from "./epoch-errors.js";
import { Freshness } from "./freshness.js";
import type { ReplySink } from "./reply-sink.js";
import type { RegionView } from "./view.js";

interface PendingRead {
  readonly id: number;
  readonly sink: ReplySink;
  readonly read: Read;
  readonly epoch: Epoch | undefined;
}

/** Rows asked of an iterator at a time. */
const SLICE_ROWS = 256;
/** A scan reads small values in slices and holds up others less. They count as this part of their length: in a page of keys only, and then as heavy work. */
const SMALL_VALUE = { bytes: 256 << 10, ofPage: 1 / 16, ofWork: 1 / 3 } as const;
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
  const isScan = read.kind === ReadKind.READ_SCAN || read.kind === ReadKind.READ_REVERSE_SCAN;
  const mayTakeLong = isScan || read.kind === ReadKind.READ_MULTI_GET;
  if (sink.whenReady === undefined) void serveNow(region, pending);
  else sink.whenReady({ mayTakeLong, serve: () => serveNow(region, pending) });
}

function serveNow(region: RegionView, pending: PendingRead): Promise<void> | undefined {
  if (region.exclusive !== undefined) {
    region.exclusive.then(serve.bind(undefined, region, pending), fail.bind(undefined, region, pending));
    return undefined;
  }
  try {
    const result = executeRead(region, pending);
    if (result instanceof Promise) return answerLater(region, pending, result);
    pending.sink.read(pending.id, result);
  } catch (error) {
    fail(region, pending, error);
  }
  return undefined;
}

function answerLater(region: RegionView, pending: PendingRead, result: Promise<ReadResultInit>): Promise<void> {
  return result.then(
    (page) => pending.sink.read(pending.id, page),
    (error: unknown) => fail(region, pending, error),
  );
}

function fail(region: RegionView, { id, sink }: PendingRead, error: unknown): void {
  const answer = RheaError.from(error);
  if (answer.code === "CORRUPTION") region.reportFault(answer);
  sink.error(id, answer);
}

function executeRead(region: RegionView, { read, epoch, sink }: PendingRead): ReadResultInit | Promise<ReadResultInit> {
  if (region.state !== "live" || region.hasLeft) throw notServedError(region);
  if (region.fault !== undefined) throw notLeaderError(region);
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
      const value = readValue(region, DATA, read.key);
      sink.onValuesRead?.(value?.length ?? 0);
      region.load.read(1, value?.length ?? 0);
      return { value: value ?? null, exists: value !== undefined };
    }
    case ReadKind.READ_CONTAINS_KEY: {
      const value = readValue(region, DATA, read.key);
      sink.onValuesRead?.(value?.length ?? 0);
      return { exists: value !== undefined };
    }
    case ReadKind.READ_MULTI_GET:
      return multiGet(region, read, sink);
    case ReadKind.READ_LATEST_SEQUENCE: {
      const value = readValue(region, SEQUENCES, read.key);
      return { exists: value !== undefined, sequence: decodeSequence(value) };
    }
    case ReadKind.READ_SCAN:
    case ReadKind.READ_REVERSE_SCAN:
      return scan(region, read, sink);
    case ReadKind.READ_NONE:
      break;
  }
  throw new RheaError("VERSION_UNSUPPORTED", `read kind ${read.kind} is not known to this store`);
}

/** Reads one value as applied here. Throws KEY_NOT_IN_REGION, CORRUPTION. */
export function readValue(region: RegionView, namespace: string, key: Uint8Array): Buffer | undefined {
  return valueAt(region.context.overlay, prefixedLatin1(namespace, ownKey(region, key)));
}

/** Returns the key. Throws KEY_TOO_LARGE, KEY_NOT_IN_REGION. */
function ownKey(region: RegionView, key: Uint8Array): Uint8Array {
  checkKey(key);
  if (!owns(region.descriptor, key)) throw keyError(region, toLatin1(key));
  return key;
}

function valueAt(state: Pick<KvSnapshot, "get">, engineKey: string): Buffer | undefined {
  const envelope = state.get(engineKey);
  return envelope === undefined ? undefined : decodeEnvelope(engineKey, envelope);
}

/** All values are of the moment of the call, however long it takes. In key order, so that a block of the engine is mostly unpacked once. */
function multiGet(region: RegionView, read: Read, sink: ReplySink): ReadResultInit | Promise<ReadResultInit> {
  checkKeyCount(read.keys.length, LIMITS.readKeys);
  const { overlay, env } = region.context;
  const keys = read.keys.map((key) => toLatin1(ownKey(region, key))).sort();
  const entries: KeyValueInit[] = [];
  let bytes = 0;
  let pinned: ReturnType<typeof overlay.pin> | undefined;
  const readOne = (key: string): void => {
    if (bytes > MAX_MULTI_GET_BYTES) {
      sink.onValuesRead?.(bytes);
      throw new RheaError(
        "BATCH_TOO_LARGE",
        `multiGet: the values exceed ${MAX_MULTI_GET_BYTES} bytes: ask for fewer keys`,
      );
    }
    const value = valueAt(pinned ?? overlay, DATA + key);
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
async function scan(region: RegionView, read: Read, sink: ReplySink): Promise<ReadResultInit> {
  checkRange(read.key, read.endKey);
  const { limits, env } = region.context;
  const beganMs = env.clock.monotonicMs();
  const page = await scanPage(region, {
    start: toLatin1(read.key),
    end: toLatin1(read.endKey),
    isReverse: read.kind === ReadKind.READ_REVERSE_SCAN,
    maxRows: read.limit === 0 ? limits.scanRows : Math.min(read.limit, limits.scanRows),
    maxBytes: limits.scanBytes,
    keysOnly: read.keysOnly,
  });
  sink.onValuesRead?.(page.workBytes);
  const tookMs = env.clock.monotonicMs() - beganMs;
  if (tookMs >= SLOW_PAGE_MS) sink.onSlowWork?.(tookMs);
  return { entries: page.rows, more: page.more };
}

/** What a page holds at most, and of which range (Latin-1; cut to the region's). */
export interface PageRequest extends KeyRange {
  readonly isReverse: boolean;
  readonly maxRows: number;
  readonly maxBytes: number;
  readonly keysOnly: boolean;
}

/** Reads a page as applied here at the moment of the call; steps aside while it is long. Throws KEY_NOT_IN_REGION, CORRUPTION. */
export async function scanPage(
  region: RegionView,
  request: PageRequest,
): Promise<{ rows: { key: Buffer; value: Buffer }[]; more: boolean; workBytes: number }> {
  const { start, end } = cutToRegion(region, request);
  const iterator = region.context.overlay.iterate({ ...namespaceRange(DATA, start, end), reverse: request.isReverse });
  const { clock, scheduler } = region.context.env;
  const pace = createPacer(clock, scheduler);
  const rows: { key: Buffer; value: Buffer }[] = [];
  let [bytes, workBytes] = [0, 0];
  try {
    for (;;) {
      const slice = await iterator.next(Math.min(request.maxRows - rows.length + 1, SLICE_ROWS));
      if (slice.length === 0) return { rows, workBytes, more: false };
      for (const { key, value } of slice) {
        if (rows.length >= request.maxRows || (bytes >= request.maxBytes && rows.length > 0))
          return { rows, workBytes, more: true };
        const user = decodeEnvelope(key, value);
        rows.push({ key: fromLatin1(key.slice(1)), value: request.keysOnly ? EMPTY_BYTES : user });
        const isSmall = user.length <= SMALL_VALUE.bytes;
        const rowBytes = key.length + Math.floor(user.length * (isSmall && request.keysOnly ? SMALL_VALUE.ofPage : 1));
        bytes += rowBytes;
        workBytes += rowBytes * (isSmall ? SMALL_VALUE.ofWork : 1);
      }
      await pace();
    }
  } finally {
    region.load.read(rows.length, bytes);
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
