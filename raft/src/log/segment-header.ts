/**
 * The on-disk format of a log segment's header. It includes a checkpoint of every group's state, so older segments can
 * be deleted. The state `condemned` means "marked corrupt".
 */
import { crc32, RheaError } from "@rhea/common";
import type { GroupLifecycle, GroupLog } from "./api.js";
import { ByteReader, ByteWriter } from "./byte-io.js";
import { FORMAT_VERSION } from "./frame-codec.js";
import { decodeHardState, decodeInstall, encodeHardState, encodeInstall } from "./record-codec.js";

/** Bytes of a header before its table. */
export const HEADER_BYTES = 64;

const MAGIC = 0x47534852;
const FLAG_UNSYNCED = 1;
const STATE = { live: 1, destroyed: 2, condemned: 3 } as const;

/** Names a log permanently, so that a segment of another one is noticed. Two 32-bit numbers. */
export interface LogId {
  readonly a: number;
  readonly b: number;
}

/** One group as the table of a header has it: everything but the entries. */
export type GroupSummary = Pick<
  GroupLog,
  "groupId" | "lifecycle" | "hardState" | "truncatedIndex" | "truncatedTerm" | "lastIndex" | "pendingInstall"
>;

/** Where a segment begins. */
export interface SegmentHeader {
  readonly sequence: number;
  /** Sequence of its first frame. */
  readonly firstFrame: number;
  readonly logId: LogId;
  /** Incarnation of the process that began it; 0 if unknown. */
  readonly incarnation: number;
  /** Highest incarnation that wrote a frame of an earlier segment; 0 if none did. */
  readonly lastWriterIncarnation: number;
  /** False: its frames were not synced one by one, so a crash may have lost any number of the last ones. */
  readonly isSynced: boolean;
  readonly groups: readonly GroupSummary[];
}

/** Seed of the CRCs inside a segment: bytes of another segment never pass for this one's. */
export function segmentSalt(logId: LogId, sequence: number): number {
  const out = new ByteWriter(16);
  out.u32(logId.a);
  out.u32(logId.b);
  out.u64(sequence);
  return crc32(out.slice());
}

export function encodeSegmentHeader(
  head: Omit<SegmentHeader, "groups"> & { readonly groups: Iterable<GroupSummary> },
): Buffer {
  const out = new ByteWriter(4096);
  out.skip(HEADER_BYTES);
  let groups = 0;
  for (const group of head.groups) {
    encodeGroup(out, group);
    groups++;
  }
  out.setU32(0, MAGIC);
  out.setU16(4, FORMAT_VERSION);
  out.setU16(6, head.isSynced ? 0 : FLAG_UNSYNCED);
  out.setU64(8, head.sequence);
  out.setU64(16, head.firstFrame);
  out.setU32(24, head.logId.a);
  out.setU32(28, head.logId.b);
  out.setU64(32, head.incarnation);
  out.setU64(40, head.lastWriterIncarnation);
  out.setU32(48, groups);
  out.setU32(52, out.length - HEADER_BYTES);
  out.setU32(56, crc32(out.slice(HEADER_BYTES), segmentSalt(head.logId, head.sequence)));
  out.setU32(60, crc32(out.slice(0, 60)));
  return out.slice();
}

/** The result of reading a header. Frames start at offset `bytes`. */
export type HeaderResult =
  | { readonly state: "good"; readonly head: SegmentHeader; readonly bytes: number; readonly salt: number }
  /** The fixed part is valid and states how long the header should be; the table is missing or damaged. */
  | { readonly state: "badTable"; readonly bytes: number; readonly salt: number }
  | { readonly state: "bad" };

/**
 * Reads the header at the start of a segment's bytes.
 * @throws RheaError VERSION_UNSUPPORTED for an intact header of an unknown version.
 */
export function readSegmentHeader(segment: Buffer, path: string): HeaderResult {
  if (segment.length < HEADER_BYTES) return { state: "bad" };
  const fixed = new ByteReader(segment, 0, HEADER_BYTES);
  if (fixed.u32() !== MAGIC) return { state: "bad" };
  const version = fixed.u16();
  const isSynced = (fixed.u16() & FLAG_UNSYNCED) === 0;
  const sequence = fixed.u64();
  const firstFrame = fixed.u64();
  const logId = { a: fixed.u32(), b: fixed.u32() };
  const incarnation = fixed.u64();
  const lastWriterIncarnation = fixed.u64();
  const count = fixed.u32();
  const tableBytes = fixed.u32();
  const tableCrc = fixed.u32();
  if (fixed.u32() !== crc32(segment.subarray(0, HEADER_BYTES - 4))) return { state: "bad" };
  if (version !== FORMAT_VERSION) throw unsupportedVersion(path, 0, version);
  const bytes = HEADER_BYTES + tableBytes;
  const salt = segmentSalt(logId, sequence);
  if (bytes > segment.length || crc32(segment.subarray(HEADER_BYTES, bytes), salt) !== tableCrc) {
    return { state: "badTable", bytes, salt };
  }
  const table = new ByteReader(segment, HEADER_BYTES, bytes);
  const groups = Array.from({ length: count }, () => decodeGroup(table));
  const head = { sequence, firstFrame, logId, incarnation, lastWriterIncarnation, isSynced, groups };
  return { state: "good", head, bytes, salt };
}

/** Builds the error for bytes whose CRC is right and whose version is unknown. */
export function unsupportedVersion(path: string, offset: number, version: number): RheaError {
  return new RheaError(
    "VERSION_UNSUPPORTED",
    `${path} offset ${offset}: format version ${version} is unknown, this build writes ${FORMAT_VERSION}: start the version that wrote it`,
    { details: { file: path, offset } },
  );
}

function encodeGroup(out: ByteWriter, group: GroupSummary): void {
  const { lifecycle } = group;
  out.u64(group.groupId);
  out.u64(lifecycle.peerId);
  out.u8(STATE[lifecycle.state]);
  encodeHardState(out, group.hardState);
  out.u64(group.truncatedIndex);
  out.u64(group.truncatedTerm);
  out.u64(group.lastIndex);
  if (lifecycle.state === "destroyed") {
    out.u64(lifecycle.confVer);
    out.u64(lifecycle.version);
  } else if (lifecycle.state === "condemned") {
    out.text(lifecycle.reason);
  }
  out.u8(group.pendingInstall === undefined ? 0 : 1);
  if (group.pendingInstall !== undefined) encodeInstall(out, group.pendingInstall);
}

function decodeGroup(table: ByteReader): GroupSummary {
  const groupId = table.u64();
  const peerId = table.u64();
  const state = table.u8();
  const hardState = decodeHardState(table);
  const truncatedIndex = table.u64();
  const truncatedTerm = table.u64();
  const lastIndex = table.u64();
  const lifecycle = decodeLifecycle(table, state, peerId);
  const pendingInstall = table.u8() === 1 ? decodeInstall(table) : undefined;
  return { groupId, lifecycle, hardState, truncatedIndex, truncatedTerm, lastIndex, pendingInstall };
}

function decodeLifecycle(table: ByteReader, state: number, peerId: number): GroupLifecycle {
  switch (state) {
    case STATE.live:
      return { state: "live", peerId };
    case STATE.destroyed:
      return { state: "destroyed", peerId, confVer: table.u64(), version: table.u64() };
    case STATE.condemned:
      return { state: "condemned", peerId, reason: table.text() };
    default:
      throw new RangeError(`group lifecycle ${state} in a segment head is unknown`);
  }
}
