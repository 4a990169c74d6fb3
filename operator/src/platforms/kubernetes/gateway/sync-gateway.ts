/** Creates, updates and removes the objects of `spec.gateway`. */
import type { DesiredGateway } from "../../../api/index.js";
import { RESOURCES, type KubeObject, type Pod, type Resource, type Secret } from "../../../kube/index.js";
import type { Blocked } from "../../../plan/index.js";
import {
  RESTARTED_AT_ANNOTATION,
  buildGatewayDeployment,
  buildGatewayDisruptionBudget,
  buildGatewayNetworkPolicy,
  buildGatewayService,
  buildGatewayServiceAccount,
  buildProxyAccess,
  gatewayHost,
  gatewayName,
  gatewayShardNames,
  proxyGroupsOf,
  selectorOf,
  tlsSecretName,
  tokenAudience,
} from "../../../specs/index.js";
import { currentImage, imageForPods } from "../observe/cluster-image.js";
import { isForeign } from "../observe/cluster-objects.js";
import { isRheaReady } from "../observe/readiness.js";
import type { ReconcileContext } from "../reconcile-context.js";
import { isSubset } from "../subset.js";
import { ensureOrDelete, isUpToDate } from "../execute/sync-objects.js";
import { Writer, attempt } from "../execute/writer.js";
import { loginCaOf } from "./login-ca.js";
import { rolloutProblem, type GatewayOutcome } from "./status.js";
import { setTokenReviewer } from "./token-reviewers.js";
import { buildUsersSecrets, serviceAccountProblems, type UsersSecrets } from "./users-secret.js";

const TIMEOUT_MS = 2_000;
const PROXY_RESYNC_MS = 300_000;
const SECRET_VERSIONS_ANNOTATION = "rheakv.io/secret-versions";

/** In the Plan and Paused modes it only observes. A cluster without a gateway costs no API call. */
export async function syncGateway(context: ReconcileContext): Promise<GatewayOutcome> {
  const { identity, desired, object } = context.objects;
  const name = gatewayName(identity);
  const mayWrite = context.plan.mode === "Reconcile";
  const blocked = [...serviceAccountProblems(object.spec)];
  if (desired.gateway === undefined) {
    if (mayWrite) blocked.push(...(await attempt(name, () => removeGateway(context))));
    return { blocked };
  }
  if (mayWrite) blocked.push(...(await applyGateway(context, desired.gateway)));
  const pods = gatewayPods(context);
  let unready: GatewayOutcome["unready"];
  const unread = await attempt(name, async () => {
    unready = rolloutProblem(await find(context, RESOURCES.deployments), pods);
  });
  const status = {
    url: `https://${gatewayHost(identity)}`,
    audience: tokenAudience(identity),
    readyReplicas: pods.filter(isRheaReady).length,
  };
  // A rejected write explains more than the rollout that it prevents.
  if (blocked.some(({ isRefusedWrite }) => isRefusedWrite)) return { blocked, status };
  return { blocked: [...blocked, ...unread], status, unready: desired.suspend ? undefined : unready };
}

async function applyGateway(context: ReconcileContext, gateway: DesiredGateway): Promise<readonly Blocked[]> {
  const { deps, objects, writer } = context;
  const { identity, desired } = objects;
  const { services, poddisruptionbudgets, networkpolicies } = deps.caches;
  const name = gatewayName(identity);
  const ensure = <T extends KubeObject>(
    cache: { store: ReadonlyMap<string, T>; resource: Resource<T> },
    object: T,
    isWanted = true,
  ) => ensureOrDelete(isWanted, cache.store, cache.resource, object, writer);
  const { users = [], teams } = objects.object.spec;
  const hasAccounts = teams !== undefined || users.some(({ serviceAccounts = [] }) => serviceAccounts.length > 0);
  const secrets = buildUsersSecrets(deps.caches, objects, await loginCaOf(context));
  return [
    ...(await syncUsersSecrets(context, secrets)),
    ...(await ensure(services, buildGatewayService(identity, gateway))),
    ...(await ensure(poddisruptionbudgets, buildGatewayDisruptionBudget(identity))),
    ...(await ensure(networkpolicies, buildGatewayNetworkPolicy(identity, desired), desired.networkPolicy.isEnabled)),
    ...(await attempt(name, async () => {
      const account = buildGatewayServiceAccount(identity);
      if (!isUpToDate(account, await find(context, RESOURCES.serviceAccounts)))
        await uncachedWriter(context).apply(RESOURCES.serviceAccounts, account);
      await setTokenReviewer(deps, identity, hasAccounts);
    })),
    ...(await attempt(name, () => applyDeployment(context, gateway, secrets.mounted))),
    // Its failure stops only kubectl rhea --user, and leaves the cluster Ready.
    ...(await attempt(name, () => syncProxyAccess(context))).map(({ object, reason }) => ({ object, reason })),
  ];
}

/** No informer watches these objects, so an unchanged spec is applied again only after a while. */
async function syncProxyAccess(context: ReconcileContext): Promise<void> {
  const { objects, reconcilerState, times } = context;
  const groups = proxyGroupsOf(objects.desired);
  const { role, binding } = buildProxyAccess(objects.identity, groups);
  const version = JSON.stringify([binding, groups.length > 0 && Math.floor(times.nowMs / PROXY_RESYNC_MS)]);
  if (reconcilerState.appliedProxyAccess === version) return;
  const wanted: readonly (readonly [Resource<KubeObject>, KubeObject])[] = [
    [RESOURCES.roles, role],
    [RESOURCES.roleBindings, binding],
  ];
  for (const [resource, object] of wanted) {
    const live = await find(context, resource, object.metadata?.name);
    if (groups.length === 0) {
      if (live !== undefined && !isForeign(live, objects.identity.name))
        await uncachedWriter(context).remove(resource, live);
    } else if (!isUpToDate(object, live)) await uncachedWriter(context).apply(resource, object);
  }
  reconcilerState.appliedProxyAccess = version;
}

/** For the Plan and Paused modes: keeps the logins of an existing gateway up to date. */
export async function syncGatewayUsers(context: ReconcileContext): Promise<readonly Blocked[]> {
  if (cachedSecrets(context).length === 0) return [];
  return syncUsersSecrets(context, buildUsersSecrets(context.deps.caches, context.objects, await loginCaOf(context)));
}

async function syncUsersSecrets(context: ReconcileContext, { own, shards }: UsersSecrets): Promise<readonly Blocked[]> {
  const { deps, writer } = context;
  const ensure = (secret: Secret, isWanted: boolean) =>
    ensureOrDelete(isWanted, deps.caches.secrets.store, RESOURCES.secrets, secret, writer);
  await refreshVolumes(context);
  const blocked = [...(await ensure(own, true))];
  // Their failure leaves the cluster Ready.
  for (const { secret, isEmpty } of shards)
    for (const { object, reason } of await ensure(secret, !isEmpty)) blocked.push({ object, reason });
  return blocked;
}

async function applyDeployment(
  context: ReconcileContext,
  gateway: DesiredGateway,
  shards: readonly string[],
): Promise<void> {
  const { objects, reconcilerState } = context;
  const { identity: cluster, desired, object, pods } = objects;
  const wanted = buildGatewayDeployment({
    cluster,
    desired,
    gateway,
    image: currentImage(objects) ?? imageForPods(objects), // a new image reaches the gateway after the stores
    shards,
    hasFixedIds: object.spec.userIds !== "Platform",
    restartedAt: object.metadata?.annotations?.[RESTARTED_AT_ANNOTATION],
  });
  const live = await find(context, RESOURCES.deployments);
  if (live === undefined && ![...pods.store.values()].some(isRheaReady)) return;
  // The API server normalizes a pod template, so only the generation tells whether somebody has changed it.
  const versionOf = ({ metadata }: KubeObject = {}) => JSON.stringify([wanted, metadata?.uid, metadata?.generation]);
  if (reconcilerState.appliedGateway === versionOf(live)) return;
  reconcilerState.appliedGateway = versionOf(await uncachedWriter(context).apply(RESOURCES.deployments, wanted));
}

/**
 * Annotates the gateway's pods with the versions of their Secrets, because the kubelet refreshes a pod's mounted
 * Secrets when the pod changes. It otherwise does so within about 90 s, so a failed patch is ignored.
 */
async function refreshVolumes(context: ReconcileContext): Promise<void> {
  const versions = cachedSecrets(context).map(({ metadata }) => metadata?.resourceVersion);
  const annotations = { [SECRET_VERSIONS_ANNOTATION]: versions.join() };
  for (const pod of gatewayPods(context))
    if (!isSubset(annotations, pod.metadata?.annotations))
      await attempt(pod.metadata?.name ?? "", () =>
        context.writer.patch(RESOURCES.pods, pod, { metadata: { annotations } }),
      );
}

/** The Secrets are created first and deleted last, so they show whether anything is left. */
async function removeGateway(context: ReconcileContext): Promise<void> {
  if (cachedSecrets(context).length === 0) return;
  const { identity, desired } = context.objects;
  await setTokenReviewer(context.deps, identity, false);
  await syncProxyAccess(context);
  const owned: readonly (readonly [Resource<KubeObject>, (string | undefined)?])[] = [
    [RESOURCES.services],
    [RESOURCES.deployments],
    [RESOURCES.serviceAccounts],
    [RESOURCES.podDisruptionBudgets],
    [RESOURCES.networkPolicies, buildGatewayNetworkPolicy(identity, desired).metadata?.name],
    ...cachedSecrets(context).map(({ metadata }) => [RESOURCES.secrets, metadata?.name] as const),
  ];
  for (const [resource, name] of owned) {
    const live = await find(context, resource, name);
    if (live === undefined || isForeign(live, identity.name)) continue;
    if ((await uncachedWriter(context).remove(resource, live)) === "changed") return;
  }
}

function cachedSecrets({ deps, objects: { identity } }: ReconcileContext): readonly KubeObject[] {
  return [gatewayName(identity), tlsSecretName(gatewayName(identity)), ...gatewayShardNames(identity, "all")]
    .flatMap((name) => deps.caches.secrets.store.get(`${identity.namespace}/${name}`) ?? [])
    .filter((secret) => !isForeign(secret, identity.name));
}

function gatewayPods({ deps, objects: { identity } }: ReconcileContext): readonly Pod[] {
  const wanted = { namespace: identity.namespace, labels: selectorOf(identity, "gateway") };
  return [...deps.caches.pods.store.values()].filter(
    ({ metadata }) => isSubset(wanted, metadata) && metadata?.deletionTimestamp === undefined,
  );
}

function find<T extends KubeObject>(
  { deps, objects: { identity } }: ReconcileContext,
  resource: Resource<T>,
  name = gatewayName(identity),
): Promise<T | undefined> {
  return deps.kube.find(resource, { namespace: identity.namespace, name }, { timeoutMs: TIMEOUT_MS });
}

/**
 * A writer for objects that are read from the API server, so the next reconcile need not wait for a cache to show them.
 */
function uncachedWriter({ deps: { kube, isLeader }, objects }: ReconcileContext): Writer {
  return new Writer({ kube, isLeader }, objects.key, undefined, () => TIMEOUT_MS);
}
