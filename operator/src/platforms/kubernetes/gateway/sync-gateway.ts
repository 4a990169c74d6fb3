/** Creates, updates and removes the objects of `spec.gateway`. */
import type { DesiredGateway } from "../../../api/index.js";
import { defined } from "../../../defined.js";
import { RESOURCES, type KubeObject, type Resource, type Secret } from "../../../kube/index.js";
import { trafficDistributionOf, type Blocked } from "../../../plan/index.js";
import {
  CANARY_LABEL,
  buildGatewayDisruptionBudget,
  buildGatewayNetworkPolicy,
  buildGatewayService,
  buildGatewayServiceAccount,
  buildProxyAccess,
  canaryName,
  gatewayHost,
  gatewayName,
  gatewayShardNames,
  proxyGroupsOf,
  tlsSecretName,
  tokenAudience,
} from "../../../specs/index.js";
import { isForeign } from "../observe/cluster-objects.js";
import { isRheaReady } from "../observe/readiness.js";
import type { ReconcileContext } from "../reconcile-context.js";
import { isSubset } from "../subset.js";
import { ensureOrDelete, isUpToDate } from "../execute/sync-objects.js";
import { attempt } from "../execute/writer.js";
import { reportUnreadMetrics } from "./load.js";
import { loginCaOf } from "./login-ca.js";
import { findUncached, gatewayPods, uncachedWriter } from "./objects.js";
import { whyUnready, type GatewayOutcome } from "./status.js";
import { syncDeployments } from "./sync-deployments.js";
import { setTokenReviewer } from "./token-reviewers.js";
import { buildUsersSecrets, serviceAccountProblems, type UsersSecrets } from "./users-secret.js";

const PROXY_RESYNC_MS = 300_000;
const SECRET_VERSIONS_ANNOTATION = "rheakv.io/secret-versions";

/**
 * In the Plan and Paused modes it only observes. A cluster without a gateway costs no API call.
 *
 * @param isRolloutPersisted whether the plan's rollout record is stored; until then, no Deployment changes its revision
 */
export async function syncGateway(context: ReconcileContext, isRolloutPersisted: boolean): Promise<GatewayOutcome> {
  const { identity, desired, object } = context.objects;
  const mayWrite = context.plan.mode === "Reconcile";
  const blocked = [...serviceAccountProblems(object.spec)];
  if (desired.gateway === undefined) {
    if (mayWrite) blocked.push(...(await attempt(gatewayName(identity), () => removeGateway(context))));
    return { blocked };
  }
  let main = context.gatewayDeployments?.main?.live;
  if (mayWrite) {
    const secrets = buildUsersSecrets(context.deps.caches, context.objects, await loginCaOf(context));
    blocked.push(...(await applyGateway(context, desired.gateway, secrets)));
    const synced = await syncDeployments(context, desired.gateway, secrets.mounted, isRolloutPersisted);
    blocked.push(...synced.blocked);
    main = synced.main;
  }
  blocked.push(...reportUnreadMetrics(context.objects, context.reconcilerState, context.times));
  const pods = gatewayPods(context.deps.caches, identity);
  const status = {
    url: `https://${gatewayHost(identity)}`,
    audience: tokenAudience(identity),
    readyReplicas: pods.filter((pod) => isRheaReady(pod) && pod.metadata?.labels?.[CANARY_LABEL] === undefined).length,
    ...defined({ replicas: main?.spec?.replicas }),
  };
  // A rejected write explains more than the rollout that it prevents, and a failed read is reported already.
  const isExplained = blocked.some(({ isRefusedWrite }) => isRefusedWrite) || context.gatewayDeployments === undefined;
  if (isExplained || desired.suspend) return { blocked, status };
  return { blocked, status, unready: whyUnready(main, pods, desired.gateway) };
}

async function applyGateway(
  context: ReconcileContext,
  gateway: DesiredGateway,
  secrets: UsersSecrets,
): Promise<readonly Blocked[]> {
  const { deps, objects, writer } = context;
  const { identity, desired } = objects;
  const { services, poddisruptionbudgets, networkpolicies } = deps.caches;
  const name = gatewayName(identity);
  const ensure = <T extends KubeObject>(
    cache: { store: ReadonlyMap<string, T>; resource: Resource<T> },
    object: T,
    isWanted = true,
  ) => ensureOrDelete(isWanted, cache.store, cache.resource, object, writer);
  const service = {
    ...gateway.service,
    trafficDistribution: trafficDistributionOf(gateway, context.observed.gateways),
  };
  const { users = [], teams } = objects.object.spec;
  const hasAccounts = teams !== undefined || users.some(({ serviceAccounts = [] }) => serviceAccounts.length > 0);
  return [
    ...(await syncUsersSecrets(context, secrets)),
    // The default trafficDistribution depends on the gateways, and must not change with a failed read.
    ...(context.observed.gateways === "unknown"
      ? []
      : await ensure(services, buildGatewayService(identity, { ...gateway, service }, kubernetesMinor(context)))),
    ...(await ensure(poddisruptionbudgets, buildGatewayDisruptionBudget(identity))),
    ...(await ensure(networkpolicies, buildGatewayNetworkPolicy(identity, desired), desired.networkPolicy.isEnabled)),
    ...(await attempt(name, async () => {
      const account = buildGatewayServiceAccount(identity);
      if (!isUpToDate(account, await find(context, RESOURCES.serviceAccounts)))
        await uncachedWriter(context).apply(RESOURCES.serviceAccounts, account);
      await setTokenReviewer(deps, identity, hasAccounts);
    })),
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

/**
 * Annotates the gateway's pods with the versions of their Secrets, because the kubelet refreshes a pod's mounted
 * Secrets when the pod changes. It otherwise does so within about 90 s, so a failed patch is ignored.
 */
async function refreshVolumes(context: ReconcileContext): Promise<void> {
  const versions = cachedSecrets(context).map(({ metadata }) => metadata?.resourceVersion);
  const annotations = { [SECRET_VERSIONS_ANNOTATION]: versions.join() };
  for (const pod of gatewayPods(context.deps.caches, context.objects.identity))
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
    [RESOURCES.deployments, canaryName(identity)],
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

/** The minor version of the newest kubelet, which is never newer than the API server. */
function kubernetesMinor({ deps }: ReconcileContext): number {
  const versions = [...deps.caches.nodes.store.values()].map(({ status }) => status?.nodeInfo?.kubeletVersion ?? "");
  return versions.reduce((most, version) => Math.max(most, Number(/^v1\.(\d+)/.exec(version)?.[1] ?? 0)), 0);
}

function find<T extends KubeObject>(
  { deps, objects: { identity } }: ReconcileContext,
  resource: Resource<T>,
  name = gatewayName(identity),
): Promise<T | undefined> {
  return findUncached(deps, identity, resource, name);
}
