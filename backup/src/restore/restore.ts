/**
 * A restore in two steps: planning checks the backup and the target and changes nothing, and applying can be repeated
 * after any interruption.
 */
import { withAllKeys } from "@rhea/client";
import { RheaError, fromLatin1, quoteKey } from "@rhea/common";
import { STARTED_EMPTY, keyspaceRange, type ClusterConfigInit, type RestoredKind } from "@rhea/proto";
import { listChains } from "../repository/catalog.js";
import { earliestTimeOf } from "../repository/data-order.js";
import { resolvePoint } from "../repository/resolve.js";
import { MAX_POINT_GAP_MS } from "../repository/restore-point.js";
import { whileClaimed } from "./claim.js";
import { compareReplicas } from "./compare-replicas.js";
import { archivedSequences, marginsAfter, restoreCounters, type CounterPlan } from "./counters.js";
import { restoreFormerRevisions } from "./former-revisions.js";
import { restoreHistory, restorePolicies } from "./history.js";
import { ALL_KEYS, NAMESPACE } from "./materialize.js";
import { renamed, restoreKeys, type KeyCounts } from "./keys.js";
import { planKeyspaces, type KeyspaceStep } from "./keyspaces.js";
import { discardLoads, loadKeyspaces } from "./load-keyspaces.js";
import { restoreLocks } from "./locks.js";
import { preSplit } from "./pre-split.js";
import { sourceRange, type RestoreDependencies, type RestoreRequest } from "./request.js";
import { planSettings } from "./settings.js";
import { openSource, type RestoreSource } from "./source.js";
import { inspectTarget, refuseMissingSlash, type RestoreTarget } from "./target.js";

/** Close its `source` when done. */
export interface RestorePlan extends CounterPlan {
  readonly target: RestoreTarget;
  readonly sequenceCount: number;
  readonly hasLiveLocks: boolean;
  readonly keyspaces: readonly KeyspaceStep[];
  /** Whether the cluster's users are the backup's, also if an interrupted run has already written them. */
  readonly hasArchivedUsers?: boolean;
  /** The settings and users that will change. */
  readonly config: ClusterConfigInit;
  readonly warnings: readonly string[];
}

/** Throws ALREADY_EXISTS if the target has data that the request does not allow for. */
export async function planRestore(
  dependencies: RestoreDependencies,
  requested: RestoreRequest,
  target: RestoreTarget,
): Promise<RestorePlan> {
  const catalog = await listChains(dependencies.repository.store);
  const selector = {
    ...requested.selector,
    preferredClusterId: requested.scope.kind === "cluster" ? undefined : target.info.clusterId,
    covering: [sourceRange(requested.scope)],
  };
  const point = await resolvePoint(dependencies.repository, selector, catalog);
  const onConflict = requested.isScopeImplied === true ? "refuse" : requested.onConflict;
  if (target.conflict !== undefined && onConflict === "refuse") throw new RheaError("ALREADY_EXISTS", target.conflict);
  const { unfinished = point.id, info } = target;
  // A cluster that has refused clients since bootstrap has nothing to lose, and its job must follow a corrected spec.
  if (unfinished !== point.id && requested.onConflict !== "replace" && info.restore?.atBootstrap !== true) {
    const advice = `continue it with --id ${unfinished}, or use --replace to restore ${point.id} instead`;
    throw new RheaError("OPERATION_REFUSED", `a restore of another point is unfinished: ${advice}`);
  }
  // While an unfinished restore blocks clients, the cluster holds only what that run wrote or was told to replace.
  const request: RestoreRequest = {
    ...requested,
    onConflict: target.unfinished === undefined ? onConflict : "replace",
  };
  if (request.scope.kind === "prefix" && request.onConflict === "replace")
    await refuseMissingSlash(dependencies.client, request.scope.to);
  const source = await openSource(dependencies, request, point, catalog);
  try {
    return await planFrom(dependencies, request, source, target);
  } catch (error) {
    await source.close();
    throw error;
  }
}

async function planFrom(
  dependencies: RestoreDependencies,
  request: RestoreRequest,
  source: RestoreSource,
  target: RestoreTarget,
): Promise<RestorePlan> {
  const nowMs = dependencies.nowMs();
  const { scope, revisionMargin, sequenceMargin } = request;
  const [point, newest] = [source.chosen.point, source.newest.point];
  const isSameCluster = target.info.clusterId === newest.clusterId;
  // A cluster that began after the point has only the id in common with the one that wrote it.
  const hasPoint = isSameCluster && target.info.bootstrappedAt <= newest.timeMs;
  const hasLiveCounters = scope.kind === "prefix" && hasPoint && (revisionMargin ?? sequenceMargin) === undefined;
  const margins = marginsAfter(request, nowMs - earliestTimeOf(newest));
  const counters = { request, source, hasLiveCounters, isInPlace: hasPoint, margins };
  let sequenceCount = 0;
  for await (const batch of archivedSequences(counters)) sequenceCount += batch.length;
  const warnings = [...source.warnings];
  if (newest.timeMs > nowMs + MAX_POINT_GAP_MS)
    warnings.push(
      `point ${newest.id} is dated in the future: this machine's clock is behind, or the backup's was ahead`,
    );
  const { unfinished = point.id } = target;
  if (unfinished !== point.id && unfinished !== STARTED_EMPTY)
    warnings.push(`the unfinished restore was of another point: to continue that one, use --id ${unfinished}`);
  if (scope.kind === "prefix" && !(await checkPrefixKeys(request, source))) {
    const problem = `restore point ${point.id} has no keys with prefix ${JSON.stringify(fromLatin1(scope.from).toString())}`;
    const message = `${problem}: check the prefix, or choose a point at which they existed with --at (rheactl backup history KEY finds one)`;
    const deletesAllKeys = request.onConflict === "replace" && target.conflict !== undefined;
    // A warning may be the real cause: the point can be much older than the one that was asked for.
    if (sequenceCount === 0 || deletesAllKeys) throw new RheaError("NOT_FOUND", [message, ...warnings].join("; "));
    warnings.push(message);
  }
  if (scope.kind === "key" && !(await checkPrefixKeys(request, source))) {
    const problem = `key ${quoteKey(fromLatin1(scope.key))} did not exist at restore point ${point.id}`;
    if (target.conflict === undefined) {
      const message = `${problem}, and does not exist now: check its spelling, or find a point with rheactl backup history KEY`;
      throw new RheaError("NOT_FOUND", [message, ...warnings].join("; "));
    }
    warnings.push(`${problem}, and exists now`);
  }
  const keyspaces = await planKeyspaces({ dependencies, request, source, target, nowMs, warnings });
  const hasLiveLocks = hasPoint && (scope.kind === "prefix" || target.conflict !== undefined);
  const plan = { ...counters, target, sequenceCount, hasLiveLocks, keyspaces, warnings };
  if (scope.kind !== "cluster") return { ...plan, config: {} };
  // A cluster that is rolled back in place keeps its own users, which are newer than any in the backup.
  const users =
    isSameCluster && target.conflict !== undefined ? undefined : (newest.metadata ?? point.metadata)?.config.users;
  const settings = planSettings((point.metadata ?? newest.metadata)?.config, users, target.info.config ?? {});
  // Certificates name their cluster's ID, so another cluster refuses the revoked ones anyway.
  const revocations = isSameCluster ? (newest.metadata ?? point.metadata)?.config.revocations : undefined;
  return {
    ...plan,
    hasArchivedUsers:
      (settings.config.users ?? (target.unfinished === undefined ? null : users))?.list?.[0] !== undefined,
    config: { ...settings.config, ...(revocations && { revocations }) },
    warnings: [...warnings, ...settings.warnings],
  };
}

/** Says whether the scope has keys. Throws if one of them is invalid under the new prefix. */
async function checkPrefixKeys({ scope }: RestoreRequest, { chosen }: RestoreSource): Promise<boolean> {
  const keysGrow = scope.kind === "prefix" && scope.to.length > scope.from.length;
  let hasKeys = false;
  for await (const batch of chosen.rows(NAMESPACE.values)) {
    for (const row of batch) renamed(scope, row);
    hasKeys ||= batch.length > 0;
    if (hasKeys && !keysGrow) break;
  }
  return hasKeys;
}

/**
 * Planning and the confirmation take time, so call this just before `applyRestore`. Throws ALREADY_EXISTS if an empty
 * target has got data.
 */
export async function recheckTarget({ client }: RestoreDependencies, { request }: RestorePlan): Promise<void> {
  if (request.onConflict !== "refuse") return;
  const { conflict } = await inspectTarget(client, request.scope);
  if (conflict !== undefined) throw new RheaError("ALREADY_EXISTS", conflict);
}

interface Restored {
  readonly keys: KeyCounts;
  readonly warnings: readonly string[];
}

/**
 * A cluster restore blocks clients from `beginRestore` to `endRestore`. After a failure the cluster stays closed, so
 * that nobody sees partial data.
 */
export async function applyRestore(dependencies: RestoreDependencies, plan: RestorePlan): Promise<Restored> {
  const { admin } = dependencies.client;
  const [{ scope }, { epoch }] = [plan.request, plan.target];
  if (scope.kind !== "cluster") {
    const restored = await whileClaimed(dependencies, { scope, epoch }, () => writeAll(dependencies, plan));
    await admin.releaseRestore(epoch);
    return restored;
  }
  const { id } = plan.source.chosen.point;
  const { revocations, ...config } = plan.config;
  const restored = await whileClaimed(dependencies, { scope, epoch }, async () => {
    // First, so that a revoked administrator is refused before the cluster is closed.
    if (revocations) await admin.setClusterConfig({ revocations });
    await admin.beginRestore(id, { force: (plan.target.unfinished ?? id) !== id });
    if (Object.keys(config).length > 0) await admin.setClusterConfig(withAllKeys(config));
    return writeAll(dependencies, plan);
  });
  await admin.endRestore(id);
  return restored;
}

async function writeAll(dependencies: RestoreDependencies, plan: RestorePlan): Promise<Restored> {
  const { client } = dependencies;
  const { request, source, target } = plan;
  const { kind } = request.scope;
  const isEmptyCluster = kind === "cluster" && target.conflict === undefined;
  const warnings = isEmptyCluster ? await preSplit(dependencies, source.chosen.ranges) : [];
  const write = {
    sequences: () => restoreCounters(client, plan, dependencies.nowMs()),
    // A cluster that has served since the point knows best which locks are held.
    locks: () => (plan.hasLiveLocks ? undefined : restoreLocks(client, plan)),
    values: () => restoreKeys(dependencies, request, source.chosen),
    history: () => restoreHistory(client, source),
    policies: () =>
      restorePolicies(client, source.chosen, {
        fromMs: Math.floor(earliestTimeOf(source.chosen.point)),
        untilMs: Math.ceil(dependencies.nowMs()),
      }),
    keyspaces: () => loadKeyspaces(dependencies, plan.keyspaces),
  } satisfies Record<Exclude<RestoredKind, "versions">, unknown>;
  // Counters come first, because a prefix restore does not block clients, which see its keys immediately.
  if (kind === "cluster" || kind === "prefix") await write.sequences();
  if (kind === "prefix") await write.locks();
  const keys = await write.values();
  // A smaller restore, or one in place, is a change like any other, which the live history records.
  if (kind === "cluster" && !plan.isInPlace) await write.history().then(write.policies);
  const loaded = await write.keyspaces();
  // Clients see the keys of a prefix as they arrive, so there is nothing to keep closed.
  const closed = kind === "cluster" ? [ALL_KEYS] : loaded.map(({ info }) => keyspaceRange(info.name));
  try {
    for (const range of closed) warnings.push(...(await compareReplicas(dependencies, range)));
  } catch (error) {
    // A rerun does not read the keys of a keyspace that it continues, so it would keep those of a wrong replica.
    if (RheaError.from(error).code === "CORRUPTION") await discardLoads(dependencies, loaded);
    throw error;
  }
  // Late, because leases run from now on, and nobody can renew them while the cluster is closed.
  for (const { info, revision } of loaded) await client.admin.keyspaces.open(info, revision);
  await restoreFormerRevisions(dependencies, plan);
  if (kind === "cluster") await write.locks();
  if (request.onConflict === "refuse" && keys.kept > 0)
    warnings.push(`clients have written ${keys.kept} keys during the restore, which keep those values`);
  return { keys, warnings };
}
