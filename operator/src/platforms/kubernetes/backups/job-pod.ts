/**
 * Reconciles the pod of a backup or restore job, and derives the job's state from it.
 *
 * A pod's name follows from its cluster or the object that it works for, so a repeated reconcile cannot start a second
 * one. The pod carries a hash of its inputs, including the contents of its Secrets, and is replaced when that changes.
 * The pod of a backup on demand (`once`) is replaced here only while it cannot start, so that an edit neither
 * interrupts nor repeats the backup.
 */
import { createHash } from "node:crypto";
import { RheaError } from "@rhea/common";
import { secretsOf, type BackupSpec } from "../../../api/index.js";
import { describeFailure, parseResult, secretProblem, type Job, type JobState } from "../../../backup/index.js";
import { RESOURCES, rheaContainerStatus, isQuotaRefusal, type ObjectMeta, type Pod } from "../../../kube/index.js";
import {
  JOB_ANNOTATION,
  RESTARTED_AT_ANNOTATION,
  buildBackupNetworkPolicy,
  buildBackupPod,
  podMetadataPatch,
  secretTexts,
} from "../../../specs/index.js";
import { currentImage, imageForPods } from "../observe/cluster-image.js";
import type { ClusterObjects } from "../observe/cluster-objects.js";
import type { PlatformDeps } from "../deps.js";
import { findInitProblem, findProblem, outdatedPullSettings } from "../observe/pending.js";
import { awaitsVolumeRestore } from "../observe/restored-pods.js";
import { ensureObject } from "../execute/sync-objects.js";
import { abortsReconcile, attempt, type Writer } from "../execute/writer.js";

const READ_TIMEOUT_MS = 2_000;

export interface JobContext {
  /** The caches are those of the cluster's namespace. */
  readonly deps: Pick<PlatformDeps, "kube" | "caches">;
  readonly objects: ClusterObjects;
  readonly writer: Writer;
}

/**
 * Names the pod that works for one object, within the 63 characters of a host name. Pods are found by this name alone,
 * so an operator that computed it differently would start a running job again.
 */
export function jobPodName(clusterName: string, kind: "backup" | "restore", uid = ""): string {
  return `${clusterName}-${kind}-${hashOf(uid).slice(0, 14)}`;
}

export function agentPodName(cluster: { readonly name: string }): string {
  return `${cluster.name}-backup`;
}

export function restorePodName(cluster: { readonly name: string }): string {
  return `${cluster.name}-restore`;
}

/** Reads the informer cache. */
export function findJobPod({ deps, objects }: JobContext, name: string): Pod | undefined {
  return deps.caches.pods.store.get(`${objects.identity.namespace}/${name}`);
}

/** Uses the state of the job's own container, because a sidecar may keep the pod running. */
export function jobStateOf(pod: Pod | undefined): JobState {
  if (pod === undefined) return { kind: "starting" };
  const { state, lastState } = rheaContainerStatus(pod) ?? {};
  if (state?.terminated?.exitCode === 0)
    return { kind: "succeeded", result: parseResult(state.terminated.message ?? "") };
  if (pod.metadata?.deletionTimestamp !== undefined) return { kind: "starting" };
  const last = state?.terminated ?? lastState?.terminated;
  const why = last && describeFailure(last.message ?? "", `exit code ${last.exitCode} (${last.reason ?? "Error"})`);
  if (pod.status?.phase === "Failed")
    return { kind: "failed", why: pod.status.message ?? why ?? "its pod has failed", report: last?.message };
  if (state?.running !== undefined) return { kind: "running", lastFailure: why, report: last?.message };
  if (why !== undefined) return { kind: "failed", why, report: last?.message };
  const problem = findInitProblem(pod) ?? findProblem(pod, [], []);
  if (problem === undefined || problem.cause === "starting") return { kind: "starting" };
  return { kind: "blocked", why: `pod ${pod.metadata?.name ?? ""}: ${problem.why}` };
}

/**
 * Creates the pod, or deletes one that is outdated or was evicted, for the next call to replace. A pod stays while its
 * replacement is invalid.
 *
 * @param ownerReferences default: the cluster
 */
export async function ensureJobPod(
  context: JobContext,
  name: string,
  job: Job,
  ownerReferences?: ObjectMeta["ownerReferences"],
): Promise<JobState> {
  const { deps, objects, writer } = context;
  try {
    const wanted = await wantedPod(context, name, job);
    if (objects.desired.networkPolicy.isEnabled)
      await ensureObject(
        deps.caches.networkpolicies.store,
        RESOURCES.networkPolicies,
        buildBackupNetworkPolicy(objects.identity, objects.object.spec),
        writer,
      );
    const pod = findJobPod(context, name);
    if (pod === undefined) {
      await writer.create(RESOURCES.pods, {
        ...wanted,
        metadata: { ...wanted.metadata, ...(ownerReferences && { ownerReferences }) },
      });
      return { kind: "starting" };
    }
    const state = jobStateOf(pod);
    const isOutdated =
      pod.metadata?.annotations?.[JOB_ANNOTATION] !== wanted.metadata?.annotations?.[JOB_ANNOTATION] ||
      outdatedPullSettings(pod, objects.desired) !== undefined;
    // A node's shutdown leaves even an agent's pod Succeeded.
    const hasEnded = pod.status?.phase === "Failed" || (job.kind === "agent" && pod.status?.phase === "Succeeded");
    const isReplaceable = (job.kind !== "once" || state.kind === "blocked") && !awaitsVolumeRestore(pod);
    if (!isReplaceable || (!isOutdated && !hasEnded)) {
      await syncMetadata(context, pod, job);
      return state;
    }
    if (state.kind === "running") await requireValid(context, wanted);
    await writer.remove(RESOURCES.pods, pod);
    return isOutdated ? { kind: "starting" } : state;
  } catch (error) {
    const { code, message } = RheaError.from(error);
    if (abortsReconcile(error) || code === "INTERNAL") throw error;
    return { kind: "blocked", why: message };
  }
}

/** A refusal is retried, and says nothing about the job. */
async function syncMetadata({ objects, writer }: JobContext, pod: Pod, job: Job): Promise<void> {
  const patch = podMetadataPatch(pod, job.podTemplate, objects.identity.commonMetadata);
  if (patch !== undefined) await attempt(pod.metadata?.name ?? "", () => writer.patch(RESOURCES.pods, pod, patch));
}

/**
 * Validates a replacement by dry run: admission runs before the name conflict is detected. Deleting the old pod frees
 * its quota.
 */
async function requireValid({ deps }: JobContext, pod: Pod): Promise<void> {
  try {
    await deps.kube.create(RESOURCES.pods, pod, { isDryRun: true, isStrict: true, timeoutMs: READ_TIMEOUT_MS });
  } catch (error) {
    const { code, message } = RheaError.from(error);
    if (code !== "ALREADY_EXISTS" && !isQuotaRefusal(message)) throw error;
  }
}

/** The user's Secrets lack the operator's labels, so no cache has them. */
async function readSecrets(
  { deps, objects }: JobContext,
  location: Job["location"],
): Promise<Map<string, Record<string, string>>> {
  const secrets = new Map<string, Record<string, string>>();
  for (const { name } of secretsOf(location)) {
    const key = { namespace: objects.identity.namespace, name };
    const secret = await deps.kube.find(RESOURCES.secrets, key, { timeoutMs: READ_TIMEOUT_MS });
    if (secret !== undefined) secrets.set(name, secretTexts(secret));
  }
  return secrets;
}

/** Changes with the backup's settings, the contents of their Secrets, and `kubectl rhea restart`. */
export async function inputsHashOf(context: JobContext, backup: BackupSpec): Promise<string> {
  const { identity, object } = context.objects;
  const restartedAt = object.metadata?.annotations?.[RESTARTED_AT_ANNOTATION];
  return hashOf([identity.uid, backup, restartedAt, [...(await readSecrets(context, backup.destination))]]);
}

async function wantedPod(context: JobContext, name: string, job: Job): Promise<Pod> {
  const { objects } = context;
  const { identity: cluster, desired, object } = objects;
  const secrets = await readSecrets(context, job.location);
  const problem = secretProblem(job.location, secrets);
  if (problem !== undefined) throw new RheaError("INVALID_CONFIG", problem);
  // A new image reaches these pods last, so that one that cannot start does not stop the backups.
  const image = currentImage(objects) ?? imageForPods(objects);
  const hasFixedIds = object.spec.userIds !== "Platform";
  const restartedAt = object.metadata?.annotations?.[RESTARTED_AT_ANNOTATION];
  const hash = hashOf([cluster.uid, job, image, hasFixedIds, desired.imagePullSecrets, restartedAt, [...secrets]]);
  return buildBackupPod({ cluster, desired, name, image, hasFixedIds, job, hash });
}

function hashOf(value: unknown): string {
  return createHash("sha256").update(JSON.stringify(value)).digest("hex").slice(0, 32);
}
