/**
 * Faults of processes, nodes, volumes and the network. A fault may cost a raft group its quorum for a while, but never
 * the data of a majority: it must ask `sim.mayDestroy` before it destroys a volume. Temporary faults register their end
 * with `sim.healAfter`, so that healing the simulation ends them early. The exceptions are `pause`, which runs out by
 * itself, and `clockStep`, which is not undone. Exit code 8 is DISK_FAILED.
 */
import { RESOURCES } from "@rhea/operator/kube";
import { refuseEviction } from "../kubernetes/api-server/eviction.js";
import { keyOf, KUBECTL, memberOf } from "./names.js";
import type { ClusterSimulation } from "./simulation.js";

/** Does something and says to what; undefined where it is not possible now. */
export type Fault = (sim: ClusterSimulation) => string | undefined;

/** Builds a fault that picks a random subject. The action returns false if it cannot be applied to that subject. */
function to(
  subjects: (sim: ClusterSimulation) => readonly string[],
  fault: (sim: ClusterSimulation, name: string) => unknown,
): Fault {
  return (sim) => {
    const name = sim.pickAny(subjects(sim));
    return name === undefined || fault(sim, name) === false ? undefined : name;
  };
}

const members = ({ groundTruth }: ClusterSimulation): string[] => groundTruth.refresh().names;
const pods = (sim: ClusterSimulation): string[] => sim.pods.map(({ metadata }) => metadata?.name ?? "");
const nodes = ({ machines }: ClusterSimulation): string[] =>
  machines.names().filter((node) => machines.isReachable(node));
const timeOf = ({ kubelets }: ClusterSimulation, name: string) => kubelets.running(name)?.process?.time;
const diskOf = ({ volumes }: ClusterSimulation, name: string) => volumes.of(keyOf(`data-${name}`))?.disk;

/** By name; a report counts them. */
export const FAULTS: Readonly<Record<string, Fault>> = {
  kill: to(members, ({ kubelets, random }, name) => kubelets.crash(name, random.pick([1, 137]))),
  podFails: to(members, ({ kubelets }, name) => kubelets.fail(name)),
  pause: to(members, (sim, name) => timeOf(sim, name)?.pause(sim.random.between(200, 15_000))),
  clockStep: to(members, (sim, name) => timeOf(sim, name)?.jumpWall(sim.random.between(-600_000, 600_000))),
  nodeDark: to(nodes, (sim, node) => loseNode(sim, node, true)),
  nodeCutOff: to(nodes, (sim, node) => loseNode(sim, node, false)),
  powerFailure: (sim) => {
    for (const node of sim.machines.names()) sim.kubelets.powerOff(node);
    return "all nodes";
  },
  nodeRemoved: to(({ machines }) => machines.names(), removeNode),
  nodeDrained: to(nodes, drainNode),
  noRoom: (sim) => {
    sim.hasCapacity = false;
    sim.healAfter(10_000, 60_000, () => (sim.hasCapacity = true));
    return "on any node";
  },
  volumeLost: (sim) => {
    // Now and then several at once, as far as every group survives it.
    const tries = Array.from({ length: sim.random.chance(0.4) ? 6 : 1 }, () => sim.pickAny(members(sim)) ?? "");
    const lost = tries.filter((name) => sim.mayDestroy([name]) && sim.volumes.lose(keyOf(`data-${name}`)));
    for (const name of lost) sim.kubelets.crash(name, 8);
    return lost.length === 0 ? undefined : lost.join(", ");
  },
  volumeWiped: to(members, (sim, name) => {
    if (!sim.mayDestroy([name])) return false;
    sim.kubelets.crash(name, 8);
    sim.volumes.wipe(keyOf(`data-${name}`));
    return true;
  }),
  claimDeleted: to(members, (sim, name) => {
    if (!sim.mayDestroy([name])) return false;
    sim.server.delete(RESOURCES.persistentVolumeClaims, keyOf(`data-${name}`), KUBECTL);
    if (sim.random.chance(0.6)) sim.server.delete(RESOURCES.pods, keyOf(name), KUBECTL);
    return true;
  }),
  podDeleted: to(pods, ({ server, random }, name) =>
    server.delete(RESOURCES.pods, keyOf(name), { ...KUBECTL, gracePeriodSeconds: random.chance(0.3) ? 0 : undefined }),
  ),
  sidecarCrashes: to(pods, (sim, name) => {
    sim.kubelets.setSidecarsCrashing(name, true);
    sim.healAfter(10_000, 120_000, () => sim.kubelets.setSidecarsCrashing(name, false));
    return true;
  }),
  slowDisk: to(members, (sim, name) => {
    const disk = diskOf(sim, name);
    if (disk === undefined) return false;
    disk.slowByMs = sim.random.between(5, 60);
    sim.healAfter(2_000, 20_000, () => (disk.slowByMs = 0));
    return true;
  }),
  diskError: to(members, (sim, name) => {
    const disk = diskOf(sim, name);
    const kind = sim.random.pick(["write", "datasync"] as const);
    disk?.failNext(kind, sim.random.pick(["EIO", "ENOSPC"] as const), 1);
    sim.healAfter(2_000, 10_000, () => disk?.failNext(kind, "EIO", 0));
  }),
  // Kubernetes sees nothing of these three: every kubelet still reaches the API server.
  partition: to(nodes, (sim, node) => sim.healAfter(1_000, 30_000, sim.network.isolate(node))),
  oneWay: to(nodes, (sim, node) => {
    const other = sim.pickAny(nodes(sim).filter((each) => each !== node));
    const heal = sim.network.partition((from, towards) => from === node && towards === other);
    sim.healAfter(1_000, 30_000, heal);
  }),
  loss: (sim) => {
    const { faults } = sim.net;
    Object.assign(faults, { lossRatio: sim.random.fraction() * 0.2, duplicateRatio: 0.05, reorderRatio: 0.05 });
    sim.healAfter(2_000, 15_000, () => Object.assign(faults, { lossRatio: 0, duplicateRatio: 0, reorderRatio: 0 }));
    return "of raft's messages";
  },
};

function loseNode(sim: ClusterSimulation, node: string, isPoweredOff: boolean): boolean {
  const { machines, kubelets, random } = sim;
  if (machines.names().length - nodes(sim).length >= 2) return false;
  machines.lose(node);
  if (isPoweredOff) kubelets.powerOff(node);
  const [fromMs, toMs] = random.chance(0.4) ? [120_000, 600_000] : [5_000, 60_000];
  sim.healAfter(fromMs, toMs, () => {
    if (!machines.restore(node)) return;
    sim.trace(`-- ${node} is back`);
    kubelets.nodeReturns(node);
  });
  return true;
}

function removeNode(sim: ClusterSimulation, node: string): boolean {
  const members = sim.volumes.localVolumesOn(node).map(({ metadata }) => memberOf(metadata?.name));
  if (sim.machines.names().length <= 3 || !sim.mayDestroy(members)) return false;
  destroyNode(sim, node);
  return true;
}

/** Removes a node with its local volumes. */
export function destroyNode({ machines, kubelets, volumes }: ClusterSimulation, node: string): void {
  kubelets.nodeRemoved(node);
  for (const { metadata } of volumes.localVolumesOn(node)) volumes.wipe(keyOf(metadata?.name));
  machines.remove(node);
}

/** `kubectl drain`: evicts what the budgets allow, tries again, gives up after a while. */
function drainNode(sim: ClusterSimulation, node: string): void {
  const { machines } = sim;
  let isOver = false;
  machines.setCordoned(node, true);
  sim.healAfter(30_000, 240_000, () => {
    isOver = true;
    machines.setCordoned(node, false);
  });
  evictPods(sim, node, () => isOver);
}

/** Evicts a node's pods as the budgets allow, and retries until `isOver`. */
export function evictPods(sim: ClusterSimulation, node: string, isOver: () => boolean): void {
  const { server, queue } = sim;
  const step = (): void => {
    if (isOver()) return;
    for (const { metadata, spec } of sim.pods) {
      if (spec?.nodeName !== node || metadata?.deletionTimestamp !== undefined) continue;
      const key = keyOf(metadata?.name);
      if (refuseEviction(server, key) !== undefined) sim.count("evictionRefused");
      else {
        sim.trace(`-- ${key.name} is evicted`);
        server.delete(RESOURCES.pods, key, KUBECTL);
      }
    }
    queue.plan(5_000, step);
  };
  step();
}
