/** Kubernetes objects as they are in JSON. The shapes are client-node's; the values are what the API server sends. */
import type * as Api from "@kubernetes/client-node";

/**
 * Turns a class of client-node into its JSON: times are strings (RFC 3339), and a field that client-node calls `_from`
 * is `from`.
 */
export type Wire<T> = T extends Date
  ? string
  : T extends readonly (infer U)[]
    ? readonly Wire<U>[]
    : T extends object
      ? { readonly [K in keyof T as K extends `_${infer Name}` ? Name : K]: Wire<T[K]> }
      : T;

/** Names an object, says what owns it and which version of it this is. */
export type ObjectMeta = Wire<Api.V1ObjectMeta>;

export interface KubeObject {
  readonly apiVersion?: string;
  readonly kind?: string;
  readonly metadata?: ObjectMeta;
}

/** Names an object within its kind. Invariant: `namespace` is set exactly for namespaced kinds. */
export interface ObjectKey {
  readonly name: string;
  readonly namespace?: string;
}

export type ClusterRoleBinding = Wire<Api.V1ClusterRoleBinding>;
export type CertificateSigningRequest = Wire<Api.V1CertificateSigningRequest>;
export type Role = Wire<Api.V1Role>;
export type RoleBinding = Wire<Api.V1RoleBinding>;
export type ConfigMap = Wire<Api.V1ConfigMap>;
export type Deployment = Wire<Api.V1Deployment>;
export type SelfSubjectReview = Wire<Api.V1SelfSubjectReview>;
/** An event of `events.k8s.io/v1`. */
export type KubeEvent = Wire<Api.EventsV1Event>;
export type Lease = Wire<Api.V1Lease>;
export type Namespace = Wire<Api.V1Namespace>;
export type NetworkPolicy = Wire<Api.V1NetworkPolicy>;
export type Node = Wire<Api.V1Node>;
export type PersistentVolume = Wire<Api.V1PersistentVolume>;
export type PersistentVolumeClaim = Wire<Api.V1PersistentVolumeClaim>;
export type Pod = Wire<Api.V1Pod>;
export type PodDisruptionBudget = Wire<Api.V1PodDisruptionBudget>;
export type Secret = Wire<Api.V1Secret>;
export type Service = Wire<Api.V1Service>;
export type ServiceAccount = Wire<Api.V1ServiceAccount>;
export type StorageClass = Wire<Api.V1StorageClass>;

/** The fields of cert-manager's CertificateRequest that the operator uses. PEM is encoded in base64. */
export interface CertificateRequest extends KubeObject {
  readonly spec: {
    readonly request: string;
    readonly issuerRef: { readonly name: string; readonly kind?: string; readonly group?: string };
    readonly duration?: string;
    readonly usages?: readonly string[];
  };
  readonly status?: {
    readonly conditions?: readonly Readonly<Partial<Record<"type" | "status" | "reason" | "message", string>>>[];
    readonly certificate?: string;
    readonly ca?: string;
  };
}

/** An object of a custom resource whose type the caller does not need. */
export interface CustomObject extends KubeObject {
  readonly spec?: unknown;
  readonly status?: unknown;
}

/** Writes the key under which an informer keeps an object: `namespace/name`, or `name` for cluster-wide kinds. */
export function objectKey(object: KubeObject): string {
  const { namespace, name } = object.metadata ?? {};
  return namespace === undefined || namespace === "" ? (name ?? "") : `${namespace}/${name ?? ""}`;
}

export function keyOf({ metadata }: KubeObject): ObjectKey {
  const { name = "", namespace } = metadata ?? {};
  return namespace === undefined ? { name } : { name, namespace };
}
