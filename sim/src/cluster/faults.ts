/** What goes wrong with processes, nodes, volumes and the network. Nothing here destroys the data of a majority; anything else may happen. */
import { RESOURCES } from "@rhea/operator/kube";
import { refuseEviction } from "../kubernetes/api-server/eviction.js";
import { keyOf, KUBECTL, memberOf } from "./names.js";
import type { World } from "./world.js";

/** Does something and says to what; undefined where it is not possible now. */
export type Fault = (world: World) => string | undefined;

/** Draws a subject for a fault, which answers false if it cannot be done to that one. */
function to(subjects: (world: World) => readonly string[], fault: (world: World, name: string) => unknown): Fault {
  return (world) => {
    const name = world.any(subjects(world));
    return name === undefined || fault(world, name) === false ? undefined : name;
  };
}

const members = ({ groundTruth }: World): string[] => groundTruth.look().names;
const pods = (world: World): string[] => world.pods.map(({ metadata }) => metadata?.name ?? "");
const nodes = ({ machines }: World): string[] => machines.names().filter((node) => machines.isReachable(node));
const timeOf = ({ kubelets }: World, name: string) => kubelets.running(name)?.process?.time;
const diskOf = ({ volumes }: World, name: string) => volumes.of(keyOf(`data-${name}`))?.disk;

/** By name; a report counts them. */
export const FAULTS: Readonly<Record<string, Fault>> = {
  kill: to(members, ({ kubelets, random }, name) => kubelets.crash(name, random.pick([1, 137]))),
  podFails: to(members, ({ kubelets }, name) => kubelets.fail(name)),
  pause: to(members, (world, name) => timeOf(world, name)?.pause(world.random.between(200, 15_000))),
  clockStep: to(members, (world, name) => timeOf(world, name)?.jumpWall(world.random.between(-600_000, 600_000))),
  nodeDark: to(nodes, (world, node) => loseNode(world, node, true)),
  nodeCutOff: to(nodes, (world, node) => loseNode(world, node, false)),
  powerFailure: (world) => {
    for (const node of world.machines.names()) world.kubelets.powerOff(node);
    return "all nodes";
  },
  nodeRemoved: to(({ machines }) => machines.names(), removeNode),
  nodeDrained: to(nodes, drainNode),
  noRoom: (world) => {
    world.hasRoom = false;
    world.lasts(10_000, 60_000, () => (world.hasRoom = true));
    return "on any node";
  },
  volumeLost: (world) => {
    // Now and then several at once, as far as every group survives it.
    const tries = Array.from({ length: world.random.chance(0.4) ? 6 : 1 }, () => world.any(members(world)) ?? "");
    const lost = tries.filter((name) => world.mayDestroy([name]) && world.volumes.lose(keyOf(`data-${name}`)));
    for (const name of lost) world.kubelets.crash(name, 8);
    return lost.length === 0 ? undefined : lost.join(", ");
  },
  volumeWiped: to(members, (world, name) => {
    if (!world.mayDestroy([name])) return false;
    world.kubelets.crash(name, 8);
    world.volumes.wipe(keyOf(`data-${name}`));
    return true;
  }),
  claimDeleted: to(members, (world, name) => {
    if (!world.mayDestroy([name])) return false;
    world.server.delete(RESOURCES.persistentVolumeClaims, keyOf(`data-${name}`), KUBECTL);
    if (world.random.chance(0.6)) world.server.delete(RESOURCES.pods, keyOf(name), KUBECTL);
    return true;
  }),
  podDeleted: to(pods, ({ server, random }, name) =>
    server.delete(RESOURCES.pods, keyOf(name), { ...KUBECTL, gracePeriodSeconds: random.chance(0.3) ? 0 : undefined }),
  ),
  sidecarCrashes: to(pods, (world, name) => {
    world.kubelets.setSidecarsCrashing(name, true);
    world.lasts(10_000, 120_000, () => world.kubelets.setSidecarsCrashing(name, false));
    return true;
  }),
  slowDisk: to(members, (world, name) => {
    const disk = diskOf(world, name);
    if (disk === undefined) return false;
    disk.slowByMs = world.random.between(5, 60);
    world.lasts(2_000, 20_000, () => (disk.slowByMs = 0));
    return true;
  }),
  diskError: to(members, (world, name) => {
    const disk = diskOf(world, name);
    const kind = world.random.pick(["write", "datasync"] as const);
    disk?.failNext(kind, world.random.pick(["EIO", "ENOSPC"] as const), 1);
    world.lasts(2_000, 10_000, () => disk?.failNext(kind, "EIO", 0));
  }),
  // Kubernetes sees nothing of these three: every kubelet still reaches the API server.
  partition: to(nodes, (world, node) => world.lasts(1_000, 30_000, world.network.isolate(node))),
  oneWay: to(nodes, (world, node) => {
    const other = world.any(nodes(world).filter((each) => each !== node));
    const mend = world.network.cut((from, towards) => from === node && towards === other);
    world.lasts(1_000, 30_000, mend);
  }),
  loss: (world) => {
    const { faults } = world.net;
    Object.assign(faults, { lossRatio: world.random.fraction() * 0.2, duplicateRatio: 0.05, reorderRatio: 0.05 });
    world.lasts(2_000, 15_000, () => Object.assign(faults, { lossRatio: 0, duplicateRatio: 0, reorderRatio: 0 }));
    return "of raft's messages";
  },
};

function loseNode(world: World, node: string, isPoweredOff: boolean): boolean {
  const { machines, kubelets, random } = world;
  if (machines.names().length - nodes(world).length >= 2) return false;
  machines.lose(node);
  if (isPoweredOff) kubelets.powerOff(node);
  const [fromMs, toMs] = random.chance(0.4) ? [120_000, 600_000] : [5_000, 60_000];
  world.lasts(fromMs, toMs, () => {
    if (!machines.restore(node)) return;
    world.tell(`-- ${node} is back`);
    kubelets.nodeReturns(node);
  });
  return true;
}

function removeNode(world: World, node: string): boolean {
  const { machines, kubelets, volumes } = world;
  const claims = volumes.localVolumesOn(node).map(({ metadata }) => metadata?.name);
  if (machines.names().length <= 3 || !world.mayDestroy(claims.map(memberOf))) return false;
  kubelets.nodeRemoved(node);
  for (const claim of claims) volumes.wipe(keyOf(claim));
  machines.remove(node);
  return true;
}

/** `kubectl drain`: evicts what the budgets allow, tries again, gives up after a while. */
function drainNode(world: World, node: string): void {
  const { machines, server, queue } = world;
  let isOver = false;
  machines.setCordoned(node, true);
  world.lasts(30_000, 240_000, () => {
    isOver = true;
    machines.setCordoned(node, false);
  });
  const step = (): void => {
    if (isOver) return;
    for (const { metadata, spec } of world.pods) {
      if (spec?.nodeName !== node || metadata?.deletionTimestamp !== undefined) continue;
      const key = keyOf(metadata?.name);
      if (refuseEviction(server, key) !== undefined) world.count("evictionRefused");
      else {
        world.tell(`-- ${key.name} is evicted`);
        server.delete(RESOURCES.pods, key, KUBECTL);
      }
    }
    queue.plan(5_000, step);
  };
  step();
}
