/**
 * Stops a cluster restore that another run has finished or replaced, or that was aborted. The stores refuse its writes
 * then, but as busy, because they cannot tell it from a restore of which they have yet to hear.
 */
import { RheaError } from "@rhea/common";
import type { RestoreDependencies } from "./request.js";

const POLL_MS = 500;

/** Throws CANCELLED unless the cluster is closed for this point. A rebuilt PD has forgotten which point that is. */
export async function requirePending({ client }: RestoreDependencies, pointId: string): Promise<void> {
  const { restore } = await client.admin.clusterInfo();
  if (restore?.backup === pointId || restore?.backup === "") return;
  const state = restore === null ? "has been opened" : `is now closed for ${restore.backup}`;
  throw new RheaError("CANCELLED", `the cluster ${state}, by another run or by --abort`);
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
    await requirePending(dependencies, pointId).catch((thrown: unknown) => {
      // The writes go on while PD is down.
      if (RheaError.from(thrown).code === "CANCELLED") throw thrown;
    });
  }
  return work;
}
