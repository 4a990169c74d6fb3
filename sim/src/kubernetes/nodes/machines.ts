/**
 * Simulates nodes and the node lifecycle controller. A lost node is cut off at once, but is tainted only after a grace
 * period. Its pods are then marked for deletion as their tolerations expire, and stay until the node returns or is
 * removed. Processes are not affected here, so the caller must also tell `Kubelets`.
 */
import { RESOURCES, keyOf, type Pod } from "@rhea/operator/kube";
import type { EventQueue } from "@rhea/testkit";
import type { ApiServer } from "../api-server/api-server.js";
import { timestampOf } from "../timestamp.js";
import type { PodNetwork } from "./pod-network.js";

const MANAGER = "node-controller";
/** node-monitor-grace-period. */
const GRACE_MS = 40_000;
const UNREACHABLE = "node.kubernetes.io/unreachable";
/** Pods of a node that is no more are collected after this. */
const POD_GC_MS = 30_000;

interface Machine {
  readonly name: string;
  state: "up" | "lost" | "removed";
  /** Incremented on each state change, so that one outage's timers do not affect the next. */
  epoch: number;
  lostAtMs: number;
  /** Ends its isolation. */
  reconnect?: () => void;
}

export class Machines {
  readonly #server: ApiServer;
  readonly #queue: EventQueue;
  readonly #network: PodNetwork;
  readonly #machines = new Map<string, Machine>();

  constructor(server: ApiServer, queue: EventQueue, network: PodNetwork) {
    this.#network = network;
    this.#server = server;
    this.#queue = queue;
  }

  /** Adds a ready node. */
  add(name: string, zone: string | undefined): void {
    this.#machines.set(name, { name, state: "up", epoch: 0, lostAtMs: 0 });
    const labels = {
      "kubernetes.io/hostname": name,
      ...(zone === undefined ? {} : { "topology.kubernetes.io/zone": zone }),
    };
    this.#server.create(RESOURCES.nodes, { metadata: { name, labels }, spec: {} }, { manager: "kubelet" });
    this.#mark(name, "True");
  }

  /** Names of nodes that have not been removed. */
  names(): string[] {
    return [...this.#machines.values()].filter(({ state }) => state !== "removed").map(({ name }) => name);
  }

  /** Whether the node is there and its kubelet talks to the API server. */
  isReachable(name: string): boolean {
    return this.#machines.get(name)?.state === "up";
  }

  /** For how long the node has not been reachable, ms; 0 if it is. */
  lostForMs(name: string): number {
    const machine = this.#machines.get(name);
    if (machine === undefined || machine.state === "removed") return Infinity;
    return machine.state === "up" ? 0 : this.#queue.nowMs - machine.lostAtMs;
  }

  /** Makes a node unreachable. */
  lose(name: string): void {
    const machine = this.#machines.get(name);
    if (machine?.state !== "up") return;
    machine.state = "lost";
    machine.lostAtMs = this.#queue.nowMs;
    machine.reconnect = this.#network.isolate(name);
    const epoch = ++machine.epoch;
    this.#queue.plan(GRACE_MS, () => {
      if (machine.epoch === epoch) this.#unreachable(machine, epoch);
    });
  }

  /** Brings a lost node back. Returns whether it was lost. */
  restore(name: string): boolean {
    const machine = this.#machines.get(name);
    if (machine?.state !== "lost") return false;
    machine.state = "up";
    machine.reconnect?.();
    machine.epoch++;
    this.#mark(name, "True");
    return true;
  }

  /** Takes a node away permanently. */
  remove(name: string): void {
    const machine = this.#machines.get(name);
    if (machine === undefined || machine.state === "removed") return;
    machine.state = "removed";
    this.#network.isolate(name);
    machine.epoch++;
    this.#server.remove(RESOURCES.nodes, { name }, "user");
    this.#queue.plan(POD_GC_MS, () => {
      for (const pod of this.#podsOf(name)) this.#server.remove(RESOURCES.pods, keyOf(pod), "pod-gc");
    });
  }

  /** Closes or opens a node for new pods. */
  setCordoned(name: string, isCordoned: boolean): void {
    this.#server.amend(RESOURCES.nodes, { name }, "user", () => ({
      spec: { unschedulable: isCordoned ? true : null },
    }));
  }

  #podsOf(node: string): Pod[] {
    return this.#server.list(RESOURCES.pods).filter(({ spec }) => spec?.nodeName === node);
  }

  #unreachable(machine: Machine, epoch: number): void {
    this.#mark(machine.name, "Unknown");
    for (const pod of this.#podsOf(machine.name)) {
      this.#server.amend(RESOURCES.pods, keyOf(pod), MANAGER, ({ status }) => ({
        status: {
          conditions: (status?.conditions ?? []).map((condition) =>
            condition.type === "Ready"
              ? { ...condition, status: "False", lastTransitionTime: timestampOf(this.#queue.nowMs) }
              : condition,
          ),
        },
      }));
      const toleration = pod.spec?.tolerations?.find(
        ({ key, effect }) =>
          (key === UNREACHABLE || key === undefined) && (effect === "NoExecute" || effect === undefined),
      );
      const seconds = toleration === undefined ? 0 : toleration.tolerationSeconds;
      if (seconds === undefined) continue; // tolerated for ever
      this.#queue.plan(seconds * 1000, () => {
        if (machine.epoch !== epoch) return;
        const now = this.#server.find(RESOURCES.pods, keyOf(pod));
        if (now?.metadata?.uid !== pod.metadata?.uid) return;
        this.#server.delete(RESOURCES.pods, keyOf(pod), { manager: MANAGER });
      });
    }
  }

  #mark(name: string, ready: "True" | "Unknown"): void {
    const taints =
      ready === "True" ? null : ["NoSchedule", "NoExecute"].map((effect) => ({ key: UNREACHABLE, effect }));
    const lastTransitionTime = timestampOf(this.#queue.nowMs);
    this.#server.amend(RESOURCES.nodes, { name }, MANAGER, () => ({
      spec: { taints },
      status: { conditions: [{ type: "Ready", status: ready, lastTransitionTime }] },
    }));
  }
}
