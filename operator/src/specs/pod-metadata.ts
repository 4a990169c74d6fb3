/** The labels and annotations of pods. In rising precedence: defaults, commonMetadata, podTemplate, the operator's. */
import type { MetadataSpec, PodTemplate } from "../api/index.js";
import type { ObjectMeta, Pod } from "../kube/index.js";
import { COMPONENT_LABEL, MEMBER_LABEL } from "./identity.js";
import { listOf, meets } from "./requirements.js";
import { mergeMetadata, metadataPatch, withUserMetadata, withoutKeysOf } from "./user-metadata.js";

export const DEFAULT_CONTAINER_ANNOTATION = "kubectl.kubernetes.io/default-container";

const SAFE_TO_EVICT = "cluster-autoscaler.kubernetes.io/safe-to-evict";

/**
 * cluster-autoscaler ignores preferences when it looks for a node to remove, and would pack a quorum onto one node. So
 * it may evict a member only if a required anti-affinity keeps that from its peers. Any other pod needs the annotation
 * too, or its emptyDir would keep the node.
 */
function defaultsOf({ metadata, spec }: Pod): MetadataSpec {
  const labels = metadata?.labels ?? {};
  const ofPeer: Readonly<Record<string, string>> = { ...labels, [MEMBER_LABEL]: "" };
  const terms = spec?.affinity?.podAntiAffinity?.requiredDuringSchedulingIgnoredDuringExecution ?? [];
  const isKeptApart = terms.some(({ topologyKey, labelSelector }) => {
    const selected = Object.entries(labelSelector?.matchLabels ?? {});
    const requirements = [
      ...selected.map(([key, value]) => ({ key, operator: "In", values: [value] })),
      ...listOf(labelSelector?.matchExpressions),
    ];
    const selectsPeers = requirements.length > 0 && requirements.every((each) => meets(ofPeer[each.key], each));
    return topologyKey === "kubernetes.io/hostname" && selectsPeers;
  });
  const isMember = ["pd", "store"].includes(labels[COMPONENT_LABEL] ?? "");
  return { annotations: { [SAFE_TO_EVICT]: String(!isMember || isKeptApart) } };
}

/** Returns the metadata of a new pod, which has the operator's own metadata and its final spec. */
export function podMetadata(pod: Pod, template: PodTemplate, common: MetadataSpec | undefined): ObjectMeta {
  const { metadata: own = {} } = pod;
  const layers: MetadataSpec[] = [defaultsOf(pod), inherited(template, common), template.metadata ?? {}, own];
  return { ...own, ...layers.reduce((lower, higher) => mergeMetadata(lower, higher)) };
}

/**
 * Returns the merge patch that gives an existing pod the commonMetadata and missing defaults; undefined if it has them.
 * The template's keys are left alone, because they change with a restart.
 */
export function podMetadataPatch(
  pod: Pod,
  template: PodTemplate = {},
  common: MetadataSpec | undefined,
): object | undefined {
  const { metadata: live } = pod;
  // Earlier operators marked every member as safe to evict.
  const isOwnMark =
    live?.annotations?.[SAFE_TO_EVICT] === "true" && template.metadata?.annotations?.[SAFE_TO_EVICT] === undefined;
  const wanted = mergeMetadata(withoutKeysOf(defaultsOf(pod), isOwnMark ? {} : live), inherited(template, common));
  const metadata = metadataPatch(wanted, withoutKeysOf(live, template.metadata));
  return metadata && { metadata };
}

function inherited(template: PodTemplate, common: MetadataSpec | undefined): ObjectMeta {
  const taken = mergeMetadata(template.metadata, { annotations: { [DEFAULT_CONTAINER_ANNOTATION]: "" } });
  return withUserMetadata({}, withoutKeysOf(common, taken));
}
