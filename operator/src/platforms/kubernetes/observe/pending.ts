/** Diagnoses why a pod is not running yet. Each message, shown in the status, ends with the fix. */
import type { DesiredCluster } from "../../../api/index.js";
import {
  rheaContainer,
  rheaContainerStatus,
  type PersistentVolumeClaim,
  type Pod,
  type StorageClass,
} from "../../../kube/index.js";
import type { ProcessState } from "../../../plan/index.js";
import { describePullChange } from "../../../specs/index.js";

type Problem = Pick<Extract<ProcessState, { kind: "pending" }>, "cause" | "why">;

const DEFAULT_CLASS = "storageclass.kubernetes.io/is-default-class";
const IMAGE_REASONS = new Set([
  "ErrImagePull",
  "ImagePullBackOff",
  "InvalidImageName",
  "ErrImageNeverPull",
  "ImageInspectError",
  "RegistryUnavailable",
]);
const CRASH_REASONS = new Set(["CrashLoopBackOff", "Error", "OOMKilled"]);
const CONFIG_REASONS = new Set([
  "CreateContainerConfigError",
  "CreateContainerError",
  "RunContainerError",
  "PreCreateHookError",
  "PostStartHookError",
]);

/**
 * Finds what keeps a pod from running; undefined if nothing is known to. The planner acts on `cause`: it expects
 * `starting` to pass by itself, and a node conflict makes a member dead only while its pod is `unschedulable`.
 */
export function findProblem(
  pod: Pod,
  claims: readonly PersistentVolumeClaim[],
  classes: readonly StorageClass[],
): Problem | undefined {
  const image = imageProblem(pod);
  if (image !== undefined) return image;
  const scheduled = pod.status?.conditions?.find(({ type }) => type === "PodScheduled");
  if (scheduled?.status === "False") {
    const volume = claims.map((claim) => volumeProblem(claim, classes)).find((problem) => problem !== undefined);
    if (volume !== undefined) return volume;
    return {
      cause: "unschedulable",
      why: `it cannot be scheduled (${sentence(scheduled.message ?? scheduled.reason)}): add a node, free resources, or change resources, nodeSelector or tolerations`,
    };
  }
  const waiting = rheaContainerStatus(pod)?.state?.waiting;
  if (waiting?.reason !== undefined && CONFIG_REASONS.has(waiting.reason)) {
    return {
      cause: "config",
      why: `its container cannot be created (${waiting.reason}: ${sentence(waiting.message)}): see kubectl describe pod ${pod.metadata?.name ?? ""}`,
    };
  }
  if (waiting === undefined) return undefined;
  return {
    cause: "starting",
    why: `its container is being created (${waiting.reason ?? "waiting"}): ${mountAdvice(pod)}`,
  };
}

/** A pod's status does not tell a missing Secret or ConfigMap from a slow start. */
function mountAdvice({ spec }: Pod): string {
  const mounted = (spec?.volumes ?? []).flatMap(({ name, secret, configMap }) => {
    if (secret !== undefined && name !== "tls" && name !== "pd-trust") return `Secret ${secret.secretName ?? ""}`;
    return configMap === undefined ? [] : `ConfigMap ${configMap.name ?? ""}`;
  });
  return mounted.length === 0 ? "wait" : `if this lasts, check that it can mount ${mounted.join(", ")}`;
}

/** Finds the init container or native sidecar that Rhea's container waits for. They run again after a node's reboot. */
export function findInitProblem(pod: Pod): Problem | undefined {
  const own = rheaContainerStatus(pod)?.state;
  if (CRASH_REASONS.has(own?.waiting?.reason ?? own?.terminated?.reason ?? "")) return undefined;
  const unfinished = pod.status?.initContainerStatuses?.find(({ name, state, started }) => {
    const isSidecar = pod.spec?.initContainers?.find((each) => each.name === name)?.restartPolicy === "Always";
    return isSidecar ? started !== true : state?.terminated?.exitCode !== 0;
  });
  if (unfinished === undefined) return undefined;
  const { name, image, state, lastState } = unfinished;
  const podName = pod.metadata?.name ?? "";
  const reason = state?.waiting?.reason ?? "";
  if (IMAGE_REASONS.has(reason))
    return {
      cause: "image",
      why: `the image ${image} of its init container ${name} cannot be pulled: see kubectl describe pod ${podName}`,
    };
  if (CONFIG_REASONS.has(reason))
    return {
      cause: "config",
      why: `its init container ${name} cannot be created (${reason}): see kubectl describe pod ${podName}`,
    };
  const hint = `see kubectl logs ${podName} -c ${name}`;
  return ((state?.terminated ?? lastState?.terminated)?.exitCode ?? 0) === 0
    ? { cause: "starting", why: `it waits for its init container ${name}: if this lasts, ${hint}` }
    : { cause: "config", why: `its init container ${name} fails: ${hint}` };
}

/** Describes changed pull settings, but only while the image of one of the pod's containers cannot be pulled. */
export function outdatedPullSettings(pod: Pod, desired: DesiredCluster): string | undefined {
  const statuses = [...(pod.status?.initContainerStatuses ?? []), ...(pod.status?.containerStatuses ?? [])];
  const lacksImage = statuses.some(({ state }) => IMAGE_REASONS.has(state?.waiting?.reason ?? ""));
  return lacksImage ? describePullChange(pod, rheaContainer(pod)?.imagePullPolicy ?? "", desired) : undefined;
}

function imageProblem(pod: Pod): Problem | undefined {
  const status = rheaContainerStatus(pod);
  const waiting = status?.state?.waiting;
  if (waiting?.reason === undefined || !IMAGE_REASONS.has(waiting.reason)) return undefined;
  const image = rheaContainer(pod)?.image ?? "";
  // Use a fixed text, because the kubelet's message alternates between the error and the back-off.
  return {
    cause: "image",
    why: `the image ${image} cannot be pulled: load it onto the nodes, set imagePullSecrets, or correct spec.image or spec.version`,
  };
}

function volumeProblem(claim: PersistentVolumeClaim, classes: readonly StorageClass[]): Problem | undefined {
  if (claim.status?.phase !== "Pending") return undefined;
  const name = claim.metadata?.name ?? "";
  const className = claim.spec?.storageClassName;
  if (className === undefined && !classes.some(isDefault)) {
    const known = classes.map(({ metadata }) => metadata?.name ?? "").sort();
    const choice = known.length === 0 ? "install one" : `name one of ${known.join(", ")} in storage.className`;
    return {
      cause: "volume",
      why: `the claim ${name} names no StorageClass and the cluster has no default: mark one as default, or ${choice}`,
    };
  }
  if (className !== undefined && className !== "" && !classes.some(({ metadata }) => metadata?.name === className)) {
    const remedy = /-pd-\d+$/.test(name)
      ? "if the cluster has never run, delete the RheaCluster and create it again with the right pd.storage.className"
      : "correct className";
    return {
      cause: "volume",
      why: `the claim ${name} asks for StorageClass ${className}, which does not exist: create it, or ${remedy}`,
    };
  }
  return undefined;
}

function isDefault({ metadata }: StorageClass): boolean {
  return metadata?.annotations?.[DEFAULT_CLASS] === "true";
}

/** One line without its full stop. */
function sentence(text: string | undefined): string {
  return (text ?? "no reason given").split("\n", 1)[0]?.replace(/\.\s*$/, "") ?? "";
}
