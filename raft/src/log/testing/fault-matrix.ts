/**
 * What can happen to the bytes of a log, as a table: classes of byte positions x faults x places, and a log to try them
 * on. The test beside this file runs all of it; ../fault-matrix.md holds the outcomes.
 */
import assert from "node:assert/strict";
import { settle, type TestDisk } from "@rhea/testkit";
import { viewOf } from "../byte-io.js";
import { markPath } from "../durable-mark.js";
import { findFrameHeaders, frameEnd, FRAME_HEADER_BYTES, readLists, type FrameHeader } from "../frame-codec.js";
import { recordBytesAt } from "../record-codec.js";
import { HEADER_BYTES, readSegmentHeader } from "../segment-header.js";
import { listSegments } from "../segment-files.js";
import {
  created,
  DIRECTORY,
  dumpLog,
  entries,
  flipBit,
  hardState,
  newTestLog,
  openTestLog,
  sealOpenFrame,
  segmentFile,
  truncate,
} from "./test-log.js";

/** Groups of the log; none is in all frames. */
export const GROUPS = [1, 2, 3, 4];

/** About ten frames. */
export const SEGMENT_BYTES = 8000;

/** A damaged disk's unit. */
const BLOCK_BYTES = 512;

/** A log on its disk after a process has ended, and what it must be. */
export interface Fixture {
  readonly name: "closed" | "crashed" | "crashed twice";
  readonly disk: TestDisk;
  /** Sequences of its segments, oldest first. */
  readonly segments: readonly number[];
  /**
   * What the log was when everything acknowledged and nothing else was in it, and then with each frame that was in
   * flight.
   */
  readonly states: readonly unknown[][];
  /** Sequences of the frames that were in flight. */
  readonly inFlight: readonly number[];
  /** A segment that was purged before. */
  readonly purged: { readonly sequence: number; readonly bytes: Buffer };
  /** The newest segment as it was some frames earlier. */
  readonly earlier: Buffer;
}

/** One entry's record is 128 bytes: blocks that are misplaced begin with whole records. */
const ENTRY_DATA_BYTES = 96;

/**
 * Makes a log of several segments of which the oldest is purged. Frame i is of two groups. `closed`: the process closed
 * it; `crashed`: it died with two frames in flight, both written; `crashed twice`: the next process died before it
 * wrote a frame.
 */
export async function makeFixture(name: Fixture["name"]): Promise<Fixture> {
  const { disk, log } = await newTestLog({ segmentBytes: SEGMENT_BYTES });
  await log.append(GROUPS.map((groupId) => created(groupId)));
  let frame = 0;
  const append = (): Promise<void> => {
    const pair = [GROUPS[frame % 4] ?? 1, GROUPS[(frame + 1) % 4] ?? 2];
    frame++;
    return log.append(
      pair.flatMap((groupId) => {
        const last = log.group(groupId)?.lastIndex ?? 0;
        return [
          entries(groupId, last + 1, last + 2, 1, ENTRY_DATA_BYTES),
          hardState(groupId, frame, groupId * 10, last),
        ];
      }),
    );
  };
  const segmentCount = async (): Promise<number> => (await listSegments(disk, DIRECTORY)).length;
  while ((await segmentCount()) < 2) await append();
  const purged = { sequence: 1, bytes: Buffer.from(disk.content(segmentFile(1))) };
  await log.append(GROUPS.map((groupId) => truncate(groupId, log.group(groupId)?.lastIndex ?? 0)));
  // The truncation lets the first one go.
  while (!disk.files.has(segmentFile(4))) await append();
  for (let i = 0; i < 3; i++) await append();
  const newest = segmentFile(4);
  const earlier = Buffer.from(disk.content(newest));
  for (let i = 0; i < 3; i++) await append();
  await settle();
  const states = [dumpLog(log)];
  const inFlight: number[] = [];
  if (name === "closed") await log.close();
  if (name === "crashed") {
    disk.intercept = (call) => (call === "datasync" ? new Promise(() => undefined) : undefined);
    for (let i = 0; i < 2; i++) {
      void append();
      states.push(dumpLog(log));
      if (i === 1) sealOpenFrame(log, 1);
      await settle();
      inFlight.push(lastWriterIncarnation(disk, newest).at(-1)?.sequence ?? 0);
    }
  }
  assert.equal(await segmentCount(), 3, "the newest segment must not be full");
  const left = disk.clone();
  if (name === "crashed twice") await openTestLog(left, { segmentBytes: SEGMENT_BYTES });
  return { name, disk: left.clone(), segments: await listSegments(left, DIRECTORY), states, inFlight, purged, earlier };
}

/** All frames of a healthy segment. */
export function lastWriterIncarnation(disk: TestDisk, path: string): FrameHeader[] {
  const bytes = disk.content(path);
  const reading = readSegmentHeader(bytes, path);
  assert.ok(reading.state !== "bad");
  return findFrameHeaders(bytes, reading.bytes, reading.salt);
}

/** Groups that have a record in a frame. */
export function groupsOf(disk: TestDisk, path: string, frame: FrameHeader): number[] {
  const bytes = disk.content(path);
  const reading = readSegmentHeader(bytes, path);
  assert.ok(reading.state !== "bad");
  return (readLists(bytes, frame, reading.salt) ?? []).map(({ groupId }) => groupId);
}

/** Some bytes of a file that have one meaning. */
export interface Target {
  readonly what: string;
  readonly path: string;
  readonly start: number;
  readonly end: number;
}

/** The classes of bytes of a segment's header. */
export function headerTargets(disk: TestDisk, path: string): Target[] {
  const reading = readSegmentHeader(disk.content(path), path);
  assert.ok(reading.state === "good");
  return [
    { what: "segment head", path, start: 0, end: 56 },
    { what: "segment head: CRCs", path, start: 56, end: HEADER_BYTES },
    { what: "segment head: table", path, start: HEADER_BYTES, end: reading.bytes },
  ];
}

/**
 * The classes of bytes of a frame; of its records the first, which is an entry, and the last, which is a hard state.
 */
export function frameTargets(disk: TestDisk, path: string, frame: FrameHeader): Target[] {
  const { offset, listBytes } = frame;
  const end = frameEnd(frame);
  const lists = end - 2 * listBytes;
  const at = (what: string, start: number, stop: number): Target => ({ what, path, start, end: stop });
  const targets = [
    at("frame header: magic, version", offset, offset + 8),
    at("frame header: sequences", offset + 8, offset + 24),
    at("frame header: offset, salt", offset + 24, offset + 32),
    at("frame header: lengths", offset + 32, offset + 40),
    at("frame header: CRCs", offset + 40, offset + FRAME_HEADER_BYTES),
  ];
  const view = viewOf(disk.content(path));
  const records: number[] = [];
  for (let record = offset + FRAME_HEADER_BYTES; record < lists; record += recordBytesAt(view, record)) {
    records.push(record);
  }
  for (const record of new Set([records[0], records.at(-1)])) {
    if (record === undefined) continue;
    const stop = record + recordBytesAt(view, record);
    targets.push(at("record: CRC", record, record + 4), at("record: length", record + 4, record + 8));
    targets.push(at("record: group, kind", record + 8, record + 16));
    if (stop > record + 16) targets.push(at("record: payload", record + 16, stop));
  }
  targets.push(at("first group list", lists, lists + listBytes), at("second group list", lists + listBytes, end));
  return targets;
}

/** What happens to a target. */
export interface Fault {
  readonly what: string;
  /** The ways in which it can happen, each for a copy of the fixture's disk. */
  variants(fixture: Fixture, target: Target): ((disk: TestDisk) => void)[];
}

/** Overwrites the blocks that hold a target by blocks of `from`, moved by `distance` bytes. */
function copyBlocks(disk: TestDisk, { path, start }: Target, from: Buffer, distance: number, blockBytes: number): void {
  const bytes = Buffer.from(disk.content(path));
  const at = Math.floor(start / blockBytes) * blockBytes;
  const source = at + distance;
  if (source < 0 || source >= from.length) return;
  from.copy(bytes, at, source, Math.min(source + blockBytes, from.length));
  disk.put(path, bytes);
}

/** Overwrites bytes of a file by zeros, up to its end at most. */
function zero(disk: TestDisk, path: string, from: number, to = Infinity): void {
  const bytes = disk.content(path);
  disk.put(path, Buffer.from(bytes).fill(0, from, Math.min(to, bytes.length)));
}

/** The faults of single places. */
export const FAULTS: readonly Fault[] = [
  {
    what: "flip",
    variants(_fixture, { path, start, end }) {
      const places: number[] = [];
      for (let at = start; at < end; at += Math.max(1, Math.floor((end - start) / 2))) places.push(at);
      return places.map((at) => (disk) => flipBit(disk, path, at));
    },
  },
  {
    what: "zero",
    variants(_fixture, { path, start, end }) {
      const block = Math.floor(start / BLOCK_BYTES) * BLOCK_BYTES;
      return [(disk) => zero(disk, path, start, end), (disk) => zero(disk, path, block, block + BLOCK_BYTES)];
    },
  },
  {
    what: "truncate",
    variants: (_fixture, { path, start, end }) =>
      [start, Math.floor((start + end) / 2)].map((at) => (disk) => disk.put(path, disk.content(path).subarray(0, at))),
  },
  { what: "zero to the end", variants: (_fixture, { path, start }) => [(disk) => zero(disk, path, start)] },
  {
    what: "duplicate block",
    variants(fixture, target) {
      const bytes = fixture.disk.content(target.path);
      const blocks = [BLOCK_BYTES, 128].flatMap((size) =>
        [-2, -1, 1].map((distance) => (disk: TestDisk) => copyBlocks(disk, target, bytes, distance * size, size)),
      );
      const overNextEntry = (disk: TestDisk): void => {
        const copy = Buffer.from(bytes);
        if (target.start + 256 > bytes.length) return;
        bytes.copy(copy, target.start + 128, target.start, target.start + 128);
        disk.put(target.path, copy);
      };
      return [...blocks, overNextEntry];
    },
  },
  {
    what: "stale block",
    variants(fixture, target) {
      const others = fixture.segments.map(segmentFile).filter((path) => path !== target.path);
      const contents = [...others.map((path) => fixture.disk.content(path)), fixture.purged.bytes];
      return contents.map((from) => (disk) => copyBlocks(disk, target, from, 0, BLOCK_BYTES));
    },
  },
];

/** A fault of a whole file. */
export interface FileFault {
  readonly what: string;
  apply(fixture: Fixture, disk: TestDisk, sequence: number): void;
}

/** A fault that makes a segment longer by some bytes. */
function behindEnd(what: string, more: (fixture: Fixture, own: Buffer) => Buffer): FileFault {
  const apply: FileFault["apply"] = (fixture, disk, sequence) => {
    const own = disk.content(segmentFile(sequence));
    disk.put(segmentFile(sequence), Buffer.concat([own, more(fixture, own)]));
  };
  return { what, apply };
}

/** The faults of whole segments. */
export const SEGMENT_FAULTS: readonly FileFault[] = [
  { what: "deleted", apply: (_fixture, disk, sequence) => void disk.files.delete(segmentFile(sequence)) },
  { what: "empty", apply: (_fixture, disk, sequence) => disk.put(segmentFile(sequence), Buffer.alloc(0)) },
  {
    what: "a purged segment in its place",
    apply: (fixture, disk, sequence) => disk.put(segmentFile(sequence), fixture.purged.bytes),
  },
  {
    what: "its neighbour in its place",
    apply: (fixture, disk, sequence) => {
      const other = sequence === fixture.segments[0] ? sequence + 1 : sequence - 1;
      disk.put(segmentFile(sequence), fixture.disk.content(segmentFile(other)));
    },
  },
  {
    what: "an earlier state of it",
    apply: (fixture, disk, sequence) => {
      const bytes = fixture.disk.content(segmentFile(sequence));
      const wasNewest = sequence === 4;
      const frames = lastWriterIncarnation(fixture.disk, segmentFile(sequence));
      const middle = frames[Math.floor(frames.length / 2)]?.offset ?? Math.floor(bytes.length / 2);
      disk.put(segmentFile(sequence), wasNewest ? fixture.earlier : bytes.subarray(0, middle));
    },
  },
  behindEnd("zeros behind its end", () => Buffer.alloc(5000)),
  behindEnd("a stale block behind its end", (fixture) => fixture.purged.bytes.subarray(-BLOCK_BYTES)),
  behindEnd("its own last block once more behind its end", (_fixture, own) => own.subarray(-BLOCK_BYTES)),
];

/** The faults of the whole directory. */
export const DIRECTORY_FAULTS: readonly { what: string; apply(fixture: Fixture, disk: TestDisk): void }[] = [
  {
    what: "a purged segment comes back",
    apply: ({ purged }, disk) => disk.put(segmentFile(purged.sequence), purged.bytes),
  },
  { what: "the durable mark is deleted", apply: (_fixture, disk) => void disk.files.delete(markPath(DIRECTORY)) },
  { what: "the durable mark is zeros", apply: (_fixture, disk) => disk.put(markPath(DIRECTORY), Buffer.alloc(1024)) },
  { what: "the durable mark is empty", apply: (_fixture, disk) => disk.put(markPath(DIRECTORY), Buffer.alloc(0)) },
  { what: "a bit of the durable mark flips", apply: (_fixture, disk) => flipBit(disk, markPath(DIRECTORY), 40) },
  {
    what: "all segments are deleted",
    apply: ({ segments }, disk) => segments.forEach((sequence) => void disk.files.delete(segmentFile(sequence))),
  },
];
