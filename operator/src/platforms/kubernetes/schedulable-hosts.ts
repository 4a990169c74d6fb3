import type { DesiredPod } from "../../api/index.js";
import type { Node, Pod } from "../../kube/index.js";
import type { SchedulableHost } from "../../plan/index.js";
import { mergeTemplate } from "../../specs/index.js";
import type { Times } from "./times.js";

type PodSpec = NonNullable<Pod["spec"]>;

interface Requirement {
  readonly key: string;
  readonly operator: string;
  readonly values?: readonly string[];
}

/**
 * The nodes whose labels and taints admit a new store, for the planner's spreading. Only the scheduler knows whether it
 * fits.
 */
export function schedulableHosts(nodes: Iterable<Node>, desiredPod: DesiredPod, times: Times): SchedulableHost[] {
  const pod = schedulingOf(desiredPod);
  const { nodeSelector = {}, tolerations = [] } = pod;
  return [...nodes].flatMap(({ metadata, spec, status }) => {
    const labels = metadata?.labels ?? {};
    const ready = status?.conditions?.find(({ type }) => type === "Ready");
    const readySinceMs = ready?.status === "True" ? times.since(ready.lastTransitionTime) : undefined;
    const isSelected =
      Object.entries(nodeSelector).every(([key, value]) => labels[key] === value) &&
      matchesAffinity(pod, metadata?.name ?? "", labels);
    const isTolerated = (spec?.taints ?? []).every(
      (taint) =>
        taint.effect === "PreferNoSchedule" ||
        tolerations.some(
          ({ key = "", operator, value = "", effect }) =>
            (key === "" || key === taint.key) &&
            (operator === "Exists" || value === (taint.value ?? "")) &&
            (effect ?? taint.effect) === taint.effect,
        ),
    );
    if (readySinceMs === undefined || spec?.unschedulable === true || !isSelected || !isTolerated) return [];
    return [{ host: { name: metadata?.name ?? "", state: "ready", isCordoned: false, labels }, readySinceMs }];
  });
}

function schedulingOf({ nodeSelector, tolerations, template = {} }: DesiredPod): PodSpec {
  const spec = { containers: [], nodeSelector: { ...nodeSelector }, tolerations: [...tolerations] };
  try {
    return mergeTemplate({ spec }, template, "podTemplate").spec;
  } catch {
    return spec; // A malformed template is reported when a pod is made.
  }
}

function matchesAffinity(
  { affinity }: Partial<PodSpec>,
  name: string,
  labels: Readonly<Record<string, string>>,
): boolean {
  const terms = listOf(affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution?.nodeSelectorTerms);
  return (
    terms.length === 0 ||
    terms.some(
      ({ matchExpressions, matchFields }) =>
        listOf(matchExpressions).every((requirement) => meets(labels[requirement.key], requirement)) &&
        listOf(matchFields).every((requirement) => meets(name, requirement)),
    )
  );
}

function meets(value: string | undefined, { operator, values }: Requirement): boolean {
  const listed = listOf(values);
  switch (operator) {
    case "In":
      return listed.some((each) => each === value);
    case "NotIn":
      return listed.every((each) => each !== value);
    case "Exists":
      return value !== undefined;
    case "DoesNotExist":
      return value === undefined;
    case "Gt":
      return Number(value) > Number(listed[0]);
    case "Lt":
      return Number(value) < Number(listed[0]);
    default:
      return false;
  }
}

/**
 * The CRD does not validate a template. A malformed one is reported when a pod is made, and must not stop the reconcile
 * here.
 */
function listOf<T>(list: readonly T[] | undefined): readonly T[] {
  return Array.isArray(list) ? (list as readonly (T | null)[]).filter((item) => item !== null) : [];
}
