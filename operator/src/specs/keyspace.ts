/** The names, labels and contents of a RheaKeyspace's Secrets. */
import {
  API_VERSION,
  KEYSPACE_KIND,
  clusterNamespaceOf,
  isCrossNamespace,
  type RheaKeyspaceSpec,
} from "../api/index.js";
import type { KubeObject } from "../kube/index.js";
import { MANAGED_BY, MANAGER } from "./identity.js";

/** Label of a keyspace's Secrets: its name. */
export const KEYSPACE_LABEL = "rheakv.io/keyspace";
/**
 * Label of a keyspace's Secrets: the cluster's name. It differs from the usual cluster label, so that the cluster's
 * reconciler does not manage these Secrets.
 */
export const KEYSPACE_CLUSTER_LABEL = "rheakv.io/keyspace-cluster";
/** Label of a keyspace's Secrets, only outside its cluster's namespace: that namespace. */
export const KEYSPACE_CLUSTER_NAMESPACE_LABEL = "rheakv.io/keyspace-cluster-namespace";
/**
 * Added before the first change to the keyspace. Deletion then waits until the data is deleted or its certificates are
 * revoked.
 */
export const KEYSPACE_FINALIZER = "rheakv.io/keyspace";
/**
 * On a RheaKeyspace: the id of its keyspace. It outlives a backup that drops the status, and a user changes it to adopt
 * another.
 */
export const KEYSPACE_ID_ANNOTATION = "rheakv.io/keyspace-id";

type Keyspace = KubeObject & { readonly spec: RheaKeyspaceSpec };

/**
 * Returns the names of the Secrets of its clients and of its CA. The second does not end in `-ca`, as that of a cluster
 * does.
 */
export function keyspaceSecretNames({ metadata, spec }: Keyspace): Readonly<Record<"client" | "issuer", string>> {
  const name = metadata?.name ?? "";
  return { client: spec.secretName ?? `${name}-etcd`, issuer: `${name}-etcd-issuer` };
}

export function keyspaceLabels(keyspace: Keyspace): Record<string, string> {
  const { metadata, spec } = keyspace;
  return {
    [MANAGED_BY]: MANAGER,
    [KEYSPACE_LABEL]: metadata?.name ?? "",
    [KEYSPACE_CLUSTER_LABEL]: spec.clusterName,
    ...(isCrossNamespace(keyspace) ? { [KEYSPACE_CLUSTER_NAMESPACE_LABEL]: clusterNamespaceOf(keyspace) } : {}),
  };
}

/** The owner reference by which a Secret is garbage-collected with its RheaKeyspace. */
export function keyspaceOwner({ metadata }: Keyspace) {
  const { name = "", uid = "" } = metadata ?? {};
  return { apiVersion: API_VERSION, kind: KEYSPACE_KIND, name, uid, controller: true };
}

/** Returns all that clients mount. HyperShift asks for the same three files under names of its own. */
export function clientFilesOfKeyspace(url: string, ca: string, cert: string, key: string): Record<string, string> {
  return {
    endpoints: url,
    "ca.crt": ca,
    "tls.crt": cert,
    "tls.key": key,
    "etcd-client-ca.crt": ca,
    "etcd-client.crt": cert,
    "etcd-client.key": key,
  };
}
