/**
 * A region's watch history is a sequence of segments: its ancestors' changelogs from before splits, then its own. Pure
 * helpers for that sequence.
 */
import { isBefore, positionAt, type LogPosition } from "../format/changes.js";
import type { Recording, RecordingLease } from "../format/region-record.js";

/** The replicated part of a recording: everything except its segments. */
export const leaseOf = ({ segments: _segments, ...lease }: Recording): RecordingLease => lease;

/** A changelog that holds the region's changes from a step until the next segment begins. */
export interface LogSegment {
  readonly fromStep: number;
  readonly log: { readonly start: LogPosition };
}

/** The oldest position from which the history is complete. Needs at least one segment. */
export function oldestOf(logSegments: readonly LogSegment[]): LogPosition {
  let oldest = positionAt(Infinity);
  for (const { fromStep, log } of logSegments.toReversed()) {
    const from = positionAt(fromStep);
    if (isBefore(from, log.start)) return isBefore(log.start, oldest) ? log.start : oldest;
    oldest = from;
  }
  return oldest;
}

/**
 * Pairs segments, oldest first, with their logs. A segment whose log is lost is dropped with all earlier ones, because
 * a history with a hole would make watches miss events.
 */
export function withLogs<S extends { readonly logId: number }, L>(
  segments: readonly S[],
  logOf: (logId: number) => L | undefined,
): (S & { readonly log: L })[] {
  let found: (S & { readonly log: L })[] = [];
  for (const segment of segments) {
    const log = logOf(segment.logId);
    if (log === undefined) found = [];
    else found.push({ ...segment, log });
  }
  return found;
}
