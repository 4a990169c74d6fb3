/**
 * `scanPage`: a scan in pages that needs no state in the client. For the first page, the stores pin an engine snapshot
 * of each region, all of one instant. The cursor names those pins, and each later page renews their leases. They are
 * released after the last page, or expire if the reader stops early. A short scan within a region needs no pin.
 */
import { RheaError, fromLatin1, toLatin1 } from "@rhea/common";
import { PACKED_ROWS, RangeDigest } from "@rhea/proto";
import type { CallContext } from "../calls/call-context.js";
import type { PageRows } from "../calls/page-rows.js";
import { planScan, type Entry, type KeyEntry, type KeysOnly, type ScanPlan } from "../calls/scan-options.js";
import { MAX_BUF_SIZE, readCurrentPage, readPageAt, restAfter, type Page } from "../calls/scan-pages.js";
import type { Range } from "../keys.js";
import { integerOption } from "../option-range.js";
import { wantsOneInstant } from "../read-mode.js";
import { encodeRangeToken, rangeUpTo, summarize } from "../transactions/range-check.js";
import { encodePosition } from "../watch/position.js";
import { decodeCursor, encodeCursor, type Cursor, type PagedScan } from "./cursor.js";
import { positionOf, takeCut } from "./cut.js";
import { ExpiryGroups } from "./expiry-groups.js";
import { ignoreTransient, type Part } from "./parts.js";
import { releasePins, renewPins } from "./pins.js";
import { ReadCall } from "./read-call.js";
import { startRecording, type SnapshotScanOptions } from "./snapshot.js";

const DEFAULT_LIMIT = 1_000;
const PAGE_BYTES = 4 << 20;
/** The rows to read before pinning, in case they are all. A longer scan reads them twice. */
const UNPINNED_ROWS = 256;
/** How long a last page can be asked for again, in case it was lost on its way to the reader. */
const RELEASE_DELAY_MS = 5_000;

/** With a cursor, the range, `reverse`, `consistent`, `forWatch` and `forTransaction` must be absent or unchanged. */
export interface ScanPageOptions extends SnapshotScanOptions {
  /** Entries at most: 1 to 10,000, default 1,000. A page also ends once it has 4 MiB. */
  readonly limit?: number | undefined;
  /**
   * How many entries the caller still wants, with those of this page; default all. The page that reaches that number
   * is the last, so the stores need not hold the instant for a reader who will not return.
   */
  readonly remaining?: number | undefined;
  /** Default true. False: any replica answers, also without a quorum, and the pages are not `consistent`. */
  readonly readOnlySafe?: boolean | undefined;
  /** From the page before, which any client of the same user may have read. */
  readonly cursor?: string | undefined;
  /** Default false. True: from the end to the start. */
  readonly reverse?: boolean | undefined;
  /** Default true: all pages show one instant, and must follow within 60 s of each other. False: the current state. */
  readonly consistent?: boolean | undefined;
  /** Default false. True: each page has a `position`. */
  readonly forWatch?: boolean | undefined;
  /** Default false. True, with `forWatch` on the first page: that watch can ask for `previous` values. */
  readonly previous?: boolean | undefined;
  /** Default false. True: each page has a `rangeToken`, and each entry its `version`. */
  readonly forTransaction?: boolean | undefined;
}

/** The result of `scanPage`. */
export interface ScanPage<E = Entry> {
  readonly entries: E[];
  /** Absent on the last page. */
  readonly cursor?: string;
  /** With `forWatch`: a watch with this `from` reports exactly the changes after the pages. */
  readonly position?: string;
  /**
   * With `forTransaction`: for `atomic().checkRange`. It covers this page and those before it, and so on the last page
   * the whole range.
   */
  readonly rangeToken?: string;
}

/** The client's call for paging across processes. */
export interface ScanPageCalls {
  /** Without values. */
  scanPage(options: ScanPageOptions & KeysOnly): Promise<ScanPage<KeyEntry>>;
  /** Reads one page. Rejects with SNAPSHOT_EXPIRED if the cursor's instant is gone. */
  scanPage(options?: ScanPageOptions): Promise<ScanPage>;
}

interface PagePlan extends ScanPlan {
  readonly remaining: number;
  readonly isPacked: boolean;
}

/** `hasMore`: the range has rows after these. */
function pageOf(
  ctx: CallContext,
  plan: PagePlan,
  scan: PagedScan,
  parts: readonly PageRows[],
  hasMore: boolean,
): ScanPage {
  const { clusterId } = ctx.cluster;
  const entries: Entry[] = [];
  if (!plan.isPacked || scan.summary !== null) for (const rows of parts) rows.entries(entries);
  const summary = scan.summary && summarize(entries, scan.summary);
  const last = hasMore ? parts.at(-1)?.lastKey : undefined;
  const wantsMore = parts.reduce((sum, { length }) => sum + length, 0) < plan.remaining;
  return {
    ...(plan.isPacked ? { entries: [], [PACKED_ROWS]: parts.map(({ bytes }) => bytes) } : { entries }),
    ...(scan.forWatch && { position: encodePosition(positionOf(scan.parts), clusterId) }),
    ...(summary && { rangeToken: encodeRangeToken(clusterId, rangeUpTo(scan, scan.reverse, last), summary) }),
    ...(last && wantsMore && { cursor: encodeCursor({ ...scan, summary, clusterId, lastKey: toLatin1(last) }) }),
  };
}

/** One more row than `rows` tells whether another page follows. */
function requestOf(plan: PagePlan, scan: PagedScan, range: Range, rows: number): ScanPlan {
  const withVersions = plan.withVersions || scan.summary !== null;
  return { ...plan, start: range.start, end: range.end, withVersions, isReverse: scan.reverse, limit: rows + 1 };
}

/** The scan's only page, if one read returns all that the caller wants. One read is always of one instant. */
async function readSinglePage(call: ReadCall, plan: PagePlan, scan: PagedScan): Promise<ScanPage | undefined> {
  const read = await readCurrentPage(call, requestOf(plan, scan, scan, Math.min(plan.limit, UNPINNED_ROWS)), true);
  const visible = read.rows.visibleTo(new ExpiryGroups());
  const rows = visible.take(plan.limit, PAGE_BYTES);
  const hasMore = rows.length < visible.length;
  const isComplete = hasMore ? rows.length === plan.remaining : read.rest === undefined;
  return isComplete ? pageOf(call.ctx, plan, scan, [rows], hasMore) : undefined;
}

async function readPage(call: ReadCall, plan: PagePlan, scan: PagedScan, from: Range | undefined): Promise<ScanPage> {
  const { parts } = scan;
  const [taken, groups] = [new Array<PageRows>(), new ExpiryGroups()];
  let [rowsLeft, bytesLeft] = [plan.limit, PAGE_BYTES];
  for (let range = from; range !== undefined;) {
    const request = requestOf(plan, scan, range, rowsLeft);
    const read: Page = await (parts.length > 0
      ? readPageAt(call, parts, request)
      : readCurrentPage(call, request, false));
    const visible = read.rows.visibleTo(groups);
    const rows = visible.take(rowsLeft, bytesLeft);
    if (rows.length > 0) taken.push(rows);
    if (rows.length < visible.length) return pageOf(call.ctx, plan, scan, taken, true);
    [rowsLeft, bytesLeft, range] = [rowsLeft - rows.length, bytesLeft - rows.bytes.length, read.rest];
  }
  return pageOf(call.ctx, plan, scan, taken, false);
}

async function firstPage(call: ReadCall, plan: PagePlan, options: ScanPageOptions): Promise<ScanPage> {
  const { forWatch = false, reverse = false } = options;
  const consistent = wantsOneInstant(options, plan.mode);
  if (forWatch && !consistent) throw new RheaError("INVALID_ARGUMENT", "option forWatch needs consistent pages");
  const range = { start: plan.start, end: plan.end };
  const summary = options.forTransaction === true ? new RangeDigest().summary() : null;
  const scan = { ...range, parts: [], reverse, forWatch, summary };
  await startRecording(call, range, options);
  // A watch's position comes from the cut.
  const only = consistent && !forWatch ? await readSinglePage(call, plan, scan) : undefined;
  if (only !== undefined) return only;
  const parts = consistent ? await takeCut(call, range, true) : [];
  let page: ScanPage | undefined;
  try {
    page = await readPage(call, plan, { ...scan, parts }, range);
    return page;
  } finally {
    if (page?.cursor === undefined) void releasePins(call.ctx, parts);
  }
}

function requireSameScan(cursor: Cursor, plan: ScanPlan, options: ScanPageOptions): void {
  const hasRange = (options.prefix ?? options.start ?? options.end) !== undefined;
  const fixed = { ...cursor, consistent: cursor.parts.length > 0, forTransaction: cursor.summary !== null };
  const changed =
    hasRange && (plan.start !== cursor.start || plan.end !== cursor.end)
      ? "the range"
      : (["reverse", "consistent", "forWatch", "forTransaction"] as const).find(
          (name) => options[name] === !fixed[name],
        );
  if (plan.mode.stale && fixed.consistent)
    throw new RheaError("INVALID_ARGUMENT", "option cursor: it is of consistent pages, which cannot be read stale");
  if (changed !== undefined)
    throw new RheaError("INVALID_ARGUMENT", `option cursor: ${changed} must be as for the first page, or left out`);
}

async function nextPage(call: ReadCall, plan: PagePlan, options: ScanPageOptions): Promise<ScanPage> {
  const { ctx } = call;
  const cursor = decodeCursor(options.cursor);
  requireSameScan(cursor, plan, options);
  // This client may never have heard of the stores that hold the pins.
  for (const { start, stamp } of cursor.parts)
    if (ctx.router.addressOf(stamp.storeId) === undefined) await ctx.router.lookup(start).catch(ignoreTransient);
  if (cursor.parts.length > 0 && ![0, cursor.clusterId].includes(ctx.cluster.clusterId))
    throw new RheaError("SNAPSHOT_EXPIRED", "option cursor: it is of another cluster: start with the first page");
  void renewPins(ctx, cursor.parts, ctx.options.timeoutMs);
  const whole = { ...plan, start: cursor.start, end: cursor.end, isReverse: cursor.reverse };
  const page = await readPage(call, plan, cursor, restAfter(whole, whole, fromLatin1(cursor.lastKey))).catch(
    explainExpiry,
  );
  if (page.cursor === undefined && cursor.parts.length > 0) releaseSoon(ctx, cursor.parts);
  return page;
}

function explainExpiry(cause: unknown): never {
  if (RheaError.from(cause).code !== "SNAPSHOT_EXPIRED") throw cause;
  const why = "it was unused for a minute, its last page has been read, too many are open, or a store has stopped";
  throw new RheaError("SNAPSHOT_EXPIRED", `the cursor has expired: ${why}: start with the first page`, { cause });
}

function releaseSoon(ctx: CallContext, parts: readonly Part[]): void {
  const timer = ctx.scheduler.setTimer(RELEASE_DELAY_MS, () => void held.close());
  const held = {
    close(): Promise<void> {
      timer.cancel();
      ctx.openSnapshots.delete(held);
      return releasePins(ctx, parts);
    },
  };
  ctx.openSnapshots.add(held);
}

export function createScanPageCalls(ctx: CallContext): ScanPageCalls {
  return {
    scanPage: (options = {}) =>
      ReadCall.run(ctx, "scan", options, (call) => {
        const limit = integerOption(options.limit, "limit", DEFAULT_LIMIT, 1, MAX_BUF_SIZE);
        const remaining = integerOption(options.remaining, "remaining", Infinity, 1, Number.MAX_SAFE_INTEGER);
        const plan = {
          ...planScan(ctx, { ...options, limit: Math.min(limit, remaining) }, false),
          remaining,
          isPacked: PACKED_ROWS in options,
        };
        ctx.sender.requireCapacity(1);
        return (options.cursor === undefined ? firstPage : nextPage)(call, plan, options);
      }),
  };
}
