/** The names in Kubernetes that the operator gives, and that clients and `kubectl rhea` rely on. */
import { RAFT_PORT_OFFSET } from "./member-ports.js";

type Named = { readonly name: string; readonly pdCluster?: string };

/** Ports in pods and of services. */
export const PORTS = {
  pd: 7400,
  pdStatus: 7401,
  store: 7410,
  storeStatus: 7411,
  etcd: 2379,
  gateway: 7480,
  pdRaft: 7400 + RAFT_PORT_OFFSET,
  storeRaft: 7410 + RAFT_PORT_OFFSET,
} as const;

/** Where clients look for a user's mounted Secret. */
export const POD_CREDENTIALS = "/var/run/rhea";

/** Label with the cluster's name. */
export const CLUSTER_LABEL = "rheakv.io/cluster";
/** Label that tells stores and PD members apart. */
export const COMPONENT_LABEL = "app.kubernetes.io/component";

/** On a RheaCluster: another value asks for a restart of every pod, one by one (`kubectl rhea restart`). */
export const RESTARTED_AT_ANNOTATION = "rheakv.io/restarted-at";

/** Returns the name of the headless service that gives pods their names in DNS. For PD of a guest it is the host's. */
export function serviceName(cluster: Named, component: "store" | "pd"): string {
  return component === "pd" ? `${cluster.pdCluster ?? cluster.name}-pd` : `${cluster.name}-stores`;
}

/** Returns the name of the gateway's Deployment, Service, ServiceAccount, budget and Secret of users. */
export function gatewayName(cluster: Named): string {
  return `${cluster.name}-gateway`;
}

export function gatewayHost(cluster: Named & { readonly namespace: string }): string {
  return `${gatewayName(cluster)}.${cluster.namespace}.svc`;
}

/** Returns the gateway's Service as the API server's proxy and RBAC name it. */
export function gatewayProxyName(cluster: Named): string {
  return `https:${gatewayName(cluster)}:443`;
}

/** The signer of people's CertificateSigningRequests, and the annotation with the RheaUser's `NAMESPACE/NAME`. */
export const PERSON_SIGNER = { name: "rheakv.io/person", userAnnotation: "rheakv.io/user" } as const;

/**
 * Returns the name of the claim of a member's data, or of a store's log if that has a volume of its own. The reconciler
 * parses the volume and the member back out of this name (claim-size.ts, records.ts).
 */
export function claimName(member: string, volume: "data" | "log"): string {
  return `${volume}-${member}`;
}

/**
 * Returns the name of the Secret that applications mount, with the CA, a certificate, its key and the addresses. The
 * certificate is the administrator's, and bears the Secret's name, by which it is revoked.
 */
export function clientSecretName(cluster: Named): string {
  return `${cluster.name}-client`;
}

/**
 * What a client's Secret has besides certificates: `addresses` of PD for the client library, and the `cluster.json`
 * that `rheactl` reads, whose file names are those beside it.
 */
export function connectionFiles(
  cluster: { clusterId: number; pd: readonly string[]; stores: readonly string[]; name?: string },
  hasTls: boolean,
): Record<string, string> {
  const file = { ...cluster, ...(hasTls && { tls: { caFile: "ca.crt", certFile: "tls.crt", keyFile: "tls.key" } }) };
  return {
    addresses: cluster.pd.join(","),
    clusterId: String(cluster.clusterId),
    "cluster.json": `${JSON.stringify(file)}\n`,
  };
}
