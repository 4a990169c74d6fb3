/** Reconciles one RheaKeyspace: observes it, plans and executes steps one at a time, and writes the status. */
import { RheaError } from "@rhea/common";
import { clusterNamespaceOf, isCrossNamespace, keyspaceNameOf } from "../../../api/index.js";
import { RESOURCES, keyOf, type KubeObject, type Resource } from "../../../kube/index.js";
import { KEYSPACE_FINALIZER, keyspaceSecretNames } from "../../../specs/index.js";
import { gatherObjects, type ClusterObjects } from "../cluster-objects.js";
import { CLUSTERS, type Caches, type PlatformDeps, type RheaClusterObject } from "../deps.js";
import { describeError } from "../pd-connection.js";
import { Writer, abortsReconcile, isNamespaceTerminating } from "../writer.js";
import type { Connections } from "./connections.js";
import { executeStep, writeStatus, type StepContext } from "./execute.js";
import {
  KEYSPACES,
  REASONS,
  clusterFacts,
  readiness,
  type Lookup,
  type ObservedKeyspace,
  type RheaKeyspaceObject,
  type Readiness,
} from "./observed.js";
import { planKeyspace } from "./plan.js";
import { hasRestorePod, stopRestore, syncRestore } from "./restore.js";

/** Requeue intervals. Keyspaces cannot be watched, so they are polled. */
const WAITING_MS = 3_000;
const UNKNOWN_MS = 10_000;
const SETTLED_MS = 60_000;
const CALL_TIMEOUT_MS = 10_000;
/** More than any plan needs. Reaching it context that a step has no effect. */
const MAX_STEPS = 20;

/** The caches of a namespace's clusters, and the connections to them. */
export interface ClusterSource {
  readonly caches: Caches;
  readonly connections: Connections;
}

/** The dependencies of the RheaKeyspace reconciler. */
export interface KeyspaceDeps extends Pick<
  PlatformDeps,
  "kube" | "caches" | "clock" | "rng" | "logger" | "events" | "isLeader" | "settings"
> {
  /** The cache of RheaKeyspaces. */
  readonly keyspaces: Pick<ReadonlyMap<string, RheaKeyspaceObject>, "get">;
  /** Undefined for a namespace that the operator does not watch. */
  readonly clustersIn: (namespace: string) => ClusterSource | undefined;
}

/** Reconciles the RheaKeyspace `namespace/name`, and returns when to requeue it, if at all. A failed step is reported in the status and rethrown. */
export async function reconcileKeyspace(
  deps: KeyspaceDeps,
  key: string,
  signal: AbortSignal,
): Promise<{ readonly requeueAfterMs?: number }> {
  const object = deps.keyspaces.get(key);
  if (object === undefined || isReleased(object)) return {};
  const { namespace = "" } = keyOf(object);
  const clusterNamespace = clusterNamespaceOf(object);
  const source = deps.clustersIn(clusterNamespace);
  if (source !== undefined && Object.values(source.caches).some(({ hasSynced }) => !hasSynced))
    return { requeueAfterMs: WAITING_MS };
  const cluster = gather(deps, source?.caches.rheaclusters.store.get(`${clusterNamespace}/${object.spec.clusterName}`));
  const admin = () => {
    const calls = cluster && source?.connections.to(cluster);
    if (calls !== undefined) return calls;
    throw new RheaError("UNAVAILABLE", `RheaCluster ${object.spec.clusterName} is not running: see its status`);
  };
  const jobs = source &&
    cluster && {
      deps: { kube: deps.kube, caches: source.caches },
      objects: cluster,
      writer: new Writer(deps, cluster.key, signal),
    };
  // A cancelled restore must have ended before its keyspace is created or deleted.
  const isCancelled = object.spec.restoreFrom === undefined || object.metadata?.deletionTimestamp !== undefined;
  if (isCancelled && jobs !== undefined && (await stopRestore(jobs, object))) return { requeueAfterMs: WAITING_MS };
  const context: StepContext = { ...deps, admin, jobs, limits: { timeoutMs: CALL_TIMEOUT_MS, signal } };
  const lookup = await lookUp(context, keyspaceNameOf(object));
  const names = keyspaceSecretNames(object);
  const cached = (secret: string) => deps.caches.secrets.store.get(`${namespace}/${secret}`);
  const secrets = { client: cached(names.client), issuer: cached(names.issuer) };
  const seen = observe(deps, cluster, { object, lookup, secrets });
  const next = planKeyspace(seen);
  try {
    if (next.kind === "readiness") return await reportStatus(context, seen, next);
    const fresh = await observeUncached(deps, context, seen, cluster);
    return fresh === undefined ? { requeueAfterMs: WAITING_MS } : await runSteps(context, fresh);
  } catch (error) {
    if (isNamespaceTerminating(error)) return { requeueAfterMs: UNKNOWN_MS }; // the object is about to be deleted
    throw error;
  }
}

function isReleased({ metadata }: RheaKeyspaceObject): boolean {
  return metadata?.deletionTimestamp !== undefined && metadata.finalizers?.includes(KEYSPACE_FINALIZER) !== true;
}

function gather(
  { clustersIn, settings }: KeyspaceDeps,
  object: RheaClusterObject | undefined,
): ClusterObjects | undefined {
  if (object === undefined || object.metadata?.deletionTimestamp !== undefined) return undefined;
  const { namespace = "", name } = keyOf(object);
  const source = clustersIn(namespace);
  return source && gatherObjects(`${namespace}/${name}`, object, source.caches, settings);
}

function observe(
  { clustersIn, clock }: KeyspaceDeps,
  cluster: ClusterObjects | undefined,
  rest: Pick<ObservedKeyspace, "object" | "lookup" | "secrets">,
): ObservedKeyspace {
  const wallMs = clock.wallMs();
  const source = clustersIn(clusterNamespaceOf(rest.object));
  return {
    ...rest,
    isClusterWatched: source !== undefined,
    cluster: source && cluster && clusterFacts(source.caches, cluster, wallMs),
    wallMs,
  };
}

async function lookUp({ admin, limits }: StepContext, name: string): Promise<Lookup> {
  try {
    const info = await admin().describe(name, limits);
    return info === undefined ? { kind: "absent" } : { kind: "found", info };
  } catch (error) {
    if (limits.signal.aborted) throw error;
    return { kind: "unknown", why: describeError(RheaError.from(error)) };
  }
}

/**
 * Reads from the API server all that a step rests on. The caches may show an earlier `deletionPolicy`, or a CA that was deleted to lock somebody
 * out, and they lack Secrets without our labels. Undefined: the answer was about another object or cluster.
 */
async function observeUncached(
  deps: KeyspaceDeps,
  { kube, limits }: StepContext,
  seen: ObservedKeyspace,
  asked: ClusterObjects | undefined,
): Promise<ObservedKeyspace | undefined> {
  const key = keyOf(seen.object);
  const find = <T extends KubeObject>(resource: Resource<T>, name: string) =>
    kube.find(resource, { ...key, name }, limits);
  const names = keyspaceSecretNames(seen.object);
  const [object, live, client, issuer] = await Promise.all([
    find(KEYSPACES, key.name),
    findCluster({ kube, limits }, seen),
    find(RESOURCES.secrets, names.client),
    find(RESOURCES.secrets, names.issuer),
  ]);
  if (object === undefined || object.metadata?.uid !== seen.object.metadata?.uid) return undefined;
  const cluster = gather(deps, live);
  if (cluster !== undefined && cluster.identity.uid !== asked?.identity.uid) return undefined;
  return observe(deps, cluster, { object, lookup: seen.lookup, secrets: { client, issuer } });
}

async function findCluster(
  { kube, limits }: Pick<StepContext, "kube" | "limits">,
  { object, cluster, isClusterWatched }: ObservedKeyspace,
): Promise<RheaClusterObject | undefined> {
  if (!isClusterWatched) return undefined;
  try {
    return await kube.find(CLUSTERS, { namespace: clusterNamespaceOf(object), name: object.spec.clusterName }, limits);
  } catch (error) {
    // Deleting a watched namespace also deletes the operator's Role there, so only the cache shows that the cluster is gone.
    if (cluster === undefined && isCrossNamespace(object) && RheaError.from(error).code === "KUBE_FORBIDDEN")
      return undefined;
    throw error;
  }
}

async function runSteps(context: StepContext, first: ObservedKeyspace): Promise<{ readonly requeueAfterMs?: number }> {
  let seen = first;
  for (let steps = 0; !isReleased(seen.object); steps++) {
    const next = planKeyspace(seen);
    if (next.kind === "readiness") return reportStatus(context, seen, next);
    try {
      if (steps === MAX_STEPS) throw new RheaError("INTERNAL", `still wanted after ${MAX_STEPS} steps`);
      seen = await executeStep(context, seen, next);
    } catch (thrown) {
      const error = RheaError.from(thrown);
      // Another writer was faster, and the next reconcile sees its change.
      const isRace = error.code === "KUBE_CONFLICT" || error.code === "ALREADY_EXISTS";
      if (!isRace && !abortsReconcile(error))
        await writeStatus(context, seen, readiness("ChangeFailed", `${next.kind}: ${describeError(error)}`));
      throw error;
    }
  }
  return {};
}

async function reportStatus(
  context: StepContext,
  seen: ObservedKeyspace,
  planned: Readiness,
): Promise<{ readonly requeueAfterMs: number }> {
  const condition =
    context.jobs === undefined ? planned : await syncRestore(context.jobs, seen, planned, context.logger);
  await writeStatus(context, seen, condition);
  // The kubelet retries a failed restore, and no watch reports a restore pod's result.
  if (condition.reason === "RestoreFailed" || condition.reason === "RestoreNotAllowed")
    return { requeueAfterMs: UNKNOWN_MS };
  if (condition.reason === "Ready" && context.jobs !== undefined && hasRestorePod(context.jobs, seen.object))
    return { requeueAfterMs: WAITING_MS };
  const kind = REASONS[condition.reason];
  // The RheaCluster watch reports a new cluster or mode.
  if (condition.reason === "ClusterNotFound" || condition.reason === "ClusterPaused")
    return { requeueAfterMs: SETTLED_MS };
  return { requeueAfterMs: kind === "waiting" ? WAITING_MS : kind === "unknown" ? UNKNOWN_MS : SETTLED_MS };
}
