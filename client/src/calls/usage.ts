/**
 * Sums up keys and bytes by prefix. The stores' samples show the large prefixes at once, and the stores count what lies
 * between those, as far as that is quick (docs/internals/usage.md).
 */
import { RheaError, fromLatin1, intersection, prefixRange, toLatin1 } from "@rhea/common";
import { ReadKind, groupsOf, type Extent, type Grouping, type UsageRun } from "@rhea/proto";
import { encodeBound, encodeRange, keyAfter, type Key, type Range } from "../keys.js";
import { integerOption } from "../option-range.js";
import type { CallOptions } from "../options.js";
import type { Route } from "../routing/route.js";
import type { Operation } from "../sending/operation.js";
import { readResult, send, type CallContext } from "./call-context.js";
import { scanInParallel } from "./parallel-scan.js";

/** `timeoutMs` is the time for one request, of which a large range takes many. */
export interface UsageOptions extends CallOptions {
  /** Default: all keys. */
  readonly prefix?: Key | undefined;
  /** How many levels below the prefix get their own entries. Default 1. */
  readonly depth?: number | undefined;
  /** What ends a level. Default "/". */
  readonly delimiter?: Key | undefined;
  /** Count every key, however long that takes. Default false. */
  readonly exact?: boolean | undefined;
}

/** The keys, locks and sequences that begin with a prefix, and their bytes with their values. */
export interface UsageEntry {
  readonly prefix: Buffer;
  readonly keys: number;
  readonly bytes: number;
  /** The figures come from a sample, at least in part. Their standard error is 4% at 100 MiB, and 11% at 10 MiB. */
  readonly isEstimate: boolean;
}

export interface Usage {
  /** In key order, so the first is for the whole prefix. */
  readonly entries: UsageEntry[];
  /** If false, prefixes under 1 MiB may be missing: there are too many, or they lie between many keys without one. */
  readonly isComplete: boolean;
}

export interface UsageCalls {
  /** Shows where the keys and bytes are, without downloading them. The regions are not read at one instant. */
  usage(options?: UsageOptions): Promise<Usage>;
}

/** What a call plans to count, in about half a second. It gives up counting at twice as much. */
const COUNT_LIMIT = { keys: 50_000, bytes: 100 << 20, ranges: 1_500 } as const;
const costOf = ({ keys, bytes }: Extent): number => keys / COUNT_LIMIT.keys + bytes / COUNT_LIMIT.bytes;

/** Neighbouring keys of one group. */
interface Run extends Extent, Range {
  readonly groups: readonly string[];
  readonly isEstimate: boolean;
}

export const createUsageCalls = (ctx: CallContext): UsageCalls => ({
  async usage(options = {}) {
    const range = encodeRange({ prefix: options.prefix });
    const delimiter = toLatin1(encodeBound(options.delimiter ?? "/"));
    if (delimiter === "") throw new RheaError("INVALID_ARGUMENT", "usage: the delimiter is empty");
    const grouping = {
      prefixBytes: range.start.length,
      delimiter,
      depth: integerOption(options.depth, "depth", 1, 0, 64),
    };
    const read = (ranges: readonly Range[], sampled: boolean, maxCost = Infinity) =>
      readRuns(ctx, ranges, { grouping, sampled, maxCost, options });
    const sampled = options.exact === true ? [] : joined((await read([range], true)) ?? []);
    const large = largestOf(sampled);
    const maxCost = options.exact === true ? Infinity : 2;
    const counted = large.length > COUNT_LIMIT.ranges ? undefined : await read(between(range, large), false, maxCost);
    return {
      entries: entriesOf(range.start, counted ? [...large, ...counted] : sampled),
      isComplete: counted !== undefined && large.every(({ groups }) => groups.length === grouping.depth),
    };
  },
});

interface Request {
  readonly grouping: Grouping;
  readonly sampled: boolean;
  readonly maxCost: number;
  readonly options: CallOptions;
}

/** Undefined if the ranges hold more than `maxCost`. */
async function readRuns(
  ctx: CallContext,
  ranges: readonly Range[],
  { grouping, sampled, maxCost, options }: Request,
): Promise<Run[] | undefined> {
  const usage = { ...grouping, delimiter: fromLatin1(grouping.delimiter), sampled };
  const all: Run[] = [];
  let [cost, hasEnded] = [0, false];
  const readPage = async (part: Range): Promise<Range | undefined> => {
    if (hasEnded || cost > maxCost) return undefined;
    let end = part.end;
    const readFor = (_: Operation, route: Route) => {
      end = intersection(part, route).end;
      return { kind: ReadKind.READ_USAGE, key: fromLatin1(part.start), endKey: fromLatin1(end), usage };
    };
    const request = { name: "usage", routeKey: part.start, readFor, decode: readResult };
    const { runs, more, lastKey } = await send(ctx, request, options);
    for (const run of runs) {
      all.push(runOf(run, grouping, sampled));
      cost += costOf(run);
    }
    const last = more ? (lastKey ?? runs.at(-1)?.lastKey) : undefined;
    const start = last === undefined ? end : (keyAfter(toLatin1(last)) ?? "");
    return start === "" || (part.end !== "" && start >= part.end) ? undefined : { start, end: part.end };
  };
  // After a failure, the other parts stop at their next page.
  await scanInParallel(ctx, ranges, readPage).finally(() => (hasEnded = true));
  return cost > maxCost ? undefined : all;
}

function runOf({ firstKey, lastKey, keys, bytes }: UsageRun, grouping: Grouping, isEstimate: boolean): Run {
  const first = toLatin1(firstKey);
  const groups = groupsOf(first, grouping);
  const figures = { groups, keys, bytes, isEstimate };
  // Keys above the lowest level lie between those of other groups, so their group has no range of its own.
  if (groups.length < grouping.depth) return { ...figures, start: first, end: keyAfter(toLatin1(lastKey)) ?? "" };
  return { ...figures, ...prefixRange(groups.at(-1) ?? first.slice(0, grouping.prefixBytes)) };
}

/** In key order, with the runs that pages or regions have divided as one. */
function joined(runs: readonly Run[]): Run[] {
  const result: Run[] = [];
  for (const run of runs.toSorted(byStart)) {
    const last = result.at(-1);
    if (last === undefined || last.groups.at(-1) !== run.groups.at(-1)) result.push(run);
    else
      result[result.length - 1] = { ...last, end: run.end, keys: last.keys + run.keys, bytes: last.bytes + run.bytes };
  }
  return result;
}

/** The runs to estimate, in key order, so that the others can be counted within the limit. */
function largestOf(runs: readonly Run[]): Run[] {
  let cost = 0;
  return runs
    .toSorted((a, b) => costOf(a) - costOf(b))
    .filter((run) => (cost += costOf(run)) > 1)
    .sort(byStart);
}

/** What the runs, in key order, leave of a range. */
function between(range: Range, runs: readonly Run[]): Range[] {
  const gaps = runs.map(({ start }, at) => ({ start: runs[at - 1]?.end ?? range.start, end: start }));
  const rest = { start: runs.at(-1)?.end ?? range.start, end: range.end };
  const hasRest = runs.length === 0 || (rest.start !== "" && (rest.end === "" || rest.start < rest.end));
  return [...gaps.filter(({ start, end }) => start < end), ...(hasRest ? [rest] : [])];
}

function entriesOf(prefix: string, runs: readonly Run[]): UsageEntry[] {
  const totals = new Map([[prefix, { keys: 0, bytes: 0, isEstimate: false }]]);
  for (const { groups, keys, bytes, isEstimate } of runs) {
    for (const group of [prefix, ...groups]) {
      const total = totals.get(group) ?? { keys: 0, bytes: 0, isEstimate };
      totals.set(group, {
        keys: total.keys + keys,
        bytes: total.bytes + bytes,
        isEstimate: total.isEstimate || isEstimate,
      });
    }
  }
  return [...totals]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([group, total]) => ({ prefix: fromLatin1(group), ...total }));
}

const byStart = (a: Range, b: Range): number => (a.start < b.start ? -1 : Number(a.start > b.start));
