/**
 * Makes the answer to a read as of a time final before it is given, like a closed timestamp in CockroachDB. Each
 * function returns true if the read must wait, and then serves it again. Only a leader can end such a wait, so a
 * follower redirects the read.
 */
import { RheaError, fromLatin1, sleep } from "@rhea/common";
import { CommandKind, VERSION_ROWS_LEVEL } from "@rhea/proto";
import { notLeaderError, peerError } from "../epoch-errors.js";
import type { PendingRead } from "../reply-sink.js";
import { SharedProposal } from "../shared-proposal.js";
import type { RegionView } from "../view.js";
import { isCorrectedBy } from "./clock.js";

/** For how long a read waits until its time has come. */
const MAX_WAIT_MS = 10_000;

function serveAfter(region: RegionView, pending: PendingRead, wait: Promise<void>): true {
  wait.then(
    () => region.reads.serveAgain(pending),
    (error: unknown) => pending.sink.error(pending.id, peerError(region, RheaError.from(error))),
  );
  return true;
}

/**
 * Waits until the region's history time has passed the read's, so that no later write is dated before it. The caller
 * has waited for the transactions that were prepared earlier. Throws INVALID_ARGUMENT for a time too far ahead.
 */
export function waitsForTime(region: RegionView, pending: PendingRead): boolean {
  const { atMs } = pending.read;
  const { historyClock: clock, context } = region;
  if (atMs === null) return false;
  const wallMs = Math.floor(context.env.clock.wallMs());
  if (clock !== undefined && atMs < clock.timeMs && !isCorrectedBy(clock, wallMs)) return false;
  // Until the upgrade has finished, versions have their leader's wall time.
  const hasClock = context.featureLevel >= VERSION_ROWS_LEVEL;
  if (!hasClock && atMs < wallMs) return false;
  if (!region.isLeader) throw notLeaderError(region);
  if (atMs > wallMs + MAX_WAIT_MS)
    throw new RheaError(
      "INVALID_ARGUMENT",
      `the time is in the future: the store's is ${new Date(wallMs).toISOString()}`,
    );
  return serveAfter(
    region,
    pending,
    atMs < wallMs ? region.advanceClock() : sleep(context.env.scheduler, atMs + 1 - wallMs),
  );
}

/**
 * Has the log store when the TTLs of these keys end. An expiry is dated at its stored deadline, so a value may be shown
 * only for an earlier time than that.
 */
export function storeDeadlines(region: RegionView, pending: PendingRead, keys: readonly string[]): boolean {
  if (keys.length === 0) return false;
  const entries = keys.map((key) => ({ key: fromLatin1(key) }));
  const storing = new SharedProposal(region.proposals).run({ kind: CommandKind.CMD_TRIM_HISTORY, entries });
  return serveAfter(region, pending, storing);
}
