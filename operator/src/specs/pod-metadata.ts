/** The labels and annotations of pods. In rising precedence: defaults, commonMetadata, podTemplate, the operator's. */
import type { MetadataSpec, PodTemplate } from "../api/index.js";
import type { ObjectMeta, Pod } from "../kube/index.js";
import { mergeMetadata, metadataPatch, withUserMetadata, withoutKeysOf } from "./user-metadata.js";

export const DEFAULT_CONTAINER_ANNOTATION = "kubectl.kubernetes.io/default-container";

/**
 * Without this annotation, cluster-autoscaler keeps any node with a pod that has an emptyDir or a custom controller.
 * Its evictions still respect the disruption budgets.
 */
const DEFAULTS = { annotations: { "cluster-autoscaler.kubernetes.io/safe-to-evict": "true" } };

/** Returns the metadata of a new pod. */
export function podMetadata(own: ObjectMeta = {}, template: PodTemplate, common: MetadataSpec | undefined): ObjectMeta {
  const layers: MetadataSpec[] = [DEFAULTS, inherited(template, common), template.metadata ?? {}, own];
  return { ...own, ...layers.reduce((lower, higher) => mergeMetadata(lower, higher)) };
}

/**
 * Returns the merge patch that gives an existing pod the commonMetadata and missing defaults; undefined if it has them.
 * The template's keys are left alone, because they change with a restart.
 */
export function podMetadataPatch(
  { metadata: live }: Pod,
  template: PodTemplate = {},
  common: MetadataSpec | undefined,
): object | undefined {
  const wanted = mergeMetadata(withoutKeysOf(DEFAULTS, live), inherited(template, common));
  const metadata = metadataPatch(wanted, withoutKeysOf(live, template.metadata));
  return metadata && { metadata };
}

function inherited(template: PodTemplate, common: MetadataSpec | undefined): ObjectMeta {
  const taken = mergeMetadata(template.metadata, { annotations: { [DEFAULT_CONTAINER_ANNOTATION]: "" } });
  return withUserMetadata({}, withoutKeysOf(common, taken));
}
