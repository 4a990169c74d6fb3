/** Tries a changed podTemplate in a dry run, so that no pod is deleted for a successor that would be rejected. */
import { RheaError } from "@rhea/common";
import { RESOURCES, type Pod } from "../../kube/index.js";
import type { Blocked } from "../../plan/index.js";
import {
  INTENT_ANNOTATION,
  buildPdPod,
  buildStorePod,
  hasSameTemplate,
  parseIntent,
  type Component,
  type Intent,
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
export interface HeldTemplate {
  readonly component: Component;
  readonly blocked: Blocked;
  /** If the template was rejected: the intent of a ready pod, whose template new pods get meanwhile. */
  readonly fallback: Intent | undefined;
}

/** Makes a request only while some pod has another template than the spec. */
export async function checkTemplates(deps: Dependencies, objects: ClusterObjects): Promise<readonly HeldTemplate[]> {
  return (await Promise.all([check(deps, objects, "pd"), check(deps, objects, "store")])).flat();
}

/** Holds the rollout of both components, because stores must not get a new image before PD. */
export function holdTemplates(objects: ClusterObjects, held: readonly HeldTemplate[]): ClusterObjects {
  if (held.length === 0) return objects;
  return { ...objects, heldRollout: Object.fromEntries(held.map(({ component, fallback }) => [component, fallback])) };
}

async function check(deps: Dependencies, objects: ClusterObjects, component: Component): Promise<HeldTemplate[]> {
  const stale = [...objects.pods[component]].flatMap(([name, pod]) => {
    const intent = parseIntent(pod.metadata?.annotations?.[INTENT_ANNOTATION]);
    return intent === undefined || hasSameTemplate(intent, objects.intents[component]) ? [] : [{ name, pod, intent }];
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
    return [{ component, blocked, fallback: REJECTIONS.includes(code) ? ready?.intent : undefined }];
  }
}

function successorOf(objects: ClusterObjects, component: Component, name: string): Pod {
  const { identity, desired, intents } = objects;
  const image = imageForPods(objects);
  const input = { cluster: identity, desired, name, image, intent: intents[component] };
  return component === "store"
    ? buildStorePod({ ...input, hasLogVolume: hasLogVolume(objects, name) })
    : buildPdPod({ ...input, isFirst: false, isInitialised: true, hasServed: true, others: [] });
}
