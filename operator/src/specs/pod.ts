/** What the pods of stores and of PD members have in common: restricted profile, probes, volumes, spreading. */
import { MEMBER_ENVIRONMENT } from "@rhea/common";
import { asFlags, type DesiredCluster, type DesiredPod, type ProcessSettings } from "../api/index.js";
import type { Pod } from "../kube/index.js";
import { etcdPorts } from "./etcd-ports.js";
import { heapFlags } from "./heap.js";
import {
  INITIAL_STATE_ANNOTATION,
  POD_SETTINGS_ANNOTATION,
  PORTS,
  claimName,
  memberAddress,
  ownMetadataOf,
  pdTrustSecretName,
  serviceName,
  tlsSecretName,
  type ClusterIdentity,
  type Component,
} from "./identity.js";
import { imagePullAnnotations } from "./image-pull.js";
import { templateOf, type PodSettings } from "./pod-settings.js";
import { placement } from "./placement.js";
import { DEFAULT_CONTAINER_ANNOTATION } from "./pod-metadata.js";
import { checkMergedPod } from "./pod-template-rules.js";
import { mergeTemplate, type BuiltPod, type Container, type PodSpec } from "./pod-template.js";

/** User and group of the image. */
const USER = 65532;
/** Time for leader transfers after SIGTERM. */
const GRACE_SECONDS = 30;
/** Replaying a large log takes long. */
const STARTUP_SECONDS = 600;

/** The security context of every container. */
export const RESTRICTED_CONTAINER = {
  allowPrivilegeEscalation: false,
  readOnlyRootFilesystem: true,
  runAsNonRoot: true,
  capabilities: { drop: ["ALL"] },
  seccompProfile: { type: "RuntimeDefault" },
};

/** Where the image expects things. */
export const PATHS = {
  data: "/var/lib/rhea",
  log: "/var/lib/rhea-log",
  tls: "/etc/rhea/tls",
  pdTrust: "/etc/rhea/pd-trust",
} as const;

/** Settings that name a pod's certificate. */
export const TLS_FILES = {
  "tls.caFile": `${PATHS.tls}/ca.crt`,
  "tls.certFile": `${PATHS.tls}/tls.crt`,
  "tls.keyFile": `${PATHS.tls}/tls.key`,
};

/**
 * The log's directory. Like the data directory, it is below the volume's root, because a new file system is not empty.
 */
export const LOG_DIRECTORY = `${PATHS.log}/log`;

/** Where a store finds the ConfigMap of procedures. */
export const PROCEDURES_DIRECTORY = "/etc/rhea/procedures";

/** Where a PD member finds the ConfigMap of plugins. */
export const PLUGINS_DIRECTORY = "/etc/rhea/plugins";

/** What the pod of a store or of a PD member is made from. */
export interface PodInput {
  readonly cluster: ClusterIdentity;
  readonly desired: DesiredCluster;
  readonly name: string;
  /** Full reference. */
  readonly image: string;
  readonly podSettings: PodSettings;
}

interface PodOptions extends PodInput {
  readonly component: Component;
  /** The settings that are specific to this component. */
  readonly settings: ProcessSettings;
  readonly hasLogVolume: boolean;
  /** For a store: the name of a ConfigMap. */
  readonly procedures?: string | undefined;
  /** For a PD member: the name of a ConfigMap. */
  readonly plugins?: string | undefined;
  /** For a PD member: a cluster that it bootstraps waits for a restore. */
  readonly awaitsRestore?: boolean | undefined;
  /**
   * For a PD member: what an empty volume means. Passed through an annotation, so that it can change without a new pod.
   */
  readonly initialState?: "new" | "existing" | "lost";
}

type Probe = NonNullable<Container["livenessProbe"]>;

/**
 * Builds a pod, with the template and user IDs of its `podSettings`. The caller creates its claims and Secret.
 *
 * @throws {RheaError} INVALID_CONFIG if the template is malformed or would break Rhea
 */
export function buildPod(options: PodOptions): Pod {
  const { template, hasFixedIds } = templateOf(options.podSettings);
  const path = `spec.${options.component === "pd" ? "pd" : "stores"}.podTemplate`;
  const ours = defaultPod(options, hasFixedIds);
  const { spec, ...pod } = mergeTemplate(ours, template, path, options.cluster.commonMetadata);
  checkMergedPod(ours.spec, spec, `${path}.spec`);
  const containers = spec.containers.map((each) => (each.name === options.component ? withNodeOptions(each) : each));
  return { ...pod, spec: { ...spec, containers, volumes: withReadableSecrets(spec) } };
}

/** The template's options come last, where they override the operator's. */
function withNodeOptions(container: Container): Container {
  const env = (container.env ?? []).map((variable) => {
    if (variable.name !== "NODE_OPTIONS") return variable;
    const options = new Set([MEMBER_ENVIRONMENT.NODE_OPTIONS, ...heapFlags(container.resources), variable.value]);
    return { ...variable, value: [...options].join(" ") };
  });
  return { ...container, env };
}

/** Without an fsGroup, a Secret's files belong to root. Only containers that mount them can see them. */
function withReadableSecrets({ securityContext, volumes = [] }: PodSpec): NonNullable<PodSpec["volumes"]> {
  if (securityContext?.fsGroup !== undefined) return volumes;
  return volumes.map((volume) =>
    ["tls", "pd-trust"].includes(volume.name)
      ? { ...volume, secret: { ...volume.secret, defaultMode: 0o444 } }
      : volume,
  );
}

function defaultPod(options: PodOptions, hasFixedIds: boolean): BuiltPod {
  const { cluster, desired, component, name, image, podSettings, initialState } = options;
  const desiredPod = component === "pd" ? desired.pdPod : desired.storePod;
  const metadata = ownMetadataOf(cluster, name, component, name);
  const annotations = {
    [DEFAULT_CONTAINER_ANNOTATION]: component,
    [POD_SETTINGS_ANNOTATION]: JSON.stringify({ ...podSettings, image }),
    ...imagePullAnnotations(desired),
    ...(initialState === undefined ? {} : { [INITIAL_STATE_ANNOTATION]: initialState }),
  };
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { ...metadata, annotations },
    spec: {
      hostname: name,
      subdomain: serviceName(cluster, component),
      restartPolicy: "Always",
      ...restrictedPodSpec(desired, hasFixedIds),
      ...placement(cluster, component, desiredPod),
      containers: [containerOf(options, desiredPod)],
      volumes: volumesOf(options),
    },
  };
}

/** The fields that every pod of a cluster has, which satisfy the restricted Pod Security Standard. */
export function restrictedPodSpec(desired: DesiredCluster, hasFixedIds: boolean): Partial<PodSpec> {
  return {
    terminationGracePeriodSeconds: GRACE_SECONDS,
    automountServiceAccountToken: false,
    enableServiceLinks: false,
    securityContext: {
      runAsNonRoot: true,
      ...(hasFixedIds ? { runAsUser: USER, runAsGroup: USER, fsGroup: USER } : {}),
      fsGroupChangePolicy: "OnRootMismatch",
      seccompProfile: { type: "RuntimeDefault" },
    },
    ...(desired.imagePullSecrets.length === 0
      ? {}
      : { imagePullSecrets: desired.imagePullSecrets.map((secret) => ({ name: secret })) }),
  };
}

function hasPdTrust({ cluster, desired }: PodInput): boolean {
  return desired.tls.isEnabled && cluster.pdCluster !== undefined;
}

/** Settings are flags: they are part of the pod and cannot drift away from it. */
function flagsOf(options: PodOptions): readonly string[] {
  const { cluster, desired, component, name, settings } = options;
  return asFlags({
    clusterId: cluster.clusterId,
    copyOf: cluster.copyOf,
    name,
    address: `0.0.0.0:${PORTS[component]}`,
    advertiseAddress: memberAddress(cluster, component, name),
    statusAddress: `0.0.0.0:${PORTS[`${component}Status`]}`,
    dataDir: `${PATHS.data}/data`,
    ...settings,
    ...(desired.tls.isEnabled ? TLS_FILES : {}),
    "tls.pdCaFile": hasPdTrust(options) ? `${PATHS.pdTrust}/ca.crt` : undefined,
  });
}

/**
 * The container must be named after its component, by which kube/rhea-container.ts finds it among sidecars. The chart's
 * PodMonitor scrapes the port named `status`.
 */
function containerOf(options: PodOptions, { resources }: DesiredPod): Container {
  const { desired, component, image, hasLogVolume, procedures, plugins, initialState } = options;
  const hasLimits = Object.keys(resources.limits).length > 0;
  return {
    name: component,
    image,
    imagePullPolicy: desired.imagePullPolicy,
    command: [`rhea-${component}`],
    args: [...flagsOf(options)],
    env: [
      fromField("NODE_NAME", "spec.nodeName"),
      ...(initialState === undefined
        ? []
        : [fromField("RHEA_INITIAL_STATE", `metadata.annotations['${INITIAL_STATE_ANNOTATION}']`)]),
      ...Object.entries(MEMBER_ENVIRONMENT).map(([name, value]) => ({ name, value })),
      // Passing [::] as the address would fail on a kernel without IPv6.
      { name: "RHEA_DUAL_STACK", value: "true" },
      ...(options.awaitsRestore === true ? [{ name: "RHEA_AWAIT_RESTORE", value: "true" }] : []),
      ...(desired.tls.isEnabled ? [] : [{ name: "RHEA_INSECURE", value: "true" }]),
    ],
    ports: [
      { name: "grpc", containerPort: PORTS[component], protocol: "TCP" },
      { name: "raft", containerPort: PORTS[`${component}Raft`], protocol: "TCP" },
      { name: "status", containerPort: PORTS[`${component}Status`], protocol: "TCP" },
      ...(component === "store" && desired.etcd
        ? etcdPorts(desired.etcd).map(({ name, port }) => ({ name, containerPort: port, protocol: "TCP" }))
        : []),
    ],
    resources: { requests: { ...resources.requests }, ...(hasLimits ? { limits: { ...resources.limits } } : {}) },
    startupProbe: probe("/livez", { periodSeconds: 2, timeoutSeconds: 5, failureThreshold: STARTUP_SECONDS / 2 }),
    livenessProbe: probe("/livez", { periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6 }),
    readinessProbe: probe("/readyz", { periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 3 }),
    securityContext: RESTRICTED_CONTAINER,
    terminationMessagePolicy: "FallbackToLogsOnError",
    volumeMounts: [
      { name: "data", mountPath: PATHS.data },
      ...(hasLogVolume ? [{ name: "log", mountPath: PATHS.log }] : []),
      ...(desired.tls.isEnabled ? [{ name: "tls", mountPath: PATHS.tls, readOnly: true }] : []),
      ...(hasPdTrust(options) ? [{ name: "pd-trust", mountPath: PATHS.pdTrust, readOnly: true }] : []),
      ...(procedures === undefined ? [] : [{ name: "procedures", mountPath: PROCEDURES_DIRECTORY, readOnly: true }]),
      ...(plugins === undefined ? [] : [{ name: "plugins", mountPath: PLUGINS_DIRECTORY, readOnly: true }]),
      { name: "tmp", mountPath: "/tmp" },
    ],
  };
}

function fromField(name: string, fieldPath: string): NonNullable<Container["env"]>[number] {
  return { name, valueFrom: { fieldRef: { apiVersion: "v1", fieldPath } } };
}

/** A volume is protected from a podTemplate only if `RESERVED_VOLUMES` in pod-template-rules.ts lists it. */
function volumesOf(options: PodOptions): NonNullable<PodSpec["volumes"]> {
  const { cluster, desired, name, hasLogVolume, procedures, plugins } = options;
  const claim = (volume: "data" | "log") => ({
    name: volume,
    persistentVolumeClaim: { claimName: claimName(name, volume) },
  });
  return [
    claim("data"),
    ...(hasLogVolume ? [claim("log")] : []),
    ...(desired.tls.isEnabled
      ? [{ name: "tls", secret: { secretName: tlsSecretName(name), defaultMode: 0o440 } }]
      : []),
    ...(hasPdTrust(options)
      ? [{ name: "pd-trust", secret: { secretName: pdTrustSecretName(cluster), defaultMode: 0o440 } }]
      : []),
    ...(procedures === undefined ? [] : [{ name: "procedures", configMap: { name: procedures } }]),
    ...(plugins === undefined ? [] : [{ name: "plugins", configMap: { name: plugins } }]),
    { name: "tmp", emptyDir: { sizeLimit: "64Mi" } },
  ];
}

/** A probe of the port named `status`. */
export function probe(
  path: string,
  times: Pick<Probe, "periodSeconds" | "timeoutSeconds" | "failureThreshold">,
): Probe {
  return { httpGet: { path, port: "status", scheme: "HTTP" }, successThreshold: 1, ...times };
}
