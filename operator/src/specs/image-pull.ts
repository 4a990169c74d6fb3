/**
 * Records the spec's imagePullPolicy and imagePullSecrets on a pod. They are no PodSettings, because a pod that has its
 * images need not restart for them. The pod's own fields do not tell: admission and its ServiceAccount may change both.
 */
import type { DesiredCluster } from "../api/index.js";
import type { Pod } from "../kube/index.js";

const IMAGE_PULL_ANNOTATION = "rheakv.io/image-pull";

export function imagePullAnnotations(desired: DesiredCluster): Record<string, string> {
  return { [IMAGE_PULL_ANNOTATION]: textOf(desired.imagePullPolicy, desired.imagePullSecrets) };
}

/** Undefined if nothing has changed. A pod of an earlier operator has no record, and is judged by its fields. */
export function describePullChange(pod: Pod, pullPolicy: string, desired: DesiredCluster): string | undefined {
  const secrets = (pod.spec?.imagePullSecrets ?? []).map(({ name = "" }) => name);
  const before = pod.metadata?.annotations?.[IMAGE_PULL_ANNOTATION] ?? textOf(pullPolicy, secrets);
  const now = textOf(desired.imagePullPolicy, desired.imagePullSecrets);
  return before === now ? undefined : `imagePullPolicy and imagePullSecrets ${before} -> ${now}`;
}

function textOf(policy: string, secrets: readonly string[]): string {
  return `${policy} [${secrets.join(",")}]`;
}
