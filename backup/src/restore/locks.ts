/** Keeps the locks of a backup taken, because their holders may outlive the cluster that granted them. */
import type { RheaClient } from "@rhea/client";
import { LOCK_LIMITS, ROW_KINDS, decodeLock, standbyCallsOf, type HeldLock } from "@rhea/proto";
import type { CounterPlan } from "./counters.js";
import { renamed } from "./keys.js";
import { mergeJoin } from "./layers.js";
import type { MaterializedRow } from "./materialize.js";

const LOCKS_PER_CALL = 256;

/**
 * How long a lock stays taken in another cluster. The holder may have renewed it after the restore point, so that is
 * its whole lease. A row from before feature level 13 does not tell that, and gets the time that it had left.
 */
export function restartedLeaseMs(value: Buffer, remainingMs: number): number {
  // A store of release 0.4.0 archives no release of a lock, and no region time once nothing expires.
  if (remainingMs > LOCK_LIMITS.maxLeaseMs) return 0;
  return Math.max(decodeLock(value).leaseMs ?? 0, remainingMs);
}

/** Takes the locks of the chosen point, and those of the newest, whose holders are likelier to run. Repeatable. */
export async function restoreLocks(client: RheaClient, { request, source }: CounterPlan): Promise<void> {
  const { prefix } = ROW_KINDS.locks;
  const heldLock = (earlier: MaterializedRow | undefined, later: MaterializedRow | undefined): HeldLock | undefined => {
    const row = later ?? earlier;
    if (row === undefined) return undefined;
    const { acquirer, claim, context } = decodeLock(row.value);
    const leaseMs = restartedLeaseMs(row.value, row.ttlMs ?? 0);
    if (leaseMs < LOCK_LIMITS.minLeaseMs) return undefined;
    return { key: renamed(request.scope, row).key, acquirer, claim, context, leaseMs };
  };
  for await (const locks of mergeJoin(source.chosen.rows(prefix), source.newest.rows(prefix), heldLock))
    for (let at = 0; at < locks.length; at += LOCKS_PER_CALL)
      await standbyCallsOf(client).takeLocks(locks.slice(at, at + LOCKS_PER_CALL));
}
