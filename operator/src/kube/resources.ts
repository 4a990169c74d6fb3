/** The kinds that the operator reads and writes, as values: where the API server serves each. */
import type * as Kube from "./objects.js";
import type { KubeObject, ObjectKey } from "./objects.js";
import { InvariantError } from "@rhea/common";

declare const objectType: unique symbol;

/** A kind of object and its place in the API. `T` is the object's type; it exists for the compiler only. */
export interface Resource<T extends KubeObject> {
  /** API group; empty for the core group. */
  readonly group: string;
  readonly version: string;
  /** Lower-case plural, as in the path: `pods`. */
  readonly plural: string;
  readonly kind: string;
  readonly namespaced: boolean;
  readonly [objectType]?: T;
}

function namespaced<T extends KubeObject>(group: string, version: string, plural: string, kind: string): Resource<T> {
  return { group, version, plural, kind, namespaced: true };
}

function clusterWide<T extends KubeObject>(group: string, version: string, plural: string, kind: string): Resource<T> {
  return { group, version, plural, kind, namespaced: false };
}

/** Every kind in use here. */
export const RESOURCES = {
  certificateRequests: namespaced<Kube.CertificateRequest>(
    "cert-manager.io",
    "v1",
    "certificaterequests",
    "CertificateRequest",
  ),
  certificateSigningRequests: clusterWide<Kube.CertificateSigningRequest>(
    "certificates.k8s.io",
    "v1",
    "certificatesigningrequests",
    "CertificateSigningRequest",
  ),
  clusterRoleBindings: clusterWide<Kube.ClusterRoleBinding>(
    "rbac.authorization.k8s.io",
    "v1",
    "clusterrolebindings",
    "ClusterRoleBinding",
  ),
  configMaps: namespaced<Kube.ConfigMap>("", "v1", "configmaps", "ConfigMap"),
  deployments: namespaced<Kube.Deployment>("apps", "v1", "deployments", "Deployment"),
  events: namespaced<Kube.KubeEvent>("events.k8s.io", "v1", "events", "Event"),
  leases: namespaced<Kube.Lease>("coordination.k8s.io", "v1", "leases", "Lease"),
  namespaces: clusterWide<Kube.Namespace>("", "v1", "namespaces", "Namespace"),
  networkPolicies: namespaced<Kube.NetworkPolicy>("networking.k8s.io", "v1", "networkpolicies", "NetworkPolicy"),
  nodes: clusterWide<Kube.Node>("", "v1", "nodes", "Node"),
  persistentVolumeClaims: namespaced<Kube.PersistentVolumeClaim>(
    "",
    "v1",
    "persistentvolumeclaims",
    "PersistentVolumeClaim",
  ),
  persistentVolumes: clusterWide<Kube.PersistentVolume>("", "v1", "persistentvolumes", "PersistentVolume"),
  podDisruptionBudgets: namespaced<Kube.PodDisruptionBudget>(
    "policy",
    "v1",
    "poddisruptionbudgets",
    "PodDisruptionBudget",
  ),
  pods: namespaced<Kube.Pod>("", "v1", "pods", "Pod"),
  rheaBackups: namespaced<Kube.CustomObject>("rheakv.io", "v1alpha1", "rheabackups", "RheaBackup"),
  rheaClusters: namespaced<Kube.CustomObject>("rheakv.io", "v1alpha1", "rheaclusters", "RheaCluster"),
  rheaData: namespaced<Kube.CustomObject>("rheakv.io", "v1alpha1", "rheadata", "RheaData"),
  rheaKeyspaces: namespaced<Kube.CustomObject>("rheakv.io", "v1alpha1", "rheakeyspaces", "RheaKeyspace"),
  rheaStores: namespaced<Kube.CustomObject>("rheakv.io", "v1alpha1", "rheastores", "RheaStore"),
  rheaUsers: namespaced<Kube.CustomObject>("rheakv.io", "v1alpha1", "rheausers", "RheaUser"),
  roleBindings: namespaced<Kube.RoleBinding>("rbac.authorization.k8s.io", "v1", "rolebindings", "RoleBinding"),
  roles: namespaced<Kube.Role>("rbac.authorization.k8s.io", "v1", "roles", "Role"),
  secrets: namespaced<Kube.Secret>("", "v1", "secrets", "Secret"),
  selfSubjectReviews: clusterWide<Kube.SelfSubjectReview>(
    "authentication.k8s.io",
    "v1",
    "selfsubjectreviews",
    "SelfSubjectReview",
  ),
  serviceAccounts: namespaced<Kube.ServiceAccount>("", "v1", "serviceaccounts", "ServiceAccount"),
  services: namespaced<Kube.Service>("", "v1", "services", "Service"),
  storageClasses: clusterWide<Kube.StorageClass>("storage.k8s.io", "v1", "storageclasses", "StorageClass"),
} as const;

/** Returns the `apiVersion` of a kind's objects: `v1`, `policy/v1`. */
export function apiVersionOf(resource: Resource<KubeObject>): string {
  return resource.group === "" ? resource.version : `${resource.group}/${resource.version}`;
}

/** Returns the path of a collection; without a namespace, of all namespaces. */
export function collectionPath(resource: Resource<KubeObject>, namespace: string | undefined): string {
  const root = resource.group === "" ? "/api" : `/apis/${resource.group}`;
  const scope = namespace === undefined || namespace === "" ? "" : `/namespaces/${encodeURIComponent(namespace)}`;
  return `${root}/${resource.version}${scope}/${resource.plural}`;
}

/**
 * Returns the path of one object. Throws InvariantError when the name is empty or the namespace does not fit the kind.
 */
export function objectPath(resource: Resource<KubeObject>, key: ObjectKey, subresource?: string): string {
  const hasNamespace = key.namespace !== undefined && key.namespace !== "";
  if (key.name === "" || hasNamespace !== resource.namespaced) {
    throw new InvariantError(
      `${resource.kind} "${key.namespace ?? ""}/${key.name}": ${resource.namespaced ? "needs a namespace and a name" : "has no namespace and needs a name"}`,
    );
  }
  const suffix = subresource === undefined ? "" : `/${subresource}`;
  return `${collectionPath(resource, key.namespace)}/${encodeURIComponent(key.name)}${suffix}`;
}
