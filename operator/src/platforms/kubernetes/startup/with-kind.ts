import { Informer, type Change, type InformerOptions, type KubeObject, type Resource } from "../../../kube/index.js";
import { WorkQueue, createController } from "../../../runtime/index.js";
import type { ClusterController, ClusterControllerOptions } from "../controller.js";
import { waitUntilListable } from "./wait-until-listable.js";

interface Part {
  start(): void;
  close(): Promise<void>;
}

/** Makes a kind's queue and informer, and a factory of its workers. A change for which `isDue` holds is queued. */
export function watchKind<T extends KubeObject>(
  options: ClusterControllerOptions,
  resource: Resource<T>,
  isDue: (change: Change<T>) => boolean = () => true,
  selection: Pick<InformerOptions<T>, "namespace" | "fieldSelector"> = { namespace: options.namespace },
) {
  const { kube: client, clock, scheduler, rng, logger } = options;
  const [name, metrics] = [resource.kind.toLowerCase(), options.metrics?.runtime];
  const queue = new WorkQueue({ clock, scheduler, metrics: metrics?.queue(name) });
  const onChange = (change: Change<T>): void => {
    if (isDue(change)) queue.add(change.key);
  };
  const informer = new Informer({ client, resource, clock, scheduler, rng, logger, ...selection, onChange });
  metrics?.informer(informer);
  const createWorkers = (workers: number, reconcile: Parameters<typeof createController>[0]["reconcile"]) =>
    createController({ name, queue, workers, reconcile, clock, logger, metrics });
  return { queue, informer, createWorkers };
}

/**
 * Runs another kind's informer and workers beside a controller of clusters, once that kind can be listed. Its CRD may
 * be missing, so neither the clusters nor `hasSynced` wait for it. Its workers can start before the clusters' caches
 * have synced, which its reconciler must check. `onClosing` runs after the workers are cancelled and before they are
 * awaited, to end the calls that they are blocked in.
 */
export function withKind(
  options: ClusterControllerOptions,
  clusters: ClusterController,
  kind: { resource: Resource<KubeObject>; informer: Part; workers: Part; onClosing?: () => void },
): ClusterController {
  const closing = new AbortController();
  const startOwn = async () => {
    try {
      await waitUntilListable(options, kind.resource, closing.signal);
      kind.informer.start();
      kind.workers.start();
    } catch (error) {
      if (!closing.signal.aborted) throw error;
    }
  };
  return {
    caches: clusters.caches,
    get hasSynced() {
      return clusters.hasSynced;
    },
    async start() {
      await Promise.all([clusters.start(), startOwn()]);
    },
    async close() {
      closing.abort();
      const closed = Promise.all([clusters.close(), kind.workers.close(), kind.informer.close()]);
      kind.onClosing?.();
      await closed;
    },
  };
}
