/**
 * Recovers the write-ahead log at startup: checks the sequence of segment files and their headers, replays them, and
 * repairs a torn tail.
 *
 * For example, the newest segment ends with frames (write batches) 7, 8 and 9, the durable mark names frame 6, and one
 * frame fails its checksum:
 *
 *     bad frame  evidence that it was durable            outcome
 *     9          none                                    torn: 9 is truncated
 *     8          none; 9's header says "7 is durable"    torn: 8 and 9 are truncated
 *     8          9's header says "8 is durable"          corrupt
 *     7          9 exists, and only two are in flight    corrupt
 *
 * A torn frame was never acknowledged, unless syncing was off. For a corrupt frame, the groups that lost a record are
 * marked corrupt, and the others start. If those groups cannot be identified, the whole log is rejected. `damage.ts`
 * has the rules.
 */
import { fileAdvice, RheaError, type Disk, type DiskFile, type Logger } from "@rhea/common";
import { markPath, readMark, type Mark, type MarkResult } from "./durable-mark.js";
import { mayHoldFrames } from "./frame-codec.js";
import { refuseLog } from "./damage.js";
import type { GroupTable } from "./group-records.js";
import { Replay } from "./replay.js";
import { saveTornTail, listSegments, segmentPath } from "./segment-files.js";
import {
  HEADER_BYTES,
  readSegmentHeader,
  segmentSalt,
  type HeaderResult,
  type LogId,
  type SegmentHeader,
} from "./segment-header.js";
import type { Segment, SegmentSet } from "./segment-set.js";

/** What recovery fills and reads. */
export interface RecoveryOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly logger: Logger;
  readonly segments: SegmentSet;
  readonly table: GroupTable;
  /** Called before each segment is replayed: which one, of how many. */
  readonly onRecovering?: ((segment: number, segments: number) => void) | undefined;
}

/** What a directory of segments turned out to hold. */
export interface Recovered {
  /** Undefined for a new log. */
  readonly logId: LogId | undefined;
  readonly nextFrame: number;
  readonly nextSegment: number;
  readonly wasClosedCleanly: boolean;
  /** Highest incarnation that wrote a frame; 0 if none did. */
  readonly newestIncarnation: number;
  /** The durable mark as it was found. */
  readonly mark: MarkResult;
}

interface LoadedSegment {
  readonly sequence: number;
  readonly path: string;
  readonly file: DiskFile;
  readonly bytes: Buffer;
  readonly reading: HeaderResult;
}

type ValidSegment = LoadedSegment & { readonly reading: { readonly head: SegmentHeader; readonly bytes: number } };

/**
 * Reads all segments, in order, into `segments` and `table`; truncates a torn end and sets a torn newest segment aside,
 * keeping copies. `inspectLog` runs this on a disk that ignores writes, so it must not read back what it wrote. That
 * dry run reports logged warnings as repairs, and logged errors as damage.
 * @throws RheaError CORRUPTION (file and offset) when damage cannot be confined to groups; VERSION_UNSUPPORTED;
 *   DISK_FAILED when a file cannot be read.
 */
export async function recover(options: RecoveryOptions): Promise<Recovered> {
  const sequences = await listSegments(options.disk, options.directory);
  checkNoGap(options.directory, sequences);
  const mark = await readMark(options.disk, options.directory).catch((cause: unknown) => {
    throw unreadableFile(markPath(options.directory), cause);
  });
  const marked = mark.state === "good" ? mark.mark : undefined;
  if (mark.state === "bad")
    options.logger.log(
      "warn",
      `${markPath(options.directory)}: unreadable, rewriting it; the log itself is not affected`,
    );
  const newest = sequences.at(-1) ?? 0;
  if (marked !== undefined && newest < marked.segment) {
    throw refuseLog(segmentPath(options.directory, newest + 1), 0, "the newest segment of the log is missing");
  }
  const opened: DiskFile[] = [];
  try {
    return { ...(await recoverSegments(options, sequences, marked, opened)), mark };
  } catch (error) {
    for (const file of opened) await file.close();
    throw error;
  }
}

async function recoverSegments(
  options: RecoveryOptions,
  sequences: readonly number[],
  marked: Mark | undefined,
  opened: DiskFile[],
): Promise<Omit<Recovered, "mark">> {
  const { segments, table, logger } = options;
  const markedSegment = marked?.segment ?? 0;
  const markedFrame = marked?.frame ?? 0;
  let segment = await awaitValidSegment(
    options,
    await startLoading(options, sequences[0], opened),
    sequences,
    markedSegment,
  );
  if (segment === undefined) {
    return { logId: undefined, nextFrame: 1, nextSegment: 1, wasClosedCleanly: true, newestIncarnation: 0 };
  }
  const { logId, firstFrame } = segment.reading.head;
  if (marked !== undefined && !isSameLog(marked.logId, logId))
    throw refuseLog(markPath(options.directory), 0, "it belongs to a different log than its neighbours");
  const replay = new Replay(table, logger, firstFrame);
  let newestIncarnation = 0;
  let nextSegment = segment.sequence + 1;
  for (let isOldest = true; segment !== undefined; isOldest = false) {
    const { sequence, path, file, bytes, reading }: ValidSegment = segment;
    options.onRecovering?.(sequences.indexOf(sequence) + 1, sequences.length);
    checkHeader(segment, logId, replay.nextFrame);
    const salt = segmentSalt(logId, sequence);
    const counted = segments.add({ sequence, path, salt, file, headerBytes: reading.bytes, bytes: bytes.length });
    nextSegment = sequence + 1;
    // Read by another thread while this one is replayed.
    const mayBeTorn = sequence === sequences.at(-1);
    const next = await startLoading(options, mayBeTorn ? undefined : nextSegment, opened);
    replay.head(reading.head.groups, path, isOldest);
    const { isSynced } = reading.head;
    const headerBytes = reading.bytes;
    const tornOffset = replay.frames({ sequence, path, salt, headerBytes, bytes, mayBeTorn, isSynced, markedFrame });
    if (tornOffset !== undefined) await truncateSegment(options, counted, bytes, tornOffset);
    const { incarnation, lastWriterIncarnation } = reading.head;
    const hasFrames = replay.nextFrame > reading.head.firstFrame;
    newestIncarnation = Math.max(newestIncarnation, lastWriterIncarnation, hasFrames ? incarnation : 0);
    segment = await awaitValidSegment(options, next, sequences, markedSegment);
    if (segment === undefined && replay.nextFrame <= markedFrame) {
      const found = `the log ends with frame ${replay.nextFrame - 1}`;
      throw refuseLog(path, counted.bytes, `${found}, but frame ${markedFrame} was durable: its end is missing`);
    }
    if (segment === undefined) await makeDurable(counted, bytes, sequence > markedSegment ? 0 : replay.markedBytes);
  }
  replay.finish();
  return { logId, nextFrame: replay.nextFrame, nextSegment, wasClosedCleanly: replay.endsClean, newestIncarnation };
}

/**
 * Syncs the recovered tail, which raft now treats as durable. The bytes are rewritten first: after a failed fsync the
 * kernel keeps them in the page cache but marks them clean, so a sync alone would do nothing.
 */
async function makeDurable({ file, bytes: end }: Segment, bytes: Buffer, from: number): Promise<void> {
  if (from < end) await file?.write(from, [bytes.subarray(from, end)]);
  await file?.datasync();
}

async function truncateSegment(
  { disk, directory, logger }: RecoveryOptions,
  segment: Segment,
  bytes: Buffer,
  offset: number,
): Promise<void> {
  const copy = await saveTornTail(disk, directory, segment.sequence, offset, bytes.subarray(offset));
  await segment.file?.truncate(offset);
  segment.bytes = offset;
  logger.log(
    "warn",
    `${segment.path}: cut at offset ${offset}, ${bytes.length - offset} bytes of unfinished writes are kept in ${copy}`,
  );
}

interface LoadingSegment {
  readonly sequence: number;
  readonly path: string;
  readonly file: DiskFile;
  readonly reading: Promise<Buffer>;
}

/** Opens a segment and begins to read it. */
async function startLoading(
  { disk, directory }: RecoveryOptions,
  sequence: number | undefined,
  opened: DiskFile[],
): Promise<LoadingSegment | undefined> {
  if (sequence === undefined) return undefined;
  const path = segmentPath(directory, sequence);
  try {
    const file = await disk.open(path, { create: false });
    opened.push(file);
    const reading = file.read(0, await file.size());
    // `awaitValidSegment` awaits it, unless the previous segment fails first.
    reading.catch(() => undefined);
    return { sequence, path, file, reading };
  } catch (cause) {
    throw unreadableFile(path, cause);
  }
}

/** Waits for a segment and checks its header; a torn one at the end is set aside, and undefined returned. */
async function awaitValidSegment(
  options: RecoveryOptions,
  loading: LoadingSegment | undefined,
  sequences: readonly number[],
  markedSegment: number,
): Promise<ValidSegment | undefined> {
  if (loading === undefined) return undefined;
  const { sequence, path, file } = loading;
  const bytes = await loading.reading.catch((cause: unknown) => {
    throw unreadableFile(path, cause);
  });
  const reading = readSegmentHeader(bytes, path);
  const loaded = { sequence, path, file, bytes, reading };
  if (reading.state === "good") return { ...loaded, reading };
  const isNewest = sequence === sequences.at(-1);
  const hasPredecessor = sequence === 1 || sequence !== sequences[0];
  const wasDurable = sequence <= markedSegment;
  if (!isNewest || !hasPredecessor || wasDurable || !isHeaderOnly(loaded)) {
    throw refuseLog(path, 0, "the head of the segment is damaged");
  }
  await quarantine(options, loaded);
  return undefined;
}

function unreadableFile(path: string, cause: unknown): RheaError {
  const what = `${path}: reading the log failed (${RheaError.from(cause).message})`;
  return new RheaError("DISK_FAILED", `${what}: ${fileAdvice(cause)}`, { cause });
}

/** Whether a bad header is all that the file holds: nothing was ever written behind it. */
function isHeaderOnly({ reading, bytes }: LoadedSegment): boolean {
  if (reading.state === "badTable") return bytes.length <= reading.bytes;
  return !mayHoldFrames(bytes, HEADER_BYTES);
}

async function quarantine(
  { disk, directory, logger }: RecoveryOptions,
  { sequence, path, file, bytes }: LoadedSegment,
): Promise<void> {
  await file.close();
  const copy = await saveTornTail(disk, directory, sequence, 0, bytes);
  await disk.remove(path);
  await disk.syncDir(directory);
  logger.log("warn", `${path}: removed, its head was never finished; its ${bytes.length} bytes are kept in ${copy}`);
}

function checkNoGap(directory: string, sequences: readonly number[]): void {
  sequences.forEach((sequence, i) => {
    const expected = (sequences[0] ?? 0) + i;
    if (sequence !== expected) throw refuseLog(segmentPath(directory, expected), 0, "the segment is missing");
  });
}

function isSameLog(a: LogId, b: LogId): boolean {
  return a.a === b.a && a.b === b.b;
}

function checkHeader({ sequence, path, reading }: ValidSegment, logId: LogId, nextFrame: number): void {
  const { head } = reading;
  if (head.sequence !== sequence) throw refuseLog(path, 0, `the file holds segment ${head.sequence}`);
  if (!isSameLog(head.logId, logId)) throw refuseLog(path, 0, "the segment belongs to another log");
  if (head.firstFrame !== nextFrame) {
    throw refuseLog(
      path,
      0,
      `the segment begins with frame ${head.firstFrame} where ${nextFrame} was expected: frames are missing before it, or it is stale`,
    );
  }
}
