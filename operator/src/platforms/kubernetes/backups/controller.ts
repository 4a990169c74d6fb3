/** The informer and the worker of RheaBackups. */
import { Informer, type Change, type KubeObject } from "../../../kube/index.js";
import { WorkQueue, createController } from "../../../runtime/index.js";
import type { ClusterController, ClusterControllerOptions } from "../controller.js";
import { waitUntilListable } from "../wait-until-listable.js";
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
  const worker = createController({ name, queue, reconcile, clock, logger, metrics });
  const closing = new AbortController();
  const startOwn = async () => {
    try {
      await waitUntilListable(options, BACKUPS, closing.signal);
      informer.start();
      worker.start();
    } catch (error) {
      if (!closing.signal.aborted) throw error;
    }
  };
  return {
    caches,
    get hasSynced() {
      return clusters.hasSynced;
    },
    async start() {
      await Promise.all([clusters.start(), startOwn()]);
    },
    async close() {
      closing.abort();
      await Promise.all([clusters.close(), worker.close(), informer.close()]);
    },
  };
}
