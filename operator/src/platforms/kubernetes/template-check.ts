/** Tries a changed podTemplate in a dry run, so that no pod is deleted for a successor that would be rejected. */
import { RheaError } from "@rhea/common";
import { RESOURCES, type Pod } from "../../kube/index.js";
import type { Blocked } from "../../plan/index.js";
import {
  POD_SETTINGS_ANNOTATION,
  buildPdPod,
  buildStorePod,
  hasSameTemplate,
  parsePodSettings,
  type Component,
  type PodSettings,
} from "../../specs/index.js";
import { isReady } from "../conditions.js";
import type { ClusterObjects } from "./cluster-objects.js";
import type { PlatformDeps } from "./deps.js";
import { hasLogVolume } from "./member-volumes.js";
import { fitsQuotaWithout } from "./quota.js";
import { imageForPods } from "./cluster-image.js";

const TIMEOUT_MS = 5_000;
/** Other errors say nothing about the template. */
const REJECTIONS: readonly string[] = ["INVALID_CONFIG", "KUBE_INVALID", "KUBE_FORBIDDEN"];

type Dependencies = Pick<PlatformDeps, "kube">;

/** A changed template that has not passed its dry run. */
export interface BlockedTemplate {
  readonly component: Component;
  readonly blocked: Blocked;
  /** If the template was rejected: the settings of a ready pod, whose template new pods get meanwhile. */
  readonly fallback: PodSettings | undefined;
}

/** Makes a request only while some pod has another template than the spec. */
export async function checkTemplates(deps: Dependencies, objects: ClusterObjects): Promise<readonly BlockedTemplate[]> {
  return (await Promise.all([check(deps, objects, "pd"), check(deps, objects, "store")])).flat();
}

/** Pauses the rollout of both components, because stores must not get a new image before PD. */
export function pauseRollout(objects: ClusterObjects, templates: readonly BlockedTemplate[]): ClusterObjects {
  if (templates.length === 0) return objects;
  return {
    ...objects,
    pausedRollout: Object.fromEntries(templates.map(({ component, fallback }) => [component, fallback])),
  };
}

async function check(deps: Dependencies, objects: ClusterObjects, component: Component): Promise<BlockedTemplate[]> {
  const stale = [...objects.pods[component]].flatMap(([name, pod]) => {
    const podSettings = parsePodSettings(pod.metadata?.annotations?.[POD_SETTINGS_ANNOTATION]);
    return podSettings === undefined || hasSameTemplate(podSettings, objects.podSettings[component])
      ? []
      : [{ name, pod, podSettings }];
  });
  const ready = stale.find(({ pod }) => isReady(pod.status));
  const old = ready ?? stale[0];
  if (old === undefined) return [];
  try {
    const options = { isDryRun: true, isStrict: true, timeoutMs: TIMEOUT_MS };
    await deps.kube.create(RESOURCES.pods, successorOf(objects, component, old.name), options);
    return [];
  } catch (thrown) {
    const { code, message } = RheaError.from(thrown);
    // The API server checks quotas after validation and all other admission, and the name last.
    if (code === "ALREADY_EXISTS" || fitsQuotaWithout(old.pod, message)) return [];
    const reason = `no pod is restarted until the changed podTemplate or userIds passes a dry run: ${message}`;
    const blocked: Blocked = { object: component === "pd" ? "pd" : "stores", reason, isRefusedWrite: true };
    return [{ component, blocked, fallback: REJECTIONS.includes(code) ? ready?.podSettings : undefined }];
  }
}

function successorOf(objects: ClusterObjects, component: Component, name: string): Pod {
  const { identity, desired, podSettings } = objects;
  const image = imageForPods(objects);
  const input = { cluster: identity, desired, name, image, podSettings: podSettings[component] };
  return component === "store"
    ? buildStorePod({ ...input, hasLogVolume: hasLogVolume(objects, name) })
    : buildPdPod({ ...input, isFirst: false, isInitialised: true, hasServed: true, others: [] });
}
