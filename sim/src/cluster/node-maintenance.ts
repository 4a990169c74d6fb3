/**
 * Long node drains, and node removals as an autoscaler makes them, on node-local volumes. Nothing fails here and one
 * node leaves at a time, so any loss of data or of fault tolerance is the operator's doing.
 */
import type { RheaClusterSpec, RheaClusterStatus } from "@rhea/operator";
import { RESOURCES } from "@rhea/operator/kube";
import { LOCAL_CLASS } from "../kubernetes/nodes/volumes.js";
import type { Until } from "../world/progress.js";
import { destroyNode, evictPods } from "./faults.js";
import type { Group } from "./ground-truth.js";
import { CLUSTER, keyOf, KUBECTL, memberOf } from "./names.js";
import { retireNode, unexplainedWait } from "./restrictions.js";
import { differences } from "./settled.js";
import type { ClusterSimulation } from "./simulation.js";

const DEAD_AFTER_MS = 20_000;
const LIMIT_MS = 10 * 60_000;
/** Time for a move to finish, during which a group has one voter more, and for the status to follow. */
const GRACE_MS = 20_000;
const ZONE = "topology.kubernetes.io/zone";

interface Run {
  readonly sim: ClusterSimulation;
  readonly until: Until;
}

/** Puts the stores and PD on node-local volumes. */
export function onLocalVolumes(
  spec: RheaClusterSpec,
  regionReplicas: 1 | 3,
  pdReplicas: 1 | 3,
  storeReplicas = 3,
): RheaClusterSpec {
  const storage = { size: "10Gi", className: LOCAL_CLASS };
  return {
    ...spec,
    pd: { replicas: pdReplicas, storage },
    stores: { replicas: storeReplicas, storage },
    regions: { replicas: regionReplicas },
    failover: { deadAfterSeconds: DEAD_AFTER_MS / 1000 },
  };
}

/** What else happens during a long drain of `node`. */
const DURING_DRAIN: Readonly<Record<string, (sim: ClusterSimulation, node: string) => unknown>> = {
  nothing: () => undefined,
  allCordoned: ({ machines }) => machines.names().forEach((name) => machines.setCordoned(name, true)),
  spareNode: addTwin,
  spareNodeFull: (sim, node) => sim.fullNodes.add(addTwin(sim, node)),
  poweredOff: ({ machines, kubelets }, node) => {
    machines.lose(node);
    kubelets.powerOff(node);
  },
  scaledOutAndIn: (sim) => {
    const { spec } = sim;
    sim.spec = {
      ...spec,
      pd: { ...spec.pd, replicas: 5 },
      stores: { ...spec.stores, replicas: spec.stores.replicas + 1 },
    };
    sim.queue.plan(3 * DEAD_AFTER_MS, () => (sim.spec = spec));
  },
};

/** Consecutive seeds run every variant with one store per node, and then with two. */
export function storesForLongDrain(seed: number): number {
  return Math.ceil(seed / Object.keys(DURING_DRAIN).length) % 2 === 1 ? 3 : 6;
}

/**
 * Drains one of three nodes for longer than `deadAfterSeconds`. Its PD member and last store are replaced only on a
 * spare node.
 */
export async function drainForLong({ sim, until }: Run, seed: number): Promise<void> {
  const { machines, kubelets, queue, random, groundTruth } = sim;
  const variants = Object.keys(DURING_DRAIN);
  const variant = variants[seed % variants.length] ?? "";
  const node = random.pick(machines.names());
  const members = membersOn(sim, node);
  sim.count(variant);
  watchFaultTolerance(sim);
  retireNode(sim, node);
  // The budget lets only one of two stores go, and the other then takes over its voters. `--disable-eviction` stops
  // both.
  const isForced = members.length > 2 && seed % 2 === 0;
  if (isForced) for (const name of members) sim.server.delete(RESOURCES.pods, keyOf(name), KUBECTL);
  await until(LIMIT_MS, "the drain hangs", () => podsOn(sim, node));
  DURING_DRAIN[variant]?.(sim, node);
  const endMs = queue.nowMs + 6 * DEAD_AFTER_MS;
  await until(LIMIT_MS, "neither Ready nor Stalled with the cause", () =>
    queue.nowMs < endMs ? "waits" : unexplainedWait(sim),
  );
  const replaced = members.filter((name) => groundTruth.hasLeft(name));
  const kept = variant === "spareNode" ? 0 : isForced ? members.length : 2;
  if (members.length - replaced.length !== kept)
    throw new Error(`a long drain (${variant}) replaced ${replaced.join(" and ") || "nothing"}`);
  if (machines.restore(node)) kubelets.nodeReturns(node);
  for (const name of machines.names()) machines.setCordoned(name, false);
  sim.fullNodes.clear();
}

/**
 * Replaces every node as Karpenter does: it taints one, evicts its pods, and removes it with its volumes as soon as it
 * is empty. The last node's successor comes only after the cluster has settled on two nodes.
 */
export async function replaceNodes({ sim, until }: Run): Promise<void> {
  const { machines, server, queue } = sim;
  const nodes = machines.names();
  watchFaultTolerance(sim);
  for (const name of nodes) {
    const [isLast, zone] = [name === nodes.at(-1), zoneOf(sim, name)];
    if (!isLast) addTwin(sim, name);
    const taints = [{ key: "karpenter.sh/disrupted", effect: "NoSchedule" }];
    server.patch(RESOURCES.nodes, { name }, { spec: { taints } }, KUBECTL);
    evictPods(sim, name, () => !machines.names().includes(name));
    await until(LIMIT_MS, "the removal hangs", () => podsOn(sim, name));
    for (const member of membersOn(sim, name)) sim.destroyed.add(member);
    destroyNode(sim, name);
    if (!isLast) continue;
    await until(LIMIT_MS, "not settled on two nodes", () => differences(sim).join("; "));
    const endMs = queue.nowMs + 2 * GRACE_MS;
    await until(LIMIT_MS, "", () => (queue.nowMs < endMs ? "waits" : ""));
    machines.add(`${name}-new`, zone);
  }
}

/** From now on, a group may survive fewer node failures than it does now only while ReplicasSpread says so. */
function watchFaultTolerance(sim: ClusterSimulation): void {
  const { queue, groundTruth, server } = sim;
  const before = new Map(groundTruth.refresh().groups.map((group) => [group.title, failuresSurvived(sim, group)]));
  const fineMs = new Map<string, number>();
  const check = (): void => {
    queue.plan(1_000, check);
    const status = server.find(RESOURCES.rheaClusters, CLUSTER)?.status as RheaClusterStatus | undefined;
    const said = status?.conditions?.find(({ type }) => type === "ReplicasSpread")?.message ?? "";
    for (const group of groundTruth.groups) {
      const { title } = group;
      const [was = 0, is] = [before.get(title), failuresSurvived(sim, group)];
      if (is >= was || said.includes(title === "PD" ? "of PD" : "region")) fineMs.set(title, queue.nowMs);
      else if (queue.nowMs - (fineMs.get(title) ?? 0) > GRACE_MS)
        sim.violation(`${title} survives ${is} node failures instead of ${was}, and ReplicasSpread does not say so`);
    }
  };
  check();
}

/** How many nodes can be lost, the fullest first, before a majority of the voters' volumes is gone. */
function failuresSurvived(sim: ClusterSimulation, { voters: [voters = []] }: Group): number {
  const counts = sim.machines
    .names()
    .map((node) => membersOn(sim, node).filter((name) => voters.includes(name)).length);
  let left = voters.length;
  return counts.sort((a, b) => b - a).filter((count) => (left -= count) * 2 > voters.length).length;
}

/** Adds a node in the same zone, and returns its name. */
function addTwin(sim: ClusterSimulation, node: string): string {
  sim.machines.add(`${node}-new`, zoneOf(sim, node));
  return `${node}-new`;
}

function zoneOf({ server }: ClusterSimulation, name: string): string | undefined {
  return server.find(RESOURCES.nodes, { name })?.metadata?.labels?.[ZONE];
}

function membersOn({ volumes }: ClusterSimulation, node: string): string[] {
  return volumes.localVolumesOn(node).map(({ metadata }) => memberOf(metadata?.name));
}

function podsOn({ pods }: ClusterSimulation, node: string): string {
  return pods.flatMap(({ metadata, spec }) => (spec?.nodeName === node ? (metadata?.name ?? []) : [])).join();
}
