/** Refuses a podTemplate that Kubernetes would accept, but that would break Rhea. */
import { envName } from "@rhea/common";
import { posix } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { quantityValue } from "@rhea/resources";
import { itemsOf, refuse, type Container, type PodSpec } from "./pod-template.js";

const FIXED_POD_FIELDS = {
  hostname: "it is part of the member's address",
  subdomain: "it is part of the member's address",
  restartPolicy: "the kubelet must restart a member that exits",
  activeDeadlineSeconds: "members would stop without regard to quorum",
  nodeName: "all members would share one node; use nodeSelector or affinity",
};
const FIXED_CONTAINER_FIELDS = {
  image: "use spec.image or spec.version",
  command: "the operator starts the process",
  args: "use spec.config, or RHEA_ variables in env",
  restartPolicy: FIXED_POD_FIELDS.restartPolicy,
};
/** Also reserved while unused, so that enabling a feature cannot invalidate a template. */
const RESERVED_VOLUMES = ["data", "log", "tls", "pd-trust", "procedures", "plugins"];
const RESERVED_PORT_NAMES: readonly unknown[] = ["grpc", "raft", "status", "etcd"];
/** Identity, location and authentication, which the operator decides even where it passes no flag. */
const RESERVED_ENV = /^(NODE_NAME|RHEA_(INITIAL_STATE|INSECURE|JOIN|COPY_OF|FAKE_PD|LOG_DIR|\w*ADDRESS|TLS_\w+_FILE))$/;
const PROGRAM_PATHS = ["/opt/rhea", "/usr/local/bin"];

/**
 * @param ours the operator's pod, whose only container is Rhea's
 * @param merged the same with the template merged over it
 * @throws {RheaError} INVALID_CONFIG, naming the field below `path`
 */
export function checkMergedPod(ours: PodSpec, merged: PodSpec, path: string): void {
  requireUnchanged(ours, merged, FIXED_POD_FIELDS, path);
  if (merged.hostNetwork === true)
    refuse(`${path}.hostNetwork`, "cannot be true: ports would collide, and the NetworkPolicy would not apply");
  if (merged.dnsPolicy === "Default") refuse(`${path}.dnsPolicy`, "cannot be Default: members need cluster DNS");
  for (const name of RESERVED_VOLUMES) {
    const volumeOf = ({ volumes }: PodSpec) => volumes?.find((volume) => volume.name === name);
    if (volumeOf(ours) !== volumeOf(merged)) refuse(`${path}.volumes[${name}]`, "is reserved: choose another name");
  }
  checkLimits(ours, merged, path);
  const [own] = ours.containers as [Container];
  for (const list of ["containers", "initContainers"] as const) {
    for (const container of itemsOf(merged[list], `${path}.${list}`) as readonly Container[]) {
      const at = `${path}.${list}[${container.name}]`;
      if (container === merged.containers[0]) checkOwnContainer(own, container, at);
      else if (container.image === undefined) refuse(at, `has no image: Rhea's container is named ${own.name}`);
      checkPorts(own, container, `${at}.ports`);
      // Only the kubelet would reject this, after the old pod is gone.
      const { runAsUser, runAsNonRoot } = { ...merged.securityContext, ...container.securityContext };
      if (runAsUser === 0 && runAsNonRoot === true)
        refuse(at, "has runAsUser 0: set runAsNonRoot to false in its securityContext");
    }
  }
}

/**
 * Refuses a template's limit such as 512m, which is half a byte. The CRD checks only the `resources` fields.
 *
 * @throws {RheaError} INVALID_CONFIG, naming the field below `path`
 */
export function checkLimits(ours: PodSpec, merged: PodSpec, path: string): void {
  for (const list of ["containers", "initContainers"] as const) {
    for (const { name, resources } of itemsOf(merged[list], `${path}.${list}`) as readonly Container[]) {
      for (const resource of ["memory", "ephemeral-storage"]) {
        const limit = resources?.limits?.[resource];
        const bytes = quantityValue(String(limit));
        if (bytes > 0 && bytes < 2 ** 20 && limit !== ours.containers[0]?.resources?.limits?.[resource])
          refuse(`${path}.${list}[${name}].resources.limits.${resource}`, "is below 1Mi: use a unit such as Mi or Gi");
      }
    }
  }
}

function requireUnchanged<T>(ours: T, merged: T, reasons: { [Field in keyof T]?: string }, path: string): void {
  for (const [field, why] of Object.entries(reasons) as [keyof T & string, string][])
    if (ours[field] !== merged[field]) refuse(`${path}.${field}`, `cannot be set: ${why}`);
}

function checkOwnContainer(own: Container, merged: Container, path: string): void {
  requireUnchanged(own, merged, FIXED_CONTAINER_FIELDS, path);
  if (!isDeepStrictEqual(own.readinessProbe?.httpGet, merged.readinessProbe?.httpGet))
    refuse(`${path}.readinessProbe`, "can only change its timing: rollouts and disruption budgets rely on /readyz");
  const flags = (own.args ?? []).map((arg) => envName(arg.slice(2, arg.indexOf("=")).replaceAll("-", ".")));
  for (const { name, value } of added(own.env, merged.env)) {
    if (RESERVED_ENV.test(name) || flags.includes(name))
      refuse(`${path}.env[${name}]`, "cannot be set: the operator derives it from the RheaCluster");
    if (name === "NODE_OPTIONS" && typeof value !== "string")
      refuse(`${path}.env[${name}]`, "needs a value to append to the operator's: refer to another variable as $(NAME)");
  }
  const mounted = (own.volumeMounts ?? []).filter(({ name }) => name !== "tmp").map(({ mountPath }) => mountPath);
  for (const { mountPath } of added(own.volumeMounts, merged.volumeMounts)) {
    const hidden = [...mounted, ...PROGRAM_PATHS].find((other) => overlap(mountPath, other));
    if (hidden !== undefined) refuse(`${path}.volumeMounts[${mountPath}]`, `overlaps ${hidden}: choose another path`);
  }
}

function checkPorts({ ports: own = [] }: Container, { ports }: Container, path: string): void {
  for (const { name, containerPort } of added(own, itemsOf(ports, path))) {
    if (RESERVED_PORT_NAMES.includes(name)) refuse(path, `cannot use the name ${String(name)}, which is Rhea's`);
    if (own.some((port) => port.containerPort === containerPort))
      refuse(path, `cannot use port ${String(containerPort)}, which is Rhea's`);
  }
}

/** The items that came from the template. Merging keeps the identity of all others. */
function added<T>(ours: readonly unknown[] = [], merged: readonly T[] = []): readonly T[] {
  return merged.filter((item) => !ours.includes(item));
}

function overlap(one: string, other: string): boolean {
  const [a, b] = [posix.join("/", one, "/"), posix.join("/", other, "/")];
  return a.startsWith(b) || b.startsWith(a);
}
