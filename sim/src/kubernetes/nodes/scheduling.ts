/** Models kube-scheduler's default plugins for the constraints that Rhea's pods use. */
import type { Node, Pod } from "@rhea/operator/kube";

type Constraint = NonNullable<NonNullable<Pod["spec"]>["topologySpreadConstraints"]>[number];

/** Each pod on a node lowers its score by this much, in place of the plugins that score free resources. */
const POD_COST = 8;

/** Whether the node satisfies the pod's nodeSelector and required node affinity. */
export function matchesNodeAffinity({ spec }: Pod, node: Node): boolean {
  const terms = spec?.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution?.nodeSelectorTerms;
  return (
    selects({ matchLabels: spec?.nodeSelector ?? {} }, node) && (terms?.some((term) => selects(term, node)) ?? true)
  );
}

/**
 * Returns the feasible nodes with the highest score. Topology spread and pod anti-affinity each give 0 to 100, with a
 * weight of 2.
 */
export function bestNodes(pod: Pod, feasible: readonly Node[], nodes: readonly Node[], pods: readonly Pod[]): Node[] {
  const podsOn = (node: Node) => pods.filter(({ spec }) => spec?.nodeName === node.metadata?.name);
  const podsIn: PodsInDomain = (node, key) =>
    nodes.filter((other) => label(node, key) !== undefined && label(other, key) === label(node, key)).flatMap(podsOn);
  const spread = spreadScorer(pod, feasible, podsIn);
  const antiAffinity = antiAffinityScorer(pod, feasible, pods, podsIn);
  const scores = feasible.map((node) => 2 * spread(node) + 2 * antiAffinity(node) - POD_COST * podsOn(node).length);
  return feasible.filter((_, index) => scores[index] === Math.max(...scores));
}

type PodsInDomain = (node: Node, topologyKey: string) => Pod[];
type Scorer = (node: Node) => number;

/** A node that lacks any of the topology keys scores 0, and terminating pods do not count. */
function spreadScorer({ spec }: Pod, feasible: readonly Node[], podsIn: PodsInDomain): Scorer {
  const constraints = spec?.topologySpreadConstraints ?? [];
  const scored = feasible.filter((node) => constraints.every(({ topologyKey }) => label(node, topologyKey)));
  const penalty = (node: Node): number => {
    const parts = constraints.map(({ topologyKey, labelSelector }) => {
      const domains = new Set(scored.map((other) => label(other, topologyKey))).size;
      const live = podsIn(node, topologyKey).filter(({ metadata }) => metadata?.deletionTimestamp === undefined);
      return live.filter((other) => selects(labelSelector, other)).length * Math.log(domains + 2);
    });
    return Math.round(sum(parts));
  };
  const [least, most] = range(scored.map(penalty));
  return (node) => (scored.includes(node) ? 100 - (100 * (penalty(node) - least)) / Math.max(1, most) : 0);
}

/** Anti-affinity is symmetric: the terms of pods that are already bound count too. */
function antiAffinityScorer(pod: Pod, feasible: readonly Node[], pods: readonly Pod[], podsIn: PodsInDomain): Scorer {
  const termsAgainst = ({ spec }: Pod, target: Pod) =>
    (spec?.affinity?.podAntiAffinity?.preferredDuringSchedulingIgnoredDuringExecution ?? []).filter(
      ({ podAffinityTerm }) => selects(podAffinityTerm.labelSelector, target),
    );
  const penalty = (node: Node): number =>
    sum(
      pods.flatMap((other) =>
        [...termsAgainst(pod, other), ...termsAgainst(other, pod)]
          .filter(({ podAffinityTerm }) => podsIn(node, podAffinityTerm.topologyKey).includes(other))
          .map(({ weight }) => weight),
      ),
    );
  const [least, most] = range(feasible.map(penalty));
  return (node) => (100 * (most - penalty(node))) / Math.max(1, most - least);
}

function selects(selector: Constraint["labelSelector"], object: Pod | Node): boolean {
  if (selector === undefined) return false;
  const { matchLabels = {}, matchExpressions = [] } = selector;
  return (
    Object.entries(matchLabels).every(([key, value]) => label(object, key) === value) &&
    matchExpressions.every(({ key, operator, values = [] }) => {
      if (operator !== "In") throw new Error(`the simulated scheduler does not support the operator ${operator}`);
      return values.includes(label(object, key) ?? "");
    })
  );
}

const label = ({ metadata }: Pod | Node, key: string): string | undefined => metadata?.labels?.[key];
const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
const range = (values: readonly number[]) => [Math.min(...values), Math.max(...values)] as const;
