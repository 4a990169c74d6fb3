/**
 * Reconciles a cluster's certificate Secrets: runs the planner of ../../certificates and writes the result to the API
 * server.
 */
import { RheaError } from "@rhea/common";
import {
  DEFAULT_CERTIFICATE_POLICY,
  checkAdditionalCas,
  makeSecret,
  planCertificates,
  readEndorser,
  validateUserCa,
} from "../../../certificates/index.js";
import type {
  CertificateInput,
  CertificatePlan,
  Expiries,
  SecretContent,
  SecretWrite,
} from "../../../certificates/index.js";
import { RESOURCES, type Secret } from "../../../kube/index.js";
import type { Blocked } from "../../../plan/index.js";
import {
  USER_KEYS_ANNOTATION,
  buildSecret,
  caSecretName,
  clientFiles,
  clientSecretName,
  gatewayHost,
  labelsOf,
  pdTrustSecretName,
  secretTexts,
  userSecretName,
} from "../../../specs/index.js";
import { isForeign, isOwnedByPredecessor, type ClusterObjects } from "../observe/cluster-objects.js";
import { trustOfKeyspaces } from "../keyspaces/trust.js";
import { collectIssued, notIssued, syncRequests } from "./issuer-requests.js";
import { desiredLeaves } from "./leaf-certificates.js";
import { withRecipients } from "./recipients.js";
import { SecretWrites } from "./team-writes.js";
import { recordOf } from "../users/team-user.js";
import type { ReconcileContext } from "../reconcile-context.js";
import { retainableSecrets, withRetention } from "../execute/retention.js";
import { pdTrustOf, externalTrustBundles } from "../observe/shared-pd.js";
import { ensureObject, isUpToDate } from "../execute/sync-objects.js";
import { attempt } from "../execute/writer.js";

/** The certificates' part of the cluster's status. */
export interface CertificatesState extends Expiries {
  /** What a change of the CA waits for. */
  readonly rotation: string | undefined;
}

export interface CertificatesOutcome {
  readonly state: CertificatesState | undefined;
  readonly blocked: readonly Blocked[];
  /** The wanted Secrets that do not exist yet. */
  readonly missing?: readonly string[];
  /** The issuer is expected to answer soon. */
  readonly isWaiting?: boolean;
}

/** Create the CA, issue, and check that nothing is left. A rotation takes one step per reconcile. */
const ROUNDS = 3;
/** The poll interval for a user-provided CA, whose Secret is not watched. */
const USER_CA_POLL_MS = 30_000;

/**
 * Reconciles the Secrets of the CA, the members and the clients. Without TLS there is only the client Secret, with
 * addresses. Modes other than Reconcile write only the clients' certificates, and only while stores run.
 */
export async function syncCertificates(context: ReconcileContext): Promise<CertificatesOutcome> {
  const { deps, objects, writer } = context;
  if (!objects.desired.tls.isEnabled) return { state: undefined, blocked: await syncAddresses(context) };
  const pdTrust = pdTrustOf(deps.caches, objects);
  const own = await syncOwnSecrets(context, pdTrust);
  if (!pdTrust || context.plan.mode !== "Reconcile") return own;
  const name = pdTrustSecretName(objects.identity);
  const wanted = buildSecret(objects.identity, name, { "ca.crt": pdTrust });
  const refused = await attempt(name, () => ensureObject(deps.caches.secrets.store, RESOURCES.secrets, wanted, writer));
  return { ...own, blocked: [...own.blocked, ...refused] };
}

async function syncAddresses({
  deps,
  objects: { identity },
  plan,
  writer,
}: ReconcileContext): Promise<readonly Blocked[]> {
  if (plan.mode !== "Reconcile") return [];
  const name = clientSecretName(identity);
  const wanted = buildSecret(identity, name, clientFiles(identity, false));
  return attempt(name, () => ensureObject(deps.caches.secrets.store, RESOURCES.secrets, wanted, writer));
}

/** `pdTrust` is set for a cluster that uses another cluster's PD: the CAs with which its clients verify that PD. */
async function syncOwnSecrets(context: ReconcileContext, pdTrust: string | undefined): Promise<CertificatesOutcome> {
  const { deps, reconcilerState, times, objects, writer } = context;
  const { identity, desired } = objects;
  const userCa = await fetchUserCa(context);
  const ofUsers = userSecretsOf(context);
  const hasSecret = (name: string) => ofUsers.has(name);
  const leaves = desiredLeaves(objects, context.observed, context.plan.actions, hasSecret, deps.settings.clusterDomain);
  const wanted = leaves.map((leaf) => (leaf.usages === "client" ? { ...leaf, extraCas: pdTrust } : leaf));
  const names = new Set(wanted.map(({ name }) => name));
  const surplus = [...ofUsers].filter(([name]) => !names.has(name));
  const caName = caSecretName(identity);
  const live = secretsOf(context, [caName, ...names]);
  const isClientsOnly = context.plan.mode !== "Reconcile";
  const { "rheakv.io/rotate-ca": rotateCa, "rheakv.io/rotate-certificates": rotateCertificates } =
    (isClientsOnly ? undefined : objects.object.metadata?.annotations) ?? {};
  const externalTrust = [...externalTrustBundles(deps, objects), ...trustOfKeyspaces(deps.caches, objects)];
  const request = { caName, wanted, rotateCa, rotateCertificates, externalTrust, isClientsOnly };
  const versions = [...live, ...surplus].map(([name, { metadata }]) => `${name}@${metadata?.resourceVersion ?? ""}`);
  const recipients = [objects.object.spec.users, ...objects.teamUsers.values()];
  const cacheKey = JSON.stringify([versions, request, userCa?.content, desired.tls, identity.uid, recipients]);
  const contents = new Map([...live].map(([name, secret]) => [name, contentOf(secret)]));
  const missing = () =>
    wanted.flatMap(({ name, teamSinceMs }) => (contents.has(name) || teamSinceMs !== undefined ? [] : name));
  const known = reconcilerState.certificates;
  if (known?.cacheKey === cacheKey && times.wallMs < known.plan.nextMs)
    return { ...outcome(known.plan, objects), missing: missing() };

  const policy = { ...DEFAULT_CERTIFICATE_POLICY, leafValidMs: desired.tls.leafValidMs };
  const input = { ...request, nowMs: times.wallMs, policy, userCa, additionalCas: desired.tls.additionalCas };
  const withEndorser = () => ({ ...input, endorser: readEndorser(contents.get(caName)?.data) });
  const issuer = await collectIssued(context, withEndorser());
  const writes = new SecretWrites(context);
  const { plan, refused } = await writePlanned(context, writes, { ...input, issuer }, live, contents);
  if (refused === undefined) return { ...outcome(plan, objects), missing: missing() };
  for (const { name } of wanted.filter(({ usages }) => usages === "client"))
    refused.push(...(await syncClientFiles(context, writes, live.get(name), contents.get(name))));
  for (const [name, secret] of surplus)
    refused.push(...(await writes.attempt(name, () => writer.remove(RESOURCES.secrets, secret))));
  const { isWaiting, blocked: late } = await syncRequests(context, withEndorser(), plan.requests, issuer?.issued);
  const isSettled = refused.length + plan.actions.length + plan.requests.length === 0 && !writes.isIncomplete;
  reconcilerState.certificates =
    isSettled && reconcilerState.hasStaleRequests !== true ? { cacheKey, plan } : undefined;
  const { state, blocked } = outcome(plan, objects);
  const held = missing().filter((name) => plan.phase === "distributing" && issuer?.issued.has(name) === true);
  const reason = "it is written once all processes have had two minutes to load the issuer's new CA";
  const waits = held.map((object) => ({ object, reason, isWaiting: true }));
  return {
    state,
    blocked: [...blocked, ...refused, ...late, ...waits],
    missing: missing(),
    isWaiting: isWaiting || writes.isOutOfTime,
  };
}

/**
 * Plans and writes until nothing is left, and keeps `contents` up to date. Returns the last plan. `refused` is absent
 * if nothing may be written in this reconcile.
 */
async function writePlanned(
  context: ReconcileContext,
  writes: SecretWrites,
  input: Omit<CertificateInput, "ca" | "leaves">,
  live: ReadonlyMap<string, Secret>,
  contents: Map<string, SecretContent>,
): Promise<{ readonly plan: CertificatePlan; readonly refused?: Blocked[] }> {
  const { deps, objects } = context;
  const env = { nowMs: input.nowMs, policy: input.policy, rng: deps.rng };
  const decide = (userCaError?: string) =>
    planCertificates({ ...input, userCaError, ca: contents.get(input.caName), leaves: contents });
  let plan = decide();
  const isChangingCa = plan.actions.some((action) => action.kind === "write-ca" && action.step !== "drop");
  const own = input.wanted.filter(({ teamSinceMs }) => teamSinceMs === undefined);
  const validationError = isChangingCa ? await validateUserCa({ ...input, wanted: own }, env) : undefined;
  if (validationError !== undefined) plan = decide(validationError);
  if (input.isClientsOnly === true && objects.pods.store.size === 0) return { plan };
  const refused: Blocked[] = [];
  for (let round = 0; plan.actions.length > 0 && refused.length === 0 && round < ROUNDS; round++) {
    for (const action of plan.actions) {
      if (action.kind === "write-ca" && !live.has(action.name) && (await relabelIfUncached(context, action.name)))
        return { plan };
      const write = async () => {
        const made = await makeSecret(action, env);
        await writeSecret(context, made, live.get(action.name));
        contents.set(made.name, made);
        deps.logger.log("info", "certificate written", {
          cluster: objects.key,
          secret: made.name,
          reason: action.reason,
        });
      };
      refused.push(...(await writes.attempt(action.name, write)));
    }
    if (writes.isIncomplete) break;
    plan = decide(validationError);
  }
  return { plan, refused };
}

function secretsOf(
  { deps: { caches }, objects: { identity } }: ReconcileContext,
  names: readonly string[],
): Map<string, Secret> {
  return new Map(
    names.flatMap((name) => {
      const secret = caches.secrets.store.get(`${identity.namespace}/${name}`);
      return secret === undefined || isOwnedByPredecessor(secret, identity.uid) ? [] : [[name, secret] as const];
    }),
  );
}

function userSecretsOf({ deps: { caches }, objects }: ReconcileContext): Map<string, Secret> {
  const found = new Map(retainableSecrets(caches, objects).map((secret) => [secret.metadata?.name ?? "", secret]));
  found.delete(caSecretName(objects.identity));
  return found;
}

/** Has only the operator's own state among the annotations, because they are written back. */
function contentOf(secret: Pick<Secret, "data" | "metadata">): SecretContent {
  const annotations = Object.entries(secret.metadata?.annotations ?? {}).filter(
    ([each]) => each.startsWith("rheakv.io/") && each !== USER_KEYS_ANNOTATION,
  );
  return { data: secretTexts(secret), annotations: Object.fromEntries(annotations) };
}

async function writeSecret(
  { objects, writer, times: { wallMs } }: ReconcileContext,
  { name, data, annotations }: SecretWrite,
  live: Secret | undefined,
): Promise<void> {
  const { identity } = objects;
  const secret = certificateSecret(objects, { name, data, annotations }, live, wallMs);
  const resourceVersion = live?.metadata?.resourceVersion;
  // All trust depends on the CA, so its write is conditional on the resourceVersion.
  const isAuthority = name === caSecretName(identity) && resourceVersion !== undefined;
  await writer.apply(
    RESOURCES.secrets,
    isAuthority ? { ...secret, metadata: { ...secret.metadata, resourceVersion } } : secret,
  );
}

/** Adds the addresses for clients, and who gets the certificate. `endpoints` is empty without a gateway. */
function certificateSecret(
  objects: ClusterObjects,
  { name, data, annotations }: SecretWrite,
  live: Secret | undefined,
  wallMs: number,
): Secret {
  const { identity, desired, teamUsers } = objects;
  const isUser = name.startsWith(userSecretName(identity, ""));
  const all = {
    ...data,
    ...((isUser || name === clientSecretName(identity)) && clientFiles(identity, true)),
    ...(isUser && { endpoints: desired.gateway === undefined ? "" : `https://${gatewayHost(identity)}` }),
  };
  const noted = {
    ...withRecipients(annotations, objects, { name, secret: live, wallMs }),
    ...recordOf(teamUsers.get(name)),
  };
  return withRetention(objects, buildSecret(identity, name, all, noted));
}

/** What stands beside the certificate may have to change while the certificate stays. */
async function syncClientFiles(
  { objects, writer, times: { wallMs } }: ReconcileContext,
  writes: SecretWrites,
  secret: Secret | undefined,
  content: SecretContent | undefined,
): Promise<readonly Blocked[]> {
  if (secret === undefined || content === undefined) return []; // just made, or not to be made
  const { name = "", deletionTimestamp } = secret.metadata ?? {};
  const { "ca.crt": ca = "", "tls.crt": cert = "", "tls.key": key = "" } = content.data;
  const data = { "ca.crt": ca, "tls.crt": cert, "tls.key": key };
  const wanted = certificateSecret(objects, { name, data, annotations: content.annotations }, secret, wallMs);
  if (deletionTimestamp !== undefined || isUpToDate(wanted, secret)) return [];
  return writes.attempt(name, () => writer.apply(RESOURCES.secrets, wanted));
}

/**
 * Relabels a CA Secret that lost its labels and so left the cache. It must not be mistaken for missing and replaced.
 */
async function relabelIfUncached(
  { deps: { kube }, objects: { identity }, writer }: ReconcileContext,
  name: string,
): Promise<boolean> {
  const live = await kube.find(RESOURCES.secrets, { namespace: identity.namespace, name });
  if (live === undefined || isOwnedByPredecessor(live, identity.uid) || isForeign(live, identity.name)) return false;
  const labels = labelsOf(identity);
  await writer.patch(RESOURCES.secrets, live, { metadata: { labels } });
  return true;
}

async function fetchUserCa({
  deps: { kube },
  reconcilerState,
  times: { nowMs },
  objects,
}: ReconcileContext): Promise<CertificateInput["userCa"]> {
  const { identity, desired } = objects;
  const name = desired.tls.issuerSecret;
  if (name === undefined) return undefined;
  const known = reconcilerState.userCa;
  if (known?.name === name && nowMs - known.atMs < USER_CA_POLL_MS) return known;
  try {
    const secret = await kube.find(RESOURCES.secrets, { namespace: identity.namespace, name });
    reconcilerState.userCa = { name, content: secret === undefined ? undefined : contentOf(secret), atMs: nowMs };
    return reconcilerState.userCa;
  } catch (error) {
    if (known?.name === name) return known; // it was good a moment ago
    throw RheaError.from(error);
  }
}

const ROTATIONS: Partial<Record<CertificatePlan["phase"], string>> = {
  distributing: "a new CA is being distributed to all processes and clients before it is used",
  replacing: "certificates are signed by the new CA; the old one stays trusted for a while",
};

function outcome(plan: CertificatePlan, { identity, desired: { tls } }: ClusterObjects): CertificatesOutcome {
  const { caExpiresMs, nextExpiryMs, phase, blocked: reason, isStalled } = plan;
  const object = caSecretName(identity);
  const blocked: Blocked[] = reason === undefined ? [] : [isStalled ? notIssued(object, reason) : { object, reason }];
  if (plan.expired.length > 0) blocked.push(reportExpired(plan));
  const invalid = tls.additionalCas === undefined ? undefined : checkAdditionalCas(tls.additionalCas);
  if (invalid !== undefined) {
    const problem = { object: "tls.additionalCAs", reason: `it ${invalid}; only its intact CAs are trusted` };
    blocked.push({ ...problem, isRefusedWrite: true, conditionReason: "InvalidCA" });
  }
  return { state: { caExpiresMs, nextExpiryMs, rotation: ROTATIONS[phase] }, blocked };
}

/** The operator replaces a certificate at once if it can, so the cause is the issuer, a CA or the mode. */
function reportExpired({ expired: [first = "", ...others], phase, blocked }: CertificatePlan): Blocked {
  const what =
    others.length === 0 ? `that of ${first} has` : `those of ${first} and ${others.length} more Secrets have`;
  const step =
    phase === "distributing"
      ? "wait until the new CA has been distributed"
      : "check the issuer, and that spec.mode is Reconcile";
  const reason = `${what} expired, so new connections fail; ${blocked ?? step}`;
  return {
    object: "certificates",
    reason,
    cause: "certificate",
    isRefusedWrite: true,
    conditionReason: "CertificateExpired",
  };
}
