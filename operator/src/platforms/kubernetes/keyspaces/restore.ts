/** Runs the pod that restores a keyspace. It lives in the cluster's namespace, so a tenant never holds the cluster's credentials. */
import { isCrossNamespace } from "../../../api/index.js";
import { keyspaceRestoreJob, problemOf } from "../../../backup/index.js";
import { RESOURCES } from "../../../kube/index.js";
import { findJobPod, jobPodName, keepJobPod, type JobContext } from "../backups/job-pod.js";
import { ownerText, verdict, type ObservedKeyspace, type RheaKeyspaceObject, type Verdict } from "./observed.js";

/** Keeps the pod while the verdict is Restoring, and returns the verdict with the pod's failure, if any. */
export async function syncRestore(
  context: JobContext,
  { object, cluster }: ObservedKeyspace,
  standing: Verdict,
): Promise<Verdict> {
  if (cluster?.isPaused === true)
    return standing.reason === "Restoring"
      ? verdict(
          "ClusterPaused",
          `the restore waits until the mode of RheaCluster ${object.spec.clusterName} is Reconcile`,
        )
      : standing;
  if (standing.reason !== "Restoring") {
    if (standing.reason !== "NoAnswer" && standing.reason !== "Preparing") await stopRestore(context, object);
    return standing;
  }
  const job = keyspaceRestoreJob(object, context.objects.object.spec, ownerText(object));
  if (typeof job === "string") {
    await stopRestore(context, object);
    return verdict("RestoreFailed", job);
  }
  const state = await keepJobPod(context, podName(object), job);
  const why = problemOf(state);
  if (why === undefined) return standing;
  if (!isCrossNamespace(object)) return verdict("RestoreFailed", why);
  // The full error can name the bucket, the cluster's Secrets and other tenants' keyspaces.
  const cause = /\bNOT_FOUND\b/.test(why)
    ? "no backup has this keyspace at the requested point"
    : "the restore has failed";
  return verdict(
    "RestoreFailed",
    `${cause}: the cluster's administrator finds details in its BackupHealthy condition or the log of pod ${podName(object)}`,
  );
}

/** Deletes the object's restore pod, and returns whether it had one. */
export async function stopRestore(context: JobContext, object: RheaKeyspaceObject): Promise<boolean> {
  const pod = findJobPod(context, podName(object));
  if (pod !== undefined) await context.writer.remove(RESOURCES.pods, pod);
  return pod !== undefined;
}

function podName({ spec, metadata }: RheaKeyspaceObject): string {
  return jobPodName(spec.clusterName, "restore", metadata?.uid);
}
