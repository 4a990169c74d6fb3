/**
 * A running container: a program with the arguments of its pod, a time of its own, the pod's address and the disks of
 * its volumes. The first process on a volume holds its lock (`volume.user`) until it ends. A second one is started with
 * `isLocked`, and its end must not affect the first one's disk.
 */
import { RheaError, type Clock, type Disk, type Net, type Scheduler } from "@rhea/common";
import type { Pod } from "@rhea/operator/kube";
import { createProcessTime, pickLoad, type EventQueue, type ProcessTime, type SimRandom } from "@rhea/testkit";
import { addressOf, type PodNetwork } from "./pod-network.js";
import { mainContainer } from "./sidecars.js";
import type { Volume } from "./volumes.js";

/** In place of an exit code: the kernel has killed the process for lack of memory. */
export const OOM_KILLED = -1;

/** What a program is started with. */
export interface Launch {
  readonly pod: Pod;
  readonly image: string;
  readonly command: string;
  readonly argv: readonly string[];
  readonly variables: Readonly<Record<string, string>>;
  readonly machine: { readonly clock: Clock; readonly scheduler: Scheduler; readonly disk: Disk; readonly net: Net };
  /** Another process still has one of its volumes open. */
  readonly isLocked: boolean;
  /** Ends the process; never called before the start has returned. */
  readonly exit: (code: number) => void;
}

/** A program as its kubelet sees it. */
export interface Program {
  /** The readiness probe. */
  isReady(): boolean;
  /** SIGTERM. */
  terminate(): void;
  /** Called when the process has ended, for whatever reason. */
  onEnd(): void;
}

export interface ContainerOptions {
  readonly queue: EventQueue;
  readonly random: SimRandom;
  readonly network: PodNetwork;
  readonly launch: (launch: Launch) => Program;
}

export interface Container {
  readonly program: Program;
  readonly time: ProcessTime;
  /** After `powerLoss` what was not synced may be gone. */
  end(how: "kill" | "powerLoss"): void;
}

/** Starts the main container of a pod. `volumes`: by their names in the pod. */
export function startContainer(
  { queue, random, network, launch }: ContainerOptions,
  pod: Pod,
  volumes: ReadonlyMap<string, Volume>,
  exit: (code: number) => void,
): Container {
  const { nodeName = "" } = pod.spec ?? {};
  const spec = mainContainer(pod);
  const time = createProcessTime(queue, random, {
    rate: 0.99 + random.fraction() * 0.02,
    wallOffsetMs: random.between(-5_000, 5_000),
    load: pickLoad(random),
  });
  const link = network.attach(addressOf(pod), nodeName, time);
  const isLocked = [...volumes.values()].some(({ user }) => user !== undefined);
  if (!isLocked) for (const volume of volumes.values()) volume.user = time;
  const mounts = (spec?.volumeMounts ?? []).flatMap(({ name, mountPath }) => {
    const disk = volumes.get(name)?.disk.view(time);
    return disk === undefined ? [] : [{ root: `${mountPath}/`, disk }];
  });
  const variables: Record<string, string> = {};
  for (const { name, value = "", valueFrom } of spec?.env ?? [])
    variables[name] = valueFrom?.fieldRef === undefined ? value : fieldOf(pod, valueFrom.fieldRef.fieldPath);
  const program = launch({
    pod,
    image: spec?.image ?? "",
    command: spec?.command?.[0] ?? "",
    argv: (spec?.args ?? []).map((arg) => arg.replace(/\$\((\w+)\)/g, (all, name: string) => variables[name] ?? all)),
    variables,
    machine: { clock: time.clock, scheduler: time.scheduler, disk: mount(mounts), net: link.net },
    isLocked,
    exit,
  });
  return {
    program,
    time,
    end(how) {
      time.kill();
      link.kill();
      for (const volume of volumes.values()) {
        if (volume.user !== time) continue;
        volume.user = undefined;
        if (how === "kill") volume.disk.detach();
        else volume.disk.crash();
      }
      program.onEnd();
    },
  };
}

/** The downward API: the node's name or an annotation, as it is when the container starts. */
function fieldOf({ metadata, spec }: Pod, path: string): string {
  const annotation = /^metadata\.annotations\['(.+)'\]$/.exec(path)?.[1];
  return (annotation === undefined ? spec?.nodeName : metadata?.annotations?.[annotation]) ?? "";
}

/** One file system of several disks. Everything outside them is read-only. */
function mount(mounts: readonly { readonly root: string; readonly disk: Disk }[]): Disk {
  const at = (path: string): Disk => {
    const found = mounts.find(({ root }) => `${path}/`.startsWith(root));
    if (found === undefined) throw new RheaError("DISK_FAILED", `EROFS: ${path} is on no volume`);
    return found.disk;
  };
  return {
    open: (path, options) => at(path).open(path, options),
    stat: (path) => at(path).stat(path),
    list: (path) => at(path).list(path),
    mkdir: (path) => at(path).mkdir(path),
    rename: (from, to) => at(from).rename(from, to),
    remove: (path) => at(path).remove(path),
    removeTree: (path) => at(path).removeTree(path),
    syncDir: (path) => at(path).syncDir(path),
    space: (path) => at(path).space(path),
  };
}
