/** What the operator's status, `rheactl` and the dashboard say of replication, so that their figures agree. */
import { StepKind, type Operation, type RegionHealth, type StoreInfo } from "../gen/rhea.js";
import { STORE_REPORT_MS } from "./timing.js";

/** A move that has ended this recently shows that PD is still rebalancing, because it pauses between moves. */
export const RECENT_MOVE_MS = 10_000;

/** A store counts as failed after this long without a heartbeat. PD waits longer, because it then starts repairs. */
const HEARTBEAT_TIMEOUT_MS = STORE_REPORT_MS + 3_000;

/** Whether a store counts as serving, by what PD knows of it. */
export function isLive({
  connected,
  diskLost,
  lastHeartbeatMsAgo,
}: Pick<StoreInfo, "connected" | "diskLost" | "lastHeartbeatMsAgo">): boolean {
  return connected && !diskLost && lastHeartbeatMsAgo < HEARTBEAT_TIMEOUT_MS;
}

/** How far one of PD's operations has come, and what it moves. */
export interface OperationProgress {
  readonly isRunning: boolean;
  readonly succeeded: boolean;
  readonly finishedMsAgo: number;
  /** The store that it takes a peer off, which makes it a move; otherwise 0. */
  readonly fromStoreId: number;
}

export function progressOf({ state, finishedMsAgo, steps }: Operation): OperationProgress {
  const fromStoreId = steps.find(({ kind }) => kind === StepKind.REMOVE_PEER)?.peer?.storeId ?? 0;
  return { isRunning: state === "running", succeeded: state === "succeeded", finishedMsAgo, fromStoreId };
}

/**
 * Whether a region has fewer healthy voters or learners than it should. A move adds a peer before it removes one, so it
 * never causes that. A PD before 0.7.0 does not set `hasWantedPeers`, and then a move counts.
 */
export function isUnderReplicated(
  health: Pick<RegionHealth, "hasWantedPeers" | "fullyReplicated" | "wantedLearners">,
  learners: number,
): boolean {
  return !health.hasWantedPeers && !(health.fullyReplicated && learners >= health.wantedLearners);
}

/**
 * Says how far rebalancing has come; undefined unless PD is moving regions.
 *
 * @param operations PD's running and finished ones
 * @param regionCounts of each store that is not a tombstone
 */
export function describeRebalancing(
  operations: readonly OperationProgress[],
  regionCounts: readonly number[],
): string | undefined {
  const moves = operations.filter(({ fromStoreId }) => fromStoreId !== 0);
  const running = moves.filter(({ isRunning }) => isRunning).length;
  const hasJustMoved = moves.some(({ succeeded, finishedMsAgo }) => succeeded && finishedMsAgo < RECENT_MOVE_MS);
  if (regionCounts.length === 0 || (running === 0 && !hasJustMoved)) return undefined;
  const [least, most] = [Math.min(...regionCounts), Math.max(...regionCounts)];
  return `${running} moving, ${least === most ? most : `${least} to ${most}`} regions per store`;
}
