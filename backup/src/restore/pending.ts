/**
 * Stops a cluster restore that another run has finished or replaced, or that was aborted. The stores refuse its writes
 * then, but as busy, because they cannot tell it from a restore of which they have yet to hear.
 */
import { RheaError } from "@rhea/common";
import type { ClusterInfoResponse } from "@rhea/proto";
import type { RestoreDependencies } from "./request.js";

const POLL_MS = 500;

/** Throws unless the cluster is closed for this point. A rebuilt PD has forgotten which point that is. */
export function requirePending({ restore }: Pick<ClusterInfoResponse, "restore">, pointId: string): void {
  if (restore?.backup === pointId || restore?.backup === "") return;
  const why = restore === null ? "has been opened, by another run or --abort" : `is now closed for ${restore.backup}`;
  throw new RheaError("OPERATION_REFUSED", `the cluster ${why}`);
}

/** Settles as `work` does, or rejects as soon as the restore is no longer pending. */
export async function whilePending<T>(
  dependencies: RestoreDependencies,
  pointId: string,
  work: Promise<T>,
): Promise<T> {
  const ended = work.then(
    () => true,
    () => true,
  );
  while ((await Promise.race([ended, dependencies.sleep(POLL_MS)])) !== true) {
    // The writes go on while PD is down.
    const info = await dependencies.client.admin.clusterInfo().catch(() => undefined);
    if (info !== undefined) requirePending(info, pointId);
  }
  return work;
}
