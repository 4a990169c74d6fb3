/**
 * The RheaCluster reconciler: observe, plan, sync owned objects, execute the actions, write the status. It is
 * level-triggered.
 *
 * At most one reconcile of a cluster runs at a time, and only once the caches show the previous one's writes. Owner
 * references come first, so that `deletionPolicy: Retain` protects the volumes even if a later step fails. Ordinals and
 * the marks that members have served are written before the actions. If that fails, no action stops or deletes a
 * member, whose pod may be the last evidence of them.
 */
import { RheaError } from "@rhea/common";
import { isRoleSettled, withBackupConditions } from "../../backup/index.js";
import { describeStep, isStart, plan, type Action, type Blocked } from "../../plan/index.js";
import { isReady } from "../conditions.js";
import { isPdAction } from "../pd-actions.js";
import { stopAgentFirst } from "./backups/last-point.js";
import { beginNewCluster, needsNewCluster, removeLostCluster } from "./backups/lost-volumes.js";
import { syncBackup, type BackupOutcome } from "./backups/sync-backup.js";
import { syncCertificates, type CertificatesState } from "./certificates/certificates.js";
import { gatherObjects, type ClusterObjects } from "./observe/cluster-objects.js";
import { CLUSTERS, STORES, type Caches, type PlatformDeps, type RheaClusterObject } from "./deps.js";
import { recordActionEvents, recordBlockedEvents, recordRepairEvents, recordSlowStoreEvents } from "./status/events.js";
import { execute, needsPersistedState, type ExecuteContext } from "./execute/execute-action.js";
import { withGatewayConditions, type GatewayOutcome } from "./gateway/status.js";
import { syncGateway } from "./gateway/sync-gateway.js";
import { pruneTokenReviewers } from "./gateway/token-reviewers.js";
import { ReconcilerState } from "./reconciler-state.js";
import { relabelUncachedClaims } from "./observe/missing-claims.js";
import { observe } from "./observe/observe.js";
import type { ReconcileContext } from "./reconcile-context.js";
import { detectDeletedPods, pdAdmin, pollPd, observeAdministrator } from "./observe/pd-connection.js";
import { preemptForData } from "./execute/preemption.js";
import { isRejection, rememberRefusal, withLastingRefusals } from "./execute/refusals.js";
import { syncRetention } from "./execute/retention.js";
import { syncSecretCopies } from "./certificates/secret-copies.js";
import { SHARED_PD_FINALIZER, observeSharedPd } from "./observe/shared-pd.js";
import { needsWrite, rememberWrite } from "./status/status-writer.js";
import { clusterStatus, storeStatus } from "./status/status.js";
import { syncCommonMetadata } from "./execute/sync-common-metadata.js";
import { syncSharedPdFinalizer, syncGuests } from "./execute/sync-guests.js";
import { syncLabels } from "./execute/sync-labels.js";
import { syncMembers, type Refused } from "./execute/sync-members.js";
import { syncObjects, syncServices } from "./execute/sync-objects.js";
import { checkTemplates, pauseRollout, reportTemplates } from "./observe/template-check.js";
import { readClocks } from "./times.js";
import { Writer, abortsReconcile, isNamespaceTerminating } from "./execute/writer.js";
import { reportMixedImages } from "./observe/cluster-image.js";
import { discardUnboundClaims } from "./execute/new-claims.js";

/** Requeue intervals. The placement driver (PD) has no watch, so it is polled. */
const BUSY_MS = 1_000;
const RESYNC_MS = 10_000;
/** An older observation is not acted on. */
const MAX_OBSERVATION_AGE_MS = 5_000;
/**
 * Total time for the writes that precede the actions, so that an unavailable webhook cannot starve the actions. Each
 * write still gets the minimum timeout.
 */
const SYNC_BUDGET_MS = 2_000;
const MIN_WRITE_TIMEOUT_MS = 100;

/**
 * Moves a cluster one step towards its spec. Called by the controller's workers.
 *
 * @param key `namespace/name` of the RheaCluster
 * @returns when to requeue; absent: only after a change
 * @throws {RheaError} an API error that ends the reconcile
 */
export async function reconcileCluster(
  deps: PlatformDeps,
  key: string,
  signal?: AbortSignal,
): Promise<{ readonly requeueAfterMs?: number }> {
  const { caches, expectations, clock } = deps;
  const cached = liveCluster(caches, key);
  if (cached === undefined) {
    forgetCluster(deps, key);
    await pruneTokenReviewers(deps, key.slice(0, key.indexOf("/")));
    return {}; // garbage collection deletes what it owned
  }
  const state = expectations.satisfied(key, Object.values(caches));
  if (state.kind === "waiting") return { requeueAfterMs: Math.min(state.retryAfterMs, BUSY_MS) };

  const before = gatherObjects(key, cached, caches, deps.settings);
  const writer = new Writer(deps, key, signal);
  const retained = await syncRetention(caches, before, withSyncBudget(writer, clock));
  if (retained.isChanged) return { requeueAfterMs: 0 };
  const finalizer = await syncSharedPdFinalizer(before, withSyncBudget(writer, clock));
  if (finalizer.isChanged) return { requeueAfterMs: BUSY_MS };
  const reconcilerState = stateOf(deps, before);
  const templates = await checkTemplates(deps, before);
  const view = await pollPd(deps, before, reconcilerState);
  const object = liveCluster(caches, key); // the caches may have changed during the poll
  if (object?.metadata?.uid !== before.identity.uid) return { requeueAfterMs: 0 };
  // The dry run above checked the pod templates of the earlier generation only.
  if (object.metadata.generation !== cached.metadata?.generation) return { requeueAfterMs: 0 };
  const times = readClocks(clock);
  const objects = pauseRollout(gatherObjects(key, object, caches, deps.settings), templates);
  if (detectDeletedPods(objects, reconcilerState)) return { requeueAfterMs: 0 };
  const observed = {
    ...observe(deps, objects, reconcilerState, view, times),
    ...observeSharedPd(deps, objects),
    ...observeAdministrator(deps, objects),
  };
  deps.metrics?.recordPd(objects.identity, observed, objects.desired.suspend);
  const planned = plan(observed, objects.desired, times.nowMs);
  if (planned.mode === "Reconcile" && (await relabelUncachedClaims(deps, objects, observed, writer)))
    return { requeueAfterMs: BUSY_MS };
  if (await isSuspendOutdated(deps, objects, planned, object)) return { requeueAfterMs: BUSY_MS };
  const context: ReconcileContext = { deps, reconcilerState, times, objects, observed, plan: planned, writer };
  if (await needsNewCluster(context)) return replaceLostCluster(context);
  let outcome: Outcome;
  let backup: BackupOutcome;
  let gateway: GatewayOutcome;
  try {
    outcome = await applyPlan({ ...context, plan: stopAgentFirst(context, planned) });
    backup = await syncBackup({ ...context, writer: withSyncBudget(writer, clock) });
    gateway = await syncGateway({ ...context, writer: withSyncBudget(writer, clock) });
  } catch (error) {
    if (isNamespaceTerminating(error)) return { requeueAfterMs: RESYNC_MS }; // the cluster is about to be deleted
    throw error;
  }
  const refused = [...retained.refused, ...finalizer.refused, ...reportTemplates(templates, observed)];
  await writeStatus(
    context,
    [...outcome.blocked, ...refused, ...gateway.blocked, ...reportMixedImages(objects)],
    outcome.certificates,
    backup,
    gateway,
  );
  const isConverged =
    planned.actions.length === 0 &&
    outcome.failures === 0 &&
    ((isReady(planned.status) && isRoleSettled(backup.conditions)) || isIdle(context));
  return { requeueAfterMs: isConverged && gateway.unready?.isStalled !== false ? RESYNC_MS : BUSY_MS };
}

async function replaceLostCluster(context: ReconcileContext): Promise<{ readonly requeueAfterMs: number }> {
  const blocked = await removeLostCluster(context);
  if (blocked.length === 0) await beginNewCluster(context);
  else await writeStatus(context, blocked, undefined, { conditions: [] });
  return { requeueAfterMs: BUSY_MS };
}

/**
 * Whether a suspension was planned from an outdated spec. The cache can lag by minutes and suspending stops the
 * cluster, so the generation is confirmed with the API server.
 */
async function isSuspendOutdated(
  { kube }: PlatformDeps,
  { desired, identity: { namespace, name } }: ClusterObjects,
  { mode, actions }: ReconcileContext["plan"],
  cached: RheaClusterObject,
): Promise<boolean> {
  if (!desired.suspend || mode !== "Reconcile" || actions.length === 0) return false;
  const live = await kube.find(CLUSTERS, { namespace, name });
  return live?.metadata?.generation !== cached.metadata?.generation;
}

/** Returns a writer whose writes share SYNC_BUDGET_MS, starting now. */
function withSyncBudget(writer: Writer, clock: PlatformDeps["clock"]): Writer {
  const endMs = clock.monotonicMs() + SYNC_BUDGET_MS;
  return writer.within(() => Math.max(MIN_WRITE_TIMEOUT_MS, endMs - clock.monotonicMs()));
}

function liveCluster({ rheaclusters }: Pick<Caches, "rheaclusters">, key: string): RheaClusterObject | undefined {
  const object = rheaclusters.store.get(key);
  const { deletionTimestamp, finalizers = [] } = object?.metadata ?? {};
  return deletionTimestamp === undefined || finalizers.includes(SHARED_PD_FINALIZER) ? object : undefined;
}

function stateOf({ reconcilerStates }: PlatformDeps, { key, identity }: ClusterObjects): ReconcilerState {
  const known = reconcilerStates.get(key);
  if (known?.uid === identity.uid) return known;
  known?.dropPd();
  const fresh = new ReconcilerState(identity.uid);
  reconcilerStates.set(key, fresh);
  return fresh;
}

/** Releases the connection, state and metrics of a deleted cluster. */
export function forgetCluster({ reconcilerStates, expectations, metrics }: PlatformDeps, key: string): void {
  reconcilerStates.get(key)?.dropPd();
  reconcilerStates.delete(key);
  expectations.forget(key);
  const [namespace = "", name = ""] = key.split("/");
  metrics?.forget(namespace, name);
}

function isIdle({ objects: { desired, pods }, plan: { mode }, observed }: ReconcileContext): boolean {
  return (
    mode !== "Reconcile" ||
    (desired.suspend && pods.store.size === 0 && (pods.pd.size === 0 || observed.guests !== undefined))
  );
}

interface Outcome {
  readonly failures: number;
  readonly blocked: readonly Blocked[];
  readonly certificates: CertificatesState | undefined;
}

async function applyPlan(context: ReconcileContext): Promise<Outcome> {
  const { deps, reconcilerState, objects, observed, plan: planned } = context;
  const syncContext = { ...context, writer: withSyncBudget(context.writer, deps.clock) };
  const { state, blocked } = await syncCertificates(syncContext);
  // The Plan and Paused modes write only the status from here on.
  if (planned.mode !== "Reconcile")
    return { failures: 0, blocked: [...planned.blocked, ...blocked], certificates: state };
  const { unpersisted, others } = await syncOwnedObjects(syncContext);
  const pd = () => {
    reconcilerState.isViewOutdated = true;
    return pdAdmin(deps, objects, reconcilerState);
  };
  const unlabelled = await syncLabels(observed, pd, deps.logger);
  const actions =
    unpersisted.length === 0
      ? planned.actions
      : planned.actions.filter((action) => !needsPersistedState(action, observed));
  const discarded = await discardUnboundClaims(syncContext);
  const possible = actions.filter((action) => !isStart(action) || !discarded.names.includes(objectOf(action)));
  const failed = [...discarded.refused, ...(await executeAll({ ...context, pd }, possible))];
  failed.push(...(await preemptForData(context, failed)));
  const isPdReachable =
    reconcilerState.pdError === undefined && (observed.view?.ageMs ?? Infinity) <= MAX_OBSERVATION_AGE_MS;
  const hasGuestsWaiting =
    isPdReachable && (await syncGuests(deps, objects, reconcilerState, () => pdAdmin(deps, objects, reconcilerState)));
  const copies = await syncSecretCopies(context);
  failed.push(...(await syncCommonMetadata(deps.caches, objects, withSyncBudget(context.writer, deps.clock))));
  return {
    failures: failed.length + Number(hasGuestsWaiting),
    blocked: [...planned.blocked, ...blocked, ...unpersisted, ...others, ...unlabelled, ...failed, ...copies],
    certificates: state,
  };
}

/** Syncs the objects that exist regardless of the plan's actions. A rejected write does not block the others. */
async function syncOwnedObjects({
  deps: { caches },
  objects,
  observed,
  plan: planned,
  writer,
}: ReconcileContext): Promise<Refused> {
  const services = await syncServices(caches, objects, observed, writer);
  const policies = await syncObjects(caches, objects, planned, writer);
  const members = await syncMembers(caches, objects, observed, writer);
  const unpersisted = [...services, ...members.unpersisted].map((refused) => ({
    ...refused,
    reason: `${refused.reason}; until this is written nothing is stopped or deleted`,
  }));
  return { unpersisted, others: [...policies, ...members.others] };
}

/**
 * Executes the actions, which are independent, and continues after a failure. Starts come first, because they need no
 * PD and may bring it up. Once PD is unreachable, further calls to it are skipped.
 */
async function executeAll(
  context: ReconcileContext & ExecuteContext,
  actions: readonly Action[],
): Promise<readonly Blocked[]> {
  const { deps, reconcilerState, objects } = context;
  const failed: Blocked[] = [];
  const failures = new Map<string, string>();
  const done: Action[] = [];
  let isPdUnreachable = false;
  for (const action of [...actions.filter(isStart), ...actions.filter((other) => !isStart(other))]) {
    if (!isCurrent(context)) break; // the observation is stale or the spec has changed
    if (isPdUnreachable && isPdAction(action)) continue;
    try {
      await execute(context, action);
      done.push(action);
    } catch (thrown) {
      const { code, message } = RheaError.from(thrown);
      if (abortsReconcile(thrown)) throw thrown;
      isPdUnreachable ||= isPdAction(action) && (code === "DEADLINE_EXCEEDED" || code === "UNAVAILABLE");
      const what = describeStep(action);
      failures.set(what, message);
      const isRefused = isStart(action) && isRejection({ code });
      if (isRefused) rememberRefusal(context, action.name, message);
      // The spec does not ask for a member that only improves the spread, and the plan withdraws it.
      const isRefusedWrite = isRefused && action.placement?.isOptional !== true;
      failed.push({ object: objectOf(action), reason: `${what} failed: ${code}: ${message}`, isRefusedWrite });
      if (reconcilerState.failures.get(what) !== message)
        deps.logger.log("warn", "action failed", { cluster: objects.key, action: what, code, error: message });
    }
  }
  reconcilerState.failures = failures;
  recordActionEvents(context, done);
  return failed;
}

/** Whether the plan is recent and for the current generation. */
function isCurrent({ deps, times, objects }: ReconcileContext): boolean {
  const generation = liveCluster(deps.caches, objects.key)?.metadata?.generation;
  return (
    deps.clock.monotonicMs() - times.nowMs <= MAX_OBSERVATION_AGE_MS &&
    generation === objects.object.metadata?.generation
  );
}

function objectOf(action: Action): string {
  if ("name" in action) return action.name;
  if (action.kind === "transferPdLeader") return action.toName;
  return action.kind === "replacePeer" ? `region ${action.regionId}` : "pd";
}

async function writeStatus(
  context: ReconcileContext,
  blocked: readonly Blocked[],
  certificates: Outcome["certificates"],
  backup: BackupOutcome,
  gateway?: GatewayOutcome,
): Promise<void> {
  const { deps, reconcilerState, objects, observed, plan: planned, writer } = context;
  const times = readClocks(deps.clock);
  const { name, namespace } = objects.identity;
  for (const store of planned.status.stores) {
    const record = objects.records.get(store.name);
    const status = storeStatus(store, observed, record, times);
    const id = `store ${store.name} ${record?.metadata?.uid ?? ""}`;
    if (record === undefined || !needsWrite(reconcilerState, id, status, record.status, times.nowMs)) continue;
    await writer.applyStatus(STORES, { metadata: { name: store.name, namespace }, status });
    rememberWrite(reconcilerState, id, status, times.nowMs);
  }
  const reported = withGatewayConditions(withBackupConditions(planned, backup.conditions), gateway?.unready);
  const status = clusterStatus({
    objects,
    observed,
    plan: withLastingRefusals(reported, blocked, objects.object.status?.blocked ?? [], times.wallMs),
    blocked,
    certificates,
    times,
    backup: backup.status,
    standby: backup.standby,
    gateway: gateway?.status,
  });
  recordBlockedEvents(context, blocked, times.nowMs);
  recordRepairEvents(context, observed.view?.operations ?? []);
  if (observed.view !== undefined) recordSlowStoreEvents(context, observed.view.stores);
  deps.metrics?.record(objects.identity, objects.desired.storeReplicas, status, certificates, times.wallMs);
  deps.metrics?.recordColocation(objects.identity, planned.colocation);
  if (!needsWrite(reconcilerState, "cluster", status, objects.object.status, times.nowMs)) return;
  await writer.applyStatus(CLUSTERS, { metadata: { name, namespace }, status });
  rememberWrite(reconcilerState, "cluster", status, times.nowMs);
}
