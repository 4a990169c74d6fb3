/**
 * A region's two metadata records, like TiKV's RegionLocalState (JSON, rarely written) and RaftApplyState (binary,
 * written with every batch).
 */
import { RheaError, crc32, type KeyRange } from "@rhea/common";
import type { FenceMode } from "@rhea/proto";
import type { ConfState } from "@rhea/raft";
import { descriptorFromBase64, descriptorToBase64, type RegionDescriptor } from "./descriptor.js";
import type { MergeState } from "./merge-state.js";

const VERSION = 1;
/** An apply state of this version ends with a sequence floor. */
const VERSION_WITH_FLOOR = 2;
/** One of this version is a history clock, and then an apply state of another version. */
const VERSION_WITH_CLOCK = 3;
const CLOCK_FIELDS = ["timeMs", "skippedFromMs", "skippedUntilMs", "settledAtMs"] as const;
const CLOCK_BYTES = 8 * CLOCK_FIELDS.length;

/**
 * The stored description of a region's local replica. Except for `descriptor` it is JSON, so all field names, including
 * nested ones, are part of the stored format. To rename one, add it to {@link STORED_NAMES}.
 */
export interface RegionRecord {
  readonly descriptor: RegionDescriptor;
  /** This store's peer. */
  readonly peerId: number;
  /** As of the apply state's index. */
  readonly confState: ConfState;
  /** False until the group's record in the log is known durable: a crash before that starts the log again. */
  readonly logStarted: boolean;
  /** True for an uninitialized peer, created by a raft message. It has no data and only reserves its range. */
  readonly awaitingSnapshot: boolean;
  /** While this equals the applied index, the next entry is a partly executed range deletion, and reads are refused. */
  readonly halfDeletedAt?: number | undefined;
  /** Absent: nobody watches the region. */
  readonly recording?: Recording | undefined;
  /** Absent unless a merge is in progress. */
  readonly mergeState?: MergeState | undefined;
  /** Absent in a cluster that has never had or been a standby. */
  readonly fence?: RegionFence | undefined;
}

/** See `Fence` in kv.proto. */
export interface RegionFence {
  readonly generation: number;
  readonly mode: FenceMode;
  readonly record?: string | undefined;
}

/** For how long a region records its changes, in region time. */
export interface RecordingLease {
  /** When recording began. Watch positions carry it, so that a position from another history is detected. */
  readonly since: number;
  /** The `since` values of regions merged into this one, whose positions stay valid. */
  readonly former?: readonly number[] | undefined;
  readonly until: number;
  /** Absent: it does not record previous values. `fromStep`: since when it does. */
  readonly previous?: { readonly until: number; readonly fromStep: number } | undefined;
  /** Ordered by step. */
  readonly gaps?: readonly HistoryGap[] | undefined;
}

/** A range of user keys whose recorded changes are complete only from `step` on. */
export interface HistoryGap extends KeyRange {
  readonly step: number;
}

/** A log has the region's changes from `fromStep` until the next segment begins. */
export interface Segment {
  readonly logId: number;
  readonly fromStep: number;
  /** The timestamp at which it began, on the region's replicated clock. */
  readonly fromTimestamp: number;
  /**
   * Only for a segment from before a merge: the keys that it covers, and the step from which it has previous values.
   * Absent: all keys.
   */
  readonly keys?: KeyRange | undefined;
  readonly previousFrom?: number | undefined;
}

/** Where a watched region's changes are on this store. */
export interface Recording extends RecordingLease {
  /**
   * Oldest first. The last is the region's own log; the others are of the regions that it split off from, or was merged
   * of.
   */
  readonly segments: readonly Segment[];
}

/** An apply state stores the index into this list, so the order must not change. */
const SIZE_STATES = ["exact", "changed", "guess"] as const;
/** A size is that of a scan, with or without writes since, or is not from a scan. */
export type SizeState = (typeof SIZE_STATES)[number];
/** Follows a size state. Earlier releases stored an error bound in these two numbers, which is never negative. */
const SAMPLED = -1;

/** The clock that dates the versions of a region's keys, in Unix ms (docs/internals/history.md). */
export interface HistoryClock {
  /** Invariant: no later entry gives a version an earlier time, unless it corrects a wrong clock. */
  readonly timeMs: number;
  /** The last jump ahead of region time, by downtime or by a wrong clock. */
  readonly skippedFromMs: number;
  readonly skippedUntilMs: number;
  /** Until this time, no version is deleted for its age. */
  readonly settledAtMs: number;
}

/**
 * How far a region has applied, and its counters at that point. Snapshot manifests and the records of retained data
 * hold it as JSON, so all its field names are part of the stored format.
 */
export interface ApplyState {
  readonly index: number;
  readonly term: number;
  /** Writes so far, over all keys. */
  readonly revision: number;
  /** The last applied timestamp on the region's replicated clock, in ms. */
  readonly timestamp: number;
  readonly approximateSize: number;
  readonly approximateKeys: number;
  /**
   * Absent unless the store's sample covers the region. These three fields may differ between replicas.
   */
  readonly sizeState?: SizeState | undefined;
  /** No row expires before this region time; absent: none expires at all. A hint, in which replicas may differ. */
  readonly earliestExpiry?: number | undefined;
  /** Where a sequence without a row starts; absent: at 0. */
  readonly sequenceFloor?: number | undefined;
  /** Absent unless the region has had a policy or a history, from level 15. */
  readonly historyClock?: HistoryClock | undefined;
}

/** The fields that are stored under another name, at any depth. */
const STORED_NAMES = new Map([
  ["mergeState", "bond"],
  ["timestamp", "stamp"],
  ["fromTimestamp", "fromStamp"],
]);
const FIELD_NAMES = new Map([...STORED_NAMES].map(([field, stored]) => [stored, field]));

function renamed(value: unknown, names: ReadonlyMap<string, string>): unknown {
  if (Array.isArray(value)) return value.map((item) => renamed(item, names));
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([name, item]) => [names.get(name) ?? name, renamed(item, names)]),
  );
}

/** Encodes a JSON record that holds any of the types above: a region's record, a manifest, or that of retained data. */
export const encodeRegionJson = (value: unknown): Buffer => encodeJsonRecord(renamed(value, STORED_NAMES));

export const decodeRegionJson = (bytes: Buffer, what: string): unknown =>
  renamed(decodeJsonRecord(bytes, what), FIELD_NAMES);

export function encodeRegionRecord({ descriptor, ...rest }: RegionRecord): Buffer {
  return encodeRegionJson({ region: descriptorToBase64(descriptor), ...rest });
}

/** Decodes a region's record. Throws CORRUPTION, VERSION_UNSUPPORTED. */
export function decodeRegionRecord(bytes: Buffer): RegionRecord {
  const { region, ...rest } = decodeRegionJson(bytes, "region record") as Omit<RegionRecord, "descriptor"> & {
    region: string;
  };
  return { ...rest, descriptor: descriptorFromBase64(region) };
}

/**
 * `index | term | revision | timestamp | size | keys | [earliest expiry] | [size state | SAMPLED] | [sequence floor]`,
 * all little-endian f64. The version byte announces the floor, and the remaining length identifies the other optional
 * parts.
 */
export function encodeApplyState(state: ApplyState): Buffer {
  const { earliestExpiry, sizeState, sequenceFloor = 0, historyClock } = state;
  if (historyClock !== undefined) {
    const clock = Buffer.allocUnsafe(CLOCK_BYTES);
    for (const [at, field] of CLOCK_FIELDS.entries()) clock.writeDoubleLE(historyClock[field], 8 * at);
    const rest = encodeApplyState({ ...state, historyClock: undefined });
    return withChecksum(Buffer.concat([clock, rest]), VERSION_WITH_CLOCK);
  }
  const stateAt = earliestExpiry === undefined ? 48 : 56;
  const bytes = Buffer.allocUnsafe(stateAt + (sizeState === undefined ? 0 : 16) + (sequenceFloor === 0 ? 0 : 8));
  bytes.writeDoubleLE(state.index, 0);
  bytes.writeDoubleLE(state.term, 8);
  bytes.writeDoubleLE(state.revision, 16);
  bytes.writeDoubleLE(state.timestamp, 24);
  bytes.writeDoubleLE(state.approximateSize, 32);
  bytes.writeDoubleLE(state.approximateKeys, 40);
  if (earliestExpiry !== undefined) bytes.writeDoubleLE(earliestExpiry, 48);
  if (sizeState !== undefined) {
    bytes.writeDoubleLE(SIZE_STATES.indexOf(sizeState), stateAt);
    bytes.writeDoubleLE(SAMPLED, stateAt + 8);
  }
  if (sequenceFloor === 0) return withChecksum(bytes);
  bytes.writeDoubleLE(sequenceFloor, bytes.length - 8);
  return withChecksum(bytes, VERSION_WITH_FLOOR);
}

/** Decodes an apply state. Throws CORRUPTION, VERSION_UNSUPPORTED. */
export function decodeApplyState(sealedBytes: Buffer): ApplyState {
  if (sealedBytes[0] === VERSION_WITH_CLOCK) {
    const whole = verifyChecksum(sealedBytes, "apply state", VERSION_WITH_CLOCK);
    const fields = CLOCK_FIELDS.map((field, at) => [field, whole.readDoubleLE(8 * at)]);
    const historyClock = Object.fromEntries(fields) as HistoryClock;
    return { ...decodeApplyState(whole.subarray(CLOCK_BYTES)), historyClock };
  }
  const hasFloor = sealedBytes[0] === VERSION_WITH_FLOOR;
  const body = verifyChecksum(sealedBytes, "apply state", hasFloor ? VERSION_WITH_FLOOR : VERSION);
  const bytes = hasFloor ? body.subarray(0, -8) : body;
  return {
    ...(hasFloor && { sequenceFloor: body.readDoubleLE(bytes.length) }),
    index: bytes.readDoubleLE(0),
    term: bytes.readDoubleLE(8),
    revision: bytes.readDoubleLE(16),
    timestamp: bytes.readDoubleLE(24),
    approximateSize: bytes.readDoubleLE(32),
    approximateKeys: bytes.readDoubleLE(40),
    ...((bytes.length === 56 || bytes.length === 72) && { earliestExpiry: bytes.readDoubleLE(48) }),
    ...(bytes.length >= 64 &&
      bytes.readDoubleLE(bytes.length - 8) === SAMPLED && {
        sizeState: SIZE_STATES[bytes.readDoubleLE(bytes.length - 16)],
      }),
  };
}

/** Puts `version u8 | crc u32` before the bytes of a local record. */
export function withChecksum(bytes: Buffer, version = VERSION): Buffer {
  const record = Buffer.allocUnsafe(5 + bytes.length);
  record[0] = version;
  record.writeUInt32LE(crc32(bytes), 1);
  record.set(bytes, 5);
  return record;
}

/** Checks and strips what {@link withChecksum} put. `what` names the record for the error. */
export function verifyChecksum(record: Buffer, what: string, version = VERSION): Buffer {
  if (record[0] !== version)
    throw new RheaError("VERSION_UNSUPPORTED", `${what}: format version ${record[0] ?? 0} is not supported`);
  const bytes = record.subarray(5);
  if (crc32(bytes) !== record.readUInt32LE(1)) throw new RheaError("CORRUPTION", `${what}: checksum does not match`);
  return bytes;
}

export function encodeJsonRecord(value: unknown): Buffer {
  return withChecksum(Buffer.from(JSON.stringify(value)));
}

export function decodeJsonRecord(record: Buffer, what: string): unknown {
  return JSON.parse(verifyChecksum(record, what).toString());
}
