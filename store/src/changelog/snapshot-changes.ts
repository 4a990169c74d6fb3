/** A region's changelog in its snapshot: a replica that is made from one serves the same positions as the leader. */
import { isInRange, type KeyRange } from "@rhea/common";
import {
  decodeChangeLog,
  decodeChunk,
  encodeChunk,
  isBefore,
  positionAt,
  type ChangeLogRecord,
  type LogPosition,
} from "../format/changes.js";
import { changeLogKey } from "../format/keys.js";
import type { Recording, RecordingLease, Segment } from "../format/region-record.js";
import type { KvSnapshot } from "../kv/engine.js";
import { readChunks, type ChangeLog } from "./change-log.js";
import type { ChangeLogs } from "./change-logs.js";
import { leaseOf, oldestOf, withLogs } from "./segments.js";
import { rangeHistoriesOf } from "./range-history.js";

/**
 * What a snapshot's manifest says of the changes in it. It is sent as JSON, also to other releases, so its field names,
 * including nested ones, must not change.
 */
export interface SentChanges extends RecordingLease {
  readonly from: LogPosition;
  /** For a merged region: the ranges that have changes before `from`, which is the merge. */
  readonly before?: readonly SentRangeHistory[];
}

interface SentRangeHistory extends KeyRange {
  readonly from: LogPosition;
  readonly previousFrom: number;
}

/**
 * The changes of a region's range that an engine snapshot holds, as rows for {@link ChangesInstaller}. The rows throw
 * CORRUPTION.
 */
export function changesToSend(
  snapshot: KvSnapshot,
  range: KeyRange,
  recording: Recording | undefined,
): { readonly sent: SentChanges; readonly rows: AsyncGenerator<Buffer> } | undefined {
  const segments = withLogs(recording?.segments ?? [], (logId) => {
    const row = snapshot.get(changeLogKey(logId));
    return row && decodeChangeLog(row);
  });
  if (recording === undefined || segments.length === 0) return undefined;
  const common = segments.filter(({ keys }) => keys === undefined);
  const from = oldestOf(common);
  // What a merged region has from before the merge is sent range by range.
  const rangeHistories = rangeHistoriesOf(segments, range)
    .map((rangeHistory) => ({ ...rangeHistory, from: oldestOf(rangeHistory.segments) }))
    .filter((rangeHistory) => isBefore(rangeHistory.from, from));
  async function* rows(): AsyncGenerator<Buffer> {
    for (const rangeHistory of rangeHistories) yield* rowsOf(snapshot, rangeHistory, rangeHistory.from, from);
    yield* rowsOf(snapshot, { start: range.start, end: range.end, segments: common }, from, positionAt(Infinity));
  }
  const before = rangeHistories.map(({ segments: _segments, ...rangeHistory }) => rangeHistory);
  return { sent: { ...leaseOf(recording), from, ...(before.length > 0 && { before }) }, rows: rows() };
}

async function* rowsOf(
  snapshot: KvSnapshot,
  { start, end, segments }: KeyRange & { readonly segments: readonly (Segment & { readonly log: ChangeLogRecord })[] },
  oldest: LogPosition,
  last: LogPosition,
): AsyncGenerator<Buffer> {
  for (const [at, { logId, log, fromStep }] of segments.entries()) {
    const from = isBefore(oldest, positionAt(fromStep)) ? positionAt(fromStep) : oldest;
    const until = positionAt(segments[at + 1]?.fromStep ?? Infinity);
    if (!isBefore(from, until) || !isBefore(from, last)) continue;
    for await (const chunk of readChunks(snapshot, logId, from, log.end)) {
      const changes = chunk.changes.filter(
        (change) => isInRange(change.key, start, end) && !isBefore(change, from) && isBefore(change, until),
      );
      yield encodeChunk({ ...chunk, changes });
      if (!isBefore(chunk.to, until)) break;
    }
  }
}

/**
 * Fills a new log from a snapshot. Until the region's record names that log, a crash leaves only rows that nobody
 * reads, which are swept.
 */
export class ChangesInstaller {
  /** For the region's record. */
  readonly recording: Recording;
  /** Call it when the region has taken {@link ChangesInstaller.recording}, or never will. */
  readonly release: () => void;
  readonly #log: ChangeLog;
  readonly #before: readonly (SentRangeHistory & { readonly log: ChangeLog })[];
  readonly #from: LogPosition;

  /** `timestamp`: region time at the snapshot. */
  constructor(logs: ChangeLogs, regionId: number, { from, before = [], ...lease }: SentChanges, timestamp: number) {
    this.#from = from;
    this.#log = logs.create(regionId, from);
    this.#before = before.map((rangeHistory) => ({ ...rangeHistory, log: logs.create(regionId, rangeHistory.from) }));
    const holds = [this.#log, ...this.#before.map(({ log }) => log)].map((log) => logs.hold(log));
    this.release = () => holds.forEach((release) => release());
    const segments = this.#before.map(({ log, start, end, previousFrom }): Segment => ({
      logId: log.id,
      fromStep: log.start.step,
      fromTimestamp: timestamp,
      keys: { start, end },
      previousFrom,
    }));
    this.recording = {
      ...lease,
      segments: [...segments, { logId: this.#log.id, fromStep: from.step, fromTimestamp: timestamp }],
    };
  }

  /** Throws CORRUPTION. */
  add(row: Buffer): void {
    for (const change of decodeChunk(row).changes) {
      const rangeHistory = isBefore(change, this.#from)
        ? this.#before.find(({ start, end }) => isInRange(change.key, start, end))
        : undefined;
      (rangeHistory?.log ?? this.#log).append(change);
    }
  }
}
