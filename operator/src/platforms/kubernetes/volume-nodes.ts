/** Compares the nodes that can mount a member's volumes with those that would accept its next pod. */
import type { DesiredPod } from "../../api/index.js";
import type { Node, PersistentVolumeClaim } from "../../kube/index.js";
import type { MemberRecord } from "../../plan/index.js";
import { isReady } from "../conditions.js";
import type { Caches } from "./deps.js";
import { admits, matchesTerms, schedulingOf } from "./schedulable-hosts.js";

/** Taints that mirror a node's cordon and conditions, and end with them. */
const CONDITION_TAINT = /^node\.(cloudprovider\.)?kubernetes\.io\//;
/** CSI drivers have their own topology keys, such as `topology.gke.io/zone` and `topology.topolvm.io/node`. */
const ZONAL_KEY = /(zone|region)(-?id)?$/i;

/** Empty for volumes that are unbound, unknown, or can be mounted anywhere. */
export function volumeConstraints(
  claims: readonly PersistentVolumeClaim[],
  desiredPod: DesiredPod,
  caches: Pick<Caches, "nodes" | "persistentvolumes">,
): Pick<MemberRecord, "nodeConflict" | "canLeaveNode"> {
  const affinities = claims.flatMap(
    ({ spec }) => caches.persistentvolumes.store.get(spec?.volumeName ?? "")?.spec?.nodeAffinity?.required ?? [],
  );
  const nodes = [...caches.nodes.store.values()];
  if (affinities.length === 0 || nodes.length === 0) return {};
  const pod = schedulingOf(desiredPod);
  const mounting = nodes.filter((node) => affinities.every((each) => matchesTerms(each.nodeSelectorTerms, node)));
  const allowed = mounting.filter((node) => admits(pod, withoutConditionTaints(node)));
  const requirements = affinities.flatMap((each) =>
    each.nodeSelectorTerms.flatMap((term) => term.matchExpressions ?? []),
  );
  const isLocal = mounting.length === 1 && requirements.some(({ key }) => !ZONAL_KEY.test(key));
  const isAlternative = (node: Node) =>
    node !== mounting[0] && isOpen(node) && isReady(node.status) && admits(pod, node);
  return {
    ...(isLocal && nodes.some(isAlternative) ? { canLeaveNode: true } : {}),
    ...(allowed.some(isOpen) ? {} : { nodeConflict: describeConflict(mounting, allowed) }),
  };
}

function describeConflict(
  mounting: readonly Node[],
  allowed: readonly Node[],
): NonNullable<MemberRecord["nodeConflict"]> {
  if (mounting.length === 0) return { cause: "excluded", why: "its volume ties it to a node or zone that is gone" };
  const named = (nodes: readonly Node[]) => (nodes.length === 1 ? `node ${nodes[0]?.metadata?.name ?? ""}` : "nodes");
  return allowed.length > 0
    ? { cause: "cordoned", why: `its volume ties it to cordoned ${named(allowed)}` }
    : {
        cause: "excluded",
        why: `its volume ties it to ${named(mounting)}, which its nodeSelector, affinity or tolerations exclude`,
      };
}

function isOpen({ spec }: Node): boolean {
  return spec?.unschedulable !== true;
}

function withoutConditionTaints(node: Node): Node {
  return { ...node, spec: { taints: (node.spec?.taints ?? []).filter(({ key }) => !CONDITION_TAINT.test(key)) } };
}
