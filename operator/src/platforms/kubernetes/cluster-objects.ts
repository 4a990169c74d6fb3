import { RheaError } from "@rhea/common";
import { resolveCluster, type DesiredCluster, type RheaCluster } from "../../api/index.js";
import type { KubeObject, PersistentVolumeClaim, Pod } from "../../kube/index.js";
import {
  CLUSTER_LABEL,
  CLUSTER_KEY_ANNOTATION,
  COMPONENT_LABEL,
  intentOf,
  type ClusterIdentity,
  type Component,
  type Intent,
} from "../../specs/index.js";
import { clusterIdOf } from "./cluster-id.js";
import type { Caches, OperatorSettings, RheaClusterObject, RheaStoreObject } from "./deps.js";
import { guestsOf } from "./guests-of.js";

/** One cluster with its objects, as the caches have them at one moment. */
export interface ClusterObjects {
  /** `namespace/name`. */
  readonly key: string;
  readonly object: RheaClusterObject;
  readonly identity: ClusterIdentity;
  readonly desired: DesiredCluster;
  /** The operator's image for new clusters. */
  readonly defaultImage: string;
  /** What the user asked for, by component: see specs/intent.ts. */
  readonly intents: Readonly<Record<Component, Intent>>;
  /** Present while no pod may restart for changed settings. By component, the intent whose template new pods get meanwhile. */
  readonly heldRollout?: Readonly<Partial<Record<Component, Intent | undefined>>>;
  /** By name. */
  readonly pods: Readonly<Record<Component, ReadonlyMap<string, Pod>>>;
  readonly claims: Readonly<Record<Component, ReadonlyMap<string, PersistentVolumeClaim>>>;
  /** The pods of the PD that serves it: its own, or its host's. */
  readonly pdPods: ReadonlyMap<string, Pod>;
  /** The clusters that use its PD. */
  readonly guests: readonly RheaClusterObject[];
  readonly records: ReadonlyMap<string, RheaStoreObject>;
  /** Names of claims and records that go with an earlier cluster of the same name; they are in none of the maps. */
  readonly leaving: readonly string[];
}

/** Whether an object belongs to an earlier RheaCluster of the same name: it is about to go with it. */
export function isOwnedByPredecessor({ metadata }: KubeObject, uid: string): boolean {
  const owners = (metadata?.ownerReferences ?? []).filter(({ kind }) => kind === "RheaCluster");
  return owners.length > 0 && !owners.some((owner) => owner.uid === uid);
}

/** Whether an object is somebody else's: by its controller, or where it has none (kept volumes, orphans) by its label. */
export function isForeign({ metadata }: KubeObject, clusterName: string): boolean {
  const controller = metadata?.ownerReferences?.find((owner) => owner.controller === true);
  if (controller === undefined) return metadata?.labels?.[CLUSTER_LABEL] !== clusterName;
  return controller.kind !== "RheaCluster" || controller.name !== clusterName;
}

/** Whether a volume is somebody else's. One of ours may have lost its labels, but still says whose data it holds. */
export function isForeignClaim(claim: KubeObject, clusterName: string): boolean {
  const { annotations, namespace = "" } = claim.metadata ?? {};
  return isForeign(claim, clusterName) && annotations?.[CLUSTER_KEY_ANNOTATION] !== `${namespace}/${clusterName}`;
}

/** Gathers the objects of a cluster by their labels. */
export function gatherObjects(
  key: string,
  object: RheaClusterObject,
  caches: Caches,
  settings: OperatorSettings,
): ClusterObjects {
  const { name, namespace, uid, generation = 0 } = object.metadata ?? {};
  if (name === undefined || namespace === undefined || uid === undefined)
    throw new RheaError("KUBE_API", `RheaCluster ${key} has no name, namespace or uid`);
  const cluster = { ...object, metadata: { ...object.metadata, name } } as RheaCluster;
  const resolved = resolveCluster(cluster, generation, settings);
  // Only a host is looked at after its deletion, for the sake of its guests.
  const desired = object.metadata?.deletionTimestamp === undefined ? resolved : { ...resolved, suspend: true };
  const pdCluster = object.spec.pd?.cluster;
  const ofCluster = <T extends KubeObject>(store: ReadonlyMap<string, T>, component: Component, owner = name) =>
    new Map(
      [...store.values()]
        .filter(({ metadata }) => metadata?.namespace === namespace)
        .filter(({ metadata }) => metadata?.labels?.[CLUSTER_LABEL] === owner)
        .filter(({ metadata }) => metadata?.labels?.[COMPONENT_LABEL] === component)
        .map((item) => [item.metadata?.name ?? "", item] as const),
    );
  const byComponent = <T extends KubeObject>(store: ReadonlyMap<string, T>) => ({
    // A guest leaves alone what an earlier cluster of its name has kept of a PD.
    pd: pdCluster === undefined ? ofCluster(store, "pd") : new Map<string, T>(),
    store: ofCluster(store, "store"),
  });
  const stays = ([, item]: readonly [string, KubeObject]) => !isOwnedByPredecessor(item, uid);
  const records = [...caches.rheastores.store.values()]
    .filter(({ metadata, spec }) => metadata?.namespace === namespace && spec.clusterName === name)
    .map((record) => [record.metadata?.name ?? "", record] as const);
  const claims = byComponent(caches.persistentvolumeclaims.store);
  const leaving = [...claims.pd, ...claims.store, ...records].filter((entry) => !stays(entry)).map(([each]) => each);
  const kept = { pd: new Map([...claims.pd].filter(stays)), store: new Map([...claims.store].filter(stays)) };
  const ids = clusterIdOf(object, [...kept.pd.values(), ...kept.store.values()]);
  return {
    key,
    object,
    identity: { name, namespace, uid, ...ids, ...(pdCluster === undefined ? {} : { pdCluster }) },
    desired,
    defaultImage: settings.defaultImage,
    intents: { pd: intentOf(cluster, "pd", desired.image), store: intentOf(cluster, "store", desired.image) },
    pods: byComponent(caches.pods.store),
    pdPods: ofCluster(caches.pods.store, "pd", pdCluster),
    guests: guestsOf(caches, object),
    claims: kept,
    records: new Map(records.filter(stays)),
    leaving,
  };
}
