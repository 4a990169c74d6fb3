import assert from "node:assert/strict";
import type { GuestCluster, GuestRequest } from "@rhea/client";
import { silentLogger } from "@rhea/common";
import { createRandom } from "@rhea/testkit";
import type { RheaClusterSpec } from "../../../api/index.js";
import { createCa } from "../../../certificates/index.js";
import { RESOURCES, type KubeClient, type KubeObject, type Resource } from "../../../kube/index.js";
import {
  CLUSTER_ID_ANNOTATION,
  buildNetworkPolicy,
  buildStorePod,
  caSecretName,
  guestOwner,
  labelsOf,
  ownedBy,
  userSecretName,
} from "../../../specs/index.js";
import { gatherObjects } from "../observe/cluster-objects.js";
import { CLUSTERS } from "../deps.js";
import { ReconcilerState } from "../reconciler-state.js";
import { SHARED_PD_FINALIZER } from "../observe/guests-of.js";
import { observeSharedPd, externalTrustBundles } from "../observe/shared-pd.js";
import { syncSharedPdFinalizer, syncGuests } from "./sync-guests.js";
import { syncRetention } from "./retention.js";
import { makeFixture, metadataOf } from "../testing/platform-fixture.js";

const ID = 42;
const GUEST = { metadata: { name: "orders", namespace: "ns", uid: "guest-1" }, status: { clusterId: ID } };
const CLAIM = {
  metadata: {
    name: "data-orders-store-0",
    namespace: "ns",
    labels: labelsOf({ name: "orders" }, "store", "orders-store-0"),
    annotations: { [CLUSTER_ID_ANNOTATION]: String(ID) },
  },
};

/** The host `demo` with a PD that notes what it is told. */
function makeHost() {
  const fixture = makeFixture();
  const reconcilerState = new ReconcilerState("cluster-1");
  /** What the API server has, and the caches have not. */
  const unseen: KubeObject[] = [];
  const list = (resource: Resource<KubeObject>) => Promise.resolve({ items: resource === CLUSTERS ? [] : unseen });
  const deps = {
    caches: fixture.caches,
    kube: { list } as unknown as KubeClient,
    settings: { defaultImage: "rhea:1" },
    logger: silentLogger,
    isLeader: () => true,
    reconcilerStates: new Map([["ns/demo", reconcilerState]]),
  };
  const registrationOf = new Map<number, GuestRequest>();
  const calls: string[] = [];
  const pd = {
    guests: () => Promise.resolve([...registrationOf.values()] as GuestCluster[]),
    addGuest: async (guest: GuestRequest) => {
      calls.push(`add ${guest.clusterId} ${guest.authorities} ${guest.hasData}`);
      await Promise.resolve(registrationOf.set(guest.clusterId, guest));
    },
    removeGuest: async (clusterId: number) => {
      calls.push(`remove ${clusterId}`);
      await Promise.resolve(registrationOf.delete(clusterId));
    },
  };
  const drop = (plural: "rheaclusters" | "persistentvolumeclaims", name: string) =>
    (fixture.caches[plural].store as Map<string, unknown>).delete(`ns/${name}`);
  return {
    ...fixture,
    deps,
    unseen,
    registrationOf,
    pd,
    drop,
    putGuest: (spec: Partial<RheaClusterSpec> = {}) =>
      fixture.put(CLUSTERS, { ...GUEST, spec: { pd: { cluster: "demo" }, stores: { replicas: 3 }, ...spec } }),
    putCa: (data: Record<string, string>) =>
      fixture.put(RESOURCES.secrets, {
        metadata: { name: "orders-ca", namespace: "ns" },
        data: Object.fromEntries(Object.entries(data).map(([key, text]) => [key, btoa(text)])),
      }),
    guest: () =>
      gatherObjects("ns/orders", fixture.get(CLUSTERS, "orders") ?? assert.fail(), deps.caches, deps.settings),
    /** One reconcile; returns what PD was told. */
    async sync() {
      await syncGuests(deps, fixture.objects(), reconcilerState, () => pd);
      return calls.splice(0);
    },
  };
}

describe("a host's guests", () => {
  let [A, B] = ["", ""];
  before(async () => {
    const newCa = async (name: string) =>
      (await createCa({ name, nowMs: 0, validMs: 1, rng: createRandom(1) })).certPem;
    [A, B] = [await newCa("a"), await newCa("b")];
  });

  it("are admitted with their additional CAs", async () => {
    const host = makeHost();
    host.putGuest({ tls: { additionalCAs: B } });
    host.putCa({ "ca.crt": A });
    assert.deepEqual(await host.sync(), [`add 42 ${A}${B} false`]);
  });

  it("are admitted with their CAs and never a key, once, and again when those change", async () => {
    const host = makeHost();
    assert.deepEqual(await host.sync(), []);
    host.putGuest();
    assert.deepEqual(await host.sync(), [], "it has no CA yet");
    host.putCa({ "ca.crt": A, "ca.key": "secret" });
    assert.deepEqual([await host.sync(), await host.sync()], [[`add 42 ${A} false`], []]);
    host.putCa({ "ca.crt": A, "next-ca.crt": B });
    assert.equal(externalTrustBundles(host.deps, host.guest())[0]?.pem, A);
    assert.deepEqual(await host.sync(), [`add 42 ${A}${B} false`]);
    assert.equal(externalTrustBundles(host.deps, host.guest())[0]?.pem, A + B);
  });

  it("are admitted as having data where PD has forgotten one with volumes", async () => {
    const host = makeHost();
    host.putGuest();
    host.putCa({ "ca.crt": A });
    host.put(RESOURCES.persistentVolumeClaims, CLAIM);
    assert.deepEqual(await host.sync(), [`add 42 ${A} true`]);
  });

  it("are removed only when neither cluster nor volume is left, and never one that a person admitted", async () => {
    const host = makeHost();
    host.registrationOf.set(7, { clusterId: 7, origin: "user" });
    host.putGuest();
    host.putCa({ "ca.crt": A });
    await host.sync();
    host.put(RESOURCES.persistentVolumeClaims, CLAIM);
    host.drop("rheaclusters", "orders");
    assert.deepEqual(await host.sync(), []);
    host.drop("persistentvolumeclaims", CLAIM.metadata.name);
    host.unseen.push(CLAIM);
    assert.deepEqual(await host.sync(), [], "the API server still has a volume");
    host.unseen.pop();
    assert.deepEqual([await host.sync(), await host.sync()], [["remove 42"], []]);
  });

  it("are told why they are not served", async () => {
    const host = makeHost();
    const blocker = () => observeSharedPd(host.deps, host.guest()).host?.blocker ?? "none";
    host.putGuest({ pd: { cluster: "typo" } });
    assert.match(blocker(), /does not exist/);
    host.putGuest({ tls: { enabled: false } });
    assert.match(blocker(), /has tls.enabled true/);
    assert.deepEqual(await host.sync(), []);
    host.putGuest();
    assert.equal(blocker(), "none");
  });

  it("block its deletion, and only they", async () => {
    const host = makeHost();
    const finalizers = async () => {
      await syncSharedPdFinalizer(host.objects(), host.writer);
      return host.get(CLUSTERS, "demo")?.metadata?.finalizers;
    };
    assert.equal(await finalizers(), undefined);
    host.edit(CLUSTERS, "demo", { metadata: { finalizers: ["other"] } });
    host.putGuest({ suspend: true });
    assert.deepEqual(await finalizers(), ["other", SHARED_PD_FINALIZER]);
    assert.deepEqual(observeSharedPd(host.deps, host.objects()), {}, "a suspended guest needs no PD");
    host.edit(CLUSTERS, "demo", { metadata: { deletionTimestamp: "2026-05-01T12:00:00Z" } });
    assert.deepEqual(observeSharedPd(host.deps, host.objects()).guests, { names: ["orders"], isHostDeleted: true });
    assert.equal(host.objects().desired.suspend, true);
    host.drop("rheaclusters", "orders");
    assert.deepEqual(await finalizers(), ["other"]);
  });

  it("own its PD's objects with it, except claims and Secrets that are retained or orphaned", async () => {
    const host = makeHost();
    const CLAIMS = RESOURCES.persistentVolumeClaims;
    const ownerReferences = ownedBy(host.objects().identity);
    const owners = async (resource: Resource<KubeObject>, name: string) => {
      await syncRetention(host.caches, host.objects(), host.writer);
      return host.get(resource, name)?.metadata?.ownerReferences?.map((owner) => owner.name);
    };
    const own = () => {
      host.edit(CLUSTERS, "demo", { spec: { deletionPolicy: "Delete" } });
      for (const name of ["data-demo-pd-0", "data-demo-store-0"])
        host.put(CLAIMS, { metadata: metadataOf(name, { ownerReferences }) });
      return owners(CLAIMS, "data-demo-pd-0");
    };
    for (const name of ["demo-pd-0", "demo-store-0"])
      host.put(RESOURCES.pods, { metadata: metadataOf(name, { ownerReferences }) });
    host.putGuest();
    assert.deepEqual(await own(), ["demo", "orders"]);
    assert.deepEqual(await owners(RESOURCES.pods, "demo-pd-0"), ["demo", "orders"]);
    assert.deepEqual(await owners(RESOURCES.pods, "demo-store-0"), ["demo"]);
    host.edit(CLUSTERS, "demo", { spec: { deletionPolicy: "Retain" } });
    assert.deepEqual(await owners(CLAIMS, "data-demo-pd-0"), []);
    await own();
    host.edit(CLUSTERS, "demo", { metadata: { deletionTimestamp: "2026-05-01T12:00:00Z" } });
    host.edit(CLAIMS, "data-demo-pd-0", { metadata: { ownerReferences: [guestOwner(GUEST.metadata)] } });
    assert.deepEqual(await owners(CLAIMS, "data-demo-pd-0"), ["orders"]);
    assert.ok(host.objects().claims.pd.has("data-demo-pd-0"));
    const secrets = [caSecretName({ name: "demo" }), userSecretName({ name: "demo" }, "app")];
    const ofGuest = {
      namespace: "ns",
      labels: labelsOf({ name: "demo" }),
      ownerReferences: [guestOwner(GUEST.metadata)],
    };
    for (const name of secrets) host.put(RESOURCES.secrets, { metadata: { ...ofGuest, name } });
    for (const name of secrets) assert.deepEqual(await owners(RESOURCES.secrets, name), ["orders"]);
    host.edit(CLAIMS, "data-demo-store-0", { metadata: { ownerReferences: [] } });
    for (const name of secrets) assert.deepEqual(await owners(RESOURCES.secrets, name), []);
    assert.deepEqual(await owners(CLAIMS, "data-demo-pd-0"), []);
  });

  it("reach the host's PD, and know it by the host's CA", () => {
    const host = makeHost();
    host.putGuest();
    const { identity: cluster, desired } = host.guest();
    const pod = buildStorePod({ cluster, desired, name: "orders-store-0", image: "rhea:1", podSettings: {} });
    assert.deepEqual(
      pod.spec?.containers[0]?.args?.filter((arg) => /^--(tls\.)?pd/.test(arg)),
      ["--pd=demo-pd.ns.svc:7400", "--tls.pd-ca-file=/etc/rhea/pd-trust/ca.crt"],
    );
    const peer = (name: string, component: string) => [
      { podSelector: { matchLabels: { "rheakv.io/cluster": name, "app.kubernetes.io/component": component } } },
    ];
    const ports = [7400, 15008, 4143].map((port) => ({ protocol: "TCP", port }));
    assert.deepEqual(buildNetworkPolicy(cluster, {}).spec?.egress?.at(-1), { to: peer("demo", "pd"), ports });
    const { spec } = buildNetworkPolicy(host.objects().identity, {}, ["orders"]);
    const from = ["store", "backup", "gateway"].flatMap((component) => peer("orders", component));
    assert.deepEqual(spec?.ingress?.at(-1), { from, ports });
  });
});
