/** In-memory caches and a Kubernetes client for the platform's tests. Writes appear in the caches at once. */
import assert from "node:assert/strict";
import { RheaError, silentLogger } from "@rhea/common";
import type { RheaClusterSpec } from "../../../api/index.js";
import {
  objectKey,
  type KubeClient,
  type KubeObject,
  type ObjectKey,
  type ObjectMeta,
  type Resource,
} from "../../../kube/index.js";
import { Expectations } from "../../../runtime/index.js";
import { labelsOf } from "../../../specs/index.js";
import { gatherObjects, type ClusterObjects } from "../observe/cluster-objects.js";
import { CACHED, CLUSTERS, type Caches, type RheaClusterObject } from "../deps.js";
import { Writer } from "../execute/writer.js";

/** What the tests drive. */
export interface Fixture {
  readonly caches: Caches;
  /** Every write as `verb plural name`. */
  readonly writes: string[];
  /** Puts an object into its cache, as another client's write would. */
  put<T extends KubeObject>(resource: Resource<T>, object: NoInfer<T>): void;
  /** Merges a patch into an object that is there, as another client would. */
  edit(resource: Resource<KubeObject>, name: string, patch: object, namespace?: string): void;
  get<T extends KubeObject>(resource: Resource<T>, name: string, namespace?: string): T | undefined;
  objects(): ClusterObjects;
  readonly writer: Writer;
  readonly kube: KubeClient;
}

const NAMESPACE = "ns";
const KEY = `${NAMESPACE}/demo`;

/** The metadata of a member's pod, or of one of its claims, by its name: `demo-pd-0`, `data-demo-store-1`. */
export function metadataOf(name: string, more: ObjectMeta = {}): ObjectMeta {
  const member = name.replace(/^(data|log)-/, "");
  const labels = labelsOf({ name: "demo" }, member.includes("-pd-") ? "pd" : "store", member);
  return { name, namespace: NAMESPACE, labels, ...more };
}

/** The status of a container of which only what is given matters. */
export function containerWith<T extends object>(given: T) {
  return { name: "store", image: "rhea:1", imageID: "", ready: false, restartCount: 0, ...given };
}

/** Makes a cluster `ns/demo` of nothing but its RheaCluster. */
export function makeFixture(spec: Partial<RheaClusterSpec> = {}): Fixture {
  const { storeOf, put, find, writes, kube } = makeApiServer();
  const views = Object.entries(CACHED).map(([plural, resource]) => [
    plural,
    {
      resource,
      store: storeOf(resource),
      hasSynced: true,
      resourceVersion: "1000000",
      relist: () => Promise.resolve(),
    },
  ]);
  const caches = Object.fromEntries(views) as Caches;
  const cluster: RheaClusterObject = {
    metadata: { name: "demo", namespace: NAMESPACE, uid: "cluster-1", generation: 1 },
    spec: { stores: { replicas: 3 }, ...spec },
  };
  put(CLUSTERS, cluster);
  const expectations = new Expectations({ clock: { monotonicMs: () => 0, wallMs: () => 0 }, logger: silentLogger });
  return {
    caches,
    writes,
    kube,
    put: (resource, object) => void put(resource, object),
    edit(resource, name, patch, namespace = NAMESPACE) {
      const object = find(resource, { namespace, name }) ?? assert.fail(`there is no ${resource.kind} ${name}`);
      put(resource, merge(object, patch) as KubeObject);
    },
    get: <T extends KubeObject>(resource: Resource<T>, name: string, namespace = NAMESPACE) =>
      find(resource, resource.namespaced ? { namespace, name } : { name }) as T | undefined,
    objects: () =>
      gatherObjects(KEY, caches.rheaclusters.store.get(KEY) ?? cluster, caches, { defaultImage: "rhea:1" }),
    writer: new Writer({ kube, expectations, isLeader: () => true }, KEY, undefined),
  };
}

function makeApiServer() {
  const stores = new Map<string, Map<string, KubeObject>>();
  const storeOf = (resource: Resource<KubeObject>) => {
    return stores.getOrInsert(resource.plural, new Map<string, KubeObject>());
  };
  let version = 100;
  const put = (resource: Resource<KubeObject>, object: KubeObject): KubeObject => {
    version++;
    const before = storeOf(resource).get(objectKey(object));
    const uid = before?.metadata?.uid ?? `uid-${version}`;
    const stored = { ...object, metadata: { uid, ...object.metadata, resourceVersion: String(version) } };
    storeOf(resource).set(objectKey(stored), stored);
    return stored;
  };
  const writes: string[] = [];
  const wrote = (verb: string, resource: Resource<KubeObject>, name: string | undefined) =>
    writes.push(`${verb} ${resource.plural} ${name ?? ""}`);
  const find = (resource: Resource<KubeObject>, key: ObjectKey) => storeOf(resource).get(objectKey({ metadata: key }));
  const client = {
    find: (resource: Resource<KubeObject>, key: ObjectKey) => Promise.resolve(find(resource, key)),
    list: (resource: Resource<KubeObject>, { namespace }: { readonly namespace?: string }) =>
      Promise.resolve({
        items: [...storeOf(resource).values()].filter((each) => each.metadata?.namespace === namespace),
      }),
    create: (resource: Resource<KubeObject>, object: KubeObject, { isDryRun = false } = {}) => {
      wrote(isDryRun ? "dry-run" : "create", resource, object.metadata?.name);
      if (storeOf(resource).has(objectKey(object)))
        return Promise.reject(new RheaError("ALREADY_EXISTS", `${objectKey(object)} exists`));
      return Promise.resolve(isDryRun ? object : put(resource, object));
    },
    apply: (resource: Resource<KubeObject>, object: KubeObject) => {
      wrote("apply", resource, object.metadata?.name);
      return Promise.resolve(put(resource, object));
    },
    mergePatch: (resource: Resource<KubeObject>, key: ObjectKey, patch: object) => {
      wrote("patch", resource, key.name);
      return Promise.resolve(put(resource, merge(find(resource, key), patch) as KubeObject));
    },
    delete: (resource: Resource<KubeObject>, key: ObjectKey) => {
      wrote("delete", resource, key.name);
      const object = find(resource, key);
      if (object?.metadata?.finalizers !== undefined) {
        put(resource, { ...object, metadata: { ...object.metadata, deletionTimestamp: "2026-05-01T12:00:00Z" } });
        return Promise.resolve("deleting");
      }
      storeOf(resource).delete(objectKey({ metadata: key }));
      return Promise.resolve("gone");
    },
  };
  return { storeOf, put, find, writes, kube: client as unknown as KubeClient };
}

/** JSON merge patch. */
function merge(target: unknown, patch: unknown): unknown {
  if (typeof patch !== "object" || patch === null || Array.isArray(patch)) return patch;
  const base = typeof target === "object" && target !== null ? (target as Readonly<Record<string, unknown>>) : {};
  const merged = Object.entries(patch).map(([key, value]) => [key, merge(base[key], value)] as const);
  return Object.fromEntries([...new Map([...Object.entries(base), ...merged])].filter(([, value]) => value !== null));
}

/** The status of a backup or restore pod, as a patch: running, or ended with this exit code and termination message. */
export function jobPodStatus(exitCode?: number, message = "") {
  const state = exitCode === undefined ? { running: {} } : { terminated: { exitCode, message } };
  return { status: { podIP: "127.0.0.1", containerStatuses: [containerWith({ name: "backup", state })] } };
}
