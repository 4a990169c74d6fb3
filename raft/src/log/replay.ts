import { isRangeError, InvariantError, type Logger } from "@rhea/common";
import type { HardState } from "../core/types.js";
import { viewOf } from "./byte-io.js";
import { boundDamage, isTorn, refuseLog, salvageFrame, type DamageSite } from "./damage.js";
import { MISSING } from "./entry-index.js";
import {
  findFrameHeaders,
  FORMAT_VERSION,
  FRAME_HEADER_BYTES,
  frameEnd,
  isPayloadIntact,
  readFrameHeader,
  type FrameBounds,
} from "./frame-codec.js";
import { checkRecord, type GroupTable } from "./group-records.js";
import type { GroupState } from "./group-state.js";
import {
  decodeState,
  entryIndexAt,
  entryTermAt,
  entryTypeAt,
  isSameGroupAndKind,
  KIND,
  recordBytesAt,
  recordGroupAt,
  recordKindAt,
} from "./record-codec.js";
import { unsupportedVersion, type GroupSummary } from "./segment-header.js";

/** A segment to replay. Its header is good and was given to {@link Replay.head}. */
export interface ReplaySegment {
  readonly sequence: number;
  readonly path: string;
  readonly salt: number;
  readonly headerBytes: number;
  readonly bytes: Buffer;
  /** True for the newest segment: its end may be torn. */
  readonly mayBeTorn: boolean;
  readonly isSynced: boolean;
  readonly markedFrame: number;
}

/**
 * Rebuilds the groups' state from the write-ahead log's segments, given in order by `recovery.ts`. A group that lost a
 * record is marked corrupt (`condemned`), and the others stay usable. Does no I/O.
 */
export class Replay {
  /** The sequence of the frame that is due. */
  nextFrame: number;
  /** Whether the newest frame so far is a clean close. */
  endsClean = false;
  /**
   * In the last replayed segment, the offset after the frames that the durable mark covers, or after the header if it
   * covers none.
   */
  markedBytes = 0;
  readonly #table: GroupTable;
  readonly #logger: Logger;
  #view: DataView = new DataView(new ArrayBuffer(0));

  constructor(table: GroupTable, logger: Logger, nextFrame: number) {
    this.#table = table;
    this.#logger = logger;
    this.nextFrame = nextFrame;
  }

  /**
   * Processes a segment header's group table. The oldest segment's table is the initial state, and later ones are
   * checked against the replayed state.
   */
  head(groups: readonly GroupSummary[], path: string, isOldest: boolean): void {
    const listed = new Set<number>();
    for (const summary of groups) {
      listed.add(summary.groupId);
      if (isOldest) this.#table.restore(summary);
      else this.#reconcile(summary, path);
    }
    for (const group of this.#table.all()) {
      if (!listed.has(group.groupId))
        this.#markCorrupt(group.groupId, `${path} offset 0: the segment's head does not know the group`);
    }
  }

  /** Replays a segment's frames. Returns the offset from which on it is to be truncated, if its end is torn. */
  frames(segment: ReplaySegment): number | undefined {
    const { bytes, salt, path, isSynced, markedFrame } = segment;
    this.#view = viewOf(bytes);
    const firstFrame = this.nextFrame;
    let offset = segment.headerBytes;
    this.markedBytes = offset;
    for (;;) {
      if (this.nextFrame <= markedFrame + 1) this.markedBytes = offset;
      if (offset >= bytes.length) return undefined;
      const header = readFrameHeader(bytes, this.#view, offset, salt);
      if (header !== undefined && header.version !== FORMAT_VERSION)
        throw unsupportedVersion(path, offset, header.version);
      if (header !== undefined && header.sequence !== this.nextFrame) {
        throw refuseLog(path, offset, `frame ${header.sequence} found where ${this.nextFrame} was expected`);
      }
      if (header !== undefined && isPayloadIntact(bytes, header, salt)) {
        this.#applyFrame(segment, header);
        offset = frameEnd(header);
        continue;
      }
      const later = findFrameHeaders(bytes, offset + 1, salt).filter((frame) => frame.sequence > this.nextFrame);
      const sequence = this.nextFrame;
      const site: DamageSite = { segment: bytes, salt, path, offset, sequence, markedFrame, isSynced, later };
      const isAfterClose = this.endsClean && this.nextFrame > firstFrame;
      if (segment.mayBeTorn && !isAfterClose && isTorn(site)) {
        this.endsClean = false;
        return offset;
      }
      offset = this.#recoverDamage(segment, site);
    }
  }

  /** Ends the replay: marks groups with missing entries corrupt, and clamps commit indexes to the last index. */
  finish(): void {
    for (const group of this.#table.all()) {
      if (group.lifecycle.state !== "live") continue;
      const missing = group.firstMissing();
      if (missing !== undefined) {
        this.#markCorrupt(
          group.groupId,
          `entry ${missing} of (${group.truncatedIndex}, ${group.lastIndex}] is in no segment`,
        );
        continue;
      }
      group.hardState = clampCommit(group.hardState, group.lastIndex);
    }
  }

  #recoverDamage(segment: ReplaySegment, site: DamageSite): number {
    const next = site.later[0];
    const end = next?.offset ?? segment.bytes.length;
    const damaged = boundDamage(site, end, next?.sequence);
    const frames = [...findFrameHeaders(segment.bytes, segment.headerBytes, segment.salt), ...damaged];
    for (const frame of damaged) {
      const { records, lostGroups } = salvageFrame(site, frame, frames);
      const where = `${segment.path} offset ${frame.offset}: frame ${frame.sequence} is damaged`;
      this.#logger.log("error", `${where}: ${records.length} records are good, ${lostGroups.length} groups lost some`, {
        lostGroups: lostGroups.slice(0, 20),
      });
      for (const groupId of lostGroups)
        if (groupId !== 0) this.#markCorrupt(groupId, `${where} and a record of the group in it is lost`);
      this.endsClean = false;
      for (const offset of records) this.#applyRecord(segment, offset);
      this.nextFrame = frame.sequence + 1;
    }
    return end;
  }

  #applyFrame(segment: ReplaySegment, frame: FrameBounds): void {
    this.endsClean = false;
    const end = frame.offset + FRAME_HEADER_BYTES + frame.recordBytes;
    let offset = frame.offset + FRAME_HEADER_BYTES;
    while (offset < end) {
      const afterRun = this.#applyRun(segment, offset, end);
      offset = afterRun === offset ? offset + this.#applyRecord(segment, offset) : afterRun;
    }
    this.nextFrame = frame.sequence + 1;
  }

  /**
   * The fast path of {@link Replay.#applyEntry} for consecutive entries that extend one group's log, which are nearly
   * all records. It needs no allocation or lookup per entry. Returns the offset after them, or `start` if there are
   * none.
   */
  #applyRun(segment: ReplaySegment, start: number, end: number): number {
    const view = this.#view;
    if (recordKindAt(view, start) !== KIND.entry) return start;
    const group = this.#table.get(recordGroupAt(view, start));
    if (group === undefined || group.lifecycle.state !== "live") return start;
    const { index } = group;
    const { sequence } = segment;
    let expected = index.last + 1;
    let offset = start;
    let entries = 0;
    while (offset < end && isSameGroupAndKind(view, start, offset) && entryIndexAt(view, offset) === expected) {
      const length = recordBytesAt(view, offset);
      index.pushUncounted(entryTermAt(view, offset), sequence, offset, length);
      if (entryTypeAt(view, offset) !== "normal") index.markConfChange(expected);
      offset += length;
      expected++;
      entries++;
    }
    if (entries > 0) index.countRun(sequence, entries, offset - start);
    return offset;
  }

  /** Applies the intact record at `offset` and returns its length. */
  #applyRecord(segment: ReplaySegment, offset: number): number {
    const kind = recordKindAt(this.#view, offset);
    const length = recordBytesAt(this.#view, offset);
    if (kind === KIND.cleanClose) {
      this.endsClean = true;
      return length;
    }
    const groupId = recordGroupAt(this.#view, offset);
    const group = this.#table.get(groupId);
    if (kind === KIND.entry || kind === KIND.rewrittenEntry) {
      if (group === undefined || group.lifecycle.state !== "live") this.#refuseEntry(segment, offset, groupId);
      else if (kind === KIND.entry) this.#applyEntry(segment, offset, length, group);
      else this.#applyRewritten(segment, offset, length, group);
      return length;
    }
    try {
      const { record, corruptPeer } = decodeState(segment.bytes, offset);
      if (group?.lifecycle.state === "condemned" && record.kind !== "destroyed") return length;
      checkRecord(group, record);
      this.#table.apply(record, corruptPeer);
    } catch (error) {
      // RangeError: the body is shorter than its kind needs.
      if (!(error instanceof InvariantError || isRangeError(error))) throw error;
      this.#markCorrupt(groupId, `${segment.path} offset ${offset}: ${error.message}`);
    }
    return length;
  }

  #applyEntry(segment: ReplaySegment, offset: number, length: number, group: GroupState): void {
    const index = entryIndexAt(this.#view, offset);
    if (index <= group.truncatedIndex) {
      this.#markCorrupt(
        group.groupId,
        `${segment.path} offset ${offset}: entry ${index} comes after the log was truncated at ${group.truncatedIndex}`,
      );
      return;
    }
    group.index.dropFrom(index);
    while (group.index.last + 1 < index) group.index.push(0, MISSING, 0, 0);
    group.index.push(entryTermAt(this.#view, offset), segment.sequence, offset, length);
    if (entryTypeAt(this.#view, offset) !== "normal") group.index.markConfChange(index);
  }

  #applyRewritten(segment: ReplaySegment, offset: number, length: number, group: GroupState): void {
    const index = entryIndexAt(this.#view, offset);
    if (index < group.index.first || index > group.index.last) return;
    group.index.replace(index, entryTermAt(this.#view, offset), segment.sequence, offset, length);
    if (entryTypeAt(this.#view, offset) !== "normal") group.index.markConfChange(index);
  }

  #refuseEntry(segment: ReplaySegment, offset: number, groupId: number): void {
    this.#markCorrupt(
      groupId,
      `${segment.path} offset ${offset}: an entry of a group that does not exist at this place`,
    );
  }

  #reconcile(summary: GroupSummary, path: string): void {
    const { groupId, lifecycle } = summary;
    const group = this.#table.get(groupId);
    if (lifecycle.state !== "live") {
      // The header was written when more of the log was readable, so its tombstones and corruption marks win.
      const isSame = group?.lifecycle.state === lifecycle.state && group.lifecycle.peerId === lifecycle.peerId;
      if (!isSame) this.#table.restore(summary);
      return;
    }
    if (group?.lifecycle.state === "condemned") {
      group.lifecycle = { ...group.lifecycle, peerId: lifecycle.peerId };
      return;
    }
    const difference = group === undefined ? "the group is unknown before it" : differenceOf(group, summary);
    if (group === undefined || difference !== undefined) {
      this.#markCorrupt(
        groupId,
        `${path} offset 0: the segment's head differs from the log before it: ${String(difference)}`,
        lifecycle.peerId,
      );
      return;
    }
    group.hardState = summary.hardState;
  }

  #markCorrupt(groupId: number, reason: string, peerId = 0): void {
    const group = this.#table.get(groupId);
    if (group?.lifecycle.state === "condemned") return;
    const peer = peerId === 0 ? (group?.lifecycle.peerId ?? 0) : peerId;
    const text = `${reason}: remove peer ${peer} of group ${groupId} and add a new one`;
    this.#table.markCorrupt(groupId, text, peer);
    this.#logger.log("error", `group ${groupId} is condemned: ${text}`, { groupId });
  }
}

function differenceOf(group: GroupState, summary: GroupSummary): string | undefined {
  const { lifecycle, hardState } = group;
  const pairs: readonly (readonly [string, number, number])[] = [
    ["peer", lifecycle.peerId, summary.lifecycle.peerId],
    ["term", hardState.term, summary.hardState.term],
    ["vote", hardState.vote, summary.hardState.vote],
    ["truncated index", group.truncatedIndex, summary.truncatedIndex],
    ["last index", group.lastIndex, summary.lastIndex],
  ];
  if (lifecycle.state !== "live") return `the group is ${lifecycle.state}`;
  const wrong = pairs.find(([, replayed, recorded]) => replayed !== recorded);
  return wrong === undefined ? undefined : `${wrong[0]} ${wrong[1]} was replayed, it says ${wrong[2]}`;
}

/** A logged commit index may refer to entries in a later frame that was torn. */
function clampCommit(hardState: HardState, lastIndex: number): HardState {
  return hardState.commit <= lastIndex ? hardState : { ...hardState, commit: lastIndex };
}
