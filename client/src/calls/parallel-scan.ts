/**
 * Reads a whole range, several regions at a time. The routes only say where to cut it: each page tells what is left of its part, so a route that is
 * out of date costs time and never a key.
 *
 * Invariant: the pages that were read, the parts under way and the parts that wait cover the range, and no two overlap.
 */
import { RheaError } from "@rhea/common";
import { coversRange } from "../routing/route.js";
import type { Kit } from "./call-context.js";

/** A store works on so many scans of one user at a time; more would make that user's other calls wait behind them. */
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

/** All entries of the range, in rising order. Rejects with the first failure, and gives up the other pages then. */
export async function scanInParallel<T>(
  kit: Kit,
  range: Range,
  readPage: ReadPage<T>,
  signal: AbortSignal | undefined,
): Promise<T[]> {
  const giveUp = new AbortController();
  const onAbort = (): void => giveUp.abort(signal?.reason);
  if (signal?.aborted === true) onAbort();
  signal?.addEventListener("abort", onAbort);
  try {
    const pages = await readPages(kit, range, readPage, giveUp.signal);
    const all: T[] = [];
    for (const { entries } of pages.sort((a, b) => (a.start < b.start ? -1 : 1)))
      for (const entry of entries) all.push(entry);
    return all;
  } catch (error) {
    giveUp.abort(error);
    throw error;
  } finally {
    signal?.removeEventListener("abort", onAbort);
  }
}

/** The pages of the range, in no order. */
function readPages<T>(kit: Kit, range: Range, readPage: ReadPage<T>, signal: AbortSignal) {
  const { router, sender } = kit;
  const pages: { readonly start: string; readonly entries: readonly T[] }[] = [];
  const waiting = [range];
  let underWay = 0;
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
      underWay++;
      const { entries, rest } = await readPage(part, signal);
      underWay--;
      pages.push({ start: part.start, entries });
      if (rest !== undefined) waiting.push(rest);
      fill();
    };
    const fill = (): void => {
      // A client that is short of room scans more slowly, but it scans.
      while (underWay === 0 || (underWay < PARALLEL_PAGES && sender.room > 0)) {
        const part = waiting.pop();
        if (part === undefined) break;
        read(firstRegionOf(part)).catch((error: unknown) => reject(RheaError.from(error)));
      }
      if (underWay === 0) resolve(pages);
    };
    fill();
  });
}
