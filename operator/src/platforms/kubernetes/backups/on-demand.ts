/** Reconciles one RheaBackup. Its pod is never restarted, and is deleted only once the status holds the result. */
import { isDeepStrictEqual } from "node:util";
import { API_VERSION, BACKUP_KIND, type RheaBackupSpec, type RheaBackupStatus } from "../../../api/index.js";
import { gateOf, onDemandJob, onDemandStatus, type JobState } from "../../../backup/index.js";
import { RESOURCES, keyOf, type KubeObject, type Resource } from "../../../kube/index.js";
import { gatherObjects } from "../cluster-objects.js";
import type { PlatformDeps } from "../deps.js";
import { Writer } from "../writer.js";
import { jobPodName, jobStateOf, ensureJobPod } from "./job-pod.js";

interface RheaBackupObject extends KubeObject {
  readonly spec: RheaBackupSpec;
  readonly status?: RheaBackupStatus;
}

export const BACKUPS = RESOURCES.rheaBackups as Resource<RheaBackupObject>;

const POLL_MS = 3_000;

type Deps = Pick<PlatformDeps, "kube" | "caches" | "isLeader" | "settings">;

/** Returns when to reconcile again; never, once the backup has ended. */
export async function reconcileBackup(
  deps: Deps,
  cached: RheaBackupObject | undefined,
  signal?: AbortSignal,
): Promise<{ readonly requeueAfterMs?: number }> {
  if (cached === undefined || cached.metadata?.deletionTimestamp !== undefined) return {};
  const { namespace = "" } = keyOf(cached);
  const name = jobPodName(cached.spec.clusterName, "backup", cached.metadata?.uid);
  const writer = new Writer(deps, `${namespace}/${cached.spec.clusterName}`, signal);
  if (hasEnded(cached)) {
    // A failed pod stays for its log, until the RheaBackup is deleted.
    const pod = deps.caches.pods.store.get(`${namespace}/${name}`);
    if (pod !== undefined && cached.status?.phase === "Completed") await writer.remove(RESOURCES.pods, pod);
    return {};
  }
  // A lagging cache could make it run twice.
  const object = await deps.kube.find(BACKUPS, keyOf(cached), { signal });
  if (object === undefined || object.metadata?.uid !== cached.metadata?.uid || hasEnded(object)) return {};
  const pod = await deps.kube.find(RESOURCES.pods, { namespace, name }, { signal });
  let state = jobStateOf(pod);
  if (state.kind === "starting" || state.kind === "blocked")
    state =
      object.status?.phase === "Running"
        ? { kind: "failed", why: `pod ${name} was deleted before it finished` }
        : await start(deps, writer, object, name);
  const status = onDemandStatus(state);
  if (!isDeepStrictEqual(status, object.status)) await writer.applyStatus(BACKUPS, { metadata: keyOf(object), status });
  return { requeueAfterMs: POLL_MS };
}

function hasEnded({ status }: RheaBackupObject): boolean {
  return status?.phase === "Completed" || status?.phase === "Failed";
}

async function start(deps: Deps, writer: Writer, object: RheaBackupObject, podName: string): Promise<JobState> {
  const { namespace = "", name = "", uid = "" } = object.metadata ?? {};
  const key = `${namespace}/${object.spec.clusterName}`;
  const blocked = (why: string): JobState => ({
    kind: "blocked",
    why: `RheaCluster ${object.spec.clusterName} ${why}`,
  });
  const cluster = deps.caches.rheaclusters.store.get(key);
  if (cluster === undefined) return blocked("does not exist");
  const { spec, status: { conditions = [] } = {} } = cluster;
  if (spec.backup === undefined) return blocked("has no spec.backup");
  if (spec.suspend === true) return blocked("is suspended");
  if (gateOf(spec, conditions) !== "open") return blocked("is being restored");
  if (!conditions.some(({ type, status }) => type === "Available" && status === "True"))
    return blocked("is not Available");
  const objects = gatherObjects(key, cluster, deps.caches, deps.settings);
  const owners = [{ apiVersion: API_VERSION, kind: BACKUP_KIND, name, uid }];
  return ensureJobPod({ deps, objects, writer }, podName, onDemandJob(spec.backup), owners);
}
