import { isError, fileAdvice, isProgramError, asBuffer, crc32, invariant, RheaError } from "@rhea/common";
import type { LogOptions, RaftLog } from "./api.js";
import { markPath, openDurableMark, type DurableMark } from "./durable-mark.js";
import { EntryCache } from "./entry-cache.js";
import { FramePipeline } from "./frame-pipeline.js";
import { GroupTable } from "./group-records.js";
import { Purger } from "./purger.js";
import { recover, type Recovered } from "./recovery.js";
import { createSegmentFile, segmentPath } from "./segment-files.js";
import { encodeSegmentHeader, segmentSalt, type GroupSummary, type LogId } from "./segment-header.js";
import { SegmentSet, type Segment } from "./segment-set.js";
import { putRewritten, WriteAheadLog } from "./write-ahead-log.js";

const DEFAULT_SEGMENT_BYTES = 64 * 1024 * 1024;
/** Well below 4 GiB, because a frame header stores its offset in 32 bits and a segment may overshoot its limit. */
const MAX_SEGMENT_BYTES = 1024 * 1024 * 1024;
const DEFAULT_CACHE_BYTES = 64 * 1024 * 1024;
const UNSYNCED_WARNING =
  "if this machine dies, acknowledged entries and votes of its last seconds may be lost, and with several such machines committed data; " +
  "remove its peers from their groups then and add new ones on an empty directory. If only the process dies, nothing is lost";

/**
 * Opens a process's log, recovering what earlier processes wrote, and begins a new segment. One process at a time: the
 * caller holds the directory's lock. Corrupt groups are among `groups()`; the caller must check each group's lifecycle
 * before it starts it.
 * @throws RheaError CORRUPTION naming file and offset when damage cannot be confined to groups (the store is refused);
 * VERSION_UNSUPPORTED for newer formats; DISK_FAILED when the disk refuses to read or write.
 */
export async function openLog(options: LogOptions): Promise<RaftLog> {
  const { disk, directory, clock, logger, segmentBytes = DEFAULT_SEGMENT_BYTES } = options;
  invariant(
    segmentBytes >= 1 && segmentBytes <= MAX_SEGMENT_BYTES,
    `segmentBytes ${segmentBytes}: must be in 1..${MAX_SEGMENT_BYTES}`,
  );
  const isSynced = options.sync !== false;
  if (!isSynced) logger.log("warn", `log ${directory} is opened with sync: false: ${UNSYNCED_WARNING}`);
  const segments = new SegmentSet();
  let mark: DurableMark | undefined;
  // The pipeline comes after recovery; nothing is read from segments before.
  let pipeline: FramePipeline | undefined;
  const reader = {
    readSync: (segment: number, offset: number, length: number): Buffer => {
      invariant(pipeline !== undefined, "the log is read before it is open");
      return pipeline.readSync(segment, offset, length);
    },
  };
  const table = new GroupTable({ segments, reader });
  try {
    await disk.mkdir(directory);
    const recovered = await recover({ disk, directory, logger, segments, table, onRecovering: options.onRecovering });
    const logId = recovered.logId ?? newLogId(directory, clock.wallMs());
    const planSegment = segmentPlanner(options, recovered, logId, segments, table);
    const { segment, head } = planSegment(recovered.nextFrame);
    segment.file = await createSegmentFile(disk, directory, segment.path, head);
    // The mark tells the next recovery which segment must exist, so it is written only once that segment is durable.
    mark = await openDurableMark({
      disk,
      directory,
      clock,
      reading: recovered.mark,
      mark: { logId, segment: segment.sequence, frame: recovered.nextFrame - 1 },
      onFailed: (cause) => pipeline?.fail(markFailed(directory, cause)),
    });
    const shared = { disk, directory, segments, segmentBytes };
    const opened = (pipeline = new FramePipeline({
      ...shared,
      clock,
      isSynced,
      mark,
      nextFrame: recovered.nextFrame,
      planSegment,
      onProgress: () => purger.check(),
      onSynced: options.onSynced,
      onFailed: options.onFailed,
    }));
    const purger: Purger = new Purger({
      ...shared,
      logger,
      table,
      pipeline,
      rewrite: (group, entries) => putRewritten(opened, group, entries),
    });
    purger.check();
    logOpened(options, recovered, segments, table);
    const cache = new EntryCache(options.cacheBytes ?? DEFAULT_CACHE_BYTES);
    const { wasClosedCleanly, newestIncarnation } = recovered;
    const deps = { clock, segments, table, cache, pipeline, purger, mark, isSynced };
    return new WriteAheadLog({ ...deps, wasClosedCleanly, newestIncarnation });
  } catch (cause) {
    await mark?.close();
    for (const segment of segments.all()) await segment.file?.close();
    if (cause instanceof RheaError) throw cause;
    const what = `${directory}: opening the log failed (${RheaError.from(cause).message})`;
    if (isProgramError(cause)) throw new RheaError("INTERNAL", what, { cause });
    throw new RheaError("DISK_FAILED", `${what}: ${fileAdvice(cause)}`, { cause });
  }
}

/** Returns a function that plans successive segments: their headers record the state at the time of the call. */
function segmentPlanner(
  { directory, incarnation = 0, sync }: LogOptions,
  recovered: Recovered,
  logId: LogId,
  segments: SegmentSet,
  table: GroupTable,
): (firstFrame: number) => { segment: Segment; head: Buffer } {
  const isSynced = sync !== false;
  let sequence = recovered.nextSegment;
  return (firstFrame) => {
    // This process counts as a writer only once it has written a frame, not just by opening the log.
    const lastWriterIncarnation = firstFrame === recovered.nextFrame ? recovered.newestIncarnation : incarnation;
    const fixed = { sequence, firstFrame, logId, incarnation, lastWriterIncarnation, isSynced };
    const head = encodeSegmentHeader({ ...fixed, groups: summaries(table) });
    const location = { sequence, path: segmentPath(directory, sequence), salt: segmentSalt(logId, sequence) };
    sequence++;
    return {
      segment: segments.add({ ...location, file: undefined, headerBytes: head.length, bytes: head.length }),
      head,
    };
  };
}

function markFailed(directory: string, cause: unknown): RheaError {
  const reason = isError(cause) ? cause.message : String(cause);
  const what = `log: writing ${markPath(directory)} failed (${reason})`;
  return new RheaError("DISK_FAILED", `${what}: stopping the process; ${fileAdvice(cause)} before restarting it`, {
    cause,
  });
}

function* summaries(table: GroupTable): Generator<GroupSummary> {
  for (const group of table.all()) yield group.summary();
}

/** Different for logs made at different times or places; only has to tell a foreign segment from an own one. */
function newLogId(directory: string, wallMs: number): LogId {
  const text = `${directory} ${wallMs}`;
  const a = crc32(asBuffer(Buffer.from(text, "utf8")));
  return { a, b: crc32(Buffer.from(text, "utf8"), a) };
}

function logOpened(
  { logger, directory }: LogOptions,
  recovered: Recovered,
  segments: SegmentSet,
  table: GroupTable,
): void {
  if (!logger.isEnabled("info")) return;
  let corrupt = 0;
  for (const group of table.all()) if (group.lifecycle.state === "condemned") corrupt++;
  logger.log("info", `log ${directory} is open`, {
    segments: segments.all().length,
    fileBytes: segments.fileBytes(),
    liveBytes: segments.liveBytes,
    condemnedGroups: corrupt,
    nextFrame: recovered.nextFrame,
    wasClosedCleanly: recovered.wasClosedCleanly,
  });
}
