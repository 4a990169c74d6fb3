/**
 * Scans a range at one instant. A short scan reads its pages, each with a stamp of its region's state, and then
 * validates that none has changed. A long scan, or one that fails validation, takes a cut instead: the stores pin an
 * engine snapshot of each region, all of the same instant. If a pin is lost, it starts over with a new cut.
 */
import { intersection } from "@rhea/common";
import { PageRows } from "../calls/page-rows.js";
import type { Entry, ScanPlan } from "../calls/scan-options.js";
import {
  MAX_BUF_SIZE,
  collectPages,
  readCurrentPage,
  readPageAt,
  type Page,
  type StampedPage,
} from "../calls/scan-pages.js";
import type { Range } from "../keys.js";
import { backOff, takeCut } from "./cut.js";
import { ExpiryGroups, withWholeGroups } from "./expiry-groups.js";
import { required, areOneInstant, partAt, type Part } from "./parts.js";
import { withPins } from "./pins.js";
import type { ReadCall } from "./read-call.js";

/** Beyond this many pages, a failed validation would waste too much. */
const MAX_UNPINNED_PAGES = 64;

type Result = readonly [Entry[], ExpiryGroups];
export type OnParts = (parts: readonly Part[]) => void;

const idOf = ({ start, end, limit }: ScanPlan): string => JSON.stringify([start, end, limit]);

/** `onParts` gets the stamped parts of each attempt whose pages are of one instant. */
export function scanAtOneInstant(call: ReadCall, plan: ScanPlan, onParts?: OnParts): Promise<Entry[]> {
  return withWholeGroups(call, async () => {
    const pages = new Map<string, StampedPage>();
    const first = await scanIfShort(call, plan, pages);
    const parts = [...pages.values()].map(({ part }) => required(call, part));
    if (first !== undefined && (await areOneInstant(call, parts))) {
      onParts?.(parts);
      return first;
    }
    // A scan that has reached its limit pins only the regions that it has read. If deletions have since left too few
    // keys there, the next attempt pins the whole range.
    let range: Range = first?.[0].length === plan.limit ? throughRegion(plan, parts.at(-1)?.route ?? plan) : plan;
    for (let attempt = 0; ; attempt++, range = plan) {
      const result = await scanPinned(call, { ...plan, ...range }, pages, onParts);
      const isWhole = range.start === plan.start && range.end === plan.end;
      if (result !== undefined && (isWhole || result[0].length === plan.limit)) return result;
      await backOff(call, attempt);
    }
  });
}

const throughRegion = (plan: ScanPlan, { start, end }: Range): Range =>
  intersection(plan, plan.isReverse ? { start, end: "" } : { start: "", end });

async function collect(
  call: ReadCall,
  plan: ScanPlan,
  readPage: (request: ScanPlan) => Promise<Page>,
): Promise<Result> {
  const groups = new ExpiryGroups();
  const entries = await collectPages(call.ctx, plan, async (request) => {
    const { rows, rest } = await readPage(request);
    return { rows: rows.visibleTo(groups), rest };
  });
  return [entries, groups];
}

/** Undefined if it gave up because the scan is long. It adds the pages that it has read to `pages`. */
async function scanIfShort(
  call: ReadCall,
  plan: ScanPlan,
  pages: Map<string, StampedPage>,
): Promise<Result | undefined> {
  const scan = { hasGivenUp: false };
  const none = { rows: PageRows.NONE, rest: undefined };
  const result = await collect(call, plan, async (request) => {
    if (scan.hasGivenUp) return none;
    const page = await readCurrentPage(call, request, true);
    pages.set(idOf(request), page);
    const isLong = plan.limit > MAX_BUF_SIZE && (page.isTruncated || pages.size > MAX_UNPINNED_PAGES);
    scan.hasGivenUp ||= isLong;
    return isLong ? none : page;
  });
  return scan.hasGivenUp ? undefined : result;
}

/** Undefined if a pin was lost. Pages that were read before are not read again if their region is unchanged. */
async function scanPinned(
  call: ReadCall,
  plan: ScanPlan,
  earlier: ReadonlyMap<string, StampedPage>,
  onParts: OnParts | undefined,
): Promise<Result | undefined> {
  const cut = await takeCut(call, plan, true);
  onParts?.(cut);
  const isCurrent = ({ start, route, stamp }: Part): boolean => {
    const pinned = partAt(cut, start);
    // A value can expire without a new revision, so a page is reused only if none of its values has a TTL.
    return pinned.route === route && pinned.stamp.revision === stamp.revision && stamp.validUntil === 0;
  };
  return withPins(call, cut, () =>
    collect(call, plan, async (request) => {
      const page = earlier.get(idOf(request));
      return page?.part && isCurrent(page.part) ? page : readPageAt(call, cut, request);
    }),
  );
}
