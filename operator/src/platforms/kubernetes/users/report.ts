/** The RheaUsers' part of a cluster's reconcile. It makes no call to the API server. */
import { RheaError } from "@rhea/common";
import { RevocationList, type UserUsage } from "@rhea/proto";
import { claimRule, exactQuantity, pdUserOf } from "../../../api/index.js";
import { gateOf } from "../../../backup/index.js";
import { describeCertificate } from "../../../certificates/index.js";
import { objectKey, type Secret } from "../../../kube/index.js";
import { accessText, userFor, type PdView } from "../../../plan/index.js";
import { gatewaySecretsFor, gatewayUserSecretName, secretTexts, userSecretName } from "../../../specs/index.js";
import type { PlatformDeps } from "../deps.js";
import { retainableSecrets } from "../execute/retention.js";
import type { ClusterObjects } from "../observe/cluster-objects.js";
import { pdAdmin, targetOf } from "../observe/pd-connection.js";
import { isRheaReady } from "../observe/readiness.js";
import type { ReconcileContext } from "../reconcile-context.js";
import type { ReconcilerState } from "../reconciler-state.js";
import type { Health } from "../status/kstatus.js";
import { admitUsers, holdersOf, type Verdict } from "./admit.js";
import type { UserReport } from "./directory.js";
import { PrefixClaims } from "./prefix-claims.js";
import { areTeamsPaused } from "./spec-in-force.js";
import { recordedUsers, type TeamUser } from "./team-user.js";

const USAGE_INTERVAL_MS = 15_000;
const USAGE_TIMEOUT_MS = 1_500;
/** As on the dashboard. */
const NEAR_QUOTA_RATIO = 0.8;

type Context = Pick<ReconcileContext, "deps" | "objects" | "observed" | "reconcilerState" | "times">;

const previousUsers = ({ caches }: PlatformDeps, objects: ClusterObjects, state: ReconcilerState) =>
  state.admission?.users ?? recordedUsers(retainableSecrets(caches, objects));

const gateOfCluster = ({ object }: ClusterObjects, state: ReconcilerState) =>
  gateOf(object.spec, object.status?.conditions, state.view?.value);

/** Asks a serving cluster whose the prefixes of its RheaUsers' namespaces are. */
export async function pollClaims(deps: PlatformDeps, objects: ClusterObjects, state: ReconcilerState): Promise<void> {
  const { teams, clock, connectPrefixes } = deps;
  const { spec } = objects.object;
  const isServing =
    !areTeamsPaused(objects, clock.wallMs()) &&
    state.view?.value.isBootstrapped === true &&
    state.pdError === undefined &&
    ["open", "drill"].includes(gateOfCluster(objects, state)) &&
    [...objects.pods.store.values()].some(isRheaReady);
  if (teams === undefined || connectPrefixes === undefined || spec.teams === undefined || !isServing) return;
  const holders = holdersOf(previousUsers(deps, objects, state));
  const ruleOf = (namespace: string) => {
    const rule = claimRule(spec, namespace);
    return rule !== "always" && holders.has(namespace) ? "ifFirst" : rule;
  };
  const rules = [...new Set(teams.usersOf(objects.key).map((user) => user.metadata?.namespace ?? ""))]
    .filter((namespace) => teams.isTeam(spec.teams, namespace) === true)
    .map((namespace) => [namespace, ruleOf(namespace)] as const);
  const connect = () => connectPrefixes(targetOf(deps, objects, state));
  await teams.claimsOf(objects.key, objects.identity.uid).refresh(new Map(rules), clock, connect);
}

/** Admits the cluster's RheaUsers, and remembers the result. */
export function observeTeamUsers(
  deps: PlatformDeps,
  objects: ClusterObjects,
  state: ReconcilerState,
  view: PdView | undefined,
): readonly TeamUser[] {
  const { teams, clock, rng } = deps;
  const cluster = objects.object.spec;
  const claims = teams?.claimsOf(objects.key, objects.identity.uid) ?? new PrefixClaims();
  state.admission = admitUsers({
    cluster,
    objects: teams?.usersOf(objects.key) ?? [],
    previous: previousUsers(deps, objects, state),
    claimOf: (namespace) => claims.of(namespace),
    isStandby: gateOfCluster(objects, state) === "standby",
    isPaused: areTeamsPaused(objects, clock.wallMs()),
    isTeam: (namespace) => teams?.isTeam(cluster.teams, namespace),
    isListed: (namespace) => teams?.isListed(namespace) === true,
    view,
    wallMs: clock.wallMs(),
    rng,
  });
  return state.admission.users;
}

/** Reads the usage of all users when it is due, and reports it. After a failure the last figures stay. */
export async function pollUsage(context: Context): Promise<void> {
  const { deps, objects, reconcilerState: state, times } = context;
  if (objects.teamUsers.size === 0 || state.pdError !== undefined || objects.desired.suspend) return;
  if (times.nowMs - state.usage.atMs < USAGE_INTERVAL_MS) return;
  state.usage = { ...state.usage, atMs: times.nowMs };
  try {
    const rows = await pdAdmin(deps, objects, state).userUsage({ timeoutMs: USAGE_TIMEOUT_MS });
    const whole = rows.filter(({ isPartial, isOverQuota }) => !isPartial || isOverQuota);
    state.usage = { atMs: times.nowMs, byName: new Map(whole.map((row) => [row.name, row])) };
    reportUsers(context);
  } catch (error) {
    deps.logger.log("debug", "usage was not read", { cluster: objects.key, error: RheaError.from(error).message });
  }
}

/** Hands each RheaUser's state to its own reconciler. */
export function reportUsers(context: Context): void {
  const { deps, objects, observed, reconcilerState } = context;
  const { users, revocations } = observed.view?.config ?? {};
  const inPd = new Map(users?.list.map((user) => [user.name, user]));
  const revoked = new RevocationList(revocations?.list);
  const reportOf = (verdict: Verdict): UserReport => {
    const { object, user, problem } = verdict;
    const { uid, generation } = object.metadata ?? {};
    const known = user && inPd.get(user.name);
    const isInPd =
      known !== undefined &&
      user !== undefined &&
      accessText(known) === accessText(userFor(observed.view ?? {}, pdUserOf(user)));
    const source = user && sourceOf(context, user, revoked);
    const usage = user && reconcilerState.usage.byName.get(user.name);
    const health = healthOf(context, verdict, isInPd && source !== undefined && admitsSubjects(context, user), usage);
    const isTentative = problem === undefined && source !== undefined && !isInPd;
    const facts = { uid, generation, health, isTentative, user, usage };
    return { ...facts, source, version: JSON.stringify([facts, source?.metadata?.resourceVersion]) };
  };
  const verdicts = reconcilerState.admission?.verdicts ?? [];
  deps.teams?.publish(objects.key, new Map(verdicts.map((verdict) => [objectKey(verdict.object), reportOf(verdict)])));
}

/** The user's Secret, if its certificate is valid and the gateway has been given it too. */
function sourceOf({ deps, objects, times }: Context, { name }: TeamUser, revoked: RevocationList): Secret | undefined {
  const { identity, desired } = objects;
  const find = (secret: string) => deps.caches.secrets.store.get(`${identity.namespace}/${secret}`);
  const source = find(userSecretName(identity, name));
  const crt = source?.data?.["tls.crt"];
  const isAtGateway = gatewaySecretsFor(identity, name).some((secret) => find(secret)?.data?.[`user-${name}.crt`]);
  if (crt === undefined || (desired.gateway !== undefined && !isAtGateway)) return undefined;
  try {
    const { issuedAtMs, notAfterMs } = describeCertificate(secretTexts({ data: { crt } })["crt"] ?? "");
    return issuedAtMs >= revoked.beforeMs({ role: "client", name }) && notAfterMs > times.wallMs ? source : undefined;
  } catch {
    return undefined; // this reconcile replaces an unreadable certificate
  }
}

/** Whether the gateway has its own certificate of the user, and with it the subjects. */
function admitsSubjects({ deps, objects: { identity, desired } }: Context, user: TeamUser | undefined): boolean {
  if (desired.gateway === undefined || !user?.subjects?.length) return true;
  const find = (secret: string) => deps.caches.secrets.store.get(`${identity.namespace}/${secret}`)?.data;
  const own = find(gatewayUserSecretName(identity, user.name))?.["tls.crt"];
  return (
    own !== undefined &&
    gatewaySecretsFor(identity, user.name).some((secret) => find(secret)?.[`user-${user.name}.crt`] === own)
  );
}

function healthOf(context: Context, { user, problem }: Verdict, isInForce: boolean, usage?: UserUsage): Health {
  const { key, identity, desired } = context.objects;
  if (problem?.state === "stalled" && user !== undefined)
    return {
      ...problem,
      message: `${problem.message}; until then the user has only a part of what its spec asks for`,
    };
  if (problem !== undefined) return problem;
  if (!isInForce) {
    const names = [userSecretName, gatewayUserSecretName].map((nameOf) => nameOf(identity, user?.name ?? ""));
    const { teamWriteFailures, issuerRequests } = context.reconcilerState;
    const [cause] = names.flatMap(
      (name) => teamWriteFailures.get(name)?.reason ?? issuerRequests.get(name)?.problem ?? [],
    );
    const message = cause === undefined ? `RheaCluster ${key} is adding the user` : `it has no certificate: ${cause}`;
    return { state: "waiting", reason: "Preparing", message };
  }
  const noGateway = `RheaCluster ${key} has no gateway, which subjects, ServiceAccounts and the Go, Java and Python clients need: its owner must set spec.gateway`;
  if (desired.gateway === undefined && (user?.serviceAccounts.length !== 0 || user.subjects?.length))
    return { state: "stalled", reason: "NoGateway", message: noGateway };
  // It stays Ready, or Flux would hold back the release that deletes keys.
  if (usage?.isOverQuota === true) return { state: "ready", reason: "QuotaExceeded", message: describeExcess(usage) };
  const nearness = usage && describeNearness(usage);
  if (nearness !== undefined) return { state: "ready", reason: "NearQuota", message: nearness };
  if (desired.gateway === undefined) return { state: "ready", reason: "NoGateway", message: noGateway };
  return { state: "ready", reason: "Ready", message: "mount its Secret at /var/run/rhea" };
}

/** Has no figure that changes with each write, which would rewrite the status. */
function describeNearness({
  bytes,
  quotaBytes,
  sharedBytes,
  sharedQuotaBytes,
  sharedPrefix,
}: UserUsage): string | undefined {
  const isNear = (used: number, quota: number) => quota > 0 && used >= NEAR_QUOTA_RATIO * quota;
  const share = `${NEAR_QUOTA_RATIO * 100}% or more of`;
  if (isNear(sharedBytes, sharedQuotaBytes))
    return `the keys under ${sharedPrefix} take ${share} the namespace's ${exactQuantity(sharedQuotaBytes)}: delete keys`;
  if (!isNear(bytes, quotaBytes)) return undefined;
  return `its keys take ${share} the quota of ${exactQuantity(quotaBytes)}: delete keys, or raise spec.quota`;
}

function describeExcess({ sharedBytes, sharedQuotaBytes, sharedPrefix, quotaBytes }: UserUsage): string {
  return sharedBytes > sharedQuotaBytes
    ? `new keys, longer values and new locks are refused, because the keys under ${sharedPrefix} exceed the namespace's ${exactQuantity(sharedQuotaBytes)}: delete keys`
    : `new keys, longer values and new locks are refused, because its keys exceed the quota of ${exactQuantity(quotaBytes)}: delete keys, or raise spec.quota`;
}
