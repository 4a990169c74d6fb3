/**
 * The informer and the worker of RheaBackups.
 *
 * RheaBackups are reconciled only once the clusters' caches have synced, or an existing cluster would be reported as
 * missing. Changes of pods queue nothing here: `reconcileBackup` polls until the backup has ended.
 */
import type { ClusterController, ClusterControllerOptions } from "../controller.js";
import { withKind, watchKind } from "../startup/with-kind.js";
import { BACKUPS, reconcileBackup } from "./on-demand.js";

/** Adds RheaBackups to a controller of clusters. Nothing else waits for their CRD. */
export function withBackups(options: ClusterControllerOptions, clusters: ClusterController): ClusterController {
  const { caches } = clusters;
  const { informer, createWorkers } = watchKind(options, BACKUPS);
  const reconcile = (key: string, signal: AbortSignal) =>
    clusters.hasSynced
      ? reconcileBackup({ ...options, caches }, informer.store.get(key), signal)
      : Promise.resolve({ requeueAfterMs: 1_000 });
  const workers = createWorkers(1, reconcile);
  return withKind(options, clusters, { resource: BACKUPS, informer, workers });
}
