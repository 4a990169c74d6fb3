/**
 * The pod of a backup agent, a backup on demand or a restore. No other pod gets the credentials of a backup location.
 */
import { posix } from "node:path";
import { podOf, type BackupLocation, type DesiredCluster } from "../api/index.js";
import { argumentsOf, type Job } from "../backup/index.js";
import { defined } from "../defined.js";
import type { Pod } from "../kube/index.js";
import { PORTS, clientSecretName, ownMetadataOf, selectorOf, type ClusterIdentity } from "./identity.js";
import { imagePullAnnotations } from "./image-pull.js";
import { DEFAULT_CONTAINER_ANNOTATION } from "./pod-metadata.js";
import { checkLimits } from "./pod-template-rules.js";
import { mergeTemplate, refuse, type Container, type PodSpec } from "./pod-template.js";
import { RESTRICTED_CONTAINER, restrictedPodSpec } from "./pod.js";

/**
 * Annotation with a hash of everything whose change replaces the pod. The caller (job-pod.ts) hashes the inputs, not
 * the built pod, so a new input replaces running pods only if it is added to that hash.
 */
export const JOB_ANNOTATION = "rheakv.io/job-hash";
/** The cluster's NetworkPolicy already admits this port. */
export const AGENT_PORT = PORTS.storeStatus;

const CLAIM_PATH = "/var/lib/rhea-backup";
const REQUESTS = { cpu: "100m", memory: "256Mi" };
const RESTART_POLICIES = { agent: "Always", once: "Never", restore: "OnFailure" } as const;
/** No write is archived while the agent's node is down, so it moves sooner than the default five minutes. */
const AGENT_TOLERATIONS = ["not-ready", "unreachable"].map((taint) => ({
  key: `node.kubernetes.io/${taint}`,
  operator: "Exists",
  effect: "NoExecute",
  tolerationSeconds: 30,
}));

interface BackupPodInput {
  readonly cluster: ClusterIdentity;
  readonly desired: DesiredCluster;
  readonly name: string;
  readonly image: string;
  readonly hasFixedIds: boolean;
  readonly job: Job;
  readonly hash: string;
}

/**
 * @throws {RheaError} INVALID_CONFIG for a directory without a claim, or a template that is malformed or would break
 *   the job
 */
export function buildBackupPod(input: BackupPodInput): Pod {
  const { cluster, desired, name, job, hash } = input;
  const { s3, directory } = job.location;
  const volumes = volumesOf(cluster, job.location);
  const container = {
    ...containerOf(input),
    volumeMounts: volumes.map(({ name, mountPath }) => ({ name, mountPath })),
  };
  // Pods can share a ReadWriteOnce claim only on one node. The first pod satisfies this term by itself.
  const sameNode = {
    topologyKey: "kubernetes.io/hostname",
    labelSelector: { matchLabels: selectorOf(cluster, "backup") },
  };
  const spec: PodSpec = {
    ...restrictedPodSpec(desired, input.hasFixedIds),
    restartPolicy: RESTART_POLICIES[job.kind],
    ...defined({
      serviceAccountName: s3?.serviceAccountName,
      affinity: directory && { podAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [sameNode] } },
      tolerations: job.kind === "agent" ? AGENT_TOLERATIONS : undefined,
    }),
    containers: [container],
    volumes: volumes.map(({ mountPath: _path, ...volume }) => volume),
  };
  const annotations = {
    [DEFAULT_CONTAINER_ANNOTATION]: "backup",
    [JOB_ANNOTATION]: hash,
    ...imagePullAnnotations(desired),
  };
  const metadata = { ...ownMetadataOf(cluster, name, "backup"), annotations };
  const pod = mergeTemplate(
    { apiVersion: "v1", kind: "Pod", metadata, spec },
    job.podTemplate ?? {},
    "podTemplate",
    cluster.commonMetadata,
  );
  if (pod.spec.restartPolicy !== spec.restartPolicy) refuse("podTemplate.spec.restartPolicy", "cannot be set");
  for (const field of ["image", "command", "args", "terminationMessagePath"] as const)
    if (pod.spec.containers[0]?.[field] !== container[field])
      refuse(`podTemplate.spec.containers[backup].${field}`, "cannot be set");
  checkLimits(spec, pod.spec, "podTemplate.spec");
  return pod;
}

/** The operator finds this container by its name, and reads the job's result or error from its termination message. */
function containerOf({ cluster, desired, image, job }: BackupPodInput): Container {
  const { credentialsSecret, caSecret } = job.location.s3 ?? {};
  const args = argumentsOf(job, {
    directory: (path) => posix.join(CLAIM_PATH, posix.join("/", path)),
    keyFile: "/etc/rhea/encryption/key",
    resultFile: "/dev/termination-log",
    statusAddress: `0.0.0.0:${AGENT_PORT}`,
  });
  const credentials = (name: string) =>
    ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"].map((key) => ({
      name: key,
      valueFrom: { secretKeyRef: { name, key, optional: key === "AWS_SESSION_TOKEN" } },
    }));
  const livenessProbe = { httpGet: { path: "/healthz", port: AGENT_PORT }, timeoutSeconds: 5, failureThreshold: 12 };
  return {
    name: "backup",
    image,
    imagePullPolicy: desired.imagePullPolicy,
    command: ["rheactl"],
    // The kubelet would expand $(AWS_SECRET_ACCESS_KEY) in an argument, and an error message would then show it.
    args: args.map((arg) => arg.split("$").join("$$")),
    env: [
      { name: "RHEA_DUAL_STACK", value: "true" },
      { name: "RHEA_CLUSTER_FILE", value: "/etc/rhea/client/cluster.json" },
      // A guest cluster starts without checking the destination, so it gets no name: its backups must not supersede
      // those of an earlier cluster of that name.
      ...(cluster.pdCluster === undefined ? [{ name: "RHEA_CLUSTER_NAME", value: cluster.name }] : []),
      ...(credentialsSecret === undefined ? [] : credentials(credentialsSecret)),
      ...(caSecret === undefined ? [] : [{ name: "NODE_EXTRA_CA_CERTS", value: "/etc/rhea/s3-ca/ca.crt" }]),
    ],
    resources: podOf(defined({ resources: job.resources }), REQUESTS).resources,
    // The port is not named status, which the chart's PodMonitor scrapes.
    ...(job.kind === "agent" ? { ports: [{ name: "agent", containerPort: AGENT_PORT }], livenessProbe } : {}),
    securityContext: RESTRICTED_CONTAINER,
    terminationMessagePolicy: "FallbackToLogsOnError",
  };
}

function volumesOf(
  cluster: ClusterIdentity,
  { s3, directory, encryptionKeySecret }: BackupLocation,
): readonly (NonNullable<PodSpec["volumes"]>[number] & { mountPath: string })[] {
  const secret = (name: string, secretName: string | undefined, key?: string) => {
    const items = key === undefined ? {} : { items: [{ key, path: key }] };
    return secretName === undefined
      ? []
      : [{ name, mountPath: `/etc/rhea/${name}`, secret: { secretName, defaultMode: 0o444, ...items } }];
  };
  const claimName = directory && (directory.claimName ?? refuse("directory.claimName", "is required on Kubernetes"));
  return [
    ...secret("client", clientSecretName(cluster)),
    ...secret("encryption", encryptionKeySecret, "key"),
    ...secret("s3-ca", s3?.caSecret, "ca.crt"),
    ...(claimName === undefined
      ? []
      : [{ name: "backup", mountPath: CLAIM_PATH, persistentVolumeClaim: { claimName } }]),
    { name: "tmp", mountPath: "/tmp", emptyDir: {} },
  ];
}
