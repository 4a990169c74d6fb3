/**
 * Reconciles one RheaKeyspace: observes it, plans and executes steps one at a time, and writes the status.
 *
 * The first plan comes from the caches, and only decides whether a step is needed. Steps can delete data or grant
 * access, so they are planned again from objects that are read from the API server.
 */
import { RheaError } from "@rhea/common";
import { clusterNamespaceOf, isCrossNamespace, keyspaceNameOf } from "../../../api/index.js";
import { gateOf } from "../../../backup/index.js";
import {
  RESOURCES,
  keyOf,
  objectKey,
  isNamespaceTerminating,
  type KubeObject,
  type Resource,
} from "../../../kube/index.js";
import { KEYSPACE_FINALIZER, keyspaceSecretNames } from "../../../specs/index.js";
import { isReady } from "../../conditions.js";
import { gatherObjects, type ClusterObjects } from "../observe/cluster-objects.js";
import { CLUSTERS, type Caches, type PlatformDeps, type RheaClusterObject } from "../deps.js";
import { describeError, targetOf } from "../observe/pd-connection.js";
import { Writer, abortsReconcile } from "../execute/writer.js";
import { objectsInForce } from "../users/spec-in-force.js";
import { withAllowance, type Turns } from "./allowance.js";
import type { Connections } from "./connections.js";
import { waitForData } from "./dependent-data.js";
import { executeStep, writeStatus, type StepContext } from "./execute.js";
import {
  KEYSPACES,
  REASONS,
  observeCluster,
  ownerText,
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
const RESYNC_MS = 60_000;
const CALL_TIMEOUT_MS = 10_000;
/** More than any plan needs. Reaching it means that a step has no effect. */
const MAX_STEPS = 20;

/** The caches of a namespace's clusters, and the connections to them. */
export interface ClusterSource {
  readonly caches: Caches;
  readonly connections: Connections;
}

/** The dependencies of the RheaKeyspace reconciler. */
export interface KeyspaceDeps extends Pick<
  PlatformDeps,
  "kube" | "caches" | "clock" | "rng" | "logger" | "events" | "isLeader" | "settings" | "teams" | "connectPrefixes"
> {
  readonly turns: Turns;
  /** The cache of RheaKeyspaces. */
  readonly keyspaces: Pick<ReadonlyMap<string, RheaKeyspaceObject>, "get">;
  /** Undefined for a namespace that the operator does not watch. */
  readonly clustersIn: (namespace: string) => ClusterSource | undefined;
}

/**
 * Reconciles the RheaKeyspace `namespace/name`, and returns when to requeue it, if at all. A failed step is reported in
 * the status and rethrown.
 */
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
    if (cluster !== undefined && gateOf(cluster.object.spec, cluster.object.status?.conditions) === "standby")
      throw new RheaError("UNAVAILABLE", `RheaCluster ${object.spec.clusterName} is not the primary`);
    const client = cluster && source?.connections.to(cluster);
    if (client !== undefined) return client;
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
  const complete = async (seen: ObservedKeyspace) => withClaim(deps, cluster, await bounded(context, seen));
  const observed = await complete(observe(deps, cluster, { object, lookup, secrets }));
  // After a restart of the operator, a keyspace stays Ready until the labels of its namespace have arrived.
  if (observed.isTeam === undefined && isCrossNamespace(object) && isSettled(object))
    return { requeueAfterMs: WAITING_MS };
  const next = (await waitForData(context, observed)) ?? planKeyspace(observed);
  try {
    if (next.kind === "readiness") return await reportStatus(context, observed, next);
    const run = async () => {
      const fresh = await observeUncached(deps, context, observed, cluster);
      return fresh === undefined ? { requeueAfterMs: WAITING_MS } : runSteps(context, await complete(fresh));
    };
    return await (observed.isTeam === true ? deps.turns.take(namespace, run) : run());
  } catch (error) {
    if (isNamespaceTerminating(error)) return { requeueAfterMs: UNKNOWN_MS }; // the object is about to be deleted
    throw error;
  }
}

function isSettled({ metadata, status }: RheaKeyspaceObject): boolean {
  return isReady(status) && status?.observedGeneration === metadata?.generation;
}

async function bounded({ admin, limits }: StepContext, observed: ObservedKeyspace): Promise<ObservedKeyspace> {
  try {
    return await withAllowance(admin, limits, observed);
  } catch (error) {
    if (limits.signal.aborted) throw error;
    return { ...observed, lookup: { kind: "unknown", why: describeError(RheaError.from(error)) } };
  }
}

/** Records the namespace of a team's keyspace, so that a later namespace of its name cannot adopt it. */
async function withClaim(
  { teams, clock, connectPrefixes, clustersIn }: KeyspaceDeps,
  objects: ClusterObjects | undefined,
  observed: ObservedKeyspace,
): Promise<ObservedKeyspace> {
  const { object, cluster, lookup, isTeam } = observed;
  const source = clustersIn(clusterNamespaceOf(object));
  if (isTeam !== true || !isCrossNamespace(object) || lookup.kind !== "found") return observed;
  if (teams === undefined || connectPrefixes === undefined || objects === undefined || source === undefined)
    return observed;
  const isNamed = cluster?.allowedNamespaces.includes(keyOf(object).namespace ?? "") === true;
  const { owner } = lookup.info;
  // Without a record, nothing tells whose a released keyspace was. One that has an owner is a restored copy.
  const rule = isNamed || owner === ownerText(object) ? "always" : owner === "" ? "never" : "ifFirst";
  const claims = teams.claimsOf(objects.key, objects.identity.uid);
  const connect = () => connectPrefixes(targetOf(source, objects, { view: undefined, pdFailures: 0 }));
  if (cluster?.isPaused === false) await claims.refresh(new Map([[objectKey(object), rule]]), clock, connect);
  return { ...observed, claim: claims.of(objectKey(object)) };
}

/** It is being deleted, and the operator has finished with it. */
export function isReleased({ metadata }: RheaKeyspaceObject): boolean {
  return metadata?.deletionTimestamp !== undefined && metadata.finalizers?.includes(KEYSPACE_FINALIZER) !== true;
}

/** Undefined for a cluster that is absent, being deleted or not watched. */
export function gather(
  { clustersIn, settings, clock }: KeyspaceDeps,
  object: RheaClusterObject | undefined,
): ClusterObjects | undefined {
  if (object === undefined || object.metadata?.deletionTimestamp !== undefined) return undefined;
  const { namespace = "", name } = keyOf(object);
  const source = clustersIn(namespace);
  if (source === undefined) return undefined;
  const { caches } = source;
  const written = gatherObjects(`${namespace}/${name}`, object, caches, settings);
  return objectsInForce({ caches, settings }, written, clock.wallMs());
}

function observe(
  { clustersIn, clock, teams }: KeyspaceDeps,
  cluster: ClusterObjects | undefined,
  rest: Pick<ObservedKeyspace, "object" | "lookup" | "secrets">,
): ObservedKeyspace {
  const wallMs = clock.wallMs();
  const source = clustersIn(clusterNamespaceOf(rest.object));
  return {
    ...rest,
    isTeam: teams !== undefined && teams.isTeam(cluster?.object.spec.teams, rest.object.metadata?.namespace ?? ""),
    isClusterWatched: source !== undefined,
    cluster: source && cluster && observeCluster(source.caches, cluster, wallMs),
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
 * Rereads a step's inputs from the API server. The caches may show an earlier `deletionPolicy`, or a CA that was
 * deleted to revoke access, and they lack Secrets without our labels. Undefined if the object or its cluster was
 * recreated.
 */
async function observeUncached(
  deps: KeyspaceDeps,
  { kube, limits }: StepContext,
  observed: ObservedKeyspace,
  queriedCluster: ClusterObjects | undefined,
): Promise<ObservedKeyspace | undefined> {
  const key = keyOf(observed.object);
  const find = <T extends KubeObject>(resource: Resource<T>, name: string) =>
    kube.find(resource, { ...key, name }, limits);
  // A deletion needs no Secrets, and that of a watched namespace takes the right to read them.
  const isDeleted = observed.object.metadata?.deletionTimestamp !== undefined;
  const findSecret = (name: string) => (isDeleted ? Promise.resolve(undefined) : find(RESOURCES.secrets, name));
  const names = keyspaceSecretNames(observed.object);
  const [object, live, client, issuer] = await Promise.all([
    find(KEYSPACES, key.name),
    findCluster({ kube, limits }, observed),
    findSecret(names.client),
    findSecret(names.issuer),
  ]);
  if (object === undefined || object.metadata?.uid !== observed.object.metadata?.uid) return undefined;
  const cluster = gather(deps, live);
  if (cluster !== undefined && cluster.identity.uid !== queriedCluster?.identity.uid) return undefined;
  return observe(deps, cluster, { object, lookup: observed.lookup, secrets: { client, issuer } });
}

async function findCluster(
  { kube, limits }: Pick<StepContext, "kube" | "limits">,
  { object, cluster, isClusterWatched }: ObservedKeyspace,
): Promise<RheaClusterObject | undefined> {
  if (!isClusterWatched) return undefined;
  try {
    return await kube.find(CLUSTERS, { namespace: clusterNamespaceOf(object), name: object.spec.clusterName }, limits);
  } catch (error) {
    // Deleting a watched namespace also deletes the operator's Role there, so only the cache shows that the cluster is
    // gone.
    if (cluster === undefined && isCrossNamespace(object) && RheaError.from(error).code === "KUBE_FORBIDDEN")
      return undefined;
    throw error;
  }
}

async function runSteps(context: StepContext, first: ObservedKeyspace): Promise<{ readonly requeueAfterMs?: number }> {
  let observed = first;
  for (let steps = 0; !isReleased(observed.object); steps++) {
    const next = planKeyspace(observed);
    if (next.kind === "readiness") return reportStatus(context, observed, next);
    try {
      if (steps === MAX_STEPS) throw new RheaError("INTERNAL", `still wanted after ${MAX_STEPS} steps`);
      observed = await executeStep(context, observed, next);
    } catch (thrown) {
      const error = RheaError.from(thrown);
      // Another writer was faster, and the next reconcile sees its change.
      const isRace = error.code === "KUBE_CONFLICT" || error.code === "ALREADY_EXISTS";
      if (!isRace && !abortsReconcile(error))
        await writeStatus(context, observed, readiness("ChangeFailed", `${next.kind}: ${describeError(error)}`));
      throw error;
    }
  }
  return {};
}

async function reportStatus(
  context: StepContext,
  observed: ObservedKeyspace,
  planned: Readiness,
): Promise<{ readonly requeueAfterMs: number }> {
  const condition =
    context.jobs === undefined ? planned : await syncRestore(context.jobs, observed, planned, context.logger);
  await writeStatus(context, observed, condition);
  // The kubelet retries a failed restore, and no watch reports a restore pod's result.
  if (condition.reason === "RestoreFailed" || condition.reason === "RestoreNotAllowed")
    return { requeueAfterMs: UNKNOWN_MS };
  if (condition.reason === "Ready" && context.jobs !== undefined && hasRestorePod(context.jobs, observed.object))
    return { requeueAfterMs: WAITING_MS };
  const kind = REASONS[condition.reason];
  // The RheaCluster watch reports a new cluster or mode.
  if (condition.reason === "ClusterNotFound" || condition.reason === "ClusterPaused")
    return { requeueAfterMs: RESYNC_MS };
  return { requeueAfterMs: kind === "waiting" ? WAITING_MS : kind === "unknown" ? UNKNOWN_MS : RESYNC_MS };
}
