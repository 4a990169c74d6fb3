/** A region's changelog in its snapshot: a replica that is made from one serves the same positions as the leader. */
import { isInRange } from "@rhea/common";
import { decodeChangeLog, decodeChunk, encodeChunk, isBefore, markAt, type Mark } from "../format/changes.js";
import type { KeyRange } from "../format/descriptor.js";
import { changeLogKey } from "../format/keys.js";
import type { Recording, RecordingLease } from "../format/region-record.js";
import type { KvSnapshot } from "../kv/engine.js";
import { readChunks, type ChangeLog } from "./change-log.js";
import type { ChangeLogs } from "./change-logs.js";
import { leaseOf, oldestOf, withLogs } from "./segments.js";

/** What a snapshot's manifest says of the changes in it. */
export interface SentChanges extends RecordingLease {
  readonly from: Mark;
}

/** The changes of a region's range that an engine snapshot holds, as rows for {@link LandingChanges}. The rows throw CORRUPTION. */
export function changesToSend(
  snapshot: KvSnapshot,
  { start, end }: KeyRange,
  recording: Recording | undefined,
): { readonly sent: SentChanges; readonly rows: AsyncGenerator<Buffer> } | undefined {
  const segments = withLogs(recording?.segments ?? [], (logId) => {
    const row = snapshot.get(changeLogKey(logId));
    return row && decodeChangeLog(row);
  });
  if (recording === undefined || segments.length === 0) return undefined;
  const oldest = oldestOf(segments);
  async function* rows(): AsyncGenerator<Buffer> {
    for (const [at, { logId, log, fromStep }] of segments.entries()) {
      const from = isBefore(oldest, markAt(fromStep)) ? markAt(fromStep) : oldest;
      const until = markAt(segments[at + 1]?.fromStep ?? Infinity);
      if (!isBefore(from, until)) continue;
      for await (const chunk of readChunks(snapshot, logId, from, log.end)) {
        const changes = chunk.changes.filter(
          (change) => isInRange(change.key, start, end) && !isBefore(change, from) && isBefore(change, until),
        );
        yield encodeChunk({ ...chunk, changes });
        if (!isBefore(chunk.to, until)) break;
      }
    }
  }
  return { sent: { ...leaseOf(recording), from: oldest }, rows: rows() };
}

/** Fills a new log from a snapshot. Until the region's record names that log, a crash leaves only rows that nobody reads, which are swept. */
export class LandingChanges {
  /** For the region's record. */
  readonly recording: Recording;
  /** Call it when the region has taken {@link LandingChanges.recording}, or never will. */
  readonly release: () => void;
  readonly #log: ChangeLog;

  /** `stamp`: region time at the snapshot. */
  constructor(logs: ChangeLogs, regionId: number, { from, ...lease }: SentChanges, stamp: number) {
    this.#log = logs.create(regionId, from);
    this.release = logs.hold(this.#log);
    this.recording = { ...lease, segments: [{ logId: this.#log.id, fromStep: from.step, fromStamp: stamp }] };
  }

  /** Throws CORRUPTION. */
  add(row: Buffer): void {
    for (const change of decodeChunk(row).changes) this.#log.append(change);
  }
}
