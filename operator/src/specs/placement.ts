/** The scheduling constraints of a pod. */
import { isDeepStrictEqual } from "node:util";
import type { DesiredPod } from "../api/index.js";
import { defined } from "../defined.js";
import type { Pod } from "../kube/index.js";
import type { Host, MemberPlacement } from "../plan/index.js";
import { MEMBER_LABEL, selectorOf, type ClusterIdentity, type Component, type Workload } from "./identity.js";

type PodSpec = NonNullable<Pod["spec"]>;
type Affinity = NonNullable<PodSpec["affinity"]>;

const HOSTNAME = "kubernetes.io/hostname";
/** Records the plan's restriction, which the node affinity mixes with the user's. */
const ALLOWED_HOSTS_ANNOTATION = "rheakv.io/allowed-hosts";

/**
 * Spreading is preferred, not required. Pods tolerate a lost node indefinitely, because the planner decides when to
 * fail over.
 */
export function placement(cluster: ClusterIdentity, component: Component, desiredPod: DesiredPod): Partial<PodSpec> {
  const tolerateForever = (key: string) => ({ key, operator: "Exists", effect: "NoExecute" });
  return {
    ...(Object.keys(desiredPod.nodeSelector).length === 0 ? {} : { nodeSelector: { ...desiredPod.nodeSelector } }),
    tolerations: [
      ...desiredPod.tolerations,
      tolerateForever("node.kubernetes.io/not-ready"),
      tolerateForever("node.kubernetes.io/unreachable"),
    ],
    ...spreading(cluster, component, desiredPod),
  };
}

/** Prefers nodes and zones that have no pod of this component yet. */
export function spreading(cluster: ClusterIdentity, component: Workload, desiredPod: DesiredPod): Partial<PodSpec> {
  return {
    ...(desiredPod.topologyKeys.includes(HOSTNAME) ? { affinity: antiAffinity(cluster, component) } : {}),
    ...(desiredPod.topologyKeys.length === 0
      ? {}
      : {
          topologySpreadConstraints: desiredPod.topologyKeys.map((topologyKey) => ({
            maxSkew: 1,
            topologyKey,
            whenUnsatisfiable: "ScheduleAnyway",
            labelSelector: { matchLabels: selectorOf(cluster, component) },
          })),
        }),
  };
}

/**
 * The scheduler ignores all spread constraints on a node that lacks one of their keys, as nodes without a zone do.
 * Anti-affinity still applies.
 */
function antiAffinity(cluster: ClusterIdentity, component: Workload): Affinity {
  const podAffinityTerm = { topologyKey: HOSTNAME, labelSelector: { matchLabels: selectorOf(cluster, component) } };
  return { podAntiAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, podAffinityTerm }] } };
}

/**
 * Applies the plan's placement to a pod, after the podTemplate is merged. Selectors list the members that stay,
 * and not those that leave, because anti-affinity is symmetric: a leaving pod would otherwise repel its own
 * replacement.
 */
export function withPlacement(
  pod: Pod,
  cluster: ClusterIdentity,
  wanted: MemberPlacement | undefined,
  component: Component = "store",
): Pod {
  if (wanted === undefined || pod.spec === undefined) return pod;
  const matchLabels = selectorOf(cluster, component);
  const matchExpressions = [{ key: MEMBER_LABEL, operator: "In", values: [...wanted.among] }];
  const narrow = <T extends { readonly labelSelector?: object }>(term: T): T =>
    isDeepStrictEqual(term.labelSelector, { matchLabels })
      ? { ...term, labelSelector: { matchLabels, matchExpressions } }
      : term;
  const { podAntiAffinity, nodeAffinity } = pod.spec.affinity ?? {};
  const preferred = podAntiAffinity?.preferredDuringSchedulingIgnoredDuringExecution?.map((term) => ({
    ...term,
    podAffinityTerm: narrow(term.podAffinityTerm),
  }));
  const affinity = {
    ...pod.spec.affinity,
    ...defined({
      podAntiAffinity: preferred && { ...podAntiAffinity, preferredDuringSchedulingIgnoredDuringExecution: preferred },
      nodeAffinity: wanted.hosts && restrictTo(wanted.hosts, nodeAffinity),
    }),
  };
  const topologySpreadConstraints = pod.spec.topologySpreadConstraints?.map(narrow);
  const spec = { ...pod.spec, affinity, ...defined({ topologySpreadConstraints }) };
  if (wanted.hosts === undefined) return { ...pod, spec };
  const annotations = {
    ...pod.metadata?.annotations,
    [ALLOWED_HOSTS_ANNOTATION]: wanted.hosts.map(({ name }) => name).join(),
  };
  return { ...pod, metadata: { ...pod.metadata, annotations }, spec };
}

/** The names of the hosts to which {@link withPlacement} restricted the pod, if it did. */
export function allowedHostsOf(pod: Pod | undefined): readonly string[] | undefined {
  return pod?.metadata?.annotations?.[ALLOWED_HOSTS_ANNOTATION]?.split(",");
}

/** Node selector terms are alternatives, so each gets the restriction. */
function restrictTo(hosts: readonly Host[], affinity: Affinity["nodeAffinity"]): Affinity["nodeAffinity"] {
  const restriction = {
    key: HOSTNAME,
    operator: "In",
    values: hosts.map(({ name, labels }) => labels[HOSTNAME] ?? name),
  };
  const terms = affinity?.requiredDuringSchedulingIgnoredDuringExecution?.nodeSelectorTerms ?? [{}];
  const nodeSelectorTerms = terms.map((term) => ({
    ...term,
    matchExpressions: [...(term.matchExpressions ?? []), restriction],
  }));
  return { ...affinity, requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } };
}
