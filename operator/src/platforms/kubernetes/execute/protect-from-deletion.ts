import type { Blocked } from "../../../plan/index.js";
import type { PlatformDeps } from "../deps.js";
import type { ClusterObjects } from "../observe/cluster-objects.js";
import { BUSY_MS, type Requeue } from "../requeue.js";
import { syncRetention } from "./retention.js";
import { withSyncBudget } from "./sync-budget.js";
import { syncSharedPdFinalizer } from "./sync-guests.js";
import type { Writer } from "./writer.js";

/**
 * Syncs the owner references and the finalizer that decide what a deletion of the cluster takes with it. It precedes
 * the observation, so that `deletionPolicy: Retain` protects the volumes even if every later step fails.
 */
export async function protectFromDeletion(
  { caches, clock }: Pick<PlatformDeps, "caches" | "clock">,
  objects: ClusterObjects,
  writer: Writer,
): Promise<{ readonly refused: readonly Blocked[] } | Requeue> {
  const retained = await syncRetention(caches, objects, withSyncBudget(writer, clock));
  if (retained.isChanged) return { requeueAfterMs: 0 };
  const finalizer = await syncSharedPdFinalizer(objects, withSyncBudget(writer, clock));
  if (finalizer.isChanged) return { requeueAfterMs: BUSY_MS };
  return { refused: [...retained.refused, ...finalizer.refused] };
}
