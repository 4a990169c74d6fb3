import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import {
  RESOURCES,
  type CallOptions,
  type KubeClient,
  type KubeObject,
  type PersistentVolumeClaim,
  type Resource,
} from "../../../kube/index.js";
import type { StoreRecord } from "../../../plan/index.js";
import { pdStore, record, view as pdView } from "../../../plan/testing/plan-fixture.js";
import { POD_SETTINGS_ANNOTATION, ownedBy } from "../../../specs/index.js";
import { CLUSTERS, STORES } from "../deps.js";
import { desiredLeaves } from "../certificates/leaf-certificates.js";
import { outdatedStorageOf } from "../observe/member-volumes.js";
import { relabelUncachedClaims } from "./missing-claims.js";
import { makeFixture, metadataOf, type Fixture } from "../testing/platform-fixture.js";
import {
  addStore,
  makeServing,
  observed,
  pdResponses,
  reconcileOnce,
  refusing,
  run,
  words,
} from "../testing/reconcile-fixture.js";
import { syncMembers } from "./sync-members.js";
import { isUpToDate, syncObjects, syncServices } from "./sync-objects.js";

const DISRUPTIONS = {
  disruptions: { storesMinAvailable: 2, pdMinAvailable: 2, hasLastCopy: { pd: false, store: false } },
};

const CLAIMS = RESOURCES.persistentVolumeClaims;
const DELETED = { metadata: { deletionTimestamp: "2026-05-01T12:00:00Z" } };

/** A store that has never run. */
function store(ordinal: number, more: Partial<StoreRecord> = {}): StoreRecord {
  return record(ordinal, { initialised: false, process: { kind: "stopped" }, ...more });
}

const claimOf = (member: string): PersistentVolumeClaim => ({ metadata: metadataOf(`data-${member}`) });

const startStore = { kind: "startStore", name: "demo-store-0", ...words } as const;
const deleteStore = { kind: "deleteStore", name: "demo-store-0", ...words } as const;

/** Makes a cluster that has the objects of its first store, and no writes on record. */
async function makeWithStore(spec?: Parameters<typeof makeFixture>[0]): Promise<Fixture> {
  const fixture = makeFixture(spec);
  await run(fixture, addStore);
  fixture.writes.splice(0);
  return fixture;
}

function syncStores(fixture: Fixture, ...stores: StoreRecord[]) {
  return syncMembers(fixture.caches, fixture.objects(), observed({ stores }), fixture.writer);
}

async function syncAll(fixture: Fixture): Promise<void> {
  await syncServices(fixture.caches, fixture.objects(), observed(), fixture.writer);
  await syncObjects(fixture.caches, fixture.objects(), DISRUPTIONS, fixture.writer);
}

describe("objects that follow from the spec", () => {
  it("are made once, and a second reconcile writes nothing", async () => {
    const fixture = makeFixture();
    await syncAll(fixture);
    assert.deepEqual(fixture.writes.splice(0).sort(), [
      "apply networkpolicies demo",
      "apply poddisruptionbudgets demo-pd",
      "apply poddisruptionbudgets demo-stores",
      "apply services demo-pd",
      "apply services demo-stores",
    ]);
    // as the API server fills in
    fixture.edit(RESOURCES.services, "demo-pd", { spec: { clusterIPs: ["None"], sessionAffinity: "None" } });
    await syncAll(fixture);
    assert.deepEqual(fixture.writes, []);
  });

  it("are set right when somebody has changed them", async () => {
    const fixture = makeFixture();
    await syncAll(fixture);
    fixture.writes.splice(0);
    fixture.edit(RESOURCES.services, "demo-stores", { spec: { selector: { x: "y" } } });
    fixture.edit(RESOURCES.podDisruptionBudgets, "demo-pd", { spec: { minAvailable: 0 } });
    await syncAll(fixture);
    assert.deepEqual(fixture.writes, ["apply services demo-stores", "apply poddisruptionbudgets demo-pd"]);
  });

  it("include a NetworkPolicy whose rules differ only by an absent field", () => {
    const policy = (...egress: object[]) => ({ kind: "NetworkPolicy", spec: { egress } });
    const podSelector = { matchLabels: { a: "b" } };
    assert.ok(!isUpToDate(policy({}), policy({ ports: [{ port: 443 }] })));
    assert.ok(!isUpToDate(policy({ to: [{ podSelector, namespaceSelector: {} }] }), policy({ to: [{ podSelector }] })));
    // The API server drops empty lists and labels.
    assert.ok(isUpToDate(policy(), { spec: {} } as object));
    assert.ok(
      isUpToDate(policy({ to: [{ podSelector: { matchLabels: {} } }] }), policy({ to: [{ podSelector: {} }] })),
    );
  });

  it("keep nothing else back where the API server refuses one, and the status says which", async () => {
    const fixture = makeFixture({ tls: { enabled: false } });
    const status = await reconcileOnce(fixture, refusing(fixture, "apply", "poddisruptionbudgets"));
    assert.ok(fixture.writes.includes("create pods demo-pd-0"), fixture.writes.join("\n"));
    assert.ok(fixture.writes.includes("apply networkpolicies demo"));
    const blocked = status?.blocked?.map(({ object, reason }) => `${object}: ${reason}`);
    assert.ok(blocked?.includes("demo-pd: KUBE_FORBIDDEN: exceeded quota"), blocked?.join("\n"));
  });

  it("leave time for what brings processes up, though every write of them fails only when its time is over", async () => {
    const fixture = makeFixture({ tls: { enabled: false } });
    let nowMs = 0;
    const apply = (_resource: unknown, _object: unknown, { timeoutMs = 10_000 }: CallOptions) => {
      nowMs += timeoutMs;
      return Promise.reject(new RheaError("KUBE_API", "failed calling webhook"));
    };
    await reconcileOnce(fixture, { ...fixture.kube, apply }, () => nowMs);
    assert.ok(fixture.writes.includes("create pods demo-pd-0"), fixture.writes.join("\n"));
  });

  it("know every ordinal that was given out before a pod may go", async () => {
    const fixture = await makeWithStore({ tls: { enabled: false }, suspend: true });
    await reconcileOnce(fixture, refusing(fixture, "apply", "services"));
    assert.ok(!fixture.writes.includes("delete pods demo-store-0"));
    await reconcileOnce(fixture, fixture.kube);
    assert.ok(fixture.writes.includes("delete pods demo-store-0"));
  });

  it("stop nothing for a `suspend` that only the cache still has", async () => {
    const fixture = await makeWithStore({ tls: { enabled: false }, suspend: true });
    const find = async (...[resource, key]: Parameters<KubeClient["find"]>) => {
      const object = await fixture.kube.find(resource, key);
      return resource.plural === "rheaclusters" ? { ...object, metadata: { generation: 99 } } : object;
    };
    await reconcileOnce(fixture, { ...fixture.kube, find } as KubeClient);
    assert.ok(!fixture.writes.includes("delete pods demo-store-0"));
  });

  it("know every ordinal before leaders are moved off a store for a restart, but not for a node that is drained", async () => {
    for (const isCordoned of [false, true]) {
      const fixture = await makeServing();
      fixture.put(RESOURCES.nodes, {
        metadata: { name: "node-1" },
        spec: { unschedulable: isCordoned },
        status: { conditions: [{ type: "Ready", status: "True" }] },
      });
      fixture.edit(RESOURCES.pods, "demo-store-0", {
        metadata: { annotations: { [POD_SETTINGS_ANNOTATION]: isCordoned ? undefined : '{"resources":"others"}' } },
        spec: { nodeName: "node-1" },
      });
      const evicted: number[] = [];
      const pd = pdResponses((storeId) => evicted.push(storeId));
      await reconcileOnce(fixture, refusing(fixture, "apply", "services"), () => 100_000, pd);
      assert.deepEqual(evicted, isCordoned ? [1] : []);
      await reconcileOnce(fixture, fixture.kube, () => 100_000, pd);
      assert.deepEqual(evicted, isCordoned ? [1, 1] : [1]);
    }
  });

  it("lose the network policy when it is switched off", async () => {
    const fixture = makeFixture({ networkPolicy: { enabled: false } });
    fixture.put(RESOURCES.networkPolicies, {
      metadata: { name: "demo", namespace: "ns", ownerReferences: ownedBy(fixture.objects().identity) },
    });
    await syncAll(fixture);
    assert.ok(fixture.writes.includes("delete networkpolicies demo"));
  });
});

describe("a changed podTemplate", () => {
  /** `error` is the API server's answer to a pod with the template. */
  async function change(spec: object, error?: RheaError) {
    const fixture = await makeServing();
    const podTemplate = { metadata: { labels: { changed: "yes" } }, spec };
    fixture.edit(CLUSTERS, "demo", { spec: { stores: { podTemplate } } });
    const create: KubeClient["create"] = (resource, object, options) =>
      error !== undefined && options?.isStrict === true && object.metadata?.labels?.["changed"] === "yes"
        ? Promise.reject(error)
        : fixture.kube.create(resource, object, options);
    const evicted: number[] = [];
    const pd = pdResponses((storeId) => evicted.push(storeId));
    const reconcile = () => reconcileOnce(fixture, { ...fixture.kube, create }, () => 100_000, pd);
    const status = await reconcile();
    const recreate = async () => {
      await fixture.kube.delete(RESOURCES.pods, { namespace: "ns", name: "demo-store-1" });
      await reconcile();
      return fixture.get(RESOURCES.pods, "demo-store-1")?.metadata?.labels ?? assert.fail("no pod was created");
    };
    return { evicted, recreate, blocked: status?.conditions?.find(({ type }) => type === "Blocked")?.message ?? "" };
  }

  it("is rolled out to one store at a time, even if the quota is full", async () => {
    const { evicted, recreate } = await change({});
    assert.deepEqual(evicted, [1]);
    assert.equal((await recreate())["changed"], undefined, "the rollout has not reached it");
    const full = new RheaError("KUBE_FORBIDDEN", "exceeded quota: q, requested: pods=1, used: pods=4, limited: pods=4");
    assert.deepEqual((await change({}, full)).evicted, [1]);
  });

  it("restarts nothing if it is rejected, and a lost pod returns with the previous one", async () => {
    for (const error of [
      undefined,
      new RheaError("KUBE_INVALID", "unknown field"),
      new RheaError("KUBE_FORBIDDEN", "denied"),
    ]) {
      const { evicted, blocked, recreate } = await change({ hostNetwork: error === undefined }, error);
      assert.deepEqual(evicted, []);
      assert.ok(blocked.includes(error?.message ?? "podTemplate.spec.hostNetwork"), blocked);
      assert.equal((await recreate())["changed"], undefined);
    }
  });

  it("restarts nothing while it cannot be checked", async () => {
    assert.deepEqual((await change({}, new RheaError("KUBE_API", "failed calling webhook"))).evicted, []);
  });
});

describe("objects of members", () => {
  it("tell the pod of the first PD member that it has served: its next container must not begin a second PD", async () => {
    const fixture = await makeServing();
    const state = () => fixture.get(RESOURCES.pods, "demo-pd-0")?.metadata?.annotations?.["rheakv.io/initial-state"];
    assert.equal(state(), "new");
    await reconcileOnce(fixture, fixture.kube, () => 0, pdResponses());
    assert.equal(state(), "existing");
  });

  it("are made in the order record, volume, pod; a second time nothing is", async () => {
    const fixture = makeFixture();
    await run(fixture, addStore);
    assert.deepEqual(fixture.writes.splice(0), [
      "create rheastores demo-store-0",
      "create persistentvolumeclaims data-demo-store-0",
      "create pods demo-store-0",
    ]);
    await run(fixture, addStore, observed({ stores: [store(0)] }));
    assert.deepEqual(fixture.writes, []);
  });

  it("never get a new volume once they have served", async () => {
    const fixture = makeFixture();
    const seen = observed({ stores: [store(0, { initialised: true, directory: "missing" })] });
    await assert.rejects(run(fixture, startStore, seen), { code: "DISK_LOST" });
    assert.deepEqual(fixture.writes, []);
  });

  it("keep the volumes that they began with when the cluster is recreated with others", async () => {
    const begun = async (first: Parameters<typeof makeFixture>[0], then: Parameters<typeof makeFixture>[0]) => {
      const [before, after] = [makeFixture(first), makeFixture(then)];
      await run(before, addStore);
      const seen = observed({ stores: [store(0, { initialised: true })] });
      await syncStores(before, ...seen.stores);
      for (const claim of before.caches.persistentvolumeclaims.store.values()) after.put(CLAIMS, claim);
      await run(after, startStore, seen);
      const pod = after.get(RESOURCES.pods, "demo-store-0");
      return pod?.spec?.volumes?.flatMap(({ persistentVolumeClaim }) => persistentVolumeClaim?.claimName ?? []);
    };
    const withLog = { stores: { replicas: 3, logStorage: { size: "1Gi" } } };
    assert.deepEqual(await begun({}, withLog), ["data-demo-store-0"]);
    assert.deepEqual(await begun(withLog, {}), ["data-demo-store-0", "log-demo-store-0"]);
  });

  it("wait for a volume that is on its way out", async () => {
    const fixture = await makeWithStore();
    fixture.edit(CLAIMS, "data-demo-store-0", DELETED);
    await fixture.writer.remove(RESOURCES.pods, fixture.get(RESOURCES.pods, "demo-store-0") ?? {});
    fixture.writes.splice(0);
    await run(fixture, startStore, observed({ stores: [store(0, { directory: "terminating" })] }));
    assert.deepEqual(fixture.writes, []);
  });

  it("are deleted pod first and record last, when all else is gone", async () => {
    const fixture = await makeWithStore();
    fixture.edit(CLAIMS, "data-demo-store-0", { metadata: { finalizers: ["kubernetes.io/pvc-protection"] } });
    const seen = observed({ stores: [store(0)] });
    await run(fixture, deleteStore, seen);
    const first = ["delete pods demo-store-0", "delete persistentvolumeclaims data-demo-store-0"];
    assert.deepEqual(fixture.writes.splice(0), first);
    await run(fixture, deleteStore, seen);
    assert.equal(fixture.writes.length, 0, "the volume is on its way: nothing is said twice");
    fixture.put(CLAIMS, claimOf("demo-store-0"));
    await run(fixture, deleteStore, seen);
    assert.equal(fixture.writes.at(-1), "delete rheastores demo-store-0");
  });

  it("keep their volumes where the pod has changed since the deletion was decided: it may run by now", async () => {
    const fixture = await makeWithStore();
    const asked: string[] = [];
    const refuse = ({ plural }: Resource<KubeObject>) => {
      asked.push(plural);
      return Promise.reject(new RheaError("KUBE_CONFLICT", "changed"));
    };
    Object.assign(fixture.kube, { delete: refuse });
    await run(fixture, deleteStore, observed({ stores: [store(0)] }));
    assert.deepEqual(asked, ["pods"]);
  });

  it("are not stopped while a claim is deleted that the cache still shows as it was", async () => {
    const fixture = await makeWithStore();
    const stop = { kind: "stopProcess", name: "demo-store-0", ...words } as const;
    const marked = { metadata: metadataOf("data-demo-store-0", DELETED.metadata) };
    for (const live of [undefined, marked, claimOf("demo-store-0")]) {
      const kube = { ...fixture.kube, find: () => Promise.resolve(live) } as unknown as Fixture["kube"];
      await assert.rejects(run({ ...fixture, kube }, stop), { code: "OPERATION_REFUSED" });
    }
    assert.deepEqual(fixture.writes, []);
    await run(fixture, stop);
    assert.deepEqual(fixture.writes, ["delete pods demo-store-0"]);
  });

  it("remember that they have served, on the volume that proves it", async () => {
    const fixture = await makeWithStore();
    await syncStores(fixture, store(0, { initialised: true }));
    const claim = fixture.get(CLAIMS, "data-demo-store-0");
    assert.equal(claim?.metadata?.annotations?.["rheakv.io/initialised"], "true");
    fixture.writes.splice(0);
    await syncStores(fixture, store(0, { initialised: true }));
    assert.deepEqual(fixture.writes, []);
  });

  it("get a record that was deleted back, with what the user had said left to the user", async () => {
    const fixture = makeFixture();
    await syncStores(fixture, store(4));
    assert.deepEqual(fixture.get(STORES, "demo-store-4")?.spec, { clusterName: "demo", ordinal: 4 });
  });

  it("keep their volumes when the RheaCluster goes, as soon as its deletion policy says so, in every mode", async () => {
    const fixture = makeFixture({ deletionPolicy: "Delete" });
    const retained = makeFixture({ mode: "Paused" });
    await run(fixture, addStore);
    const claim = fixture.get(CLAIMS, "data-demo-store-0");
    assert.equal(claim?.metadata?.ownerReferences?.[0]?.uid, "cluster-1");
    retained.put(CLAIMS, claim);
    assert.equal(await reconcileOnce(retained, retained.kube), undefined, "the volumes come before all else");
    assert.deepEqual(retained.writes, ["patch persistentvolumeclaims data-demo-store-0"]);
    const after = retained.get(CLAIMS, "data-demo-store-0");
    assert.deepEqual(after?.metadata?.ownerReferences, []);
    assert.deepEqual(after.spec, claim.spec);
  });

  it("have a cluster that is not Ready while it owns volumes that are to stay", async () => {
    const fixture = await makeServing();
    const isReady = async (kube: KubeClient) => {
      const status = await reconcileOnce(fixture, kube, () => 100_000, pdResponses());
      return status?.conditions?.find(({ type }) => type === "Ready")?.status;
    };
    assert.equal(await isReady(fixture.kube), "True");
    fixture.edit(CLAIMS, "data-demo-store-0", { metadata: { ownerReferences: ownedBy(fixture.objects().identity) } });
    assert.equal(await isReady(refusing(fixture, "mergePatch", "persistentvolumeclaims")), "False");
  });

  const claimOfClass = (member: string): PersistentVolumeClaim => ({
    ...claimOf(member),
    spec: { storageClassName: "c", resources: { requests: { storage: "10Gi" } } },
    status: { phase: "Bound" },
  });
  const sizeOf = (fixture: Fixture, member: string) =>
    fixture.get(CLAIMS, `data-${member}`)?.spec?.resources?.requests?.["storage"];

  it("grow where the StorageClass allows it, and say so where it does not", async () => {
    for (const allowVolumeExpansion of [true, false]) {
      const fixture = makeFixture({ stores: { replicas: 3, storage: { size: "20Gi" } } });
      fixture.put(RESOURCES.storageClasses, { metadata: { name: "c" }, provisioner: "x", allowVolumeExpansion });
      fixture.put(CLAIMS, claimOfClass("demo-store-0"));
      await syncStores(fixture, store(0)); // annotations first
      const { others } = await syncStores(fixture, store(0));
      assert.equal(sizeOf(fixture, "demo-store-0"), allowVolumeExpansion ? "20Gi" : "10Gi");
      assert.equal(others.length, allowVolumeExpansion ? 0 : 1);
    }
  });

  it("grow though a quota refuses the growth of another", async () => {
    const fixture = makeFixture({ stores: { replicas: 3, storage: { size: "20Gi" } }, tls: { enabled: false } });
    fixture.put(RESOURCES.storageClasses, { metadata: { name: "c" }, provisioner: "x", allowVolumeExpansion: true });
    for (const member of ["demo-store-0", "demo-store-1"]) fixture.put(CLAIMS, claimOfClass(member));
    await reconcileOnce(fixture, fixture.kube); // annotations first
    const status = await reconcileOnce(
      fixture,
      refusing(fixture, "mergePatch", "persistentvolumeclaims", "data-demo-store-0"),
    );
    assert.deepEqual([sizeOf(fixture, "demo-store-0"), sizeOf(fixture, "demo-store-1")], ["10Gi", "20Gi"]);
    const blocked = status?.blocked?.map(({ object, reason }) => `${object}: ${reason}`);
    assert.ok(blocked?.includes("demo-store-0: KUBE_FORBIDDEN: exceeded quota"), blocked?.join("\n"));
  });

  it("keep record and certificate for a store that has registered again under its tombstone's name", async () => {
    const [fixture, tombstone] = [makeFixture(), pdStore(0, { state: "tombstone", storeId: 1 })];
    for (const stores of [[tombstone], [tombstone, pdStore(0)]]) {
      const seen = observed({ stores: [record(0)], view: pdView({ stores }) });
      await syncMembers(fixture.caches, fixture.objects(), seen, fixture.writer);
      const hasLeaf = desiredLeaves(fixture.objects(), seen, [], () => false).some(({ name }) => /store-0/.test(name));
      assert.deepEqual([fixture.get(STORES, "demo-store-0") !== undefined, hasLeaf], Array(2).fill(stores.length > 1));
    }
  });

  it("are not lost because somebody took the labels off a volume", async () => {
    for (const directory of ["missing", "terminating"] as const) {
      const fixture = makeFixture();
      const key = { name: "data-demo-store-0", namespace: "ns", annotations: { "rheakv.io/cluster-place": "ns/demo" } };
      fixture.put(CLAIMS, { metadata: key, spec: {} });
      const objects = { ...fixture.objects(), claims: { pd: new Map(), store: new Map() } };
      const seen = observed({ stores: [store(0, { initialised: true, directory })] });
      assert.equal(await relabelUncachedClaims(fixture, objects, seen, fixture.writer), true);
      assert.equal(fixture.objects().claims.store.has("data-demo-store-0"), true);
    }
  });
});

describe("a bound claim that does not record its requested class", () => {
  it("is current until className changes", async () => {
    for (const storage of [{}, { className: "fast" }]) {
      const fixture = makeFixture({ stores: { replicas: 3, storage } });
      fixture.put(CLAIMS, {
        ...claimOf("demo-store-0"),
        spec: { storageClassName: "mapped" },
        status: { phase: "Bound" },
      });
      const outdated = () => outdatedStorageOf(fixture.objects(), "demo-store-0") ?? "";
      const sync = () =>
        syncMembers(fixture.caches, fixture.objects(), observed({ stores: [record(0)] }), fixture.writer);
      assert.equal(outdated(), "");
      await sync();
      assert.equal(outdated(), "");
      fixture.edit(CLUSTERS, "demo", { spec: { stores: { storage: { className: "faster" } } } });
      await sync();
      assert.match(outdated(), /StorageClass faster/);
    }
  });
});

describe("cluster-autoscaler's annotation", () => {
  const key = "cluster-autoscaler.kubernetes.io/safe-to-evict";
  const byExpression = (operator: string) => ({
    matchExpressions: [{ key: "rheakv.io/cluster", operator, values: ["demo"] }],
  });
  const apartFrom = (cluster: string, more = {}) => {
    const term = {
      topologyKey: "kubernetes.io/hostname",
      labelSelector: { matchLabels: { "rheakv.io/cluster": cluster }, ...more },
    };
    return { spec: { affinity: { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [term] } } } };
  };

  for (const [what, podTemplate, expected] of [
    ["by default", {}, "false"],
    ["under a required anti-affinity", apartFrom("demo"), "true"],
    ["if that has only expressions", apartFrom("demo", { matchLabels: {}, ...byExpression("In") }), "true"],
    ["if an expression excludes the peers", apartFrom("demo", byExpression("NotIn")), "false"],
    ["if that selects another cluster", apartFrom("other"), "false"],
    ["if the template says so", { metadata: { annotations: { [key]: "true" } } }, "true"],
  ] as const) {
    it(`is ${expected} ${what}, also on an earlier operator's pod`, async () => {
      const fixture = await makeWithStore({ stores: { replicas: 3, podTemplate } });
      const mark = () => fixture.get(RESOURCES.pods, "demo-store-0")?.metadata?.annotations?.[key];
      assert.equal(mark(), expected);
      fixture.edit(RESOURCES.pods, "demo-store-0", { metadata: { annotations: { [key]: "true" } } });
      await syncStores(fixture, store(0));
      assert.equal(mark(), expected);
    });
  }
});
