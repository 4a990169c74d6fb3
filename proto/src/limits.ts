/** Request limits, shared so that clients and stores enforce the same ones. */
import { CommandKind } from "../gen/rhea.js";

/** Each value is an inclusive maximum. */
export const LIMITS = {
  keyBytes: 4_096,
  valueBytes: 6 << 20,
  /** One encoded command: a value with its key, or one region's part of a list. */
  commandBytes: 8 << 20,
  /** Keys that one command compares, writes or deletes. */
  writtenKeys: 16_384,
  /** Keys that one read asks for. Clients divide a longer `multiGet` by themselves. */
  readKeys: 1_024,
  /** The time to live of a write: ten years. */
  ttlMs: 3_650 * 86_400_000,
  /** Commands that a session has open, counted from its lowest outstanding one. */
  sessionWindow: 4_096,
} as const;

/** Inclusive limits of a pack of puts or gets. `bytes`: of its keys and values. */
export const PACK_LIMITS = { calls: 128, bytes: 64 << 10 } as const;

/** Inclusive bounds of a lock request. */
export const LOCK_LIMITS = {
  minLeaseMs: 100,
  maxLeaseMs: 86_400_000,
  contextBytes: 1_024,
  /** An exact length, and part of the stored layout of a lock (lock-record.ts). */
  acquirerBytes: 16,
  /** The long-poll timeout of a lock wait. */
  waitMs: 5_000,
} as const;

/** Inclusive limits of the reservations by which interactive transactions queue. */
export const RESERVATION_LIMITS = {
  /** An exact length. */
  idBytes: 16,
  leaseMs: 5_000,
  /** The long-poll timeout. */
  pollMs: 500,
  perRegion: 4_096,
} as const;

/** Inclusive limits of one request for changes. */
export const WATCH_LIMITS = {
  /** The long-poll timeout. */
  waitMs: 10_000,
  /** A page may exceed this to hold one change. */
  pageBytes: 1 << 20,
} as const;

/** The limits of reading several regions at one instant. */
export const SNAPSHOT_LIMITS = {
  /** A store drops a pin that was neither read nor renewed for this long. */
  pinLeaseMs: 60_000,
  /** At its user's limits, a pin that was never renewed is evicted once it has been unused for this long. */
  evictAfterMs: 2_000,
  /** Pins of one user on one store. A snapshot has one for each region. */
  pins: 16_384,
  /** Regions that one cut can lock. */
  lockedRegions: 16_384,
  /** Values with one TTL expire together if their regions' clocks agree to within this. */
  expirySkewMs: 2_000,
} as const;

/**
 * A timestamp has 64 bits: Unix ms above a counter. All inclusive. Clients compose timestamps with their own copy of
 * `logicalBits`, so it must never change.
 */
export const TIMESTAMP_LIMITS = {
  logicalBits: 18,
  physicalMs: 2 ** 46 - 1,
  /** Timestamps in one request. */
  count: 65_536,
  /** Requests without an answer on one stream. */
  openRequests: 64,
} as const;

/**
 * Inclusive limits of a procedure call. Replicas enforce them at apply, so changing one requires a new feature level.
 */
export const PROCEDURE_LIMITS = {
  keys: 256,
  argumentBytes: 64 << 10,
  resultBytes: 64 << 10,
  /** The values of its keys together: before the call, and those that it writes. */
  valueBytes: 256 << 10,
  /**
   * A step is a statement, or equivalent work in a built-in. The limit is low, to bound the effect of an underestimated
   * cost.
   */
  steps: 25_000,
  /** Maximum nesting of calls, and of arrays and objects. */
  depth: 64,
} as const;

/** The inclusive limits of one `atomic()` transaction, wherever its keys lie. */
export const TRANSACTION_LIMITS = {
  /** Distinct keys. */
  keys: 1_024,
  /** Checks, gets, puts and deletes together. */
  operations: 4_096,
  /** The ranges that it scans or checks. */
  ranges: 128,
  /** The keys in those ranges together, which apply has to read. */
  rangeKeys: 16_384,
  /** The encoded request: each operation's key and value, and up to 24 bytes more. */
  requestBytes: 8 << 20,
  /** The values that its gets return. Enforced at apply, so changing it takes a feature level. */
  resultBytes: 1 << 20,
  /** The values in one region whose versions it checks, which apply has to read. Changing it takes a feature level. */
  versionedBytes: 32 << 20,
} as const;

/** The most keys that one command of a kind may list. Checked before the command enters the log, never at apply. */
export function maxKeysOf(kind: CommandKind | null | undefined): number {
  if (kind === CommandKind.CMD_TRANSACTION) return TRANSACTION_LIMITS.operations;
  if (kind === CommandKind.CMD_PUT_EACH) return PACK_LIMITS.calls;
  return kind === CommandKind.CMD_EXECUTE ? PROCEDURE_LIMITS.keys : LIMITS.writtenKeys;
}

/** The longest that a backup may pause a store's writes. */
export const MAX_CUT_HOLD_MS = 3_200;
