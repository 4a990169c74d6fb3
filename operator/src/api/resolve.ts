/**
 * Applies the defaults to a RheaCluster, which gives the desired state for the planner and the object builders.
 *
 * Pure. The object must have passed the CRD's schema and rules, which are not checked again. Each default must equal
 * the one in its field's description in the CRD; a test compares them.
 */
import { parseDuration } from "@rhea/common";
import {
  quantityBytes,
  type AutoscaleSpec,
  type EtcdServiceSpec,
  type EtcdSpec,
  type GatewaySpec,
  type IssuerRef,
  type MergeSpec,
  type MetadataSpec,
  type PauseSpec,
  type PdSpec,
  type PluginsSpec,
  type PodTemplate,
  type ProceduresSpec,
  type ResourceLimits,
  type RheaCluster,
  type RolloutSpec,
  type RolloutWindow,
  type StorageSpec,
  type TlsSpec,
  type StoresSpec,
  type Toleration,
} from "@rhea/resources";
import { defined } from "../defined.js";
import { pdUserOf } from "./users.js";

/** The volume that each store, or each PD member, gets. */
export interface DesiredStorage {
  /** As the user wrote it, a Kubernetes quantity. */
  readonly size: string;
  /** The size up to which a store's data volume is expanded as it fills. Absent: it keeps its size. */
  readonly maxSize?: string;
  /** Absent: the platform's default. */
  readonly className?: string;
  /** The user's labels and annotations for the claims. */
  readonly metadata?: MetadataSpec;
}

/** Scheduling and resources of the stores' or PD's pods. */
export interface DesiredPod {
  readonly resources: {
    readonly requests: Readonly<Record<string, string>>;
    readonly limits: Readonly<Record<string, string>>;
  };
  /** Labels of hosts over which processes are spread, the most important first. */
  readonly topologyKeys: readonly string[];
  readonly nodeSelector: Readonly<Record<string, string>>;
  readonly tolerations: readonly Toleration[];
  /** As the user wrote it. The CRD does not validate its `spec`. */
  readonly template?: PodTemplate;
  /** The user's labels and annotations for the headless Service. */
  readonly serviceMetadata?: MetadataSpec;
}

/** Scaling by regions per store, disk usage, queueing delay and memory. */
export interface DesiredAutoscale {
  readonly minReplicas: number;
  readonly maxReplicas: number;
  readonly targetRegionsPerStore: number;
  /** Of a store's volume, without the disk reserve. 0: disk usage is ignored. */
  readonly targetDiskPercent: number;
  /** Absent: queueing is ignored. */
  readonly targetQueueDelayMs?: number;
  /** Absent: memory is ignored. */
  readonly targetMemoryPercent?: number;
  /** Queueing delay or memory must exceed its target for this long before a store is added. */
  readonly scaleOutDelayMs: number;
  /** Fewer stores must suffice for this long before one is removed. */
  readonly scaleInDelayMs: number;
  /** Time between two changes of the number of stores. */
  readonly cooldownMs: number;
  /** Stores added or removed by one change. */
  readonly maxStep: number;
  /** Plan: only reports its decisions. */
  readonly mode: "Auto" | "Plan";
}

/** How keyspaces are served. */
export interface DesiredEtcd extends Pick<EtcdSpec, "keyspacePorts" | "serverNames" | "keyspaceDomain"> {
  /** Extra DNS names and IP addresses for the stores' certificates, in addition to those of the Service. */
  readonly dnsNames: readonly string[];
  /** Absent: all namespaces. */
  readonly clientNamespaceLabels: Readonly<Record<string, string>> | undefined;
  readonly allowedNamespaces?: readonly string[];
  readonly service?: EtcdServiceSpec;
}

/** Scaling by the gateways' busy time and watches. */
export interface DesiredGatewayAutoscale {
  readonly minReplicas: number;
  readonly maxReplicas: number;
  /** Event loop utilization, 0..1. */
  readonly targetBusyRatio: number;
  readonly targetWatches: number;
  readonly scaleInDelayMs: number;
}

/** How the HTTP API is served on Kubernetes. */
export interface DesiredGateway extends Pick<GatewaySpec, "certificateSecret" | "issuers" | "proxyGroups"> {
  /** With `autoscale`, only the number to begin with. */
  readonly replicas: number;
  /** `External`: somebody else sets the Deployment's replicas. */
  readonly autoscale?: DesiredGatewayAutoscale | "External";
  readonly pod: DesiredPod;
  readonly service: NonNullable<GatewaySpec["service"]>;
  /** Extra DNS names and IP addresses for the gateway's certificate, in addition to those of the Service. */
  readonly dnsNames: readonly string[];
}

/** A RheaCluster with all defaults applied: the planner's desired state. It is never written back. */
export interface DesiredCluster {
  readonly name: string;
  /** metadata.generation, or a counter of accepted files on a platform without one. */
  readonly generation: number;
  /** Full reference of the image. Absent: processes keep what they run, new ones get the operator's own. */
  readonly image?: string;
  readonly imagePullPolicy: "Always" | "IfNotPresent" | "Never";
  readonly imagePullSecrets: readonly string[];
  readonly pdReplicas: 1 | 3 | 5;
  readonly pdStorage: DesiredStorage;
  readonly pdPod: DesiredPod;
  /** `stores.replicas`; with autoscale only the number to begin with. */
  readonly storeReplicas: number;
  readonly engine: "leveldb" | "memory";
  /** Bytes a store may fill, if the user said so. */
  readonly storageBytes: number | undefined;
  readonly storeStorage: DesiredStorage;
  /** A volume of its own for the log. */
  readonly logStorage?: DesiredStorage;
  readonly storePod: DesiredPod;
  /** Stores that may join at the same time. */
  readonly maxParallelScaleOut: number;
  readonly autoscale?: DesiredAutoscale;
  readonly regionReplicas: number;
  readonly regionLearners: number;
  readonly regionMaxBytes: number;
  readonly regionMaxKeys: number;
  readonly loadSplitKeysPerSecond: number;
  readonly merge: Required<MergeSpec>;
  /** Store labels that identify failure domains, widest first. */
  readonly locationLabels: readonly string[];
  /** The location label at which voters must be separated; empty for none. */
  readonly isolationLevel: string;
  readonly deadAfterMs: number;
  readonly maxReplacements: number;
  /** Time for a member to serve with new settings before they are undone. 0: never. */
  readonly progressDeadlineMs: number;
  /** How long the first member must serve with a change before the next one gets it. */
  readonly soakMs: number;
  /** How long a change can still be undone after the last member has got it. */
  readonly undoWindowMs: number;
  /** How many stores, and how many gateways, may have a change. With 0, no PD member gets it either. Absent: all. */
  readonly maxUpdated?: number;
  /** When members may be restarted for a change. Empty: always. */
  readonly windows: readonly DesiredWindow[];
  readonly logLevel: "error" | "warn" | "info" | "debug";
  readonly audit: { readonly enabled: boolean; readonly reads: boolean };
  readonly changelog: { readonly keepSeconds: number; readonly maxBytes: number };
  readonly raft: { readonly tickMs: number; readonly electionTicks: number; readonly heartbeatTicks: number };
  readonly operationLimit: number;
  readonly mode: "Reconcile" | "Plan" | "Paused";
  /** For mode Paused. `untilMs`: Unix time at which the pause expires; absent: never. */
  readonly pause?: { readonly untilMs?: number; readonly reason: string };
  readonly suspend: boolean;
  readonly deletionPolicy: "Retain" | "Delete";
  readonly tls: {
    readonly isEnabled: boolean;
    readonly issuerSecret?: string;
    readonly issuer?: {
      readonly ref: Required<IssuerRef>;
      readonly key: { readonly algorithm: "ECDSA" | "RSA"; readonly size: number };
    };
    readonly additionalCas?: string;
    readonly leafValidMs: number;
  };
  readonly users: readonly ReturnType<typeof pdUserOf>[];
  /** The certificates to revoke: the administrator's where `user` is absent. `beforeMs` may be in the future. */
  readonly revocations: readonly {
    readonly user?: string;
    readonly beforeMs: number;
    /** It follows from `secretNamespaces`, and waits until the remaining pods have the new certificate. */
    readonly isDeferred?: true;
  }[];
  readonly gateway?: DesiredGateway;
  /** Absent: no keyspace is served. */
  readonly etcd?: DesiredEtcd;
  readonly procedures: ProceduresSpec;
  readonly plugins: PluginsSpec;
  readonly networkPolicy: {
    readonly isEnabled: boolean;
    readonly clientNamespaceLabels?: Readonly<Record<string, string>>;
    readonly teamNamespaceLabels?: Readonly<Record<string, string>>;
    readonly metricsNamespaceLabels?: Readonly<Record<string, string>>;
    readonly apiServerCidrs?: readonly string[];
  };
}

const TOPOLOGY_KEYS = ["topology.kubernetes.io/zone", "kubernetes.io/hostname"] as const;
const DAY_MS = 86_400_000;
/** The store's own defaults. */
export const DEFAULT_CHANGELOG = { keepSeconds: 3_600, maxBytes: 256 * 2 ** 20 } as const;
const DEFAULT_MERGE = { maxBytes: 20 * 2 ** 20, maxKeys: 200_000, afterSeconds: 1_800, limit: 8 };
const PD_REQUESTS = { cpu: "100m", memory: "128Mi" };
const STORE_REQUESTS = { cpu: "100m", memory: "256Mi" };
const GATEWAY_REQUESTS = { cpu: "100m", memory: "128Mi" };
const STORAGE_SIZE = "10Gi";

/** Defaults that come from the operator's configuration. */
export interface ResolveOptions {
  /** Image of the operator, whose repository `spec.version` is a tag of. Absent on a platform without images. */
  readonly defaultImage?: string;
}

function tlsOf(tls: TlsSpec): DesiredCluster["tls"] {
  const { enabled = true, issuerSecret, issuerRef, keyAlgorithm = "ECDSA", additionalCAs, leafValidDays = 90 } = tls;
  const key = { algorithm: keyAlgorithm, size: tls.keySize ?? (keyAlgorithm === "RSA" ? 2_048 : 256) };
  const issuer = issuerRef && { ref: { kind: "Issuer", group: "cert-manager.io", ...issuerRef }, key };
  const optional = defined({ issuerSecret, issuer, additionalCas: additionalCAs });
  return { isEnabled: enabled, ...optional, leafValidMs: leafValidDays * DAY_MS };
}

/** A maintenance window. */
export interface DesiredWindow extends Pick<RolloutWindow, "days" | "start"> {
  readonly durationMs: number;
  readonly timeZone: string;
}

function rolloutOf(
  spec: RolloutSpec = {},
): Pick<DesiredCluster, "progressDeadlineMs" | "soakMs" | "undoWindowMs" | "maxUpdated" | "windows"> {
  return {
    progressDeadlineMs: (spec.progressDeadlineSeconds ?? 600) * 1000,
    soakMs: (spec.soakSeconds ?? 60) * 1000,
    undoWindowMs: (spec.undoWindowSeconds ?? 600) * 1000,
    ...defined({ maxUpdated: spec.maxUpdated }),
    windows: (spec.windows ?? []).map(({ duration, timeZone = "UTC", ...rest }) => ({
      ...rest,
      timeZone,
      durationMs: parseDuration(duration).value ?? 0,
    })),
  };
}

/** Fills in the defaults of the CRD's descriptions. */
export function resolveCluster(
  cluster: RheaCluster,
  generation: number,
  { defaultImage }: ResolveOptions = {},
): DesiredCluster {
  const { stores, pd = {}, regions = {}, failover = {}, config = {}, tls = {} } = cluster.spec;
  const { image = imageOf(cluster.spec.version, defaultImage), pause } = cluster.spec;
  const { autoscale } = stores;
  const { replicas: regionReplicas = 3, learners: regionLearners = 0 } = regions;
  return {
    name: cluster.metadata?.name ?? "",
    generation,
    ...(image === undefined ? {} : { image }),
    imagePullPolicy: cluster.spec.imagePullPolicy ?? "IfNotPresent",
    imagePullSecrets: (cluster.spec.imagePullSecrets ?? []).map(({ name }) => name),
    pdReplicas: pd.replicas ?? 3,
    pdStorage: storageOf(pd.storage, "1Gi"),
    pdPod: podOf(pd, PD_REQUESTS),
    storeReplicas: stores.replicas,
    engine: stores.engine ?? "leveldb",
    storageBytes: stores.storage?.size === undefined ? undefined : quantityBytes(stores.storage.size),
    storeStorage: storageOf(stores.storage, STORAGE_SIZE),
    ...(stores.logStorage === undefined ? {} : { logStorage: storageOf(stores.logStorage, STORAGE_SIZE) }),
    storePod: podOf(stores, STORE_REQUESTS),
    maxParallelScaleOut: stores.maxParallelScaleOut ?? 1,
    ...(autoscale === undefined ? {} : { autoscale: autoscaleOf(autoscale, regionReplicas + regionLearners) }),
    regionReplicas,
    regionLearners,
    regionMaxBytes: regions.maxBytes ?? 96 * 2 ** 20,
    regionMaxKeys: regions.maxKeys ?? 960_000,
    loadSplitKeysPerSecond: regions.loadSplitKeysPerSecond ?? 10_000,
    merge: { ...DEFAULT_MERGE, ...regions.merge },
    locationLabels: [...new Set(regions.locationLabels ?? ["zone", "rack", "host"])],
    isolationLevel: regions.isolationLevel ?? "",
    deadAfterMs: (failover.deadAfterSeconds ?? 300) * 1000,
    maxReplacements: failover.maxReplacements ?? 3,
    ...rolloutOf(cluster.spec.rollout),
    logLevel: config.logLevel ?? "info",
    audit: { enabled: cluster.spec.audit?.enabled ?? false, reads: cluster.spec.audit?.reads ?? false },
    changelog: { ...DEFAULT_CHANGELOG, ...config.changelog },
    raft: {
      tickMs: config.raft?.tickMs ?? 75,
      electionTicks: config.raft?.electionTicks ?? 8,
      heartbeatTicks: config.raft?.heartbeatTicks ?? 2,
    },
    operationLimit: config.schedule?.operationLimit ?? 8,
    mode: cluster.spec.mode ?? "Reconcile",
    ...(pause === undefined ? {} : { pause: pauseOf(pause) }),
    suspend: cluster.spec.suspend ?? false,
    deletionPolicy: cluster.spec.deletionPolicy ?? "Retain",
    tls: tlsOf(tls),
    users: (cluster.spec.users ?? []).map(pdUserOf),
    revocations: revocationsOf(cluster.spec),
    ...defined({ gateway: cluster.spec.gateway && gatewayOf(cluster.spec.gateway) }),
    ...(cluster.spec.etcd?.enabled === true ? { etcd: etcdOf(cluster.spec) } : {}),
    procedures: cluster.spec.procedures ?? {},
    plugins: cluster.spec.plugins ?? {},
    networkPolicy: networkPolicyOf(cluster.spec),
  };
}

function networkPolicyOf({ networkPolicy = {}, teams }: RheaCluster["spec"]): DesiredCluster["networkPolicy"] {
  const { enabled = true, clientNamespaceSelector: clients, metricsNamespaceSelector: metrics } = networkPolicy;
  return {
    isEnabled: enabled,
    ...(clients?.matchLabels === undefined ? {} : { clientNamespaceLabels: clients.matchLabels }),
    ...defined({
      teamNamespaceLabels: teams?.namespaceSelector.matchLabels,
      apiServerCidrs: networkPolicy.apiServerCIDRs,
    }),
    ...(metrics === undefined ? {} : { metricsNamespaceLabels: metrics.matchLabels ?? {} }),
  };
}

/** Rounds up to a second, the resolution of a certificate's validity. An unreadable time never arrives. */
export function revocationTimeMs(time: string): number {
  const ms = Date.parse(time);
  return Number.isNaN(ms) ? Infinity : Math.ceil(ms / 1_000) * 1_000;
}

function revocationsOf({ tls, users = [] }: RheaCluster["spec"]): DesiredCluster["revocations"] {
  return [{ name: undefined, revokeCertificatesBefore: tls?.revokeAdminCertificatesBefore }, ...users].flatMap(
    ({ name: user, revokeCertificatesBefore: time }) =>
      time === undefined ? [] : { ...defined({ user }), beforeMs: revocationTimeMs(time) },
  );
}

/** Replaces the default image's tag, and drops its digest. */
function imageOf(version: string | undefined, defaultImage: string | undefined): string | undefined {
  if (version === undefined || defaultImage === undefined) return undefined;
  const withoutDigest = defaultImage.split("@", 1)[0] ?? "";
  return `${withoutDigest.replace(/:[^:/]*$/, "")}:${version}`; // the colon of a registry's port has a slash after it
}

function storageOf(spec: StorageSpec | undefined, defaultSize: string): DesiredStorage {
  const size = spec?.size ?? defaultSize;
  return { size, ...defined({ maxSize: spec?.maxSize, className: spec?.className, metadata: spec?.metadata }) };
}

/**
 * Fills in the defaults of one kind of pod. A resource with a limit gets no default request, which could exceed that
 * limit. Kubernetes then requests the limit.
 */
export function podOf(spec: PdSpec | StoresSpec, defaultRequests: Readonly<Record<string, string>>): DesiredPod {
  const limits = texts(spec.resources?.limits);
  const defaults = Object.entries(defaultRequests).filter(([key]) => limits[key] === undefined);
  return {
    resources: { requests: { ...Object.fromEntries(defaults), ...texts(spec.resources?.requests) }, limits },
    topologyKeys: spec.topologyKeys ?? TOPOLOGY_KEYS,
    nodeSelector: spec.nodeSelector ?? {},
    tolerations: spec.tolerations ?? [],
    ...defined({ template: spec.podTemplate, serviceMetadata: spec.service?.metadata }),
  };
}

function texts(quantities: ResourceLimits = {}): Readonly<Record<string, string>> {
  return Object.fromEntries(Object.entries(quantities).map(([key, value]) => [key, String(value)]));
}

function autoscaleOf(spec: AutoscaleSpec, regionPeers: number): DesiredAutoscale {
  const { targetQueueDelayMilliseconds: targetQueueDelayMs, targetMemoryPercent } = spec;
  return {
    minReplicas: spec.minReplicas ?? regionPeers,
    maxReplicas: spec.maxReplicas,
    targetRegionsPerStore: spec.targetRegionsPerStore ?? 200,
    targetDiskPercent: spec.targetDiskPercent ?? 70,
    ...defined({ targetQueueDelayMs, targetMemoryPercent }),
    scaleOutDelayMs: (spec.scaleOutDelaySeconds ?? 300) * 1000,
    scaleInDelayMs: (spec.scaleInDelaySeconds ?? 1800) * 1000,
    cooldownMs: (spec.cooldownSeconds ?? 120) * 1000,
    maxStep: spec.maxStep ?? 1,
    mode: spec.mode ?? "Auto",
  };
}

function etcdOf({ etcd, networkPolicy }: RheaCluster["spec"]): DesiredEtcd {
  const selector = etcd?.clientNamespaceSelector ?? networkPolicy?.clientNamespaceSelector;
  return {
    dnsNames: etcd?.dnsNames ?? [],
    clientNamespaceLabels: selector?.matchLabels,
    ...defined({ allowedNamespaces: etcd?.allowedNamespaces, service: etcd?.service }),
    ...defined({
      keyspacePorts: etcd?.keyspacePorts,
      serverNames: etcd?.serverNames,
      keyspaceDomain: etcd?.keyspaceDomain,
    }),
  };
}

function gatewayOf({
  replicas = 2,
  autoscale,
  dnsNames = [],
  certificateSecret,
  issuers,
  proxyGroups,
  ...pod
}: GatewaySpec): DesiredGateway {
  const service = { type: "ClusterIP", ...pod.service } as const;
  return {
    replicas,
    pod: podOf(pod, GATEWAY_REQUESTS),
    service,
    dnsNames,
    ...defined({ autoscale: autoscale && gatewayAutoscaleOf(autoscale), certificateSecret, issuers, proxyGroups }),
  };
}

function gatewayAutoscaleOf(spec: NonNullable<GatewaySpec["autoscale"]>): DesiredGateway["autoscale"] {
  if (spec.mode === "External") return "External";
  const { minReplicas = 2, maxReplicas = minReplicas, targetBusyPercent = 60, targetWatches = 6_000 } = spec;
  const scaleInDelayMs = (spec.scaleInDelaySeconds ?? 300) * 1000;
  return { minReplicas, maxReplicas, targetBusyRatio: targetBusyPercent / 100, targetWatches, scaleInDelayMs };
}

function pauseOf({ until, reason = "" }: PauseSpec): NonNullable<DesiredCluster["pause"]> {
  return { reason, ...(until === undefined ? {} : { untilMs: Date.parse(until) }) };
}
