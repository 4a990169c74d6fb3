/** Scans: paged over regions, each page linearizable, no snapshot over pages. */
import { RheaError } from "@rhea/common";
import { ReadKind, type KvResult, type ReadInit } from "@rhea/proto";
import { detach, encodeRange, keyAfter, lastKeyBelow, copyBytes, type KeyRange } from "../keys.js";
import { integerOption } from "../option-range.js";
import { timeoutOf, type ReadOptions } from "../options.js";
import { readModeOf, type ReadMode } from "../read-mode.js";
import type { Route } from "../routing/route.js";
import { Operation } from "../sending/operation.js";
import { readResult, type CallContext } from "./call-context.js";
import { scanInParallel } from "./parallel-scan.js";

/** A key with its value. */
export interface Entry {
  readonly key: Buffer;
  /** Empty where the scan asked for keys only. */
  readonly value: Buffer;
  /** The ms until it expires; absent if it never does. */
  readonly ttlMs?: number;
}

/** What to scan; by default all keys. */
export interface ScanOptions extends KeyRange, ReadOptions {
  /** Entries at most; default all. With a limit, regions are read one after the other, and no more than it needs. */
  readonly limit?: number | undefined;
  /** Default true. False: keys only, values come empty. */
  readonly returnValue?: boolean | undefined;
}

/** What to iterate over. `timeoutMs` is the time for one page. */
export interface IteratorOptions extends ScanOptions {
  /** Entries per page, default 256, at most 10,000. While the caller works on a page the next one is prefetched. */
  readonly bufSize?: number | undefined;
  /** Default false. True: from the end to the start. */
  readonly reverse?: boolean | undefined;
}

/** The scanning calls of the client. */
export interface ScanCalls {
  /** All entries of a range in key order; without a limit, up to 8 regions are read at a time. For ranges that do not fit in memory use {@link ScanCalls.iterator}. */
  scan(options?: ScanOptions): Promise<Entry[]>;
  /** The same range, greatest key first. */
  reverseScan(options?: ScanOptions): Promise<Entry[]>;
  /** The same range lazily. */
  iterator(options?: IteratorOptions): AsyncGenerator<Entry, void, undefined>;
}

const DEFAULT_BUF_SIZE = 256;
const MAX_BUF_SIZE = 10_000;

interface Range {
  /** Latin-1, as in {@link Route}. */
  readonly start: string;
  readonly end: string;
}

interface PageRequest extends Range {
  readonly isReverse: boolean;
  /** 0: the store's own limit. */
  readonly limit: number;
  readonly isKeysOnly: boolean;
  readonly mode: ReadMode;
  /** Monotonic start of the call, if one timeout covers all pages. */
  readonly sinceMs?: number;
}

interface Page {
  readonly entries: Entry[];
  /** What is left to scan; absent at the end. */
  readonly rest: Range | undefined;
}

/** The page's part of the region that the current attempt goes to. */
function readFor(operation: Operation, route: Route): ReadInit {
  const request = operation.context as PageRequest;
  const start = request.start > route.start ? request.start : route.start;
  const isEndInside = request.end !== "" && (route.end === "" || request.end <= route.end);
  return {
    kind: request.isReverse ? ReadKind.READ_REVERSE_SCAN : ReadKind.READ_SCAN,
    key: Buffer.from(start, "latin1"),
    endKey: Buffer.from(isEndInside ? request.end : route.end, "latin1"),
    limit: request.limit,
    keysOnly: request.isKeysOnly,
    stale: request.mode.stale,
    maxStalenessMs: request.mode.maxStalenessMs,
  };
}

function restAfter(request: PageRequest, route: Route, last: Buffer | undefined): Range | undefined {
  const { start, end, isReverse } = request;
  if (last !== undefined) {
    const key = last.toString("latin1");
    if (isReverse) return key > start ? { start, end: key } : undefined;
    const next = keyAfter(key);
    return next !== undefined && (end === "" || next < end) ? { start: next, end } : undefined;
  }
  if (isReverse) return route.start > start ? { start, end: route.start } : undefined;
  return route.end !== "" && (end === "" || route.end < end) ? { start: route.end, end } : undefined;
}

function decodePage(result: KvResult, operation: Operation): Page {
  const read = readResult(result);
  const request = operation.context as PageRequest;
  const entries = read.entries.map(({ key, value, ttlMs }): Entry =>
    ttlMs === 0 ? { key: detach(key), value: detach(value) } : { key: detach(key), value: detach(value), ttlMs },
  );
  const { route } = operation;
  if (route === undefined) throw new RheaError("INTERNAL", "a scan page was answered without a region");
  // A page may end among expired keys, and even have nothing else.
  const lastExpired = read.lastKey === null ? undefined : detach(read.lastKey);
  const last = read.more ? (lastExpired ?? entries[entries.length - 1]?.key) : undefined;
  if (read.more && last === undefined) {
    throw new RheaError("INTERNAL", `region ${route.regionId}: an empty scan page says that there is more`);
  }
  return { entries, rest: restAfter(request, route, last) };
}

function fetchPage(
  ctx: CallContext,
  request: PageRequest,
  timeoutMs: number,
  signal: AbortSignal | undefined,
): Promise<Page> {
  return new Promise((resolve, reject) => {
    const operation = new Operation({
      name: request.isReverse ? "reverseScan" : "scan",
      routeKey: request.isReverse ? lastKeyBelow(request.end) : request.start,
      readFor,
      isStale: request.mode.isStale,
      prefers: request.mode.prefers,
      context: request,
      decode: decodePage,
      resolve,
      reject,
    });
    ctx.sender.submit(operation, timeoutMs, signal ?? undefined, request.sinceMs);
  });
}

function firstRequest(ctx: CallContext, options: IteratorOptions | undefined, isReverse: boolean): PageRequest {
  return {
    ...encodeRange(options ?? {}),
    isReverse,
    limit: 0,
    isKeysOnly: options?.returnValue === false,
    mode: readModeOf(options, ctx.options.readFrom),
  };
}

async function scanAll(ctx: CallContext, options: ScanOptions | undefined, isReverse: boolean): Promise<Entry[]> {
  const limit = integerOption(options?.limit, "limit", Infinity, 1, Number.MAX_SAFE_INTEGER);
  const sinceMs = ctx.clock.monotonicMs();
  let request: PageRequest = { ...firstRequest(ctx, options, isReverse), sinceMs };
  const deadlineMs = sinceMs + timeoutOf(options, ctx.options.timeoutMs);
  const remainingMs = (): number => Math.max(1, deadlineMs - ctx.clock.monotonicMs());
  if (limit === Infinity) {
    // Always forwards: a lookup brings the routes that follow a key, not those before it.
    const readPage = (part: Range, signal: AbortSignal): Promise<Page> =>
      fetchPage(ctx, { ...request, ...part, isReverse: false }, remainingMs(), signal);
    const entries = await scanInParallel(ctx, { start: request.start, end: request.end }, readPage, options?.signal);
    return isReverse ? entries.reverse() : entries;
  }
  const pages: Entry[][] = [];
  let count = 0;
  for (;;) {
    const left = limit - count;
    const page = await fetchPage(
      ctx,
      { ...request, limit: left > MAX_BUF_SIZE ? 0 : left },
      remainingMs(),
      options?.signal,
    );
    pages.push(page.entries);
    count += page.entries.length;
    if (page.rest === undefined || count >= limit) return pages.flat();
    request = { ...request, ...page.rest };
  }
}

async function* iterate(
  ctx: CallContext,
  options: IteratorOptions | undefined,
): AsyncGenerator<Entry, void, undefined> {
  const bufSize = integerOption(options?.bufSize, "bufSize", DEFAULT_BUF_SIZE, 1, MAX_BUF_SIZE);
  let left = integerOption(options?.limit, "limit", Infinity, 1, Number.MAX_SAFE_INTEGER);
  const timeoutMs = timeoutOf(options, ctx.options.timeoutMs);
  let request = firstRequest(ctx, options, options?.reverse === true);
  const fetch = (): Promise<Page> =>
    fetchPage(ctx, { ...request, limit: Math.min(left, bufSize) }, timeoutMs, options?.signal);
  let next: Promise<Page> | undefined = fetch();
  while (next !== undefined) {
    const page: Page = await next;
    left -= page.entries.length;
    next = undefined;
    if (page.rest !== undefined && left > 0) {
      request = { ...request, ...page.rest };
      next = fetch();
      next.catch(() => undefined); // seen by the await above, or by nobody if the caller stops here
    }
    yield* page.entries;
  }
}

export function createScanCalls(ctx: CallContext): ScanCalls {
  return {
    scan: (options) => scanAll(ctx, options, false),
    reverseScan: (options) => scanAll(ctx, options, true),
    // The generator starts lazily, so copy the caller's buffers now.
    iterator: (options) =>
      iterate(ctx, {
        ...options,
        prefix: copyBytes(options?.prefix),
        start: copyBytes(options?.start),
        end: copyBytes(options?.end),
      }),
  };
}
