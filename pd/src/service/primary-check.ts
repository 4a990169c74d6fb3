/**
 * The stores of a cluster with a standby start closed, in case a failover has replaced it (docs/internals/standby.md).
 * Only running stores hold the outcome, so it ends when they stop, whatever PD does meanwhile.
 */
import { PrimaryCheck } from "@rhea/proto";

const { CHECK_NOT_NEEDED, CHECK_PASSED, CHECK_PENDING } = PrimaryCheck;

/**
 * The outcome that all connected stores take over from the others, so that a rolling restart needs no backup agent.
 * Undefined if too few of the cluster's `storeCount` stores have kept running.
 */
export function inheritedCheck(connected: readonly PrimaryCheck[], storeCount: number): PrimaryCheck | undefined {
  const count = (check: PrimaryCheck): number => connected.filter((each) => each === check).length;
  if (2 * count(CHECK_PASSED) >= storeCount) return CHECK_PASSED;
  // A new store needs no check either, so half are not enough.
  return 2 * count(CHECK_NOT_NEEDED) > storeCount ? CHECK_NOT_NEEDED : undefined;
}

export function clusterCheck(connected: readonly PrimaryCheck[]): PrimaryCheck {
  return [CHECK_PENDING, CHECK_NOT_NEEDED, CHECK_PASSED].find((check) => connected.includes(check)) ?? CHECK_NOT_NEEDED;
}
