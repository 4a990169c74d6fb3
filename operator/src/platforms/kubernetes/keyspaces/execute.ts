/** Carries out one step of the plan. */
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
  verdict,
  type ObservedKeyspace,
  type SecretRole,
  type Step,
  type Verdict,
} from "./observed.js";
import { issuerBundle } from "./plan-secrets.js";
import { keyspaceStatus } from "./status.js";

/** What one pass works with. */
export interface Means extends Pick<PlatformDeps, "kube" | "rng" | "logger" | "events" | "isLeader"> {
  /** The calls to the keyspace's cluster. Throws UNAVAILABLE where it does not run. */
  readonly admin: () => KeyspaceAdmin;
  /** For the restore pod. Undefined without a cluster. */
  readonly jobs: JobContext | undefined;
  /** For every call. */
  readonly limits: { readonly timeoutMs: number; readonly signal: AbortSignal };
}

/** Does a step, and returns what is known after it. */
export async function executeStep(means: Means, seen: ObservedKeyspace, step: Step): Promise<ObservedKeyspace> {
  const name = keyspaceNameOf(seen.object);
  const { rng, limits } = means;
  const answered = (info: KeyspaceInfo): ObservedKeyspace => ({ ...seen, answer: { kind: "found", info } });
  switch (step.kind) {
    case "hold": {
      const finalizers = [...new Set([...(seen.object.metadata?.finalizers ?? []), KEYSPACE_FINALIZER])];
      const annotations = step.id === undefined ? undefined : { [KEYSPACE_ID_ANNOTATION]: String(step.id) };
      return patchMetadata(means, seen, { finalizers, ...defined({ annotations }) });
    }
    case "create":
      return answered(
        await leading(means)
          .admin()
          .create(name, { settings: step.settings, owner: ownerText(seen.object) }, limits),
      );
    case "record": {
      const { id, owner, keys } = step.info;
      const after = await writeStatus(means, seen, verdict("Preparing", "its certificates are being made"), id);
      if (owner === ownerText(seen.object)) tell(means, seen, "Created", `created keyspace ${id}`);
      else tell(means, seen, "Adopted", `adopted keyspace ${id} with ${keys} keys`);
      return after;
    }
    case "configure": {
      const info = await leading(means).admin().configure(step.keyspace, step.change, limits);
      if (step.change.clientCas?.certificates?.length === 0)
        tell(means, seen, "LockedOut", "no earlier certificate opens the keyspace any more");
      return answered(info);
    }
    case "makeCa": {
      const { certPem, keyPem } = await makeKeyspaceCa(name, seen.wallMs, rng);
      const texts = {
        "ca.crt": issuerBundle(certPem, step.cluster),
        "ca.key": keyPem,
        ...defined({ "old-ca.crt": step.old }),
      };
      const after = await writeSecret(means, seen, "issuer", texts);
      tell(means, seen, "NewCa", `Secret ${keyspaceSecretNames(seen.object).issuer} has a new CA`);
      return after;
    }
    case "issue": {
      const { url, trust, leafValidMs } = step.cluster;
      const { certPem, keyPem } = await issueForKeyspace(step.ca, leafValidMs, seen.wallMs, rng);
      return writeSecret(means, seen, "client", clientFilesOfKeyspace(url, trust, certPem, keyPem));
    }
    case "refresh":
      return writeSecret(means, seen, step.role, step.texts);
    case "delete":
      await leading(means).admin().delete(step.keyspace, limits);
      tell(means, seen, "Deleted", `deleted keyspace ${step.keyspace.id} and its data`);
      return { ...seen, answer: { kind: "absent" } };
    case "release": {
      const finalizers = seen.object.metadata?.finalizers?.filter((each) => each !== KEYSPACE_FINALIZER);
      const after = await patchMetadata(means, seen, { finalizers });
      if (step.warning !== undefined) tell(means, seen, "LeftBehind", step.warning, "Warning");
      return after;
    }
  }
}

/** Writes the status if it is worth it, and an event where the reason is new. KUBE_CONFLICT if the object has changed since it was seen. */
export async function writeStatus(
  means: Means,
  seen: ObservedKeyspace,
  standing: Verdict,
  id?: number,
): Promise<ObservedKeyspace> {
  const status = keyspaceStatus(seen, standing, id);
  if (status === undefined) return seen;
  const metadata = { ...keyOf(seen.object), resourceVersion: seen.object.metadata?.resourceVersion ?? "" };
  const object = await leading(means).kube.applyStatus(KEYSPACES, { metadata, status }, means.limits);
  const { reason, message } = standing;
  const kind = REASONS[reason];
  const isNew = seen.object.status?.conditions?.find(({ type }) => type === "Ready")?.reason !== reason;
  if (isNew && kind !== "waiting") tell(means, seen, reason, message, kind === "ready" ? "Normal" : "Warning");
  return { ...seen, object };
}

/** To be passed right before each write. */
function leading(means: Means): Means {
  if (means.isLeader()) return means;
  throw new RheaError("CANCELLED", "this operator is no longer the leader: the write was not made");
}

async function patchMetadata(means: Means, seen: ObservedKeyspace, change: object): Promise<ObservedKeyspace> {
  const metadata = { ...change, resourceVersion: seen.object.metadata?.resourceVersion };
  return {
    ...seen,
    object: await leading(means).kube.mergePatch(KEYSPACES, keyOf(seen.object), { metadata }, means.limits),
  };
}

/** Creates it, or changes the very version that was seen: a Secret of somebody else is never written over. What others have added stays. */
async function writeSecret(
  means: Means,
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
  const { kube, limits } = leading(means);
  const secret = await (live === undefined
    ? kube.create(RESOURCES.secrets, { apiVersion: "v1", kind: "Secret", type: "Opaque", metadata, data }, limits)
    : kube.mergePatch(RESOURCES.secrets, key, { metadata, data }, limits));
  return { ...seen, secrets: { ...secrets, [role]: secret } };
}

function tell(
  { events, logger }: Means,
  { object }: ObservedKeyspace,
  reason: string,
  note: string,
  type: "Normal" | "Warning" = "Normal",
): void {
  const regarding = { ...object, apiVersion: API_VERSION, kind: KEYSPACE_KIND };
  events.record({ regarding, type, reason, action: "ReconcileKeyspace", note });
  logger.log(type === "Normal" ? "info" : "warn", note, { keyspace: objectKey(object), reason });
}
