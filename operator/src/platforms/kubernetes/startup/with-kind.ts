import type { KubeObject, Resource } from "../../../kube/index.js";
import type { ClusterController, ClusterControllerOptions } from "../controller.js";
import { waitUntilListable } from "./wait-until-listable.js";

interface Part {
  start(): void;
  close(): Promise<void>;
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
