/** Builds pods from an earlier revision of the settings, and persists revisions and rollouts in annotations. */
import { createHash } from "node:crypto";
import { isMap } from "@rhea/resources";
import { resolveCluster, type DesiredCluster, type RheaClusterSpec } from "../api/index.js";
import { defined } from "../defined.js";
import type { KubeObject } from "../kube/index.js";
import type { Revision, RolloutState } from "../plan/index.js";
import type { ClusterIdentity } from "./identity.js";
import { parsePodSettings, type PodSettings } from "./pod-settings.js";
import type { PodInput } from "./pod.js";

/** Annotation of data claims: the revision that the member last served with. */
const SERVED_ANNOTATION = "rheakv.io/served-revision";
/** Annotation of the headless Services: the component's rollout. */
const ROLLOUT_ANNOTATION = "rheakv.io/rollout";

/** What a pod of this revision is built from. Fields that restart no pod come from `desired`. */
export function podInputOf(
  { settings, pullSecrets }: Revision,
  desired: DesiredCluster,
): Pick<PodInput, "desired" | "image" | "podSettings"> {
  const { pdPod, storePod, raft, changelog, procedures, plugins, audit, etcd } = resolveCluster(
    { spec: specOf(settings) },
    0,
  );
  const { image = "" } = settings;
  const { etcd: _etcd, ...rest } = desired;
  const keepsImage = desired.image === undefined || desired.image === image;
  return {
    image,
    podSettings: settings,
    desired: {
      ...rest,
      ...defined({ etcd }),
      raft,
      changelog,
      procedures,
      plugins,
      audit,
      pdPod: { ...pdPod, topologyKeys: desired.pdPod.topologyKeys },
      storePod: { ...storePod, topologyKeys: desired.storePod.topologyKeys },
      imagePullSecrets: [...new Set([...desired.imagePullSecrets, ...(keepsImage ? [] : pullSecrets)])],
    },
  };
}

/** The inverse of `podSettingsOf`. A test checks that both give the same pod. */
function specOf(settings: PodSettings): RheaClusterSpec {
  const text = (key: string) => settings[key] || undefined;
  const number = (key: string, unit = 1) => (text(key) === undefined ? undefined : Number(text(key)) / unit);
  const json = (key: string): unknown => (text(key) === undefined ? undefined : JSON.parse(settings[key] ?? ""));
  const files = (key: string) => defined({ paths: text(key)?.split(","), configMap: text(`${key}.configMap`) });
  const routes = (key: string) => (text(key)?.split(",") ?? []).map((route) => route.split("="));
  const pod = defined({
    resources: json("resources"),
    nodeSelector: json("nodeSelector"),
    tolerations: json("tolerations"),
    podTemplate: json("podTemplate"),
  }) as Omit<RheaClusterSpec["stores"], "replicas">;
  return {
    pd: pod,
    stores: { ...pod, replicas: 0 },
    config: {
      raft: defined({
        tickMs: number("raft.tickMs"),
        electionTicks: number("raft.electionTicks"),
        heartbeatTicks: number("raft.heartbeatTicks"),
      }),
      changelog: defined({ keepSeconds: number("changelog.keepMs", 1_000), maxBytes: number("changelog.maxBytes") }),
    },
    procedures: files("procedures"),
    plugins: files("plugins"),
    audit: { enabled: text("audit.enabled") === "true", reads: text("audit.reads") === "true" },
    etcd: {
      enabled: text("etcd.enabled") === "true",
      keyspacePorts: routes("etcd.keyspacePorts").map(([keyspace = "", port]) => ({ keyspace, port: Number(port) })),
      serverNames: routes("etcd.serverNames").map(([keyspace = "", host = ""]) => ({ keyspace, host })),
      ...defined({ keyspaceDomain: text("etcd.keyspaceDomain") }),
    },
  };
}

/** Drops unset keys, which differ between operators. Undefined if no pod can be built from the settings. */
export function revisionOf(recorded: PodSettings, pullSecrets: readonly string[]): Revision | undefined {
  const settings = Object.fromEntries(Object.entries(recorded).filter(([, value]) => value !== ""));
  try {
    resolveCluster({ spec: specOf(settings) }, 0);
  } catch {
    return undefined; // a damaged annotation
  }
  return settings["image"] === undefined ? undefined : { settings, pullSecrets };
}

export function servedAnnotation({ uid }: ClusterIdentity, revision: Revision): Record<string, string> {
  const { settings, pullSecrets, featureLevel } = revision;
  const sorted = Object.fromEntries(Object.entries(settings).sort(([a], [b]) => (a < b ? -1 : 1)));
  return { [SERVED_ANNOTATION]: JSON.stringify({ uid, featureLevel, pullSecrets, settings: sorted }) };
}

/** Reads a claim's annotation. A cluster that adopts retained volumes starts with its own spec. */
export function servedRevisionOf(claim: KubeObject | undefined, cluster: ClusterIdentity): Revision | undefined {
  const { uid, featureLevel, pullSecrets, settings } = readAnnotation(claim, SERVED_ANNOTATION);
  const recorded = parsePodSettings(JSON.stringify(settings));
  if (uid !== cluster.uid || recorded === undefined || !Array.isArray(pullSecrets)) return undefined;
  const revision = revisionOf(recorded, pullSecrets.map(String));
  return revision && { ...revision, ...(typeof featureLevel === "number" ? { featureLevel } : {}) };
}

/** It is always present, because an object is applied only if it lacks something. */
export function rolloutAnnotation(state: RolloutState, wanted: PodSettings): Record<string, string> {
  const isIdle = state.failure === undefined && Object.keys(state.updating).length === 0;
  return { [ROLLOUT_ANNOTATION]: JSON.stringify(isIdle ? {} : { revision: hashOf(wanted), ...state }) };
}

/** Reads a Service's annotation. The state is empty if it is damaged, or that of other settings. */
export function rolloutStateOf(service: KubeObject | undefined, wanted: PodSettings): RolloutState {
  const { revision, updating, failure } = readAnnotation(service, ROLLOUT_ANNOTATION);
  if (revision !== hashOf(wanted) || !isMap(updating)) return { updating: {} };
  const times = Object.entries(updating).map(([name, ms]) => [name, typeof ms === "number" ? ms : null] as const);
  const { generation, message } = isMap(failure) ? failure : {};
  const hasFailed = typeof generation === "number" && typeof message === "string";
  return { updating: Object.fromEntries(times), ...(hasFailed ? { failure: { generation, message } } : {}) };
}

/** Unset keys are left out, so that an operator which knows more of them does not repeat a failed rollout. */
function hashOf(settings: PodSettings): string {
  const entries = Object.entries(settings).filter(([, value]) => value !== "");
  return createHash("sha256").update(JSON.stringify(entries.sort())).digest("hex").slice(0, 16);
}

function readAnnotation(object: KubeObject | undefined, key: string): Readonly<Record<string, unknown>> {
  try {
    const value: unknown = JSON.parse(object?.metadata?.annotations?.[key] ?? "{}");
    return isMap(value) ? value : {};
  } catch {
    return {};
  }
}
