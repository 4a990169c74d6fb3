/** The public calls on the history that a RheaData keeps for its prefix. */
import { toLatin1 } from "@rhea/common";
import { CommandKind } from "@rhea/proto";
import type { CallContext } from "../calls/call-context.js";
import { deleteList } from "../calls/grant-check.js";
import { encodeKey, type Key } from "../keys.js";
import type { CallOptions } from "../options.js";
import { readAt, readVersions, scanAt, scanVersions } from "./read-history.js";
import type { HistoryScanOptions, KeyVersion, KeyVersions, PastEntry } from "./read-history.js";
import { planRollback, type Rollback, type RollbackRequest } from "./rollback.js";

/**
 * Reads need the keys' read grant. They reject with HISTORY_UNAVAILABLE rather than guess: where no history is kept,
 * and for a time whose version was trimmed or purged.
 */
export interface HistoryCalls {
  /** A key's versions, newest first. The first is its current state. */
  history(key: Key, options?: CallOptions): Promise<KeyVersion[]>;
  /** Lists the keys that have versions, in key order, also deleted ones. */
  scanHistory(options?: HistoryScanOptions): AsyncGenerator<KeyVersions, void, undefined>;
  /** A key's value at a time; undefined if it was absent. */
  getAt(key: Key, at: Date, options?: CallOptions): Promise<Buffer | undefined>;
  /** Lists the keys that existed at a time, in key order. History must have been kept for the whole range. */
  scanAt(at: Date, options?: HistoryScanOptions): AsyncGenerator<PastEntry, void, undefined>;
  /**
   * Finds what must change to return a key or a prefix to an earlier state, and writes nothing yet. Rejects with
   * BATCH_TOO_LARGE beyond the limits of a transaction.
   */
  planRollback(request: RollbackRequest): Promise<Rollback>;
  /**
   * Destroys the earlier values of keys, and keeps their current values and who changed them when. Needs a write grant.
   * Batches, timeouts and errors are those of `deleteAll`.
   */
  purgeHistory(keys: readonly Key[], options?: CallOptions): Promise<void>;
}

export function createHistoryCalls(ctx: CallContext): HistoryCalls {
  return {
    history: async (key, options) => (await readVersions(ctx, key, options)).versions,
    scanHistory: (options = {}) => scanVersions(ctx, options),
    getAt: async (key, at, options) => (await readAt(ctx, key, at, options))?.value,
    scanAt: (at, options = {}) => scanAt(ctx, at, options),
    planRollback: (request) => planRollback(ctx, request),
    async purgeHistory(keys, options) {
      const pieces = keys.map((name, index) => {
        const key = encodeKey(name);
        return { index, start: toLatin1(key), entry: { key }, ttlMs: undefined };
      });
      await deleteList(ctx, pieces, { name: "purgeHistory", kind: CommandKind.CMD_PURGE_HISTORY }, options);
    },
  };
}
