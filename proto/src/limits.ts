/** How large a request may be. Clients and stores take their numbers from here, so that both refuse the same. */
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

/** What a lock may ask for; all inclusive. */
export const LOCK_LIMITS = {
  minLeaseMs: 100,
  maxLeaseMs: 86_400_000,
  contextBytes: 1_024,
  /** Exactly so many. */
  acquirerBytes: 16,
  /** How long a store keeps the answer to one wait back. */
  waitMs: 5_000,
} as const;

/** What one request for changes gets at most; all inclusive. */
export const WATCH_LIMITS = {
  /** How long a store keeps the answer back while nothing changes. */
  waitMs: 10_000,
  /** One change is given however large it is. */
  pageBytes: 1 << 20,
} as const;

/** A timestamp has 64 bits: Unix ms above a counter. All inclusive. */
export const TIMESTAMP_LIMITS = {
  logicalBits: 18,
  physicalMs: 2 ** 46 - 1,
  /** Timestamps in one request. */
  count: 65_536,
  /** Requests without an answer on one stream. */
  openRequests: 64,
} as const;

/** What one call of a procedure may take; all inclusive. Replicas judge by these at apply, so changing one takes a feature level. */
export const PROCEDURE_LIMITS = {
  keys: 256,
  argumentBytes: 64 << 10,
  resultBytes: 64 << 10,
  /** The values of its keys together: before the call, and those that it writes. */
  valueBytes: 256 << 10,
  /** A step is a statement, or about as much work of a built-in function. Few, as they also bound what a price that is too low can cost. */
  steps: 25_000,
  /** Of calls within calls, and of arrays and objects within each other. */
  depth: 64,
} as const;

/** The inclusive limits of one `atomic()` transaction, wherever its keys lie. */
export const TRANSACTION_LIMITS = {
  /** Distinct keys. */
  keys: 1_024,
  /** Checks, gets, puts and deletes together. */
  operations: 4_096,
  /** The encoded request: each operation's key and value, and up to 24 bytes more. */
  requestBytes: 8 << 20,
  /** The values that its gets return. Enforced at apply, so changing it takes a feature level. */
  resultBytes: 1 << 20,
} as const;

/** The most keys that one command of a kind may list. Checked before the command enters the log, never at apply. */
export function maxKeysOf(kind: CommandKind | null | undefined): number {
  if (kind === CommandKind.CMD_TRANSACTION) return TRANSACTION_LIMITS.operations;
  return kind === CommandKind.CMD_EXECUTE ? PROCEDURE_LIMITS.keys : LIMITS.writtenKeys;
}

/** The longest that a backup may pause a store's writes. */
export const MAX_CUT_HOLD_MS = 3_200;
