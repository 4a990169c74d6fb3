/**
 * Executes one planned step for a RheaKeyspace, against the API server or the Rhea cluster.
 *
 * The operator may crash between any two steps, so each step leaves a state from which the planner can continue. Every
 * write checks leadership first. Updates of Kubernetes objects carry the observed resourceVersion, so one that was
 * planned from an outdated object fails with KUBE_CONFLICT.
 */
import type { KeyspaceAdmin, KeyspaceInfo } from "@rhea/client";
import { API_VERSION, KEYSPACE_KIND, keyspaceNameOf } from "../../../api/index.js";
import { issueForKeyspace, makeKeyspaceCa } from "../../../certificates/index.js";
import { defined } from "../../../defined.js";
import { RESOURCES, keyOf, objectKey } from "../../../kube/index.js";
import {
  KEYSPACE_FINALIZER,
  KEYSPACE_ID_ANNOTATION,
  clientFilesOfKeyspace,
  keyspaceOwner,
  keyspaceSecretNames,
  secretData,
} from "../../../specs/index.js";
import type { JobContext } from "../backups/job-pod.js";
import type { PlatformDeps } from "../deps.js";
import { requireLeader } from "../execute/writer.js";
import {
  KEYSPACES,
  REASONS,
  ownerText,
  readiness,
  secretMetadataPatch,
  type ObservedKeyspace,
  type SecretRole,
  type Step,
  type Readiness,
} from "./observed.js";
import { issuerBundle, revokedBeforeMs } from "./plan-secrets.js";
import { keyspaceStatus } from "./status.js";

/** The dependencies of one reconcile. */
export interface StepContext extends Pick<PlatformDeps, "kube" | "rng" | "logger" | "events" | "isLeader"> {
  /** The calls to the keyspace's cluster. Throws UNAVAILABLE where it does not run. */
  readonly admin: () => KeyspaceAdmin;
  /** For the restore pod. Undefined without a cluster. */
  readonly jobs: JobContext | undefined;
  /** For every call. */
  readonly limits: { readonly timeoutMs: number; readonly signal: AbortSignal };
}

/** Returns the observed state after the step. */
export async function executeStep(
  context: StepContext,
  observed: ObservedKeyspace,
  step: Step,
): Promise<ObservedKeyspace> {
  const name = keyspaceNameOf(observed.object);
  const { rng, limits } = context;
  const withInfo = (info: KeyspaceInfo): ObservedKeyspace => ({ ...observed, lookup: { kind: "found", info } });
  switch (step.kind) {
    case "addFinalizer": {
      const finalizers = [...new Set([...(observed.object.metadata?.finalizers ?? []), KEYSPACE_FINALIZER])];
      const annotations = step.id === undefined ? undefined : { [KEYSPACE_ID_ANNOTATION]: String(step.id) };
      return patchMetadata(context, observed, { finalizers, ...defined({ annotations }) });
    }
    case "create":
      return withInfo(
        await requireLeader(context)
          .admin()
          .create(name, { settings: step.settings, owner: ownerText(observed.object) }, limits),
      );
    case "record": {
      const { id, owner, keys } = step.info;
      const after = await writeStatus(context, observed, readiness("Preparing", "its certificates are being made"), id);
      if (owner === ownerText(observed.object) && keys === 0)
        recordEvent(context, observed, "Created", `created keyspace ${id}`);
      else recordEvent(context, observed, "Adopted", `adopted keyspace ${id} with ${keys} keys`);
      return after;
    }
    case "configure": {
      const info = await requireLeader(context).admin().configure(step.keyspace, step.change, limits);
      if (step.change.clientCas?.certificates?.length === 0)
        recordEvent(context, observed, "LockedOut", "no earlier certificate opens the keyspace any more");
      return withInfo(info);
    }
    case "makeCa": {
      const { certPem, keyPem } = await makeKeyspaceCa(name, observed.wallMs, rng, revokedBeforeMs(observed));
      const texts = {
        "ca.crt": issuerBundle(certPem, step.cluster),
        "ca.key": keyPem,
        ...defined({ "old-ca.crt": step.old }),
      };
      const after = await writeSecret(context, observed, "issuer", texts, { "old-ca.crt": null });
      recordEvent(context, observed, "NewCa", `Secret ${keyspaceSecretNames(observed.object).issuer} has a new CA`);
      return after;
    }
    case "issue": {
      const { url, trust, leafValidMs } = step.cluster;
      const { certPem, keyPem } = await issueForKeyspace(step.ca, leafValidMs, observed.wallMs, rng);
      return writeSecret(context, observed, "client", clientFilesOfKeyspace(url, trust, certPem, keyPem));
    }
    case "refresh":
      return writeSecret(context, observed, step.role, step.texts);
    case "delete":
      await requireLeader(context).admin().delete(step.keyspace, limits);
      recordEvent(context, observed, "Deleted", `deleted keyspace ${step.keyspace.id} and its data`);
      return { ...observed, lookup: { kind: "absent" } };
    case "removeFinalizer": {
      const finalizers = observed.object.metadata?.finalizers?.filter((each) => each !== KEYSPACE_FINALIZER);
      const after = await patchMetadata(context, observed, { finalizers });
      if (step.warning !== undefined) recordEvent(context, observed, "LeftBehind", step.warning, "Warning");
      return after;
    }
  }
}

/**
 * Writes the status if needed, and records an event if the reason changed. Throws KUBE_CONFLICT if the object has
 * changed since it was read.
 */
export async function writeStatus(
  context: StepContext,
  observed: ObservedKeyspace,
  condition: Readiness,
  id?: number,
): Promise<ObservedKeyspace> {
  const status = keyspaceStatus(observed, condition, id);
  if (status === undefined) return observed;
  const metadata = { ...keyOf(observed.object), resourceVersion: observed.object.metadata?.resourceVersion ?? "" };
  const object = await requireLeader(context).kube.applyStatus(KEYSPACES, { metadata, status }, context.limits);
  const { reason, message } = condition;
  const kind = REASONS[reason];
  const isNew = observed.object.status?.conditions?.find(({ type }) => type === "Ready")?.reason !== reason;
  if (isNew && kind !== "waiting")
    recordEvent(context, observed, reason, message, kind === "ready" ? "Normal" : "Warning");
  return { ...observed, object };
}

async function patchMetadata(
  context: StepContext,
  observed: ObservedKeyspace,
  change: object,
): Promise<ObservedKeyspace> {
  const metadata = { ...change, resourceVersion: observed.object.metadata?.resourceVersion };
  return {
    ...observed,
    object: await requireLeader(context).kube.mergePatch(
      KEYSPACES,
      keyOf(observed.object),
      { metadata },
      context.limits,
    ),
  };
}

/**
 * Creates the Secret or patches the observed resourceVersion, so a foreign Secret is never overwritten. Entries that
 * others added stay. Those in `removed` go, unless `texts` has them.
 */
async function writeSecret(
  context: StepContext,
  observed: ObservedKeyspace,
  role: SecretRole,
  texts: Readonly<Record<string, string>>,
  removed: Readonly<Record<string, null>> = {},
): Promise<ObservedKeyspace> {
  const { object, secrets } = observed;
  const live = secrets[role]?.metadata;
  const key = { ...keyOf(object), name: keyspaceSecretNames(object)[role] };
  const owner = keyspaceOwner(object);
  const ownerReferences = [...(live?.ownerReferences ?? []).filter(({ uid }) => uid !== owner.uid), owner];
  const metadata = {
    ...key,
    ...secretMetadataPatch(observed, role),
    ownerReferences,
    ...defined({ resourceVersion: live?.resourceVersion }),
  };
  const data = secretData(texts);
  const { kube, limits } = requireLeader(context);
  const secret = await (live === undefined
    ? kube.create(RESOURCES.secrets, { apiVersion: "v1", kind: "Secret", type: "Opaque", metadata, data }, limits)
    : kube.mergePatch(RESOURCES.secrets, key, { metadata, data: { ...removed, ...data } }, limits));
  return { ...observed, secrets: { ...secrets, [role]: secret } };
}

function recordEvent(
  { events, logger }: StepContext,
  { object }: ObservedKeyspace,
  reason: string,
  note: string,
  type: "Normal" | "Warning" = "Normal",
): void {
  const regarding = { ...object, apiVersion: API_VERSION, kind: KEYSPACE_KIND };
  events.record({ regarding, type, reason, action: "ReconcileKeyspace", note });
  logger.log(type === "Normal" ? "info" : "warn", note, { keyspace: objectKey(object), reason });
}
