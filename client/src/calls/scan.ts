/**
 * The client's scans. `scan` and `reverseScan` have one deadline, and by default read one instant. `iterator` has a
 * deadline for each page, and reads one instant only on request, because stores must then hold a snapshot until its
 * loop ends. `maxOutstanding` is checked only at the start, so it never stops a scan halfway.
 */
import { wantsOneInstant } from "../read-mode.js";
import { scanAtOneInstant } from "../snapshots/consistent-scan.js";
import { PinnedRange } from "../snapshots/pinned-range.js";
import { ReadCall } from "../snapshots/read-call.js";
import type { CallContext } from "./call-context.js";
import { planScan, withCopiedBounds, type Entry, type IteratorOptions, type ScanOptions } from "./scan-options.js";
import { collectPages, iteratePages, readCurrentPage, withEntries } from "./scan-pages.js";

/** The scanning calls of the client. */
export interface ScanCalls {
  /**
   * All entries of a range in key order, by default at one instant. For ranges that do not fit in memory use
   * {@link ScanCalls.iterator}.
   */
  scan(options?: ScanOptions): Promise<Entry[]>;
  /** The same range, greatest key first. */
  reverseScan(options?: ScanOptions): Promise<Entry[]>;
  /** The same range lazily. */
  iterator(options?: IteratorOptions): AsyncGenerator<Entry, void, undefined>;
}

const nameOf = (isReverse: boolean): string => (isReverse ? "reverseScan" : "scan");

function scanAll(ctx: CallContext, options: ScanOptions | undefined, isReverse: boolean): Promise<Entry[]> {
  return ReadCall.run(ctx, nameOf(isReverse), options, (call) => {
    const plan = planScan(ctx, options, isReverse);
    ctx.sender.requireCapacity(1);
    if (wantsOneInstant(options, plan.mode)) return scanAtOneInstant(call, plan);
    return collectPages(ctx, plan, async (request) => withEntries(ctx, await readCurrentPage(call, request, false)));
  });
}

async function* iterate(ctx: CallContext, options: IteratorOptions): AsyncGenerator<Entry, void, undefined> {
  const plan = planScan(ctx, options, options.reverse === true);
  const run = <T>(work: (call: ReadCall) => Promise<T>): Promise<T> =>
    ReadCall.run(ctx, nameOf(plan.isReverse), options, work);
  ctx.sender.requireCapacity(1);
  const isPinned = options.consistent === true && wantsOneInstant(options, plan.mode);
  const pinned = isPinned ? await run((call) => PinnedRange.open(call, plan, Infinity)) : undefined;
  try {
    yield* iteratePages(plan, options.bufSize, async (request) =>
      withEntries(ctx, await run((call) => pinned?.readPage(call, request) ?? readCurrentPage(call, request, false))),
    );
  } finally {
    await pinned?.close();
  }
}

export function createScanCalls(ctx: CallContext): ScanCalls {
  return {
    scan: (options) => scanAll(ctx, options, false),
    reverseScan: (options) => scanAll(ctx, options, true),
    iterator: (options) => iterate(ctx, withCopiedBounds(options)),
  };
}
