/** Builds pods from an earlier revision of the settings, and persists revisions in annotations. */
import { isDeepStrictEqual } from "node:util";
import { isMap } from "@rhea/resources";
import { resolveCluster, type DesiredCluster, type RheaClusterSpec } from "../api/index.js";
import { defined } from "../defined.js";
import type { KubeObject } from "../kube/index.js";
import type { Revision } from "../plan/index.js";
import type { ClusterIdentity } from "./identity.js";
import { describeDifference, parsePodSettings, templateOf, type PodSettings } from "./pod-settings.js";
import type { PodInput } from "./pod.js";

/** Annotation of data claims: the revision that the member last served with. */
const SERVED_ANNOTATION = "rheakv.io/served-revision";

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
  return { [SERVED_ANNOTATION]: JSON.stringify({ uid, ...storedRevision(revision) }) };
}

/** Reads a claim's annotation. A cluster that adopts retained volumes starts with its own spec. */
export function servedRevisionOf(claim: KubeObject | undefined, cluster: ClusterIdentity): Revision | undefined {
  const stored = readAnnotation(claim, SERVED_ANNOTATION);
  return stored["uid"] === cluster.uid ? parseRevision(stored) : undefined;
}

/** What is persisted of a revision, in a stable order. */
export function storedRevision({ settings, pullSecrets, featureLevel }: Revision): object {
  const sorted = Object.fromEntries(Object.entries(settings).sort(([a], [b]) => (a < b ? -1 : 1)));
  return { featureLevel, pullSecrets, settings: sorted };
}

/** The inverse of `storedRevision`; undefined for anything else. */
export function parseRevision(stored: unknown): Revision | undefined {
  const { featureLevel, pullSecrets, settings } = isMap(stored) ? stored : {};
  const recorded = parsePodSettings(JSON.stringify(settings));
  if (recorded === undefined || !Array.isArray(pullSecrets)) return undefined;
  const revision = revisionOf(recorded, pullSecrets.map(String));
  return revision && { ...revision, ...(typeof featureLevel === "number" ? { featureLevel } : {}) };
}

/** Adds how the spec's settings differ from a stored revision. */
export function compareRevision(revision: Revision, wanted: PodSettings): Revision {
  const { settings } = revision;
  const outdated = describeDifference(settings, "", wanted);
  if (outdated === undefined) return revision;
  if (describeDifference({ ...settings, restartedAt: wanted["restartedAt"] ?? "" }, "", wanted) === undefined)
    return { ...revision, outdated, difference: "restart" };
  const [old, next] = [
    referencesOf(settings),
    referencesOf({ ...wanted, image: wanted["image"] ?? settings["image"] ?? "" }),
  ];
  const mayMend = Object.keys(old).filter((cause) => !isDeepStrictEqual(old[cause], next[cause]));
  const changed = { ...revision, outdated, mayMend };
  if (placementOf(settings) !== placementOf(wanted)) return { ...changed, difference: "placement" };
  const isResized = (settings["resources"] ?? "") !== (wanted["resources"] ?? "");
  return isResized ? { ...changed, difference: "resources" } : changed;
}

/** What a pod needs in order to start, by the cause with which it stays pending otherwise. */
function referencesOf(settings: PodSettings): Readonly<Record<string, unknown>> {
  const { image, podTemplate = "", userIds = "" } = settings;
  const spec: unknown = templateOf(settings).template.spec;
  const configMaps = [settings["procedures.configMap"] ?? "", settings["plugins.configMap"] ?? ""];
  return {
    image: [image, ...(podTemplate.match(/"image":"[^"]*"/g) ?? [])],
    config: [podTemplate, userIds],
    // A pod's status does not tell a missing ConfigMap from a volume that is slow to attach.
    starting: [...configMaps, settings["certificateSecret"] ?? "", isMap(spec) ? spec["volumes"] : undefined],
  };
}

function placementOf(settings: PodSettings): string {
  const spec: unknown = templateOf(settings).template.spec;
  const { affinity, nodeSelector, tolerations } = isMap(spec) ? spec : {};
  const { nodeSelector: selector = "", tolerations: tolerated = "" } = settings;
  return JSON.stringify([selector, tolerated, affinity, nodeSelector, tolerations]);
}

/** Empty if the annotation is absent or damaged. */
export function readAnnotation(object: KubeObject | undefined, key: string): Readonly<Record<string, unknown>> {
  try {
    const value: unknown = JSON.parse(object?.metadata?.annotations?.[key] ?? "{}");
    return isMap(value) ? value : {};
  } catch {
    return {};
  }
}
