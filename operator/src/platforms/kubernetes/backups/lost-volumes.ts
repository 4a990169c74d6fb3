/**
 * Turns a RheaCluster that has outlived all its volumes into a new cluster, which is then filled from backups.
 *
 * The caller checks `needsNewCluster` in every reconcile, repeats `removeLostCluster` until it returns nothing, and
 * only then calls `beginNewCluster`. The status keeps the old cluster until that last write, so an interrupted run is
 * resumed. The new cluster id keeps surviving processes and clients from mixing the two histories.
 */
import { startsFromBackups } from "../../../backup/index.js";
import { defined } from "../../../defined.js";
import { RESOURCES } from "../../../kube/index.js";
import { FRESH_POLL_MS, type Blocked } from "../../../plan/index.js";
import { ordinalOf, type Component } from "../../../specs/index.js";
import { withTimes } from "../../conditions.js";
import { successorIdOf } from "../observe/cluster-id.js";
import { CLUSTERS } from "../deps.js";
import { recordVolumesLost } from "../status/events.js";
import { deleteMember } from "../execute/execute-action.js";
import { pdAdmin } from "../observe/pd-connection.js";
import type { ReconcileContext } from "../reconcile-context.js";
import { memberOfClaim } from "../observe/records.js";
import { formatTime } from "../times.js";
import { attempt } from "../execute/writer.js";
import { agentPodName, findJobPod, restorePodName } from "./job-pod.js";

/**
 * Whether the cluster has served, has no data left, and may restore. No store may have a claim. PD may have one only if
 * it is being deleted, or if PD reports that it started without its records.
 */
export async function needsNewCluster(context: ReconcileContext): Promise<boolean> {
  const { objects, observed, plan } = context;
  const { pds, stores, view } = observed;
  if (!startsFromBackups(objects.object.spec) || objects.desired.suspend || plan.mode !== "Reconcile") return false;
  if (objects.guests.length > 0 || objects.claims.store.size > 0) return false;
  const isPdEmpty = view?.recordsLost !== undefined && view.ageMs < FRESH_POLL_MS;
  const isPdGone = [...objects.claims.pd.values()].every(({ metadata }) => metadata?.deletionTimestamp !== undefined);
  return (
    [...pds, ...stores].some(({ initialised }) => initialised) &&
    stores.every(({ directory }) => directory === "missing") &&
    (isPdEmpty || isPdGone) &&
    (await isCacheCurrent(context))
  );
}

/**
 * Confirms the cached state with the API server. The caches may lag, and lack claims without labels, such as those that
 * a user is restoring from snapshots.
 */
async function isCacheCurrent({ deps: { kube }, objects }: ReconcileContext): Promise<boolean> {
  const { identity, claims, object } = objects;
  const { namespace } = identity;
  const live = await kube.find(CLUSTERS, { namespace, name: identity.name });
  if (live?.metadata?.resourceVersion !== object.metadata?.resourceVersion) return false;
  const { items } = await kube.list(RESOURCES.persistentVolumeClaims, { namespace });
  return items.every(({ metadata: { name = "", uid } = {} }) => {
    const isOf = (component: Component) => ordinalOf(identity, component, memberOfClaim(name)) !== undefined;
    return !isOf("store") && (!isOf("pd") || claims.pd.get(name)?.metadata?.uid === uid);
  });
}

/** Deletes the objects of the lost cluster. Returns what it waits for, or nothing once they are all gone. */
export async function removeLostCluster(context: ReconcileContext): Promise<readonly Blocked[]> {
  const { deps, objects, observed, reconcilerState, writer } = context;
  const { identity, pods, claims, records } = objects;
  const executor = { ...context, pd: () => pdAdmin(deps, objects, reconcilerState) };
  const jobs = [agentPodName(identity), restorePodName(identity)].flatMap((name) => findJobPod(context, name) ?? []);
  const refused = await attempt("cluster", async () => {
    for (const pod of jobs) await writer.remove(RESOURCES.pods, pod, 0);
    for (const { name } of observed.stores) await deleteMember(executor, "store", name);
    for (const { name } of observed.pds) await deleteMember(executor, "pd", name);
  });
  const left = new Set([
    ...pods.pd.keys(),
    ...pods.store.keys(),
    ...claims.pd.keys(),
    ...records.keys(),
    ...jobs.map(({ metadata }) => metadata?.name),
  ]);
  if (left.size === 0) return refused;
  const reason = `all volumes are lost: the restore begins when these are deleted: ${[...left].join(", ")}`;
  return [...refused, { object: "cluster", reason, isWaiting: true }];
}

/** The status is the last record of the lost members, so one write forgets them and assigns the new id. */
export async function beginNewCluster(context: ReconcileContext): Promise<void> {
  const { identity, object } = context.objects;
  const { name, namespace } = identity;
  const clusterId = successorIdOf(identity);
  const observedGeneration = object.metadata?.generation ?? 0;
  const field = object.spec.standby?.enabled === true ? "standby" : "restoreFrom";
  const message = `all volumes of cluster ${identity.clusterId} are lost: spec.${field} fills a new cluster, ${clusterId}`;
  const common = { reason: "VolumesLost", message, observedGeneration };
  const conditions = withTimes(
    [
      { type: "Ready", status: "False", ...common },
      { type: "Reconciling", status: "True", ...common },
    ],
    object.status?.conditions ?? [],
    formatTime(context.times.wallMs),
  );
  const status = { observedGeneration, clusterId, conditions, ...defined({ image: object.status?.image }) };
  // The write may take effect although it fails, and the new cluster must not inherit the lost one's view of PD.
  context.reconcilerState.dropPd();
  context.deps.reconcilerStates.delete(context.objects.key);
  await context.writer.applyStatus(CLUSTERS, { metadata: { name, namespace }, status });
  recordVolumesLost(context, message);
}
