/**
 * Derives the configuration of stores and PD members from the spec. Pods get it as flags, local processes as YAML.
 *
 * A process refuses to start with a key that it does not know, and a pod may run the previous release. So a new key
 * is passed only when the spec needs it.
 */
import { Document } from "yaml";
import { flagName } from "@rhea/common";
import { CLUSTER_SETTINGS, type ClusterSettingName } from "@rhea/proto";
import type { AuditSpec, ChangelogSpec, ProceduresSpec, RaftSpec } from "@rhea/resources";
import { DEFAULT_CHANGELOG, type DesiredCluster } from "./resolve.js";

/** Values by their dotted keys in a program's configuration. What is undefined or an empty list is left out. */
export type ProcessSettings = Readonly<
  Record<string, string | number | boolean | readonly (string | number)[] | undefined>
>;

/**
 * The settings of PD that follow the spec. A member starts with them, and the plan changes them while it runs. The plan
 * compares them with PD's by `!==`, so each must be a primitive in the form that PD reports.
 */
export function clusterSettings(desired: DesiredCluster) {
  return {
    replicas: desired.regionReplicas,
    learners: desired.regionLearners,
    repair: "operator", // only the plan replaces dead peers
    regionMaxBytes: desired.regionMaxBytes,
    regionMaxKeys: desired.regionMaxKeys,
    loadSplitKeysPerSecond: desired.loadSplitKeysPerSecond,
    operationLimit: desired.operationLimit,
    mergeMaxBytes: desired.merge.maxBytes,
    mergeMaxKeys: desired.merge.maxKeys,
    mergeAfterMs: desired.merge.afterSeconds * 1_000,
    mergeLimit: desired.merge.limit,
    locationLabels: desired.locationLabels.join(),
    isolationLevel: desired.isolationLevel,
  } satisfies Partial<Record<ClusterSettingName, unknown>>;
}

export function pdSettings(desired: DesiredCluster): ProcessSettings {
  const keyed = Object.entries(clusterSettings(desired)).map(([name, value]) => {
    const row = CLUSTER_SETTINGS[name as ClusterSettingName];
    const omitsDefault = /^(learners|merge|locationLabels|isolationLevel)/.test(name);
    // The plan sets the load-split threshold at run time, before any region could reach it.
    if ((omitsDefault && value === row.default) || name === "loadSplitKeysPerSecond")
      return [row.key, undefined] as const;
    return [row.key, name === "locationLabels" ? desired.locationLabels : value] as const;
  });
  return {
    logLevel: desired.logLevel,
    ...Object.fromEntries(keyed),
    plugins: desired.plugins.paths,
    ...auditSettings(desired),
  };
}

export function storeSettings(desired: DesiredCluster): ProcessSettings {
  return { engine: desired.engine, logLevel: desired.logLevel, ...restartSettings(desired), ...auditSettings(desired) };
}

/** For every server. A change takes a restart. Unset while auditing is off, as running pods have recorded it. */
export function auditSettings({ audit }: { readonly audit?: AuditSpec }) {
  const enabled = audit?.enabled === true ? true : undefined;
  return { "audit.enabled": enabled, "audit.reads": audit?.reads === true ? enabled : undefined };
}

export function gatewaySettings(desired: DesiredCluster): ProcessSettings {
  return { logLevel: desired.logLevel, ...auditSettings(desired) };
}

interface RestartSpecs {
  readonly raft?: RaftSpec;
  readonly changelog?: ChangelogSpec;
  readonly procedures?: ProceduresSpec;
}

/**
 * The settings of a store whose change takes a restart. Running stores are compared with a recorded copy of this
 * result, so a key that gains a value for an unchanged spec restarts them all when the operator is upgraded.
 */
export function restartSettings({ raft = {}, changelog, procedures = {} }: RestartSpecs) {
  const { keepSeconds, maxBytes } = { ...DEFAULT_CHANGELOG, ...changelog };
  return {
    "raft.tickMs": raft.tickMs,
    "raft.electionTicks": raft.electionTicks,
    "raft.heartbeatTicks": raft.heartbeatTicks,
    "changelog.keepMs": keepSeconds === DEFAULT_CHANGELOG.keepSeconds ? undefined : 1_000 * keepSeconds,
    "changelog.maxBytes": maxBytes === DEFAULT_CHANGELOG.maxBytes ? undefined : maxBytes,
    procedures: procedures.paths,
  };
}

/** The settings as text by key; empty where there is no value. */
export function asTexts(settings: ProcessSettings): Readonly<Record<string, string>> {
  return Object.fromEntries(Object.entries(settings).map(([key, value]) => [key, String(value ?? "")]));
}

export function asFlags(settings: ProcessSettings): readonly string[] {
  return given(settings).map(([key, value]) => `${flagName(key)}=${String(value)}`);
}

export function asYaml(settings: ProcessSettings): string {
  const document = new Document({});
  for (const [key, value] of given(settings)) document.setIn(key.split("."), value);
  return document.toString();
}

function given(settings: ProcessSettings) {
  return Object.entries(settings).filter(([, value]) => String(value ?? "") !== "");
}
