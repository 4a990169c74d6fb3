/** Lists sequences. They have a namespace of their own, so scans do not return them. */
import { RheaError, fromLatin1, toLatin1 } from "@rhea/common";
import { ReadKind, type KvResult, type ReadInit } from "@rhea/proto";
import { detach, encodeRange, keyAfter, type KeyRange, type Range } from "../keys.js";
import type { CallOptions } from "../options.js";
import type { Route } from "../routing/route.js";
import { Operation } from "../sending/operation.js";
import { readResult, submit, type CallContext } from "./call-context.js";

/** A sequence, with the next number that `getSequence` would return. */
export interface SequenceEntry {
  readonly key: Buffer;
  readonly next: number;
}

/**
 * Which sequences to list: those with a prefix, or those in [start, end). Default: all. `timeoutMs` is the time for one
 * page.
 */
export interface SequencesOptions extends KeyRange, CallOptions {}

/** The client's call for listing sequences. */
export interface SequenceCalls {
  /**
   * Lists, in key order, the sequences that were used since their last reset. Each page is linearizable; the whole list
   * is not a snapshot. Rejects with VERSION_UNSUPPORTED if a store is too old to list sequences.
   */
  sequences(options?: SequencesOptions): AsyncGenerator<SequenceEntry, void, undefined>;
}

const PAGE_ROWS = 1_000;

interface Page {
  readonly entries: readonly SequenceEntry[];
  /** Where the next page starts; undefined after the last possible key. */
  readonly nextStart: string | undefined;
}

function decodePage(result: KvResult, { route }: Operation): Page {
  if (route === undefined) throw new RheaError("INTERNAL", "a page of sequences was answered without a region");
  const read = readResult(result);
  const entries = read.entries.map(({ key, value }) => ({ key: detach(key), next: Number(toLatin1(value)) }));
  if (!read.more) return { entries, nextStart: route.end === "" ? undefined : route.end };
  const last = entries.at(-1);
  if (last !== undefined) return { entries, nextStart: keyAfter(toLatin1(last.key)) };
  throw new RheaError("INTERNAL", `region ${route.regionId}: an empty page of sequences says that there is more`);
}

function fetchPage(ctx: CallContext, { start, end }: Range, options: CallOptions | undefined): Promise<Page> {
  const readFor = (_: Operation, route: Route): ReadInit => ({
    kind: ReadKind.READ_SCAN_SEQUENCES,
    key: fromLatin1(start),
    endKey: fromLatin1(end !== "" && (route.end === "" || end <= route.end) ? end : route.end),
    limit: PAGE_ROWS,
  });
  return new Promise((resolve, reject) => {
    const operation = new Operation({
      name: "sequences",
      routeKey: start,
      readFor,
      decode: decodePage,
      resolve,
      reject,
    });
    submit(ctx, operation, options);
  });
}

async function* iterate(
  ctx: CallContext,
  range: Range,
  options: CallOptions | undefined,
): AsyncGenerator<SequenceEntry, void, undefined> {
  const { end } = range;
  let start: string | undefined = range.start;
  while (start !== undefined && (end === "" || start < end)) {
    const page = await fetchPage(ctx, { start, end }, options);
    // In a region with a sequence floor, a reset leaves a row that holds 0.
    yield* page.entries.filter(({ next }) => next > 0);
    start = page.nextStart;
  }
}

export function createSequenceCalls(ctx: CallContext): SequenceCalls {
  return { sequences: (options) => iterate(ctx, encodeRange(options ?? {}), options) };
}
