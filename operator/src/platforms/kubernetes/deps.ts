/** What the Kubernetes platform takes from outside. Nothing in this folder reads a clock, a file or a socket by itself. */
import type { Admin } from "@rhea/client";
import type { Environment } from "@rhea/common";
import type { RheaClusterSpec, RheaClusterStatus, RheaStoreSpec, RheaStoreStatus } from "../../api/index.js";
import { RESOURCES, type InformerView, type KubeClient, type KubeObject, type Resource } from "../../kube/index.js";
import type { EventRecorder, Expectations } from "../../runtime/index.js";
import type { ReconcilerState } from "./reconciler-state.js";
import type { PlatformMetrics } from "./metrics.js";

/** A RheaCluster as the API server keeps it. */
export interface RheaClusterObject extends KubeObject {
  readonly spec: RheaClusterSpec;
  readonly status?: RheaClusterStatus;
}

/** A RheaStore as the API server keeps it. */
export interface RheaStoreObject extends KubeObject {
  readonly spec: RheaStoreSpec;
  readonly status?: RheaStoreStatus;
}

export const CLUSTERS = RESOURCES.rheaClusters as Resource<RheaClusterObject>;
export const STORES = RESOURCES.rheaStores as Resource<RheaStoreObject>;

/** All that is read of Kubernetes, by plural. */
export const CACHED = {
  rheaclusters: CLUSTERS,
  rheastores: STORES,
  pods: RESOURCES.pods,
  persistentvolumeclaims: RESOURCES.persistentVolumeClaims,
  persistentvolumes: RESOURCES.persistentVolumes,
  nodes: RESOURCES.nodes,
  storageclasses: RESOURCES.storageClasses,
  services: RESOURCES.services,
  secrets: RESOURCES.secrets,
  poddisruptionbudgets: RESOURCES.podDisruptionBudgets,
  networkpolicies: RESOURCES.networkPolicies,
};

type ViewOf<R> = R extends Resource<infer T> ? InformerView<T> : never;
export type Caches = { readonly [Plural in keyof typeof CACHED]: ViewOf<(typeof CACHED)[Plural]> };

/** Which PD is asked, and how. */
export interface PdTarget {
  readonly clusterId: number;
  /** Addresses of the members as their certificates name them, HOST:PORT. */
  readonly addresses: readonly string[];
  /** Where to connect to for such an address: the pod's own, where it is known. */
  readonly dial: (address: string) => string;
  /** The certificate with which it is asked, as PEM. */
  readonly tls: { readonly ca: string; readonly cert: string; readonly key: string } | undefined;
}

export interface OperatorSettings {
  /** Image of new pods where the RheaCluster names none; full reference. */
  readonly defaultImage: string;
  /** DNS domain of the Kubernetes cluster, for the names in certificates. Default `cluster.local`. */
  readonly clusterDomain?: string;
}

/** Everything that the passes over clusters use. */
export interface PlatformDeps extends Pick<Environment, "clock" | "rng" | "logger"> {
  readonly kube: KubeClient;
  readonly caches: Caches;
  /** Makes the calls to a PD. Nothing is sent before the first of them. */
  readonly connectPd: (target: PdTarget) => Admin;
  /** Reads `/status` of the backup agent at HOST:PORT. Absent: no agent answers. */
  readonly readAgentStatus?: (address: string) => Promise<unknown>;
  /** Asked right before each write. */
  readonly isLeader: () => boolean;
  readonly events: Pick<EventRecorder, "record">;
  readonly expectations: Expectations;
  readonly settings: OperatorSettings;
  readonly metrics: PlatformMetrics | undefined;
  /** By key of the cluster. */
  readonly memory: Map<string, ReconcilerState>;
}
