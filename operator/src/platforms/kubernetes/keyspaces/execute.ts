/** Executes one planned step for a RheaKeyspace, against the API server or the Rhea cluster. */
import type { KeyspaceAdmin, KeyspaceInfo } from "@rhea/client";
import { RheaError } from "@rhea/common";
import { API_VERSION, KEYSPACE_KIND, keyspaceNameOf } from "../../../api/index.js";
import { issueForKeyspace, makeKeyspaceCa } from "../../../certificates/index.js";
import { defined } from "../../../defined.js";
import { RESOURCES, keyOf, objectKey } from "../../../kube/index.js";
import {
  KEYSPACE_FINALIZER,
  KEYSPACE_ID_ANNOTATION,
  clientFilesOfKeyspace,
  keyspaceLabels,
  keyspaceOwner,
  keyspaceSecretNames,
  secretData,
} from "../../../specs/index.js";
import type { JobContext } from "../backups/job-pod.js";
import type { PlatformDeps } from "../deps.js";
import {
  KEYSPACES,
  REASONS,
  ownerText,
  readiness,
  type ObservedKeyspace,
  type SecretRole,
  type Step,
  type Readiness,
} from "./observed.js";
import { issuerBundle } from "./plan-secrets.js";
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
export async function executeStep(context: StepContext, seen: ObservedKeyspace, step: Step): Promise<ObservedKeyspace> {
  const name = keyspaceNameOf(seen.object);
  const { rng, limits } = context;
  const withInfo = (info: KeyspaceInfo): ObservedKeyspace => ({ ...seen, lookup: { kind: "found", info } });
  switch (step.kind) {
    case "addFinalizer": {
      const finalizers = [...new Set([...(seen.object.metadata?.finalizers ?? []), KEYSPACE_FINALIZER])];
      const annotations = step.id === undefined ? undefined : { [KEYSPACE_ID_ANNOTATION]: String(step.id) };
      return patchMetadata(context, seen, { finalizers, ...defined({ annotations }) });
    }
    case "create":
      return withInfo(
        await requireLeader(context)
          .admin()
          .create(name, { settings: step.settings, owner: ownerText(seen.object) }, limits),
      );
    case "record": {
      const { id, owner, keys } = step.info;
      const after = await writeStatus(context, seen, readiness("Preparing", "its certificates are being made"), id);
      if (owner === ownerText(seen.object)) recordEvent(context, seen, "Created", `created keyspace ${id}`);
      else recordEvent(context, seen, "Adopted", `adopted keyspace ${id} with ${keys} keys`);
      return after;
    }
    case "configure": {
      const info = await requireLeader(context).admin().configure(step.keyspace, step.change, limits);
      if (step.change.clientCas?.certificates?.length === 0)
        recordEvent(context, seen, "LockedOut", "no earlier certificate opens the keyspace any more");
      return withInfo(info);
    }
    case "makeCa": {
      const { certPem, keyPem } = await makeKeyspaceCa(name, seen.wallMs, rng);
      const texts = {
        "ca.crt": issuerBundle(certPem, step.cluster),
        "ca.key": keyPem,
        ...defined({ "old-ca.crt": step.old }),
      };
      const after = await writeSecret(context, seen, "issuer", texts);
      recordEvent(context, seen, "NewCa", `Secret ${keyspaceSecretNames(seen.object).issuer} has a new CA`);
      return after;
    }
    case "issue": {
      const { url, trust, leafValidMs } = step.cluster;
      const { certPem, keyPem } = await issueForKeyspace(step.ca, leafValidMs, seen.wallMs, rng);
      return writeSecret(context, seen, "client", clientFilesOfKeyspace(url, trust, certPem, keyPem));
    }
    case "refresh":
      return writeSecret(context, seen, step.role, step.texts);
    case "delete":
      await requireLeader(context).admin().delete(step.keyspace, limits);
      recordEvent(context, seen, "Deleted", `deleted keyspace ${step.keyspace.id} and its data`);
      return { ...seen, lookup: { kind: "absent" } };
    case "removeFinalizer": {
      const finalizers = seen.object.metadata?.finalizers?.filter((each) => each !== KEYSPACE_FINALIZER);
      const after = await patchMetadata(context, seen, { finalizers });
      if (step.warning !== undefined) recordEvent(context, seen, "LeftBehind", step.warning, "Warning");
      return after;
    }
  }
}

/** Writes the status if needed, and records an event if the reason changed. Throws KUBE_CONFLICT if the object has changed since it was read. */
export async function writeStatus(
  context: StepContext,
  seen: ObservedKeyspace,
  condition: Readiness,
  id?: number,
): Promise<ObservedKeyspace> {
  const status = keyspaceStatus(seen, condition, id);
  if (status === undefined) return seen;
  const metadata = { ...keyOf(seen.object), resourceVersion: seen.object.metadata?.resourceVersion ?? "" };
  const object = await requireLeader(context).kube.applyStatus(KEYSPACES, { metadata, status }, context.limits);
  const { reason, message } = condition;
  const kind = REASONS[reason];
  const isNew = seen.object.status?.conditions?.find(({ type }) => type === "Ready")?.reason !== reason;
  if (isNew && kind !== "waiting") recordEvent(context, seen, reason, message, kind === "ready" ? "Normal" : "Warning");
  return { ...seen, object };
}

/** Throws unless this operator holds the leader lease. Call it right before each write. */
function requireLeader(context: StepContext): StepContext {
  if (context.isLeader()) return context;
  throw new RheaError("CANCELLED", "this operator is no longer the leader: the write was not made");
}

async function patchMetadata(context: StepContext, seen: ObservedKeyspace, change: object): Promise<ObservedKeyspace> {
  const metadata = { ...change, resourceVersion: seen.object.metadata?.resourceVersion };
  return {
    ...seen,
    object: await requireLeader(context).kube.mergePatch(KEYSPACES, keyOf(seen.object), { metadata }, context.limits),
  };
}

/** Creates the Secret or patches the observed resourceVersion, so a foreign Secret is never overwritten. Entries that others added stay. */
async function writeSecret(
  context: StepContext,
  seen: ObservedKeyspace,
  role: SecretRole,
  texts: Readonly<Record<string, string>>,
): Promise<ObservedKeyspace> {
  const { object, secrets } = seen;
  const live = secrets[role]?.metadata;
  const key = { ...keyOf(object), name: keyspaceSecretNames(object)[role] };
  const owner = keyspaceOwner(object);
  const ownerReferences = [...(live?.ownerReferences ?? []).filter(({ uid }) => uid !== owner.uid), owner];
  const metadata = {
    ...key,
    labels: keyspaceLabels(object),
    ownerReferences,
    ...defined({ resourceVersion: live?.resourceVersion }),
  };
  const data = secretData(texts);
  const { kube, limits } = requireLeader(context);
  const secret = await (live === undefined
    ? kube.create(RESOURCES.secrets, { apiVersion: "v1", kind: "Secret", type: "Opaque", metadata, data }, limits)
    : kube.mergePatch(RESOURCES.secrets, key, { metadata, data }, limits));
  return { ...seen, secrets: { ...secrets, [role]: secret } };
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
