/**
 * The watch history of a merged region, by key range. Segments from before the merge name the keys that they cover, and
 * precede those for all keys. Steps (changelog positions) are not renumbered, because they only need to increase per
 * key. Pure.
 */
import { intersection, overlaps, type KeyRange } from "@rhea/common";
import type { HistoryGap, Recording, RecordingLease, Segment } from "../format/region-record.js";
import { withGap } from "./history-gaps.js";

/** Beyond this many, the segments that ended first are dropped, and positions in them are COMPACTED. */
const MAX_SEGMENTS = 128;
const MAX_FORMER_HISTORIES = 128;

/** Keys whose changes lie in the same logs. */
export interface RangeHistory<S> extends KeyRange {
  /** Oldest first; at least one. */
  readonly segments: readonly S[];
  /** Before this step it has no previous values, whatever the region's lease says. */
  readonly previousFrom: number;
}

type KeyedSegment = Segment & { readonly keys: KeyRange };

/** One of two regions that merge. */
export interface Side {
  readonly range: KeyRange;
  readonly recording: Recording | undefined;
  /** The offset from this region's clock to the merged region's. */
  readonly shiftMs: number;
}

/** Divides a range by the segments that count for its keys; in key order. */
export function rangeHistoriesOf<S extends Segment>(all: readonly S[], range: KeyRange): RangeHistory<S>[] {
  const bounds = all.flatMap(({ keys }) => (keys === undefined ? [] : [keys.start, keys.end]));
  const inner = [...new Set(bounds)].filter((key) => key > range.start && (range.end === "" || key < range.end));
  return [range.start, ...inner.sort()].map((start, at) => {
    const own = { start, end: inner[at] ?? range.end };
    const segments = all.filter(({ keys }) => keys === undefined || overlaps(keys, own));
    return { ...own, segments, previousFrom: Math.max(...segments.map(({ previousFrom }) => previousFrom ?? 0)) };
  });
}

/**
 * What two regions have recorded, side by side; undefined if neither records. The caller adds the segment that begins
 * at `step`, the merge.
 */
export function joinRecordings(sides: readonly Side[], step: number): Recording | undefined {
  const leases = sides.flatMap(({ recording, shiftMs }) =>
    recording === undefined ? [] : [{ ...recording, shiftMs }],
  );
  const [first] = leases;
  if (first === undefined) return undefined;
  const latest = (of: (lease: RecordingLease) => number | undefined): number =>
    Math.max(...leases.map((lease) => (of(lease) ?? -Infinity) + lease.shiftMs));
  const previousUntil = latest(({ previous }) => previous?.until);
  const histories = new Set([...leases.flatMap(({ former = [] }) => former), ...leases.map(({ since }) => since)]);
  histories.delete(first.since);
  const segments = sides.flatMap((side) => segmentsOf(side, step));
  const gaps = sides.flatMap(gapsOf).reduce<HistoryGap[]>(withGap, []);
  return {
    since: first.since,
    former: [...histories].slice(-MAX_FORMER_HISTORIES),
    until: latest(({ until }) => until),
    previous: previousUntil === -Infinity ? undefined : { until: previousUntil, fromStep: 0 },
    segments: newestOf(segments),
    ...(gaps.length > 0 && { gaps }),
  };
}

/** A region also inherits the gaps of keys that it lost in a split. */
function gapsOf({ range, recording }: Side): HistoryGap[] {
  const own = (recording?.gaps ?? []).filter((gap) => overlaps(gap, range));
  return own.map((gap) => ({ ...gap, ...intersection(gap, range) }));
}

/** Sorts by end, not by start: an idle region's only segment began long ago and still has watchers. */
function newestOf(segments: readonly KeyedSegment[]): Segment[] {
  const ended = segments.map((segment, at) => {
    const next = segments.find(({ keys }, later) => later > at && overlaps(keys, segment.keys));
    return { segment, timestamp: next?.fromTimestamp ?? Number.MAX_VALUE };
  });
  // The sort is stable, so each key's segments stay in order, and what is cut off is the beginning of its history.
  ended.sort((a, b) => a.timestamp - b.timestamp);
  return ended.slice(-MAX_SEGMENTS).map(({ segment }) => segment);
}

function segmentsOf({ range, recording, shiftMs }: Side, step: number): KeyedSegment[] {
  const previousFrom = recording?.previous?.fromStep ?? step;
  return (recording?.segments ?? []).flatMap((segment) => {
    const { keys = range } = segment;
    if (!overlaps(keys, range)) return [];
    return {
      ...segment,
      keys: intersection(keys, range),
      fromTimestamp: segment.fromTimestamp + shiftMs,
      previousFrom: Math.max(segment.previousFrom ?? 0, previousFrom),
    };
  });
}
