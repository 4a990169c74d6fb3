/**
 * Runs the commands of a transcript against the real plan, on a model of one PD member, three stores and two gateways.
 * The model does what the plan says at once, and a new pod is ready one step later. The record goes through its
 * annotation between any two steps, so the operator restarts all the time.
 */
import { parseDuration } from "@rhea/common";
import { resolveCluster, type DesiredCluster, type RheaCluster } from "../../api/index.js";
import { defined } from "../../defined.js";
import { compareRevision, revisionIdOf, rolloutAnnotation, rolloutOf, type PodSettings } from "../../specs/index.js";
import { describeStep, type Action } from "../action.js";
import type {
  GatewayDeployment,
  GatewayPod,
  MemberRecord,
  Observed,
  ObservedGateways,
  ProcessState,
} from "../observed.js";
import { plan, type Plan } from "../plan.js";
import { gatewayTargetOf } from "../rollout/gateways.js";
import { COMPLETE, type Revision } from "../rollout/record.js";
import { NOW, observed, pdRecord, pdStore, record, view, wanted } from "./plan-fixture.js";

type Kind = "pd" | "store" | "gateway";

interface Pod {
  settings: PodSettings;
  isReady: boolean;
  exits: number;
  wasOutOfMemory: boolean;
  /** It has waited for its volumes for a long time. */
  isPending: boolean;
  /** Of 100. */
  failedRequests: number;
}

const FIRST: PodSettings = { image: "rhea:1" };
/** A pod with this limit never becomes ready. */
const HANGS = '"1Mi"';
const MAX_STEPS = 100;
const MEMBERS = ["demo-pd-0", "demo-store-0", "demo-store-1", "demo-store-2"];
const [GATEWAYS, CANARY] = [["demo-gateway-a", "demo-gateway-b"], "demo-gateway-canary-a"];

const podWith = (settings: PodSettings, isReady = false): Pod => ({
  settings,
  isReady,
  exits: 0,
  wasOutOfMemory: false,
  isPending: false,
  failedRequests: 0,
});
const kindOf = (name: string) => name.split("-")[1] as Kind;

export class RolloutScript {
  readonly #spec: Record<Kind, PodSettings> = { pd: FIRST, store: FIRST, gateway: FIRST };
  #desired: Partial<DesiredCluster> = gatewayWith();
  readonly #pods = new Map([...MEMBERS, ...GATEWAYS].map((name) => [name, podWith(FIRST, true)]));
  readonly #served = new Map(MEMBERS.map((name) => [name, FIRST]));
  readonly #leases = new Set<string>();
  /** Of the gateways' main Deployment. */
  #template = FIRST;
  #annotations = rolloutAnnotation(COMPLETE);
  #elapsedMs = 0;
  /** Since when the quota has had no room for a canary. */
  #quotaFullMs: number | undefined;
  #areDeploymentsReadable = true;
  /** Of the canary's Deployment. */
  #canary: PodSettings | undefined;
  #shown = "";
  #summary = "";

  /** Runs a command, and then the plan until nothing changes. Returns what happened, and how it ended. */
  run(command: string): string {
    this.#apply(command.split(" "));
    const lines: string[] = [];
    for (let step = 0, before = ""; step < MAX_STEPS; step++) {
      const seen = this.#observe();
      const planned = plan(seen, wanted({ image: "rhea:1", ...this.#desired }), NOW + this.#elapsedMs);
      lines.push(...this.#describe(planned), ...this.#execute(planned, seen).map((line) => `  ${line}`));
      const after = JSON.stringify([this.#annotations, [...this.#pods], [...this.#served], [...this.#leases]]);
      if (after === before) return [...new Set(lines), this.#summarize(planned)].join("\n");
      before = after;
    }
    throw new Error(`the rollout does not settle after "${command}":\n${lines.join("\n")}`);
  }

  #apply([verb, subject = "", value = ""]: readonly string[]): void {
    const pod = (): Pod => this.#pods.get(subject) ?? fail(`no pod ${subject}`);
    const edit = (kinds: string, change: PodSettings) => {
      for (const kind of kinds.split(",") as Kind[]) this.#spec[kind] = { ...this.#spec[kind], ...change };
    };
    const resources = value === "default" ? "" : JSON.stringify({ limits: { memory: value } });
    const shut = [{ start: "09:00", durationMs: 3_600_000, timeZone: "UTC" }];
    const autoscale = subject === "External" ? ({ mode: subject } as const) : { maxReplicas: Number(subject) };
    const commands: Readonly<Record<string, () => unknown>> = {
      "limit-memory": () => edit(subject, { resources }),
      "certificate-secret": () => edit("gateway", { certificateSecret: subject }),
      "cannot-mount": () => Object.assign(pod(), { isPending: true, isReady: false }),
      restart: () => edit("pd,store,gateway", { restartedAt: "now" }),
      "max-updated": () => (this.#desired = { ...this.#desired, maxUpdated: Number(subject) }),
      "autoscale-gateways": () => (this.#desired = { ...this.#desired, ...gatewayWith(autoscale) }),
      "window-at-nine": () => (this.#desired = { ...this.#desired, windows: shut }),
      mode: () => (this.#desired = { ...this.#desired, mode: subject as DesiredCluster["mode"] }),
      wait: () => (this.#elapsedMs += parseDuration(subject).value ?? fail(`no duration: ${subject}`)),
      crash: () => pod().exits++,
      "out-of-memory": () => Object.assign(pod(), { exits: pod().exits + 1, wasOutOfMemory: true }),
      "fail-requests": () => (pod().failedRequests = Number(value)),
      "delete-pod": () => this.#pods.delete(subject) || fail(`no pod ${subject}`),
      quota: () => (this.#quotaFullMs = subject === "full" ? NOW + this.#elapsedMs : undefined),
      deployments: () => (this.#areDeploymentsReadable = subject === "readable"),
      "lose-record": () => (this.#annotations = rolloutAnnotation(COMPLETE)),
    };
    (commands[verb ?? ""] ?? fail(`no command ${verb ?? ""}`))();
  }

  #revisionOf(kind: Kind, settings: PodSettings): Revision {
    const set = Object.entries(settings).filter(([, value]) => value !== "");
    return compareRevision(
      { settings: Object.fromEntries(set), pullSecrets: [] },
      { resources: "", ...this.#spec[kind] },
    );
  }

  #processOf(name: string): ProcessState {
    const pod = this.#pods.get(name);
    if (pod === undefined) return { kind: "stopped" };
    const { outdated } = this.#revisionOf(kindOf(name), pod.settings);
    if (pod.isPending) return { kind: "pending", sinceMs: NOW - 3_600_000, cause: "starting", why: "no Secret" };
    const exits = pod.exits === 0 ? undefined : { count: pod.exits, crash: "exited with code 1" };
    const oomKill = pod.wasOutOfMemory ? "out of memory" : undefined;
    const sinceMs = NOW + this.#elapsedMs - 5_000;
    return { kind: "running", sinceMs, isReady: pod.isReady, ...defined({ outdated, exits, oomKill }) };
  }

  #observe(): Observed {
    const memberOf = (name: string): Partial<MemberRecord> => {
      const [pod, served = FIRST] = [this.#pods.get(name), this.#served.get(name)];
      const podRevision = pod && this.#revisionOf(kindOf(name), pod.settings);
      return {
        process: this.#processOf(name),
        servedRevision: this.#revisionOf(kindOf(name), served),
        ...defined({ podRevision }),
      };
    };
    const stores = [0, 1, 2].map((at) => record(at, memberOf(`demo-store-${at}`)));
    const leased = { evictLeadersMsLeft: 50_000, leaderCount: 0 };
    const service = { metadata: { annotations: this.#annotations } };
    const spec = { ...this.#spec, gateway: { resources: "", ...this.#spec.gateway } };
    return observed({
      pds: [pdRecord(0, memberOf("demo-pd-0"))],
      stores,
      view: view({ stores: stores.map(({ name }, at) => pdStore(at, this.#leases.has(name) ? leased : {})) }),
      wallMs: observed().wallMs + this.#elapsedMs,
      specRevision: { id: revisionIdOf(spec), rejections: {} },
      rollout: rolloutOf({ pd: undefined, store: service }, spec),
      gateways: this.#areDeploymentsReadable ? this.#observeGateways() : "unknown",
    });
  }

  #observeGateways(): ObservedGateways {
    return {
      name: "demo-gateway",
      canaryName: "demo-gateway-canary",
      main: this.#deploymentOf(this.#template, GATEWAYS),
      ...defined({ canary: this.#canary && this.#deploymentOf(this.#canary, [CANARY]) }),
      pods: [...GATEWAYS, CANARY].flatMap((name) => this.#gatewayPodOf(name) ?? []),
      isRejected: false,
    };
  }

  #deploymentOf(template: PodSettings, names: readonly string[]): GatewayDeployment {
    const pods = names.flatMap((name) => this.#pods.get(name) ?? []);
    const lacksQuotaSinceMs = pods.length < names.length ? this.#quotaFullMs : undefined;
    const pending = pods.some(({ isPending }) => isPending) ? "its pod is pending" : undefined;
    return {
      ...defined({ lacksQuotaSinceMs, problem: lacksQuotaSinceMs === undefined ? pending : "exceeded quota" }),
      revision: this.#revisionOf("gateway", template),
      replicas: names.length,
      readyReplicas: pods.filter(({ isReady }) => isReady).length,
      isRolledOut: pods.every(({ settings }) => limitOf(settings) === limitOf(template)),
    };
  }

  #gatewayPodOf(name: string): GatewayPod | undefined {
    const pod = this.#pods.get(name);
    if (pod === undefined) return undefined;
    const load = { watches: 0, requests: 100, failedRequests: pod.failedRequests };
    const lastExit = pod.exits === 0 ? undefined : "it exited with code 1";
    const revision = this.#revisionOf("gateway", pod.settings);
    return { name, process: this.#processOf(name), revision, load, ...defined({ lastExit }) };
  }

  #summarize(planned: Plan): string {
    const [before, summary] = [this.#summary, summaryOf(planned)];
    this.#summary = summary;
    return summary === before ? `=> still ${planned.status.rollout.phase}` : summary;
  }

  /** The phase, when it has changed. */
  #describe({ status: { rollout } }: Plan): readonly string[] {
    const { phase, reason, currentMember } = rollout;
    const line = [phase, reason && `(${reason})`, currentMember].filter(Boolean).join(" ");
    const isNew = line !== this.#shown;
    this.#shown = line;
    return isNew ? [line] : [];
  }

  #execute({ mode, actions, rollout, served }: Plan, { gateways }: Observed): readonly string[] {
    if (mode !== "Reconcile") return actions.map((action) => `would ${describeStep(action)}: ${action.reason}`);
    for (const pod of this.#pods.values())
      pod.isReady = !pod.isPending && pod.settings["resources"]?.includes(HANGS) !== true;
    this.#annotations = rolloutAnnotation(rollout);
    for (const [name, { settings }] of served) this.#served.set(name, settings);
    const lines = actions.map((action) => this.#executeAction(action));
    const { main, hasCanary } = gatewayTargetOf(rollout, gateways);
    if (main !== "unchanged") this.#template = main === "spec" ? this.#spec.gateway : main.settings;
    this.#canary = hasCanary ? this.#spec.gateway : undefined;
    if (!hasCanary && this.#pods.delete(CANARY)) lines.push(`remove ${CANARY}`);
    for (const name of [...GATEWAYS, ...(hasCanary && this.#quotaFullMs === undefined ? [CANARY] : [])]) {
      const settings = name === CANARY ? this.#spec.gateway : this.#template;
      const present = this.#pods.get(name)?.settings;
      const isCurrent =
        present !== undefined &&
        limitOf(present) === limitOf(settings) &&
        ["restartedAt", "certificateSecret"].every((key) => present[key] === settings[key]);
      if (!isCurrent) lines.push(this.#start(name, settings));
    }
    return lines;
  }

  #executeAction(action: Action): string {
    if (action.kind === "startPd" || action.kind === "startStore")
      return this.#start(action.name, action.revision?.settings ?? this.#spec[kindOf(action.name)]);
    if (action.kind === "restartProcess") this.#pods.delete(action.name);
    if (action.kind === "evictLeaders") this.#leases.add(action.name);
    if (action.kind === "releaseLeaders") this.#leases.delete(action.name);
    return describeStep(action);
  }

  #start(name: string, settings: PodSettings): string {
    this.#pods.set(name, podWith(settings));
    return `start ${name} with ${limitOf(settings)}`;
  }
}

function gatewayWith(autoscale?: NonNullable<RheaCluster["spec"]["gateway"]>["autoscale"]): Partial<DesiredCluster> {
  const spec = { stores: { replicas: 3 }, gateway: defined({ autoscale }) };
  return defined({ gateway: resolveCluster({ metadata: { name: "demo" }, spec }, 1).gateway });
}

function limitOf({ resources = "" }: PodSettings): string {
  return /"memory":"(\w+)"/.exec(resources)?.[1] ?? "no limit";
}

/** The true one of Ready, Reconciling and Stalled, the updated stores and gateways, and the rollout's message. */
function summaryOf({ status: { conditions, rollout } }: Plan): string {
  const health = conditions.find(({ type, status }) => status === "True" && /^(Ready|Reconciling|Stalled)$/.test(type));
  const counts = `stores ${rollout.updatedStores ?? ""}, gateways ${rollout.updatedGateways ?? ""}`;
  return [`=> ${rollout.phase}, ${health?.type ?? "not Ready"}, ${counts}`, ...(rollout.message ?? "").split("\n")]
    .filter(Boolean)
    .join("\n   ");
}

function fail(message: string): never {
  throw new Error(message);
}
