/**
 * Reads a range page by page, from the regions' current state or from a cut: one pinned engine snapshot per region, all
 * of the same instant. A page never crosses a region's boundary. It returns the rest of the scan as a key range, so
 * splits and merges between pages neither skip nor repeat a key. A page may be empty although more follow.
 */
import { RheaError, fromLatin1, toLatin1, intersection } from "@rhea/common";
import { ReadKind, SnapshotStep, lastKeyBelow, type ReadInit } from "@rhea/proto";
import { keyAfter, type Range } from "../keys.js";
import { integerOption } from "../option-range.js";
import { partAt, partOf, sendTo, type Part } from "../snapshots/parts.js";
import { readPinned } from "../snapshots/pins.js";
import type { ReadCall, Response } from "../snapshots/read-call.js";
import type { CallContext } from "./call-context.js";
import { PageRows } from "./page-rows.js";
import { scanInParallel } from "./parallel-scan.js";
import type { Entry, ScanPlan } from "./scan-options.js";

const DEFAULT_BUF_SIZE = 256;
export const MAX_BUF_SIZE = 10_000;

export interface Page {
  /** They can exceed the limit, for which stores do not count the expired members of expiry groups. */
  readonly rows: PageRows;
  /** What is left to scan; absent at the end. */
  readonly rest: Range | undefined;
}

export interface StampedPage extends Page {
  /** Whether its region has more. */
  readonly isTruncated: boolean;
  /** The keys that it covers, with the region's state (stamp) for later validation; undefined without a stamp. */
  readonly part: Part | undefined;
}

/** Reads the first page of a scan. */
export type ReadPage = (request: ScanPlan) => Promise<Page>;

const firstKeyOf = ({ isReverse, start, end }: ScanPlan): string => (isReverse ? lastKeyBelow(end) : start);

function readOf(request: ScanPlan, bounds: Range, snapshot: ReadInit["snapshot"]): ReadInit {
  const { start, end } = intersection(request, bounds);
  return {
    kind: request.isReverse ? ReadKind.READ_REVERSE_SCAN : ReadKind.READ_SCAN,
    packed: true,
    key: fromLatin1(start),
    endKey: fromLatin1(end),
    // 0: the store's own limit.
    limit: request.limit > MAX_BUF_SIZE ? 0 : request.limit,
    keysOnly: request.isKeysOnly,
    withRevisions: request.withVersions,
    stale: request.mode.stale,
    maxStalenessMs: request.mode.maxStalenessMs,
    snapshot,
  };
}

/** What is left of a scan after the key `last`, or without one, after `bounds`. */
export function restAfter(request: ScanPlan, bounds: Range, last: Uint8Array | undefined): Range | undefined {
  const { start, end, isReverse } = request;
  if (last !== undefined) {
    const key = toLatin1(last);
    if (isReverse) return key > start ? { start, end: key } : undefined;
    const next = keyAfter(key);
    return next !== undefined && (end === "" || next < end) ? { start: next, end } : undefined;
  }
  if (isReverse) return bounds.start > start ? { start, end: bounds.start } : undefined;
  return bounds.end !== "" && (end === "" || bounds.end < end) ? { start: bounds.end, end } : undefined;
}

function pageOf(request: ScanPlan, bounds: Range, response: Response): StampedPage {
  const { more, lastKey } = response.result;
  const rows = PageRows.of(response.result);
  // A page may end among expired keys, and even have nothing else.
  const last = more ? (lastKey ?? rows.lastKey) : undefined;
  if (more && last === undefined)
    throw new RheaError("INTERNAL", `region ${response.route.regionId}: an empty scan page says that there is more`);
  const rest = restAfter(request, bounds, last);
  const { start, end, isReverse } = request;
  const covered = isReverse ? { start: rest?.end ?? start, end } : { start, end: rest?.start ?? end };
  return { rows, rest, isTruncated: more, part: partOf(response, intersection(covered, bounds)) };
}

/** Reads a page as its region is now. It ends within `bounds`. */
export async function readCurrentPage(
  call: ReadCall,
  request: ScanPlan,
  withStamp: boolean,
  bounds: Range = request,
): Promise<StampedPage> {
  const snapshot = withStamp ? { step: SnapshotStep.SNAPSHOT_READ } : undefined;
  const response = await call.send({
    routeKey: firstKeyOf(request),
    readFor: (_, route) => readOf(request, intersection(route, bounds), snapshot),
    isStale: request.mode.isStale,
    prefers: request.mode.prefers,
  });
  return pageOf(request, intersection(response.route, bounds), response);
}

/** Reads a page from the pins of a cut that covers its first key. Throws SNAPSHOT_EXPIRED. */
export function readPageAt(call: ReadCall, cut: readonly Part[], request: ScanPlan): Promise<Page> {
  const part = partAt(cut, firstKeyOf(request));
  return readPinned(call, part, {
    pinned: async (snapshot) => pageOf(request, part, await sendTo(call, part, readOf(request, part, snapshot))),
    current: () => readCurrentPage(call, request, true, part).then((page) => [page, [page.part]]),
  });
}

/** Waits until the request for the next page has left, so that the store reads that one meanwhile. */
function unpackSoon({ scheduler }: CallContext, rows: PageRows): Promise<Entry[]> {
  const sent = new Promise<void>((resolve) => scheduler.nextTurn(() => scheduler.nextTurn(resolve)));
  const entries = sent.then(() => rows.entries());
  entries.catch(() => undefined); // a scan that fails awaits none
  return entries;
}

/** All rows of a scan. Without a limit, several regions are read at a time. */
export async function collectPages(ctx: CallContext, plan: ScanPlan, readPage: ReadPage): Promise<Entry[]> {
  const all: Entry[] = [];
  if (plan.limit !== Infinity) {
    for (let range: Range | undefined = plan; range !== undefined && all.length < plan.limit;) {
      const page: Page = await readPage({ ...plan, ...range, limit: plan.limit - all.length });
      page.rows.take(plan.limit - all.length).entries(all);
      range = page.rest;
    }
    return all;
  }
  const pages: { readonly start: string; readonly entries: Entry[] | Promise<Entry[]> }[] = [];
  await scanInParallel(ctx, [plan], async ({ start, end }) => {
    // Always forwards: a lookup brings the routes that follow a key, not those before it.
    const { rows, rest } = await readPage({ ...plan, start, end, isReverse: false });
    pages.push({ start, entries: rest === undefined ? rows.entries() : unpackSoon(ctx, rows) });
    return rest;
  });
  pages.sort((a, b) => (a.start < b.start ? -1 : 1));
  for (const { entries } of pages) for (const entry of await entries) all.push(entry);
  return plan.isReverse ? all.reverse() : all;
}

/** Yields the pages of a scan, and prefetches one. */
export async function* iteratePages(
  plan: ScanPlan,
  bufSize: number | undefined,
  readPage: ReadPage,
): AsyncGenerator<PageRows, void, undefined> {
  const pageRows = integerOption(bufSize, "bufSize", DEFAULT_BUF_SIZE, 1, MAX_BUF_SIZE);
  let left = plan.limit;
  const fetch = (range: Range): Promise<Page> => readPage({ ...plan, ...range, limit: Math.min(left, pageRows) });
  let next: Promise<Page> | undefined = fetch(plan);
  while (next !== undefined) {
    const page: Page = await next;
    const rows = page.rows.take(left);
    left -= rows.length;
    next = page.rest !== undefined && left > 0 ? fetch(page.rest) : undefined;
    next?.catch(() => undefined); // seen by the await above, or by nobody if the caller stops here
    yield rows;
  }
}
