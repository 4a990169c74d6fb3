/**
 * Limits write amplification from CMD_MERGE (append to a value) and CMD_RENEW before they are proposed: a few bytes
 * make every replica rewrite the whole value.
 */
import { RheaError } from "@rhea/common";
import type { Command } from "@rhea/proto";
import { isSmallRenewal } from "../region/commands/renew.js";
import { ruleOf } from "../region/commands/table.js";
import type { Region } from "../region/region.js";
import { afterEachResponse, type ReplySink } from "../region/reply-sink.js";
import type { User } from "./users.js";

/**
 * Soft limits on the bytes that one user's commands in flight rewrite. Small and large values have separate budgets.
 */
const MAX_BYTES = { small: 8 << 20, large: 2 << 20 } as const;
const SMALL_BYTES = 64 << 10;
/** With this many unapplied bytes, any value of the region may become large before the append is applied. */
const UNAPPLIED_BYTES = 256 << 10;
/** The assumed size of a row that is neither cached nor sampled. */
const UNKNOWN_BYTES = 16 << 10;
const RETRY_MS = 25;

/** Counts what the command will copy. Returns the sink for its response, or SERVER_BUSY. */
export function admitCopy<S extends ReplySink>(region: Region, command: Command, user: User, sink: S): S | RheaError {
  if (ruleOf(command).copies !== true || !region.isLeader || isSmallRenewal(command, region.context.sample))
    return sink;
  const stored = storedBytes(region, command);
  sink.onValuesRead?.(stored);
  const { unappliedBytes } = region.proposals;
  const bytes = stored + (unappliedBytes > UNAPPLIED_BYTES ? unappliedBytes : 0);
  const size = bytes > SMALL_BYTES ? "large" : "small";
  const { copiedBytes } = user;
  if (copiedBytes[size] >= MAX_BYTES[size]) {
    const why = `merges and renewals of this user are rewriting up to ${copiedBytes[size]} bytes of values; retry later`;
    return new RheaError("SERVER_BUSY", `store ${region.context.storeId}: ${why}`, {
      details: { retryAfterMs: RETRY_MS },
    });
  }
  copiedBytes[size] += bytes;
  const release = (): void => void (copiedBytes[size] -= bytes);
  return { ...sink, ...afterEachResponse(sink, release) };
}

/** Waits for no disk. The sample has every large row. */
function storedBytes({ context: { overlay, sample } }: Region, command: Command): number {
  const bytesOf = (key: string): number =>
    sample.bytesOf(key) ||
    (overlay.prefetch([key], "high") === undefined ? (overlay.get(key)?.length ?? 0) : UNKNOWN_BYTES);
  try {
    return ruleOf(command)
      .readSet(command)
      .reduce((sum, key) => sum + bytesOf(key), 0);
  } catch {
    // Applying the command reads the row too, and reports the damage.
    return 0;
  }
}
