/** The checks by which apply respects transactions. They depend only on replicated state. */
import { RheaError, isInRange } from "@rhea/common";
import { TxnStepKind, type Command } from "@rhea/proto";
import type { CommittedEntry } from "@rhea/raft";
import { DATA } from "../../format/keys.js";
import type { Region } from "../region.js";
import type { PendingCommand } from "../reply-sink.js";
import { commandAccess, isBlocked, isOnValue, mayHaveExpired } from "./conflicts.js";

/**
 * Returns true if the command must have no effect in this entry. A commit from another term is rejected. A command that
 * an intent blocks is queued by its proposer, which proposes it again later.
 */
export function deferOrReject(
  region: Region,
  entry: CommittedEntry,
  command: Command,
  pending: PendingCommand | undefined,
): boolean {
  const { txn } = command;
  // Another leader may have answered a query with "aborted" meanwhile, and the attempt's intents may be gone.
  if (txn?.kind === TxnStepKind.TXN_COMMIT && txn.term !== entry.term) {
    const { regionId } = region;
    const message = `region ${regionId}: its leader changed during the transaction; retry`;
    pending?.sink.error(pending.id, new RheaError("PROPOSAL_DROPPED", message, { details: { regionId } }));
    return true;
  }
  if (region.intents.isEmpty || !isBlocked(region, commandAccess(command))) return false;
  if (pending !== undefined) region.proposals.requeue(pending);
  return true;
}

/**
 * The engine keys that the TTL sweep may delete. An intent postpones the expiry of the value that its transaction has
 * read.
 */
export function unlockedRows(region: Region, keys: readonly string[]): string[] {
  const { intents } = region;
  const ranges = [...intents.ranges.values()].flat().filter((intent) => mayHaveExpired(region, intent));
  const isLocked = (key: string): boolean =>
    intents.holders.has(key) ||
    intents.shares.get(key)?.some(isOnValue) === true ||
    ranges.some(({ start, end }) => isInRange(key, start, end));
  return keys.filter((key) => !key.startsWith(DATA) || !isLocked(key.slice(DATA.length)));
}
