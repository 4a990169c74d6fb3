/** Tries changed pod settings in a dry run, so that no pod is deleted for a successor that would be rejected. */
import { RheaError } from "@rhea/common";
import { RESOURCES, rheaContainer, isQuotaRefusal, type Pod } from "../../../kube/index.js";
import { mustChangeNode, type Blocked, type Observed } from "../../../plan/index.js";
import {
  POD_SETTINGS_ANNOTATION,
  buildPdPod,
  buildStorePod,
  describeDifference,
  hasSameTemplate,
  parsePodSettings,
  type Component,
} from "../../../specs/index.js";
import { isReady } from "../../conditions.js";
import type { ClusterObjects } from "./cluster-objects.js";
import type { PlatformDeps } from "../deps.js";
import { hasLogVolume } from "./member-volumes.js";
import { fitsQuotaWithout } from "./quota.js";
import { failedWrite, isRejection } from "../execute/refusals.js";
import { imageForPods } from "./cluster-image.js";

const TIMEOUT_MS = 5_000;

type Dependencies = Pick<PlatformDeps, "kube">;

/** Changed settings that have not passed their dry run. */
export interface BlockedTemplate {
  readonly component: Component;
  readonly blocked: Blocked;
  readonly rejection: "quota" | "other";
}

/** Makes a request only while some pod has other settings than the spec. */
export async function checkTemplates(deps: Dependencies, objects: ClusterObjects): Promise<readonly BlockedTemplate[]> {
  return (await Promise.all([check(deps, objects, "pd"), check(deps, objects, "store")])).flat();
}

/**
 * A quota is not reported while members change nodes: a replacement takes the spare quota, or reports its own refusal.
 * No store moves while PD's settings are refused.
 */
export function reportTemplates(templates: readonly BlockedTemplate[], { pds, stores }: Observed): readonly Blocked[] {
  const movable = templates.some(({ component }) => component === "pd") ? pds : [...pds, ...stores];
  const isMoving = templates.every(({ rejection }) => rejection === "quota") && movable.some(mustChangeNode);
  return isMoving ? [] : templates.map(({ blocked }) => blocked);
}

async function check(deps: Dependencies, objects: ClusterObjects, component: Component): Promise<BlockedTemplate[]> {
  const wanted = objects.podSettings[component];
  const outdated = [...objects.pods[component]].flatMap(([name, pod]) => {
    const podSettings = parsePodSettings(pod.metadata?.annotations?.[POD_SETTINGS_ANNOTATION]);
    const difference = describeDifference(podSettings, rheaContainer(pod)?.image ?? "", wanted);
    return podSettings === undefined || difference === undefined ? [] : [{ name, pod, podSettings }];
  });
  const onOldTemplate = outdated.filter(({ podSettings }) => !hasSameTemplate(podSettings, wanted));
  const isTemplateChanged = onOldTemplate.length > 0;
  const stale = isTemplateChanged ? onOldTemplate : outdated;
  const old = stale.find(({ pod }) => isReady(pod.status)) ?? stale[0];
  if (old === undefined) return [];
  try {
    const options = { isDryRun: true, isStrict: true, timeoutMs: TIMEOUT_MS };
    await deps.kube.create(RESOURCES.pods, successorOf(objects, component, old.name), options);
    return [];
  } catch (thrown) {
    const { code, message } = RheaError.from(thrown);
    // The API server checks quotas after validation and all other admission, and the name last.
    if (code === "ALREADY_EXISTS" || fitsQuotaWithout(old.pod, message)) return [];
    if (!isTemplateChanged && !isRejection({ code })) return [];
    const subject = isTemplateChanged ? "the changed podTemplate or userIds" : "its successor";
    const reason = `no pod is restarted until ${subject} passes a dry run: ${message}`;
    const blocked = failedWrite(component === "pd" ? "pd" : "stores", reason, code);
    return [{ component, blocked, rejection: isQuotaRefusal(message) ? "quota" : "other" }];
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
