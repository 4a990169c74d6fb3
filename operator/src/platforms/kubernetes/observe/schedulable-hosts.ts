import type { DesiredPod } from "../../../api/index.js";
import type { Node, Pod } from "../../../kube/index.js";
import type { SchedulableHost } from "../../../plan/index.js";
import { listOf, meets, mergeTemplate, type Requirement } from "../../../specs/index.js";
import type { Times } from "../times.js";

type PodSpec = NonNullable<Pod["spec"]>;

interface Term {
  readonly matchExpressions?: readonly Requirement[];
  readonly matchFields?: readonly Requirement[];
}

/**
 * The nodes whose labels and taints admit a new pod, for the planner's spreading. Only the scheduler knows whether it
 * fits.
 */
export function schedulableHosts(nodes: Iterable<Node>, desiredPod: DesiredPod, times: Times): SchedulableHost[] {
  const pod = schedulingOf(desiredPod);
  return [...nodes].flatMap((node) => {
    const { metadata, spec, status } = node;
    const labels = metadata?.labels ?? {};
    const ready = status?.conditions?.find(({ type }) => type === "Ready");
    const readySinceMs = ready?.status === "True" ? times.since(ready.lastTransitionTime) : undefined;
    if (readySinceMs === undefined || spec?.unschedulable === true || !admits(pod, node)) return [];
    return [{ host: { name: metadata?.name ?? "", state: "ready", isCordoned: false, labels }, readySinceMs }];
  });
}

/** Whether a node's labels and taints admit the pod. */
export function admits({ nodeSelector = {}, tolerations = [], affinity }: PodSpec, node: Node): boolean {
  const { metadata, spec } = node;
  const isSelected =
    Object.entries(nodeSelector).every(([key, value]) => metadata?.labels?.[key] === value) &&
    matchesTerms(affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution?.nodeSelectorTerms, node);
  const isTolerated = (spec?.taints ?? []).every(
    (taint) =>
      taint.effect === "PreferNoSchedule" ||
      tolerations.some(
        ({ key = "", operator, value = "", effect = "" }) =>
          (key === "" || key === taint.key) &&
          (operator === "Exists" || value === (taint.value ?? "")) &&
          (effect === "" || effect === taint.effect),
      ),
  );
  return isSelected && isTolerated;
}

/** The scheduling constraints of the next pod, including those of its template. */
export function schedulingOf({
  nodeSelector,
  tolerations,
  template = {},
}: Pick<DesiredPod, "nodeSelector" | "tolerations" | "template">): PodSpec {
  const spec = { containers: [], nodeSelector: { ...nodeSelector }, tolerations: [...tolerations] };
  try {
    return mergeTemplate({ spec }, template, "podTemplate").spec;
  } catch {
    return spec; // A malformed template is reported when a pod is made.
  }
}

/** Whether a node matches any term of a pod's or volume's node affinity, or there is none. */
export function matchesTerms(given: readonly Term[] | undefined, { metadata }: Node): boolean {
  const { name = "", labels = {} } = metadata ?? {};
  const terms = listOf(given);
  return (
    terms.length === 0 ||
    terms.some(
      ({ matchExpressions, matchFields }) =>
        listOf(matchExpressions).every((requirement) => meets(labels[requirement.key], requirement)) &&
        listOf(matchFields).every((requirement) => meets(name, requirement)),
    )
  );
}
