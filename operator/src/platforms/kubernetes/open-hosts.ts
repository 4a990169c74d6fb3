import type { PodDemand } from "../../api/index.js";
import type { Node } from "../../kube/index.js";
import type { OpenHost } from "../../plan/index.js";
import type { Times } from "./times.js";

/** The nodes that a new pod could be put on, as far as labels and taints tell: whether it fits there only the scheduler knows. */
export function openHosts(nodes: Iterable<Node>, { nodeSelector, tolerations }: PodDemand, times: Times): OpenHost[] {
  return [...nodes].flatMap(({ metadata, spec, status }) => {
    const labels = metadata?.labels ?? {};
    const ready = status?.conditions?.find(({ type }) => type === "Ready");
    const readySinceMs = ready?.status === "True" ? times.since(ready.lastTransitionTime) : undefined;
    const isSelected = Object.entries(nodeSelector).every(([key, value]) => labels[key] === value);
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
