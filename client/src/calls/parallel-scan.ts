/**
 * Reads a whole range, several regions at a time. Routes only choose the split points: each page reports what is left of its part, so a stale route
 * costs time but never skips a key.
 *
 * Invariant: the pages that were read, the parts in progress and the parts that wait cover the range, and no two overlap.
 */
import { RheaError } from "@rhea/common";
import { coversRange } from "../routing/route.js";
import type { CallContext } from "./call-context.js";

/** A store works on this many scans of one user at a time; more would make that user's other calls wait behind them. */
const PARALLEL_PAGES = 8;
/** Routes per lookup, once a scan has turned out to be long. */
const ROUTES_AHEAD = 256;

/** Latin-1; an empty end is the end of the keyspace. */
interface Range {
  readonly start: string;
  readonly end: string;
}

/** Reads the first page of a part, in rising order. `rest`: what is left of that part. */
type ReadPage<T> = (
  part: Range,
  signal: AbortSignal,
) => Promise<{ readonly entries: readonly T[]; readonly rest: Range | undefined }>;

/** All entries of the range, in rising order. Rejects with the first failure, and cancels the other pages then. */
export async function scanInParallel<T>(
  ctx: CallContext,
  range: Range,
  readPage: ReadPage<T>,
  signal: AbortSignal | undefined,
): Promise<T[]> {
  const controller = new AbortController();
  const onAbort = (): void => controller.abort(signal?.reason);
  if (signal?.aborted === true) onAbort();
  signal?.addEventListener("abort", onAbort);
  try {
    const pages = await readPages(ctx, range, readPage, controller.signal);
    const all: T[] = [];
    for (const { entries } of pages.sort((a, b) => (a.start < b.start ? -1 : 1)))
      for (const entry of entries) all.push(entry);
    return all;
  } catch (error) {
    controller.abort(error);
    throw error;
  } finally {
    signal?.removeEventListener("abort", onAbort);
  }
}

/** The pages of the range, in no order. */
function readPages<T>(ctx: CallContext, range: Range, readPage: ReadPage<T>, signal: AbortSignal) {
  const { router, sender } = ctx;
  const pages: { readonly start: string; readonly entries: readonly T[] }[] = [];
  const waiting = [range];
  let inFlight = 0;
  /** Leaves what lies beyond the first region waiting. */
  const firstRegionOf = (part: Range): Range => {
    const route = router.get(part.start);
    // The page's own lookup joins this one, and is what retries and reports a failure.
    if (route === undefined && part !== range) router.lookup(part.start, ROUTES_AHEAD).catch(() => undefined);
    if (route === undefined || coversRange(route, part.start, part.end)) return part;
    waiting.push({ start: route.end, end: part.end });
    return { start: part.start, end: route.end };
  };
  return new Promise<typeof pages>((resolve, reject) => {
    const read = async (part: Range): Promise<void> => {
      inFlight++;
      const { entries, rest } = await readPage(part, signal);
      inFlight--;
      pages.push({ start: part.start, entries });
      if (rest !== undefined) waiting.push(rest);
      fill();
    };
    const fill = (): void => {
      // Near `maxOutstanding` the scan loses parallelism, but always has one page in flight.
      while (inFlight === 0 || (inFlight < PARALLEL_PAGES && sender.capacity > 0)) {
        const part = waiting.pop();
        if (part === undefined) break;
        read(firstRegionOf(part)).catch((error: unknown) => reject(RheaError.from(error)));
      }
      if (inFlight === 0) resolve(pages);
    };
    fill();
  });
}
