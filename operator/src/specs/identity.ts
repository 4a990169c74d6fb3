/**
 * The names, labels and annotations of a cluster's Kubernetes objects. Users rely on them: see
 * docs/internals/operator.md.
 */
import { CLUSTER_LABEL, COMPONENT_LABEL, PORTS, gatewayName, serviceName } from "@rhea/common/kubernetes";
import { createHash } from "node:crypto";
import { API_VERSION, KIND, type MetadataSpec } from "../api/index.js";
import type { KubeObject, ObjectMeta } from "../kube/index.js";
import type { Component } from "../plan/index.js";
import { withUserMetadata } from "./user-metadata.js";

export * from "@rhea/common/kubernetes";

/** What every object of a cluster is derived from. */
export interface ClusterIdentity {
  readonly name: string;
  readonly namespace: string;
  /** metadata.uid of the RheaCluster. */
  readonly uid: string;
  /** Processes check it on every connection. See platforms/kubernetes/observe/cluster-id.ts. */
  readonly clusterId: number;
  /** Clusters of which its volumes are copies; absent: none. */
  readonly copyOf?: readonly number[];
  /** Set for a guest cluster: the name of the host cluster whose PD it uses. */
  readonly pdCluster?: string;
  /** The user's labels and annotations for every object. */
  readonly commonMetadata?: MetadataSpec;
}

type Named = Pick<ClusterIdentity, "name" | "pdCluster">;

export type { Component };

/** Every kind of pod, as in the component label. */
export type Workload = Component | "backup" | "gateway";

/** The field manager and the value of `app.kubernetes.io/managed-by`. */
export const MANAGER = "rhea-operator";

/** Label with the name of the store or PD member that an object belongs to. */
export const MEMBER_LABEL = "rheakv.io/store";
/** Label of every object that the operator manages. */
export const MANAGED_BY = "app.kubernetes.io/managed-by";

/** Annotation of volume claims: the member has served, so without this volume its data are lost. */
export const INITIALISED_ANNOTATION = "rheakv.io/initialised";
/** Annotation of volume claims: uid of the RheaCluster for which the operator made the volume, empty. */
export const CREATED_EMPTY_ANNOTATION = "rheakv.io/made-empty-for";
/**
 * Annotations of volume claims: the size and class that the operator requested, whatever a webhook or a user made of
 * them.
 */
export const REQUESTED_SIZE_ANNOTATION = "rheakv.io/requested-size";
/** When the operator last expanded a claim because it was filling, in RFC 3339. */
export const EXPANDED_AT_ANNOTATION = "rheakv.io/expanded-at";
/** The size that it requested then. */
export const EXPANDED_TO_ANNOTATION = "rheakv.io/expanded-to";
export const REQUESTED_CLASS_ANNOTATION = "rheakv.io/requested-class";
/** Its value if the spec named no class. No StorageClass can have this name. */
export const DEFAULT_CLASS = "(default)";
/** Annotation of a store's claims: it began with a volume for its log, so without that its data are lost. */
export const LOG_VOLUME_ANNOTATION = "rheakv.io/log-volume";
/**
 * Annotation of volume claims: the id of the cluster whose data they hold. Users set it on a RheaCluster to choose its
 * initial id.
 */
export const CLUSTER_ID_ANNOTATION = "rheakv.io/cluster-id";
/** Annotation of Services: the lowest ordinal that was never assigned. */
export const NEXT_ORDINAL_ANNOTATION = "rheakv.io/next-ordinal";
/**
 * Annotation of volume claims: the cluster's `namespace/name`. Claims never move, so one with another value is a copy.
 */
export const CLUSTER_KEY_ANNOTATION = "rheakv.io/cluster-place";
/**
 * Annotation of volume claims, and of a RheaCluster whose volumes were copied by hand: ids of the clusters that they
 * are copies of, with commas between.
 */
const COPY_OF_ANNOTATION = "rheakv.io/copy-of";
/**
 * Annotation of PD's pods: `initialState`, what an empty volume means. The container reads it at each start, so it can
 * change while the pod lives.
 */
export const INITIAL_STATE_ANNOTATION = "rheakv.io/initial-state";
/** Annotation of pods: the user's settings that the pod was created with, as JSON. See pod-settings.ts. */
export const POD_SETTINGS_ANNOTATION = "rheakv.io/intent";

/**
 * Computes the id that earlier versions gave to a cluster: the first 48 bits of a hash of `namespace/name`, at least 1.
 */
export function legacyClusterId(namespace: string, name: string): number {
  return Math.max(1, createHash("sha256").update(`${namespace}/${name}`).digest().readUIntBE(0, 6));
}

/** Returns the cluster's id that an object names; undefined if it names none. */
export function annotatedClusterId({ metadata }: KubeObject): number | undefined {
  const id = Number(metadata?.annotations?.[CLUSTER_ID_ANNOTATION] ?? 0);
  return Number.isSafeInteger(id) && id > 0 ? id : undefined;
}

/** Returns the ids that an object names as those of which it is a copy. */
export function annotatedSourceIds({ metadata }: KubeObject): readonly number[] {
  const ids = (metadata?.annotations?.[COPY_OF_ANNOTATION] ?? "").split(",").map(Number);
  return ids.filter((id) => Number.isSafeInteger(id) && id > 0);
}

type NamespacedName = Pick<ClusterIdentity, "name" | "namespace">;

/** Whether a claim is a copy of one that another cluster has. */
export function isCopiedFrom({ metadata }: KubeObject, { namespace, name }: NamespacedName): boolean {
  const clusterKey = metadata?.annotations?.[CLUSTER_KEY_ANNOTATION];
  return clusterKey !== undefined && clusterKey !== `${namespace}/${name}`;
}

/** Returns the annotations by which a claim says whose data it holds, now and before it was copied. */
export function claimAnnotations({ namespace, name, clusterId, copyOf = [] }: ClusterIdentity): Record<string, string> {
  return {
    [CLUSTER_ID_ANNOTATION]: String(clusterId),
    [CLUSTER_KEY_ANNOTATION]: `${namespace}/${name}`,
    ...(copyOf.length === 0 ? {} : { [COPY_OF_ANNOTATION]: copyOf.join(",") }),
  };
}

/** Returns the ordinal in a member's name; undefined if the name is none of this cluster and component. */
export function ordinalOf(cluster: Named, component: Component, name: string): number | undefined {
  const prefix = `${cluster.name}-${component}-`;
  const digits = name.startsWith(prefix) ? name.slice(prefix.length) : "";
  return /^(0|[1-9][0-9]{0,8})$/.test(digits) ? Number(digits) : undefined;
}

/** Returns the name of the service at which keyspaces are served. */
export function etcdServiceName(cluster: Named): string {
  return `${cluster.name}-etcd`;
}

/** Returns the DNS name of the etcd Service. */
export function etcdHost(cluster: NamespacedName): string {
  return `${etcdServiceName(cluster)}.${cluster.namespace}.svc`;
}

/** Returns what etcd's clients connect to. */
export function etcdUrl(cluster: NamespacedName): string {
  return `https://${etcdHost(cluster)}:${PORTS.etcd}`;
}

/** A Secret holds 1 MiB, so the gateway gets the certificates of RheaUsers in a group of this many. */
const SHARDS = 16;
/** Later groups take the users that do not fit, as with RSA keys and long chains. All hold 29 KiB for each user. */
const SHARD_GROUPS = 4;

const shardName = (cluster: Named, shard: number) => `${gatewayName(cluster)}.${shard}`;

/** The Secrets that a gateway has besides its own: the first group, or all. */
export function gatewayShardNames(cluster: Named, which: "first" | "all"): string[] {
  return Array.from({ length: which === "all" ? SHARDS * SHARD_GROUPS : SHARDS }, (_, at) => shardName(cluster, at));
}

/** Returns those of them that may have a user, one of each group. */
export function gatewaySecretsFor(cluster: Named, user: string): string[] {
  const shard = createHash("sha256").update(user).digest().readUInt8() % SHARDS;
  return Array.from({ length: SHARD_GROUPS }, (_, group) => shardName(cluster, group * SHARDS + shard));
}

/** The audience of ServiceAccount tokens. Unlike the cluster's ID, it is known in advance and survives a restore. */
export function tokenAudience({ namespace, name }: NamespacedName): string {
  return `rheakv.io/${namespace}/${name}`;
}

/** Returns the name of a member's certificate. */
export function tlsSecretName(member: string): string {
  return `${member}-tls`;
}

/**
 * Returns the name of the client Secret for one of `spec.users` or a RheaUser. The user must come last: callers pass an
 * empty one to get the prefix of all such Secrets.
 */
export function userSecretName(cluster: Named, user: string): string {
  return `${cluster.name}-user-${user}`;
}

/** Returns the name of the certificate authority's secret. */
export function caSecretName(cluster: Named): string {
  return `${cluster.name}-ca`;
}

/** Returns the name of the secret with the CAs by which a guest's stores know the host's PD. */
export function pdTrustSecretName(cluster: Named): string {
  return `${cluster.name}-pd-trust`;
}

/** Returns the address under which all others reach a member; its host is the name in its certificate. */
export function memberAddress(cluster: ClusterIdentity, component: Component, name: string): string {
  return `${memberHost(cluster, component, name)}:${PORTS[component]}`;
}

/** The pod's name must be the first label, by which the operator finds the IP to dial (pd-connection.ts). */
export function memberHost(cluster: ClusterIdentity, component: Component, name: string): string {
  return `${name}.${serviceHost(cluster, component)}`;
}

/** Returns the DNS name that stands for all PD members, or for all stores. */
export function serviceHost(cluster: ClusterIdentity, component: Component): string {
  return `${serviceName(cluster, component)}.${cluster.namespace}.svc`;
}

/** Returns the address of all PD members, or of all stores. */
export function serviceAddress(cluster: ClusterIdentity, component: Component): string {
  return `${serviceHost(cluster, component)}:${PORTS[component]}`;
}

/** Returns the labels by which services, budgets and policies choose pods. They never change, so they are few. */
export function selectorOf(cluster: Named, component?: Workload): Record<string, string> {
  return {
    [CLUSTER_LABEL]: cluster.name,
    ...(component === undefined ? {} : { [COMPONENT_LABEL]: component }),
  };
}

/** Returns all labels of an object of a cluster, of a component, of a member. */
export function labelsOf(cluster: Named, component?: Workload, member?: string): Record<string, string> {
  return {
    "app.kubernetes.io/name": "rhea",
    "app.kubernetes.io/instance": cluster.name,
    [MANAGED_BY]: MANAGER,
    ...selectorOf(cluster, component),
    ...(member === undefined ? {} : { [MEMBER_LABEL]: member }),
  };
}

type OwnerReferences = NonNullable<ObjectMeta["ownerReferences"]>;

/** The controller reference for garbage collection. It does not block the owner's deletion. */
export function ownedBy(cluster: Pick<ClusterIdentity, "name" | "uid">): OwnerReferences {
  return [{ apiVersion: API_VERSION, kind: KIND, name: cluster.name, uid: cluster.uid, controller: true }];
}

/** A guest's reference on an object of its host's PD. Garbage collection keeps an object while any owner remains. */
export function guestOwner(guest: Pick<ClusterIdentity, "name" | "uid">): OwnerReferences[number] {
  return { apiVersion: API_VERSION, kind: KIND, name: guest.name, uid: guest.uid, controller: false };
}

export function isGuestOwner({ kind, controller }: OwnerReferences[number]): boolean {
  return kind === KIND && controller === false;
}

/** Returns the metadata of an object that the cluster owns, including `spec.commonMetadata`. */
export function metadataOf(cluster: ClusterIdentity, name: string, component?: Workload, member?: string): ObjectMeta {
  return withUserMetadata(ownMetadataOf(cluster, name, component, member), cluster.commonMetadata);
}

/** Returns only the operator's metadata, for a builder that adds the user's itself. */
export function ownMetadataOf(
  cluster: ClusterIdentity,
  name: string,
  component?: Workload,
  member?: string,
): ObjectMeta {
  return {
    name,
    namespace: cluster.namespace,
    labels: labelsOf(cluster, component, member),
    ownerReferences: ownedBy(cluster),
  };
}

const GATEWAY_COPY = ".gateway";

/** The Secret with the gateway's own certificate of a user, with which it may name the author of a write. */
export function gatewayUserSecretName(cluster: Named, user: string): string {
  return userSecretName(cluster, user) + GATEWAY_COPY;
}

export const isGatewayUserSecret = (name: string): boolean => name.endsWith(GATEWAY_COPY);
