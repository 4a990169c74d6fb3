/**
 * The informer and the worker of RheaBackups.
 *
 * RheaBackups are reconciled only once the clusters' caches have synced, or an existing cluster would be reported as
 * missing. Changes of pods queue nothing here: `reconcileBackup` polls until the backup has ended.
 */
import { Informer, type Change, type KubeObject } from "../../../kube/index.js";
import { WorkQueue, createController } from "../../../runtime/index.js";
import type { ClusterController, ClusterControllerOptions } from "../controller.js";
import { withKind } from "../startup/with-kind.js";
import { BACKUPS, reconcileBackup } from "./on-demand.js";

/** Adds RheaBackups to a controller of clusters. Nothing else waits for their CRD. */
export function withBackups(options: ClusterControllerOptions, clusters: ClusterController): ClusterController {
  const { kube: client, clock, scheduler, rng, logger, namespace } = options;
  const { caches } = clusters;
  const metrics = options.metrics?.runtime;
  const name = "rheabackup";
  const queue = new WorkQueue({ clock, scheduler, metrics: metrics?.queue(name) });
  const onChange = ({ key }: Change<KubeObject>) => queue.add(key);
  const informer = new Informer({ client, resource: BACKUPS, clock, scheduler, rng, logger, namespace, onChange });
  metrics?.informer(informer);
  const reconcile = (key: string, signal: AbortSignal) =>
    clusters.hasSynced
      ? reconcileBackup({ ...options, caches }, informer.store.get(key), signal)
      : Promise.resolve({ requeueAfterMs: 1_000 });
  const workers = createController({ name, queue, reconcile, clock, logger, metrics });
  return withKind(options, clusters, { resource: BACKUPS, informer, workers });
}
