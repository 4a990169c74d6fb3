/**
 * The kubelets: pods that are bound to a node become containers, containers become processes; what ends is started
 * again with a growing back-off; what is deleted is stopped. A node that is cut off or powered off does none of this
 * until it is back.
 *
 * Pods are tracked by uid, because a deleted pod can still run while a new one has its name. Timers are never
 * cancelled, so each checks that it still applies. A start or stop is dropped while the node is unreachable, and
 * `nodeReturns` resumes it.
 */
import { RESOURCES, type Pod } from "@rhea/operator/kube";
import type { ApiServer } from "../api-server/api-server.js";
import { timestampOf } from "../timestamp.js";
import { OOM_KILLED, startContainer, type Container, type ContainerOptions } from "./container.js";
import type { Machines } from "./machines.js";
import { addressOf } from "./pod-network.js";
import { containerStatuses, mainContainer } from "./sidecars.js";
import type { Volume, Volumes } from "./volumes.js";

const MANAGER = "kubelet";
const FIRST_BACKOFF_MS = 10_000;
const MAX_BACKOFF_MS = 300_000;
/** A container that ran this long starts with the first back-off again. */
const BACKOFF_RESET_MS = 600_000;
const RETRY_MS = 5_000;
const PROBE_MS = 2_000;

/** A pod on a node, whether the API server still knows it or not. */
export interface PodRuntime {
  readonly uid: string;
  readonly name: string;
  readonly namespace: string;
  readonly node: string;
  readonly claims: readonly string[];
  process: Container | undefined;
  startedAtMs: number;
  restarts: number;
  backoffMs: number;
  isReady: boolean;
  areSidecarsCrashing: boolean;
  isStopping: boolean;
  /** It is not started again. */
  hasFailed: boolean;
  lastExit: { readonly code: number; readonly atMs: number } | undefined;
}

/** The simulation's options and callbacks. */
export interface KubeletOptions extends ContainerOptions {
  readonly server: ApiServer;
  readonly machines: Machines;
  readonly volumes: Volumes;
  /** Images that cannot be pulled. */
  readonly badImages: ReadonlySet<string>;
  /** Called after a process has started, when `run.process` is set. */
  readonly onStart: (run: PodRuntime) => void;
}

export class Kubelets {
  /** By uid of the pod. */
  readonly runs = new Map<string, PodRuntime>();
  readonly #options: KubeletOptions;

  constructor(options: KubeletOptions) {
    this.#options = options;
    options.server.onChange(({ plural, type, object }) => {
      if (plural !== "pods") return;
      const pod = object as unknown as Pod;
      if (type === "DELETED") this.#onGone(pod);
      else this.#onPod(pod);
    });
  }

  /** Catches up with what a node has missed. Call it after `machines.restore`. */
  nodeReturns(node: string): void {
    for (const run of [...this.runs.values()].filter((each) => each.node === node)) {
      const pod = this.#podOf(run);
      if (pod === undefined) this.#end(run);
      else if (pod.metadata?.deletionTimestamp !== undefined) {
        run.isStopping = false; // the kubelet checks again
        this.#stop(run);
      } else {
        this.#report(run);
        if (run.process === undefined) this.#begin(run, this.#options.random.between(500, 3_000));
      }
    }
    for (const pod of this.#options.server.list(RESOURCES.pods)) if (pod.spec?.nodeName === node) this.#onPod(pod);
  }

  /**
   * A node loses power. Call `machines.lose` first to keep its processes down until `nodeReturns`; otherwise they
   * restart as after a crash.
   */
  powerOff(node: string): void {
    for (const run of this.runs.values()) if (run.node === node) this.#exited(run, 255, "powerLoss");
  }

  /** A node is gone permanently, and all that ran on it. */
  nodeRemoved(node: string): void {
    for (const run of [...this.runs.values()].filter((each) => each.node === node)) this.#end(run);
  }

  /** The pod of that name whose container runs. */
  running(name: string): PodRuntime | undefined {
    return [...this.runs.values()].find((run) => run.name === name && run.process !== undefined);
  }

  /** Ends the process of a pod as a crash does. Returns false if it does not run. */
  crash(name: string, code: number): boolean {
    const run = this.running(name);
    if (run !== undefined) this.#exited(run, code);
    return run !== undefined;
  }

  /** Starts or ends a crash loop of a pod's sidecars. Its program is unaffected. */
  setSidecarsCrashing(name: string, areCrashing: boolean): void {
    for (const run of this.runs.values()) {
      if (run.name !== name) continue;
      run.areSidecarsCrashing = areCrashing;
      if (run.process !== undefined) this.#report(run);
    }
  }

  /** Ends a pod permanently, as a kubelet does under memory pressure. Returns false if it does not run. */
  fail(name: string): boolean {
    const run = this.running(name);
    if (run === undefined || run.isStopping || !this.#options.machines.isReachable(run.node)) return false;
    run.hasFailed = true;
    this.#exited(run, 137);
    return true;
  }

  #podOf(run: PodRuntime): Pod | undefined {
    const pod = this.#options.server.find(RESOURCES.pods, run);
    return pod?.metadata?.uid === run.uid ? pod : undefined;
  }

  #onPod(pod: Pod): void {
    const { uid = "", name = "", namespace = "", deletionTimestamp } = pod.metadata ?? {};
    const node = pod.spec?.nodeName;
    if (node === undefined || !this.#options.machines.isReachable(node)) return;
    let run = this.runs.get(uid);
    if (run === undefined) {
      if (deletionTimestamp !== undefined) {
        this.#options.queue.plan(200, () => this.#finishIfSame(namespace, name, uid, node));
        return;
      }
      const claims = (pod.spec?.volumes ?? []).flatMap(
        ({ persistentVolumeClaim }) => persistentVolumeClaim?.claimName ?? [],
      );
      run = {
        uid,
        name,
        namespace,
        node,
        claims,
        process: undefined,
        startedAtMs: 0,
        restarts: 0,
        backoffMs: FIRST_BACKOFF_MS,
        isReady: false,
        areSidecarsCrashing: false,
        isStopping: false,
        hasFailed: false,
        lastExit: undefined,
      };
      this.runs.set(uid, run);
      this.#begin(run, this.#options.random.between(200, 2_500));
    } else if (deletionTimestamp !== undefined) this.#stop(run);
  }

  #finishIfSame(namespace: string, name: string, uid: string, node: string): void {
    if (!this.#options.machines.isReachable(node)) return;
    const pod = this.#options.server.find(RESOURCES.pods, { namespace, name });
    if (pod?.metadata?.uid === uid) this.#options.server.remove(RESOURCES.pods, { namespace, name }, MANAGER);
  }

  /** The object is gone: what runs without one is ended, as soon as its kubelet learns of it. */
  #onGone(pod: Pod): void {
    const run = this.runs.get(pod.metadata?.uid ?? "");
    if (run === undefined || !this.#options.machines.isReachable(run.node)) return;
    this.#options.queue.plan(this.#options.random.between(50, 1_000), () => {
      if (this.#options.machines.isReachable(run.node)) this.#end(run);
    });
  }

  #end(run: PodRuntime): void {
    this.#killProcess(run);
    this.runs.delete(run.uid);
  }

  /** SIGTERM, and SIGKILL when the grace period is over. */
  #stop(run: PodRuntime): void {
    if (run.isStopping) return;
    run.isStopping = true;
    const { queue, random, server, machines } = this.#options;
    const endMs = queue.nowMs + (this.#podOf(run)?.metadata?.deletionGracePeriodSeconds ?? 30) * 1000;
    const poll = (): void => {
      if (!machines.isReachable(run.node)) return;
      if (run.process !== undefined && queue.nowMs < endMs) queue.plan(random.between(200, 1_500), poll);
      else {
        this.#end(run);
        if (this.#podOf(run) !== undefined) server.remove(RESOURCES.pods, run, MANAGER);
      }
    };
    queue.plan(random.between(20, 500), () => {
      run.process?.program.terminate();
      poll();
    });
  }

  #killProcess(run: PodRuntime, how: "kill" | "powerLoss" = "kill"): void {
    const { process } = run;
    run.process = undefined;
    run.isReady = false;
    process?.end(how);
  }

  /** Tries to start the container after a while, and again until it runs. */
  #begin(run: PodRuntime, delayMs: number): void {
    this.#options.queue.plan(delayMs, () => {
      if (!this.runs.has(run.uid) || run.isStopping || run.hasFailed || run.process !== undefined) return;
      if (!this.#options.machines.isReachable(run.node)) return;
      const pod = this.#podOf(run);
      if (pod === undefined || pod.metadata?.deletionTimestamp !== undefined) return;
      const waitingReason = this.#waitingReason(run, pod);
      if (waitingReason === undefined) this.#start(run, pod);
      else {
        this.#report(run, waitingReason);
        this.#begin(run, RETRY_MS);
      }
    });
  }

  #waitingReason(run: PodRuntime, pod: Pod): { readonly reason: string; readonly message: string } | undefined {
    const { server, volumes, badImages } = this.#options;
    for (const claim of run.claims) {
      const why = volumes.mountError(run.namespace, claim, run, this.runs.values());
      if (why !== undefined) return { reason: "ContainerCreating", message: why };
    }
    for (const { secret } of pod.spec?.volumes ?? []) {
      const name = secret?.secretName;
      if (name === undefined || secret?.optional === true) continue;
      if (server.find(RESOURCES.secrets, { namespace: run.namespace, name }) === undefined) {
        return { reason: "ContainerCreating", message: `secret "${name}" not found` };
      }
    }
    const image = mainContainer(pod)?.image ?? "";
    if (badImages.has(image)) {
      return { reason: "ImagePullBackOff", message: `Back-off pulling image "${image}": not found` };
    }
    return undefined;
  }

  #start(run: PodRuntime, pod: Pod): void {
    const { queue, volumes, onStart } = this.#options;
    const mounted = new Map<string, Volume>();
    for (const { name, persistentVolumeClaim: claim } of pod.spec?.volumes ?? []) {
      const volume = claim && volumes.of({ namespace: run.namespace, name: claim.claimName });
      if (volume !== undefined) mounted.set(name, volume);
    }
    const process = startContainer(this.#options, pod, mounted, (code) => {
      if (run.process === process) this.#exited(run, code);
    });
    const probe = (): void => {
      if (run.process !== process) return;
      queue.plan(PROBE_MS, probe);
      if (run.isReady === process.program.isReady()) return;
      run.isReady = !run.isReady;
      this.#report(run);
    };
    queue.plan(PROBE_MS, probe);
    run.startedAtMs = queue.nowMs;
    run.process = process;
    onStart(run);
    this.#report(run);
  }

  #exited(run: PodRuntime, code: number, how?: "powerLoss"): void {
    if (run.process === undefined) return;
    this.#killProcess(run, how);
    const { queue } = this.#options;
    if (queue.nowMs - run.startedAtMs >= BACKOFF_RESET_MS) run.backoffMs = FIRST_BACKOFF_MS;
    run.lastExit = { code, atMs: queue.nowMs };
    run.restarts++;
    if (run.isStopping || !this.#options.machines.isReachable(run.node)) return;
    this.#report(run);
    this.#begin(run, run.restarts === 1 ? 1_000 : run.backoffMs);
    if (run.restarts > 1) run.backoffMs = Math.min(MAX_BACKOFF_MS, run.backoffMs * 2);
  }

  /** Writes the pod's status, as far as the node can. */
  #report(run: PodRuntime, waitingReason?: { readonly reason: string; readonly message: string }): void {
    const { server, queue, machines } = this.#options;
    if (!machines.isReachable(run.node) || this.#podOf(run) === undefined) return;
    const isRunning = run.process !== undefined;
    const waiting = waitingReason ?? { reason: "CrashLoopBackOff", message: "back-off restarting failed container" };
    server.amend(RESOURCES.pods, run, MANAGER, (pod) => {
      const now = timestampOf(queue.nowMs);
      const container = mainContainer(pod);
      const conditions = (pod.status?.conditions ?? []).filter(({ type }) => type === "PodScheduled");
      const condition = (type: string, value: boolean): object => {
        const status = value ? "True" : "False";
        const before = pod.status?.conditions?.find((each) => each.type === type);
        return { type, status, lastTransitionTime: before?.status === status ? before.lastTransitionTime : now };
      };
      return {
        status: {
          phase: run.hasFailed ? "Failed" : isRunning || run.restarts > 0 ? "Running" : "Pending",
          podIP: addressOf(pod),
          hostIP: "192.168.0.1",
          startTime: pod.status?.startTime ?? now,
          conditions: [
            ...conditions,
            condition("Initialized", true),
            condition("ContainersReady", run.isReady && !run.areSidecarsCrashing),
            condition("Ready", run.isReady && !run.areSidecarsCrashing),
          ],
          ...containerStatuses(
            pod,
            {
              name: container?.name ?? "",
              image: container?.image ?? "",
              imageID: container?.image ?? "",
              ready: run.isReady,
              started: isRunning,
              // A restart counts once the next run has begun.
              restartCount: isRunning ? run.restarts : Math.max(0, run.restarts - 1),
              state: isRunning ? { running: { startedAt: timestampOf(run.startedAtMs) } } : { waiting },
              lastState:
                run.lastExit === undefined
                  ? {}
                  : {
                      terminated: {
                        ...describeExit(run.lastExit.code),
                        startedAt: timestampOf(Math.min(run.startedAtMs, run.lastExit.atMs)),
                        finishedAt: timestampOf(run.lastExit.atMs),
                      },
                    },
            },
            run.areSidecarsCrashing,
          ),
        },
      };
    });
  }
}

function describeExit(code: number): { readonly exitCode: number; readonly reason: string } {
  if (code === OOM_KILLED) return { exitCode: 137, reason: "OOMKilled" };
  return { exitCode: code, reason: code === 0 ? "Completed" : code === 255 ? "Unknown" : "Error" };
}
