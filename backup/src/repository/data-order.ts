/**
 * Orders a cluster's points by their data, because a wrong clock may have dated some. Within a chain, dates and data
 * have the same order. Between chains, region revisions and PD's timestamps decide, since neither goes back.
 */
import { timestampParts } from "@rhea/client";
import { overlaps } from "@rhea/common";
import { endsAfter } from "../cut/key-ranges.js";
import { boundsOf, chainOf, chainsUpTo, endOf, startOf, type ChainSummary } from "./catalog.js";
import { readLineage } from "./lineage.js";
import { firstReadable, type Manifest } from "./manifest.js";
import type { ManifestEntry } from "./names.js";
import { RangeMap } from "./range-map.js";
import { undefinedIfUnreadable } from "./read-blocks.js";
import { MAX_POINT_GAP_MS, type PointRange, type PointSummary, type Repository } from "./restore-point.js";

/** Bounds the manifests that are read to find misdated chains. */
const MAX_COMPARED_CHAINS = 16;
/** How long a chain normally goes on while the next base is copied. */
const MAX_HANDOVER_MS = 3_600_000;

type Dated = Pick<PointSummary, "timeMs" | "metadata">;

const timestampOf = ({ metadata }: Dated): bigint => BigInt(metadata?.timestamp ?? 0);

/** PD's time when it last answered before the point, or else the point's date. */
export function pdTimeOf(point: Dated): number {
  return timestampParts(timestampOf(point)).physicalMs || point.timeMs;
}

/** The point's date, or PD's time if that is much earlier. */
export function earliestTimeOf(point: Dated): number {
  return pdTimeOf(point) < point.timeMs - MAX_POINT_GAP_MS ? pdTimeOf(point) : point.timeMs;
}

async function rangesAt(
  repository: Repository,
  chains: readonly ChainSummary[],
  point: Manifest,
): Promise<PointRange[]> {
  const map = new RangeMap({ keepsChanges: false });
  for await (const manifest of readLineage(repository, await chainOf(chains, point.entry), point.entry))
    map.apply(manifest);
  return map.pointRanges(point);
}

/** Whether some key has a higher revision in `ranges` than in `others`. Both are in key order. */
function isAheadAnywhere(ranges: readonly PointRange[], others: readonly PointRange[]): boolean {
  for (let [at, otherAt] = [0, 0]; ;) {
    const [range, other] = [ranges[at], others[otherAt]];
    if (range === undefined || other === undefined) return false;
    if (overlaps(range, other) && range.revision > other.revision) return true;
    if (range.end !== "" && endsAfter(other, range.end)) at++;
    else otherAt++;
  }
}

async function hasNewerData(
  repository: Repository,
  chains: readonly ChainSummary[],
  point: Manifest,
  other: Manifest,
): Promise<boolean> {
  const lead = point.highestRevision - other.highestRevision;
  if (lead !== 0 && point.entry.isComplete && other.entry.isComplete) return lead > 0;
  const hasLaterTimestamp = other.metadata !== undefined && timestampOf(point) > timestampOf(other);
  if (lead <= 0 && !hasLaterTimestamp) return false;
  // Neither is proof: a gap can hide the highest revision, and an agent that cannot reach PD repeats a timestamp.
  const [ranges, others] = [await rangesAt(repository, chains, point), await rangesAt(repository, chains, other)];
  if (isAheadAnywhere(others, ranges)) return false;
  return isAheadAnywhere(ranges, others) || (hasLaterTimestamp && other.timeMs - point.timeMs > MAX_POINT_GAP_MS);
}

/** The last complete points of the two latest chains up to `limitMs`, and of those that no next base took over from. */
export function chainEnds(chains: readonly ChainSummary[], limitMs = Infinity): ManifestEntry[] {
  const hasSuccessor = (endMs: number): boolean =>
    chains.some(
      (next) =>
        endOf(next) > endMs &&
        next.completeCount > 0 &&
        startOf(next) >= endMs - MAX_HANDOVER_MS &&
        startOf(next) <= endMs + MAX_POINT_GAP_MS,
    );
  const ends: ManifestEntry[] = [];
  for (const chain of chainsUpTo(chains, limitMs)) {
    const last = chain.bounds.findLast(({ isComplete }) => isComplete);
    if (last !== undefined && last.timeMs <= limitMs && (ends.length < 2 || !hasSuccessor(endOf(chain))))
      ends.push(last);
    if (ends.length === MAX_COMPARED_CHAINS) break;
  }
  return ends;
}

/**
 * Returns `latest`, the last point by date, unless one of `others` has newer data. Passes over those that are
 * unreadable, or that PD's time puts after `limitMs`.
 */
export async function newestByData(
  repository: Repository,
  chains: readonly ChainSummary[],
  latest: ManifestEntry,
  others: readonly ManifestEntry[] = chainEnds(chains),
  limitMs = Infinity,
): Promise<ManifestEntry> {
  const candidates = others.filter(({ chain }) => chain !== latest.chain);
  let newest = candidates.length === 0 ? undefined : await firstReadable(repository, [latest]);
  if (newest === undefined) return latest;
  for (const entry of candidates) {
    const point = await firstReadable(repository, [entry]);
    if (point === undefined || pdTimeOf(point) > limitMs) continue;
    if ((await hasNewerData(repository, chains, point, newest).catch(undefinedIfUnreadable)) === true) newest = point;
  }
  return newest.entry;
}

/** The complete point with the newest data in one cluster's chains. */
export async function newestComplete(
  repository: Repository,
  chains: readonly ChainSummary[],
): Promise<ManifestEntry | undefined> {
  const latest = boundsOf(chains).findLast(({ isComplete }) => isComplete);
  return latest && newestByData(repository, chains, latest);
}

/**
 * For points of one chain that are all dated after `atMs`: undefined if PD's time agrees, and otherwise those that it
 * proves to be earlier. Release 0.2.0 kept dating a chain in the future once its clock had been ahead.
 */
export async function takenBefore(
  repository: Repository,
  entries: readonly ManifestEntry[],
  atMs: number,
): Promise<ManifestEntry[] | undefined> {
  const timeAt = async (index: number): Promise<number> => {
    const point = await firstReadable(repository, entries.slice(index, index + 1));
    return point === undefined ? Infinity : pdTimeOf(point);
  };
  const countUpTo = async (limitMs: number): Promise<number> => {
    let [low, high] = [0, entries.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((await timeAt(middle)) <= limitMs) low = middle + 1;
      else high = middle;
    }
    return low;
  };
  const firstMs = await timeAt(0);
  // While PD is down, points repeat one timestamp, which says nothing about their dates.
  if (firstMs > atMs || firstMs === (await timeAt(entries.length - 1))) return undefined;
  // A point is taken after its own timestamp, so only a later point's newer timestamp is an upper bound.
  const lastMs = await timeAt((await countUpTo(atMs)) - 1);
  return entries.slice(0, await countUpTo(lastMs - 1));
}
