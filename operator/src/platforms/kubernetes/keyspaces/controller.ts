/** The informer and the workers of RheaKeyspaces, beside the controller of clusters and on its caches. */
import { clusterNamespaceOf } from "../../../api/index.js";
import { RESOURCES, type Change, type KubeObject, type Resource } from "../../../kube/index.js";
import { WorkQueue, createController } from "../../../runtime/index.js";
import { CLUSTER_LABEL, KEYSPACE_LABEL, caSecretName } from "../../../specs/index.js";
import { createClusterController, type ClusterController, type ClusterControllerOptions } from "../controller.js";
import { CLUSTERS, type RheaClusterObject } from "../deps.js";
import { waitUntilListable } from "../startup/wait-until-listable.js";
import { watchKind } from "../startup/with-kind.js";
import { Turns } from "./allowance.js";
import { Connections } from "./connections.js";
import { KEYSPACES, type RheaKeyspaceObject } from "./observed.js";
import { revokeOrphans } from "./orphans.js";
import { reconcileKeyspace, type ClusterSource, type KeyspaceDeps } from "./reconcile.js";

/** Workers mostly wait for I/O, and keyspaces without a quorum can occupy several for a long time. */
const WORKERS = 16;

/** Each handles one cluster, and may wait for a keyspace without a quorum. */
const ORPHAN_WORKERS = 4;

interface WatchedNamespace extends ClusterSource {
  readonly keyspaces: ReadonlyMap<string, RheaKeyspaceObject>;
  /** Queues this namespace's RheaKeyspaces that refer to a cluster. */
  queueKeyspacesOf(clusterNamespace: string, clusterName: string): void;
}

/** By name; `undefined` stands for all namespaces. */
export type WatchedNamespaces = Map<string | undefined, WatchedNamespace>;

/**
 * Makes a controller of clusters that reconciles keyspaces too. Nothing about clusters waits for keyspaces, not even
 * its readiness.
 *
 * @param watched where the controllers of one operator find each other's clusters. This one adds itself, so create all
 *   before starting any
 */
export function withKeyspaces(options: ClusterControllerOptions, watched: WatchedNamespaces): ClusterController {
  const { namespace } = options;
  const { queue, informer, createWorkers } = watchKind(options, KEYSPACES);
  const clusterQueue = new WorkQueue({ clock: options.clock, scheduler: options.scheduler });
  const clusters = createClusterController({
    ...options,
    onChange(resource, change) {
      options.onChange?.(resource, change);
      const { namespace: objectNamespace = "", labels } = change.object.metadata ?? {};
      const keyspace = resource === RESOURCES.secrets ? labels?.[KEYSPACE_LABEL] : undefined;
      if (keyspace !== undefined) queue.add(`${objectNamespace}/${keyspace}`);
      if (resource === CLUSTERS && change.kind === "deleted") connections.drop(change.key);
      const cluster = changedCluster(resource, change);
      if (cluster === undefined) return;
      clusterQueue.add(`${objectNamespace}/${cluster}`);
      for (const each of watched.values()) each.queueKeyspacesOf(objectNamespace, cluster);
    },
  });
  const { caches } = clusters;
  const connections: Connections = new Connections({ ...options, caches });
  watched.set(namespace, {
    caches,
    connections,
    keyspaces: informer.store,
    queueKeyspacesOf(clusterNamespace, clusterName) {
      for (const [key, object] of informer.store)
        if (clusterNamespaceOf(object) === clusterNamespace && object.spec.clusterName === clusterName) queue.add(key);
    },
  });
  const clustersIn = (objectNamespace: string) => watched.get(objectNamespace) ?? watched.get(undefined);
  options.shared.subscribeToLabels((labelled) => {
    for (const key of informer.store.keys()) if (key.startsWith(`${labelled}/`)) queue.add(key);
  });
  const { teams } = options.shared;
  const deps = { ...options, caches, clustersIn, keyspaces: informer.store, teams, turns: new Turns() };
  const reconcile = (key: string, signal: AbortSignal) => reconcileKeyspace(deps, key, signal);
  const workers = createWorkers(WORKERS, reconcile);
  const orphans = orphanWorkers(deps, clusterQueue, watched);
  const closing = new AbortController();
  return {
    caches,
    get hasSynced() {
      return clusters.hasSynced;
    },
    async start() {
      await clusters.start();
      try {
        await waitUntilListable(options, KEYSPACES, closing.signal);
        informer.start();
        await informer.synced();
        workers.start();
        orphans.start();
      } catch (error) {
        if (!closing.signal.aborted) throw error;
      }
    },
    async close() {
      closing.abort();
      await Promise.all([clusters.close(), workers.close(), orphans.close(), informer.close()]);
      connections.close();
    },
  };
}

/** The workers that take clusters from `queue`, and look for keyspaces that have lost their objects. */
function orphanWorkers(deps: KeyspaceDeps, queue: WorkQueue, watched: WatchedNamespaces) {
  // A namespace that cannot be listed only costs calls: the API server decides whether an object is gone.
  const allKeyspaces = () => [...watched.values()].flatMap(({ keyspaces }) => [...keyspaces.values()]);
  const reconcile = (key: string, signal: AbortSignal) => revokeOrphans({ ...deps, allKeyspaces }, key, signal);
  const { clock, logger } = deps;
  return createController({ name: "orphans", queue, workers: ORPHAN_WORKERS, reconcile, clock, logger });
}

/**
 * Returns the cluster whose keyspaces must be reconciled after a change, if any. Status updates are ignored, because
 * they come every few seconds. A keyspace that waits for its cluster's restore, which the status reports, polls
 * instead. A change of role or of the spec in force does count, because clients wait for it.
 */
function changedCluster(
  resource: Resource<KubeObject>,
  { kind, object, previous }: Change<KubeObject>,
): string | undefined {
  const { name, labels, generation, deletionTimestamp } = object.metadata ?? {};
  if (resource === RESOURCES.secrets) {
    const cluster = labels?.[CLUSTER_LABEL];
    return cluster !== undefined && name === caSecretName({ name: cluster }) ? cluster : undefined;
  }
  const primaryOf = (cluster: KubeObject | undefined) =>
    (cluster as RheaClusterObject | undefined)?.status?.conditions?.find(({ type }) => type === "Primary")?.status;
  if (resource === CLUSTERS && primaryOf(object) !== primaryOf(previous)) return name;
  const appliedOf = (cluster: KubeObject | undefined) =>
    (cluster as RheaClusterObject | undefined)?.status?.appliedSpec;
  if (resource === CLUSTERS && appliedOf(object) !== appliedOf(previous)) return name;
  const isSame =
    generation === previous?.metadata?.generation && deletionTimestamp === previous?.metadata?.deletionTimestamp;
  return resource === CLUSTERS && (kind !== "updated" || !isSame) ? name : undefined;
}
