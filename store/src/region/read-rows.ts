/**
 * Reads values, lists of keys and pages of ranges, from a region's applied state or from a pinned one.
 *
 * These functions check neither leadership, epoch nor intents. For a linearizable read the caller does that first. A
 * read that yields to the event loop still sees one state: a scan through its iterator, and a multi-get by pinning the
 * overlay at its first pause.
 */
import {
  EMPTY_BYTES,
  RheaError,
  asBuffer,
  fromLatin1,
  intersection,
  prefixedLatin1,
  toLatin1,
  type KeyRange,
} from "@rhea/common";
import {
  LIMITS,
  LockOwner,
  ReadKind,
  toBytes,
  decodeLock,
  ownerOf,
  type KeyValueInit,
  type Read,
  type ReadResultInit,
} from "@rhea/proto";
import { createYielder, eachInSlices } from "../base/time-slices.js";
import { DATA, LOCKS, SEQUENCES, namespaceRange } from "../format/keys.js";
import { expiryGroupOf, revisionOf, valueIn } from "../format/value-envelope.js";
import type { KvSnapshot } from "../kv/engine.js";
import { checkKey, checkKeyCount, checkRange } from "./commands/checks.js";
import { owns } from "./commands/command-range.js";
import { decodeSequence } from "./commands/decision.js";
import { keyError } from "./epoch-errors.js";
import { ExpiryFilter } from "./expiry/expiry-filter.js";
import type { ReplySink } from "./reply-sink.js";
import type { RegionView } from "./view.js";

/** Rows asked of an iterator at a time. */
const SLICE_ROWS = 256;
/**
 * Small values delay other work less, so they are discounted: by `ofPage` in a keys-only page, and by `ofWork` when
 * charging the user.
 */
const SMALL_VALUE = { bytes: 256 << 10, ofPage: 1 / 16, ofWork: 1 / 3 } as const;
/** The minimum that an expired or hidden row counts against a page, which bounds the rows skipped per page. */
const EXPIRED_ROW_BYTES = 64;
/** A page that takes this long (many tombstones, or overload) is charged by time, however small it is. */
const SLOW_PAGE_MS = 250;
/** A multi-get reads no further key after this many bytes: clients then ask for half of the keys at a time. */
const MAX_MULTI_GET_BYTES = 1 << 20;

type Row = KeyValueInit & { key: Buffer; value: Buffer; ttlMs: number };
/** What a read wants to know of each row. */
type RowOptions = Partial<Pick<Read, "withRevisions" | "snapshot">>;

/** Reads one value as applied here. Throws KEY_NOT_IN_REGION, CORRUPTION. */
export function readValue(
  region: RegionView,
  namespace: string,
  key: Uint8Array,
  expiryFilter = new ExpiryFilter(region.time),
): Buffer | undefined {
  const engineKey = prefixedLatin1(namespace, ownKey(region, key));
  const envelope = envelopeAt(region, region.context.overlay, engineKey);
  return envelope && expiryFilter.open(engineKey, envelope);
}

/** Returns the key. Throws KEY_TOO_LARGE, KEY_NOT_IN_REGION. */
export function ownKey(region: RegionView, key: Uint8Array): Uint8Array {
  checkKey(key);
  if (!owns(region.descriptor, key)) throw keyError(region, toLatin1(key));
  return key;
}

function envelopeAt(region: RegionView, state: Pick<KvSnapshot, "get">, engineKey: string): Buffer | undefined {
  const envelope = state.get(engineKey);
  region.context.hotRanges.note(region, engineKey, envelope?.length ?? 0);
  return envelope;
}

/** Undefined if the row has expired. A snapshot read also gets those whose expiry group may be live elsewhere. */
function openRow(engineKey: string, envelope: Buffer, filter: ExpiryFilter, options: RowOptions): Row | undefined {
  const value = filter.open(engineKey, envelope);
  const expired = value === undefined;
  if (expired && !(options.snapshot && filter.isInGracePeriod(envelope))) return undefined;
  return {
    key: fromLatin1(engineKey.slice(1)),
    value: value ?? valueIn(envelope),
    ttlMs: filter.ttlMs,
    ...(options.withRevisions === true && { revision: revisionOf(envelope) }),
    ...(options.snapshot && (expired || filter.ttlMs > 0) && { expired, expiryGroup: expiryGroupOf(envelope) }),
  };
}

/**
 * Reads all values from one state. Key order means that most engine blocks are decompressed only once. With `state`,
 * the caller checks the range.
 */
export function multiGet(
  region: RegionView,
  read: Read,
  sink: ReplySink,
  expiryFilter: ExpiryFilter,
  state?: KvSnapshot,
): ReadResultInit | Promise<ReadResultInit> {
  checkKeyCount(read.keys.length, LIMITS.readKeys);
  const { overlay, env } = region.context;
  const keys = read.keys.map((key) => toLatin1(state ? key : ownKey(region, key))).sort();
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
    const engineKey = DATA + key;
    const envelope = envelopeAt(region, state ?? pinned ?? overlay, engineKey);
    const row = envelope && openRow(engineKey, envelope, expiryFilter, read);
    if (row === undefined) return;
    bytes += row.value.length + key.length;
    if (read.keysOnly) row.value = EMPTY_BYTES;
    entries.push(row);
  };
  const finish = (): ReadResultInit => {
    sink.onValuesRead?.(bytes);
    region.load.read(keys.length, bytes);
    return { entries };
  };
  const rest = eachInSlices(env, keys, readOne, (workedMs) => {
    if (state === undefined) pinned ??= overlay.pin();
    sink.onSlowWork?.(workedMs);
  });
  return rest === undefined ? finish() : rest.finally(() => pinned?.close()).then(finish);
}

/** The scans of other rows than values, and what a client sees of each row. */
const OTHER_NAMESPACES: Partial<Record<ReadKind, { namespace: string; valueOf(row: Row): Buffer }>> = {
  [ReadKind.READ_SCAN_SEQUENCES]: {
    namespace: SEQUENCES,
    valueOf: ({ value }) => Buffer.from(String(decodeSequence(value))),
  },
  [ReadKind.READ_SCAN_LOCKS]: {
    namespace: LOCKS,
    valueOf({ value, ttlMs }) {
      const record = decodeLock(value);
      return asBuffer(toBytes(LockOwner, ownerOf(record, record.endsAt - ttlMs)));
    },
  },
};

/** One page of [start, end) within the region, of one moment. `namespace`: by default, that of the read's kind. */
export async function scan(
  region: RegionView,
  read: Read,
  sink: ReplySink,
  expiryFilter: ExpiryFilter,
  state?: KvSnapshot,
  namespace = OTHER_NAMESPACES[read.kind]?.namespace ?? DATA,
): Promise<ReadResultInit> {
  checkRange(read.key, read.endKey);
  const { limits, env } = region.context;
  const startMs = env.clock.monotonicMs();
  const other = OTHER_NAMESPACES[read.kind];
  const page = await scanPage(region, {
    namespace,
    start: toLatin1(read.key),
    end: toLatin1(read.endKey),
    isReverse: read.kind === ReadKind.READ_REVERSE_SCAN,
    maxRows: read.limit === 0 ? limits.scanRows : Math.min(read.limit, limits.scanRows),
    maxBytes: limits.scanBytes,
    keysOnly: read.keysOnly,
    withHidden: true,
    withRevisions: read.withRevisions,
    snapshot: read.snapshot,
    expiryFilter,
    state,
  });
  sink.onValuesRead?.(page.workBytes);
  const tookMs = env.clock.monotonicMs() - startMs;
  if (tookMs >= SLOW_PAGE_MS) sink.onSlowWork?.(tookMs);
  if (other !== undefined && !read.keysOnly) for (const row of page.rows) row.value = other.valueOf(row);
  return { entries: page.rows, more: page.more, lastKey: page.lastKey };
}

/** What a page holds at most, and of which range (Latin-1; clamped to the region's). */
export interface PageRequest extends KeyRange, RowOptions {
  /** A pinned state, whose range the caller checks. Default: the applied state. */
  readonly state?: KvSnapshot | undefined;
  /** Default: users' values. */
  readonly namespace?: string;
  readonly isReverse: boolean;
  readonly maxRows: number;
  readonly maxBytes: number;
  readonly keysOnly: boolean;
  /** Rows under a range tombstone count against the page, which may then be empty. */
  readonly withHidden?: boolean;
  /** Default: by the applied timestamp. */
  readonly expiryFilter?: ExpiryFilter;
}

interface Page {
  readonly rows: Row[];
  readonly more: boolean;
  /** If the page has `more` and ends at an expired or hidden row: that row's key. */
  readonly lastKey?: Buffer | undefined;
  readonly workBytes: number;
}

/**
 * Reads a page as applied here at the moment of the call; yields while it is long. It must open its iterator before the
 * first await, while the caller's checks and revision still hold. Throws KEY_NOT_IN_REGION, CORRUPTION.
 */
export async function scanPage(region: RegionView, request: PageRequest): Promise<Page> {
  const { namespace = DATA, withHidden = false, expiryFilter = new ExpiryFilter(region.time) } = request;
  const { start, end } = request.state ? request : clampToRegion(region, request);
  const range = { ...namespaceRange(namespace, start, end), reverse: request.isReverse, withHidden };
  const iterator = (request.state ?? region.context.overlay).iterate(range);
  region.context.kv.reclaimer?.noteScan(range);
  const { clock, scheduler } = region.context.env;
  const maybeYield = createYielder(clock, scheduler);
  const rows: Page["rows"] = [];
  /** The row examined last, if it had expired or a range tombstone hid it. */
  let expired: string | undefined;
  // Rows that are marked as expired do not count for `maxRows`, or a small limit would take many pages to pass them.
  let [liveRows, bytes, workBytes, foundBytes] = [0, 0, 0, 0];
  try {
    for (;;) {
      const wanted = expired === undefined ? request.maxRows - liveRows + 1 : SLICE_ROWS;
      const slice = await iterator.next(Math.min(wanted, SLICE_ROWS));
      if (slice.length === 0) return { rows, workBytes, more: false };
      for (const { key, value, isHidden } of slice) {
        if (liveRows >= request.maxRows || (bytes >= request.maxBytes && bytes > 0))
          return {
            rows,
            workBytes,
            more: true,
            lastKey: expired === undefined ? undefined : fromLatin1(expired.slice(1)),
          };
        const row = isHidden === true ? undefined : openRow(key, value, expiryFilter, request);
        expired = row === undefined || row.expired === true ? key : undefined;
        if (row === undefined) {
          bytes += Math.max(EXPIRED_ROW_BYTES, key.length + value.length);
          continue;
        }
        const user = row.value;
        if (request.keysOnly) row.value = EMPTY_BYTES;
        rows.push(row);
        const isSmall = user.length <= SMALL_VALUE.bytes;
        const rowBytes = key.length + Math.floor(user.length * (isSmall && request.keysOnly ? SMALL_VALUE.ofPage : 1));
        if (expired === undefined) liveRows++;
        bytes += expired === undefined ? rowBytes : Math.max(EXPIRED_ROW_BYTES, rowBytes);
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
  const { start, end } = intersection(range, region.descriptor);
  if (end !== "" && start >= end) throw keyError(region, range.start);
  return { start, end };
}
