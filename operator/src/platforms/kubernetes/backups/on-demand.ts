/**
 * Reconciles one RheaBackup. A failure is final, but a pod that is evicted or deleted is replaced.
 *
 * The result is read from the pod, so a successful pod is deleted only once the status says Completed. In the other
 * order, an operator crash between the two would repeat the backup.
 */
import { isDeepStrictEqual } from "node:util";
import { API_VERSION, BACKUP_KIND, type RheaBackupSpec, type RheaBackupStatus } from "../../../api/index.js";
import { followsBackups, gateOf, onDemandJob, onDemandStatus, type JobState } from "../../../backup/index.js";
import { RESOURCES, keyOf, type KubeObject, type Pod, type Resource } from "../../../kube/index.js";
import { gatherObjects } from "../observe/cluster-objects.js";
import type { PlatformDeps } from "../deps.js";
import { healthStatus, type Health } from "../status/kstatus.js";
import { formatTime } from "../times.js";
import { Writer } from "../execute/writer.js";
import { jobPodName, jobStateOf, ensureJobPod } from "./job-pod.js";

interface RheaBackupObject extends KubeObject {
  readonly spec: RheaBackupSpec;
  readonly status?: RheaBackupStatus;
}

export const BACKUPS = RESOURCES.rheaBackups as Resource<RheaBackupObject>;

const POLL_MS = 3_000;

type Deps = Pick<PlatformDeps, "kube" | "caches" | "isLeader" | "settings" | "clock" | "events">;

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
    await writeStatus(deps, writer, cached, cached.status ?? {}); // an earlier operator wrote no conditions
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
  if (pod !== undefined && state.kind === "failed" && isDisrupted(pod)) {
    await writer.remove(RESOURCES.pods, pod);
    state = { kind: "starting" };
  } else if (state.kind === "starting" || state.kind === "blocked") {
    const started = await start(deps, writer, object, name);
    // Any other state is that of a cached pod, which may be gone.
    if (started.kind === "starting" || started.kind === "blocked") state = started;
  }
  await writeStatus(deps, writer, object, onDemandStatus(state), state.kind === "blocked" && state.isOnStandby);
  return { requeueAfterMs: POLL_MS };
}

/** Kubernetes has ended the pod through no fault of its own, for example because its node shut down. */
function isDisrupted({ status }: Pod): boolean {
  return status?.conditions?.some((each) => each.type === "DisruptionTarget" && each.status === "True") === true;
}

async function writeStatus(
  { clock, events }: Deps,
  writer: Writer,
  object: RheaBackupObject,
  progress: RheaBackupStatus,
  isOnStandby = false,
): Promise<void> {
  const health = { ...healthOf(progress), ...(isOnStandby && { reason: "Standby" }) };
  const status = { ...progress, ...healthStatus(object, health, formatTime(clock.wallMs())) };
  if (isDeepStrictEqual(status, object.status)) return;
  await writer.applyStatus(BACKUPS, { metadata: keyOf(object), status });
  if (isDeepStrictEqual(healthOf(progress), healthOf(object.status))) return;
  const type = progress.error === undefined ? "Normal" : "Warning";
  events.record({ regarding: object, type, reason: health.reason, action: "Backup", note: health.message });
}

function healthOf({ phase = "Pending", error, id = "", time = "" }: RheaBackupStatus = {}): Health {
  switch (phase) {
    case "Pending":
      return { state: "waiting", reason: phase, message: error ?? "waiting for its pod to start" };
    case "Running":
      return { state: "waiting", reason: phase, message: "the backup is being written" };
    case "Completed":
      return { state: "ready", reason: phase, message: `wrote point ${id} of ${time}` };
    case "Failed":
      return { state: "stalled", reason: phase, message: error ?? "" };
  }
}

function hasEnded({ status }: RheaBackupObject): boolean {
  return status?.phase === "Completed" || status?.phase === "Failed";
}

async function start(deps: Deps, writer: Writer, object: RheaBackupObject, podName: string): Promise<JobState> {
  const { namespace = "", name = "", uid = "" } = object.metadata ?? {};
  const key = `${namespace}/${object.spec.clusterName}`;
  const blocked = (why: string, isOnStandby = false): JobState => ({
    kind: "blocked",
    isOnStandby,
    why: `RheaCluster ${object.spec.clusterName} ${why}`,
  });
  const cluster = deps.caches.rheaclusters.store.get(key);
  if (cluster === undefined) return blocked("does not exist");
  const { spec, status: { conditions = [] } = {} } = cluster;
  if (spec.backup === undefined) return blocked("has no spec.backup");
  if (spec.suspend === true) return blocked("is suspended");
  const gate = gateOf(spec, conditions);
  if (followsBackups(gate)) return blocked("is not the primary: the backup is taken after its promotion", true);
  if (gate !== "open") return blocked("is being restored");
  if (!conditions.some(({ type, status }) => type === "Available" && status === "True"))
    return blocked("is not Available");
  const objects = gatherObjects(key, cluster, deps.caches, deps.settings);
  // kubectl drain refuses to evict a pod without a controller.
  const owners = [{ apiVersion: API_VERSION, kind: BACKUP_KIND, name, uid, controller: true }];
  return ensureJobPod({ deps, objects, writer }, podName, onDemandJob(spec.backup), owners);
}
