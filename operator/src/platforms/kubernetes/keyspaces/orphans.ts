/**
 * Revokes the access of keyspaces whose RheaKeyspace has gone without doing so: it was deleted while its cluster was
 * gone, its finalizer was removed, or a restore has brought its keyspace back.
 *
 * The data and the owner stay. The object may only be late, as when a namespace is restored, and then adopts the
 * keyspace and gives it its CAs again.
 */
import type { KeyspaceAdmin, KeyspaceInfo } from "@rhea/client";
import { RheaError } from "@rhea/common";
import { API_VERSION, KEYSPACE_KIND, clusterNamespaceOf, keyspaceNameOf } from "../../../api/index.js";
import { gateOf } from "../../../backup/index.js";
import { keyOf, type ObjectKey } from "../../../kube/index.js";
import { CLUSTERS } from "../deps.js";
import { requireLeader } from "../execute/writer.js";
import type { ClusterObjects } from "../observe/cluster-objects.js";
import { KEYSPACES, type RheaKeyspaceObject } from "./observed.js";
import { gather, isReleased, type KeyspaceDeps } from "./reconcile.js";

/** Until a cluster serves, which is when an orphan's clients would get in. */
const WAITING_MS = 3_000;
const RESYNC_MS = 60_000;
const CALL_TIMEOUT_MS = 10_000;
const OWNER = new RegExp(`^${KEYSPACE_KIND} ([^/ ]+)/([^/ ]+) `);

export interface OrphanDeps extends KeyspaceDeps {
  /** The cached RheaKeyspaces of all watched namespaces. */
  readonly allKeyspaces: () => readonly RheaKeyspaceObject[];
}

/** Checks the keyspaces of the RheaCluster `namespace/name`, and returns when to do so again, if at all. */
export async function revokeOrphans(
  deps: OrphanDeps,
  key: string,
  signal: AbortSignal,
): Promise<{ readonly requeueAfterMs?: number }> {
  const source = deps.clustersIn(key.slice(0, key.indexOf("/")));
  const cluster = gather(deps, source?.caches.rheaclusters.store.get(key));
  if (source === undefined || cluster === undefined) return {};
  // The spec in force may still change without an edit.
  if (cluster.desired.etcd === undefined) return { requeueAfterMs: RESYNC_MS };
  const isOpen = ["open", "drill"].includes(gateOf(cluster.object.spec, cluster.object.status?.conditions));
  const admin = isOpen ? source.connections.to(cluster) : undefined;
  if (admin === undefined) return { requeueAfterMs: WAITING_MS };
  const declared = new Set(
    deps
      .allKeyspaces()
      .filter((object) => refersTo(object, cluster))
      .map(keyspaceNameOf),
  );
  const limits = { timeoutMs: CALL_TIMEOUT_MS, signal };
  let requeueAfterMs = RESYNC_MS;
  // A keyspace without a quorum must not hold up the others.
  const retrySoon = (thrown: unknown): undefined => {
    if (signal.aborted) throw thrown;
    deps.logger.log("debug", `could not check for orphaned keyspaces: ${RheaError.from(thrown).message}`, {
      cluster: key,
    });
    requeueAfterMs = WAITING_MS;
    return undefined;
  };
  for (const name of (await admin.names(limits).catch(retrySoon)) ?? [])
    if (!declared.has(name)) await revokeIfOrphan(deps, { cluster, admin, limits }, name).catch(retrySoon);
  return { requeueAfterMs };
}

interface Target {
  readonly cluster: ClusterObjects;
  readonly admin: KeyspaceAdmin;
  readonly limits: { readonly timeoutMs: number; readonly signal: AbortSignal };
}

function refersTo(object: RheaKeyspaceObject, cluster: ClusterObjects): boolean {
  return !isReleased(object) && `${clusterNamespaceOf(object)}/${object.spec.clusterName}` === cluster.key;
}

/**
 * The object that would have this keyspace here. The owner may name the namespace of a primary or of a backup's source.
 */
function objectKeyOf({ name, owner }: KeyspaceInfo, cluster: ClusterObjects): ObjectKey | undefined {
  const [, namespace, ownerName] = OWNER.exec(owner) ?? [];
  if (namespace === undefined || ownerName === undefined) return undefined;
  return name === ownerName ? { ...keyOf(cluster.object), name } : { namespace, name: ownerName };
}

async function revokeIfOrphan(deps: OrphanDeps, { cluster, admin, limits }: Target, name: string): Promise<void> {
  const info = await admin.describe(name, limits);
  const hasPasswords = info?.settings?.passwordLogin === true;
  if (info === undefined || (!hasPasswords && (info.settings?.clientCas?.certificates.length ?? 0) === 0)) return;
  const key = objectKeyOf(info, cluster);
  // Nothing is known about a namespace that the operator does not watch.
  if (key === undefined || deps.clustersIn(key.namespace ?? "") === undefined) return;
  const object = await deps.kube.find(KEYSPACES, key, limits).catch((thrown: unknown) => {
    // Deleting a watched namespace also deletes the operator's Role there.
    if (RheaError.from(thrown).code !== "KUBE_FORBIDDEN") throw thrown;
    return undefined;
  });
  if (object !== undefined && refersTo(object, cluster)) return;
  requireLeader(deps);
  await admin.configure(
    info,
    { clientCas: { certificates: [] }, ...(hasPasswords && { passwordLogin: false }) },
    limits,
  );
  const note = `keyspace ${name} admits no client any more, because ${KEYSPACE_KIND} ${key.namespace ?? ""}/${key.name} is gone; its data stays`;
  const regarding = { ...cluster.object, apiVersion: API_VERSION, kind: CLUSTERS.kind };
  deps.events.record({ regarding, type: "Warning", reason: "LockedOut", action: "ReconcileKeyspace", note });
  deps.logger.log("warn", note, { cluster: cluster.key });
}
