/**
 * Classifies an invalid frame (checksummed write batch) during log recovery. A torn tail can be truncated. Other damage
 * is confined to the groups that had records in the frame, using the two copies of the group list at its end. Called by
 * `Replay`.
 */
import type { RheaError } from "@rhea/common";
import { lostStore } from "@rhea/common";
import { viewOf } from "./byte-io.js";
import {
  FRAME_HEADER_BYTES,
  frameEnd,
  readFrameBackward,
  readFrameHeader,
  readLists,
  type FrameBounds,
  type FrameHeader,
} from "./frame-codec.js";
import { isRecordIntact, recordBytesAt, recordGroupAt, RECORD_HEADER_BYTES } from "./record-codec.js";

/** A position at which a valid frame was expected but not found. */
export interface DamageSite {
  /** All bytes of the segment. */
  readonly segment: Buffer;
  readonly salt: number;
  readonly path: string;
  readonly offset: number;
  /** The expected frame sequence. */
  readonly sequence: number;
  /** Newest frame that the mark beside the log says was durable; 0 if there is none. */
  readonly markedFrame: number;
  /** Whether at most two frames of the segment were in flight at a time. */
  readonly isSynced: boolean;
  /** Good headers further on in the segment, of later sequences, by offset. */
  readonly later: readonly FrameHeader[];
}

/**
 * Whether a torn write explains invalid frame k of the newest segment, so that the log may be truncated there. At most
 * two frames are in flight: k+1 may exist, but it must be the last and must not record k as durable. In an unsynced
 * segment any number of frames may be missing.
 */
export function isTorn(site: DamageSite): boolean {
  const { segment, salt, offset, sequence } = site;
  if (sequence <= site.markedFrame) return false;
  if (!site.isSynced) return site.later.every((frame) => frame.durable < sequence);
  const last = readFrameBackward(segment, offset, segment.length, salt);
  if (last !== undefined && last.sequence > sequence + 1) return false;
  return site.later.every(
    (frame) => frame.sequence === sequence + 1 && frame.durable < sequence && frameEnd(frame) >= segment.length,
  );
}

/** What is left of a damaged frame. */
export interface Salvage {
  /** Offsets of its intact records. */
  readonly records: readonly number[];
  /** Groups that miss at least one of their records. */
  readonly lostGroups: readonly number[];
}

/**
 * Accounts for every frame from a damaged position up to `end`, where the frame `endSequence` (undefined: not known)
 * begins: headers are followed forward, lists backward.
 * @throws RheaError CORRUPTION when a frame in between cannot be bounded: any group may have been in it.
 */
export function boundDamage(site: DamageSite, end: number, endSequence: number | undefined): FrameBounds[] {
  const { segment, salt } = site;
  const view = viewOf(segment);
  const frames: FrameBounds[] = [];
  let start = site.offset;
  for (;;) {
    const header = readFrameHeader(segment, view, start, salt);
    if (header === undefined || frameEnd(header) > end) break;
    frames.push(header);
    start = frameEnd(header);
  }
  const fromEnd: FrameBounds[] = [];
  for (let tail = end; tail > start;) {
    const frame = readFrameBackward(segment, start, tail, salt);
    if (frame === undefined) throw unreadable(site, start, "its header and its group lists are unreadable");
    fromEnd.push(frame);
    tail = frame.offset;
  }
  frames.push(...fromEnd.reverse());
  frames.forEach((frame, i) => {
    if (frame.sequence === site.sequence + i) return;
    throw unreadable(site, frame.offset, `frame ${frame.sequence} found where ${site.sequence + i} was expected`);
  });
  if (endSequence !== undefined && site.sequence + frames.length !== endSequence) {
    throw unreadable(
      site,
      end,
      `the log continues with frame ${endSequence} where ${site.sequence + frames.length} was expected`,
    );
  }
  return frames;
}

/**
 * Finds the intact records of a damaged frame, and the groups that lost one. A record that also appears elsewhere in
 * the segment does not count, because it may come from a misdirected write. `frames` are all frames of the segment
 * whose bounds are known.
 * @throws RheaError CORRUPTION when both group lists are damaged.
 */
export function salvageFrame(site: DamageSite, frame: FrameBounds, frames: readonly FrameBounds[]): Salvage {
  const { segment, salt } = site;
  const listed = readLists(segment, frame, salt);
  if (listed === undefined) throw unreadable(site, frame.offset, "both of its group lists are unreadable");
  const view = viewOf(segment);
  const intact = recordOffsets(view, frame).filter((offset) =>
    isRecordIntact(segment, view, offset, recordBytesAt(view, offset), salt),
  );
  const copied = copiesAmong(segment, intact, frames);
  const records = intact.filter((offset) => !copied.has(offset));
  const found = new Map<number, number>();
  for (const offset of records) {
    const groupId = recordGroupAt(view, offset);
    found.set(groupId, (found.get(groupId) ?? 0) + 1);
  }
  const lost = listed.filter((group) => (found.get(group.groupId) ?? 0) < group.records);
  return { records, lostGroups: lost.map((group) => group.groupId) };
}

/** Where the records of a frame begin, as far as their lengths can be followed. */
function recordOffsets(view: DataView, frame: FrameBounds): number[] {
  const offsets: number[] = [];
  const end = Math.min(frame.offset + FRAME_HEADER_BYTES + frame.recordBytes, view.byteLength);
  let offset = frame.offset + FRAME_HEADER_BYTES;
  while (offset + RECORD_HEADER_BYTES <= end) {
    const length = recordBytesAt(view, offset);
    if (offset + length > end) break;
    offsets.push(offset);
    offset += length;
  }
  return offsets;
}

/** Returns those of `records` that have an identical record at another offset. */
function copiesAmong(segment: Buffer, records: readonly number[], frames: readonly FrameBounds[]): Set<number> {
  const view = viewOf(segment);
  const byCrc = new Map<number, number[]>();
  for (const offset of records) {
    const crc = view.getUint32(offset, true);
    byCrc.getOrInsert(crc, []).push(offset);
  }
  const copied = new Set<number>();
  for (const other of frames.flatMap((frame) => recordOffsets(view, frame))) {
    const length = recordBytesAt(view, other);
    const isDuplicate = (offset: number): boolean =>
      offset !== other && segment.compare(segment, other, other + length, offset, offset + length) === 0;
    for (const offset of byCrc.get(view.getUint32(other, true)) ?? []) if (isDuplicate(offset)) copied.add(offset);
  }
  return copied;
}

/** Builds the error that refuses the whole log. */
export function refuseLog(path: string, offset: number, what: string): RheaError {
  return lostStore(
    "CORRUPTION",
    `${path} offset ${offset}: ${what}: this log cannot be used, any group may have lost a vote or an entry`,
    { advice: "replace the store (a new name, an empty disk) and remove this one", details: { file: path, offset } },
  );
}

function unreadable(site: DamageSite, offset: number, why: string): RheaError {
  return refuseLog(site.path, offset, `frame ${site.sequence} (or one soon after it) is damaged and ${why}`);
}
