/** Fetches one linearizable page of changes from every region of a watch, to establish its start position. */
import { WATCH_LIMITS } from "@rhea/proto";
import type { CallContext } from "../calls/call-context.js";
import { markBeforeChanges, type Page, type PageRequests, type PageRequest } from "./page-requests.js";
import type { Part } from "./position.js";

/** The minimum page size, however many regions there are. */
const MIN_PAGE_BYTES = 16 << 10;
/** Approximate limit on a watch's queued pages. Each region's page holds at least one change. */
const BUFFER_BYTES = 8 << 20;

/** The size of the later pages of a watch. */
export function pageBytesFor(regions: number): number {
  return Math.floor(Math.min(Math.max(BUFFER_BYTES / regions, MIN_PAGE_BYTES), WATCH_LIMITS.pageBytes));
}

/**
 * Returns a page from each region in key order, and the position at which they start, or the oldest available one after
 * a compaction. The requests also make the regions record their changes, which is all that a snapshot with `forWatch`
 * calls it for. Without `keepsChanges`, each page ends before its first change.
 */
export async function fetchFirstPages(
  ctx: CallContext,
  requests: PageRequests,
  ranges: readonly PageRequest[],
  timeoutMs: number,
  keepsChanges = false,
): Promise<{ readonly pages: readonly Page[]; readonly position: Part[] }> {
  const deadlineMs = ctx.clock.monotonicMs() + timeoutMs;
  const responses: { readonly page: Page; readonly part: Part }[] = [];
  const fetchPage = async (request: PageRequest): Promise<void> => {
    const leftMs = Math.max(1, deadlineMs - ctx.clock.monotonicMs());
    const page = await requests.fetchPage(request, { timeoutMs: leftMs, waitMs: 0, maxBytes: MIN_PAGE_BYTES });
    if (!("changes" in page)) {
      await Promise.all(page.map(fetchPage));
      return;
    }
    const from = page.oldest ?? request.from ?? page.next;
    const isWhole = keepsChanges || page.changes.length === 0;
    responses.push({
      page: isWhole ? page : { ...page, changes: [], next: markBeforeChanges(from, page), more: true },
      part: { ...request, from },
    });
  };
  await Promise.all(ranges.map(fetchPage));
  responses.sort((a, b) => (a.page.start < b.page.start ? -1 : 1));
  return { pages: responses.map(({ page }) => page), position: responses.map(({ part }) => part) };
}
