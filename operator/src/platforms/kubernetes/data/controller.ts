/**
 * The informer and the workers of RheaData objects.
 *
 * Updates of the status alone queue nothing, or each reconcile would trigger the next. Besides changes of the spec and
 * deletions, an object is queued by its own requeue interval, and by `DataConnections` when a declared key changes.
 */
import { DataConnections } from "@rhea/resources/data";
import type { ClusterController, ClusterControllerOptions } from "../controller.js";
import { withKind, watchKind } from "../startup/with-kind.js";
import { reconcileData } from "./reconcile.js";
import { DATA } from "./status.js";
import type { TargetDeps } from "./target.js";

/** Workers mostly wait for I/O, and a cluster without a quorum can occupy several for a long time. */
const WORKERS = 16;

/** Adds RheaData to a controller of clusters. Nothing else waits for its CRD. */
export function withData(
  options: ClusterControllerOptions & Pick<TargetDeps, "connectData" | "cachesOf" | "teams">,
  clusters: ClusterController,
): ClusterController {
  const { caches } = clusters;
  const { queue, informer, createWorkers } = watchKind(options, DATA, ({ kind, object: { metadata }, previous }) => {
    const isSameSpec = kind === "updated" && metadata?.generation === previous?.metadata?.generation;
    return !isSameSpec || metadata?.deletionTimestamp !== previous?.metadata?.deletionTimestamp;
  });
  const connections = new DataConnections(queue, options);
  const reconcile = async (key: string, signal: AbortSignal) => {
    const object = informer.store.get(key);
    if (object !== undefined) return reconcileData({ ...options, caches, connections }, object, signal);
    connections.release(key);
    return {};
  };
  const workers = createWorkers(WORKERS, reconcile);
  // Closing the connections ends the calls that workers are waiting for.
  return withKind(options, clusters, { resource: DATA, informer, workers, onClosing: () => connections.close() });
}
