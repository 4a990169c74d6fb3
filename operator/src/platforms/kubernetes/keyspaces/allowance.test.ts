import assert from "node:assert/strict";
import { keyspaceNameOf, type RheaKeyspaceSpec } from "../../../api/index.js";
import { RESOURCES } from "../../../kube/index.js";
import { CLUSTERS } from "../deps.js";
import { TEAMS } from "../users/testing/teams-fixture.js";
import { KEYSPACES } from "./observed.js";
import { KeyspaceFixture } from "./testing/keyspace-fixture.js";

const MI = 2 ** 20;

async function start() {
  const fixture = await new KeyspaceFixture().start();
  fixture.api.edit(CLUSTERS, "demo", { spec: { teams: TEAMS } });
  const objectOf = (namespace: string, name: string, spec: Partial<RheaKeyspaceSpec> = {}) => ({
    metadata: { namespace, name, uid: `${namespace}/${name}`, generation: 1 },
    spec: { clusterName: "demo", clusterNamespace: "ns", ...spec },
  });
  return {
    fixture,
    create: (namespace: string, name: string, spec: Partial<RheaKeyspaceSpec> = {}) => {
      fixture.namespaces.set(namespace, { metadata: { labels: TEAMS.namespaceSelector.matchLabels } });
      fixture.api.put(KEYSPACES, objectOf(namespace, name, spec));
      return fixture.reconcile(name, namespace);
    },
    infoOf: (namespace: string, name: string) => fixture.infos.get(keyspaceNameOf(objectOf(namespace, name))),
  };
}

describe("the keyspaces of a team", () => {
  it("share the largest quota, and one without a quota gets what is left", async () => {
    const { create, infoOf } = await start();
    assert.equal(await create("shop-eu", "a", { quota: "1Gi" }), "Ready");
    assert.equal(await create("shop", "a", { quota: "1000Mi" }), "Ready");
    assert.equal(await create("shop", "b", { quota: "25Mi" }), "QuotaNotAllowed");
    assert.equal(infoOf("shop", "b"), undefined);
    assert.equal(await create("shop", "c"), "Ready");
    assert.equal(infoOf("shop", "c")?.settings?.quotaBytes, 24 * MI);
    assert.equal(await create("shop", "d"), "QuotaNotAllowed");
  });

  describe("that outlive their namespace", () => {
    const labels = TEAMS.namespaceSelector.matchLabels;
    /** Releases the keyspace of `shop/a`, and declares it again once these namespaces have new UIDs. */
    async function declareAgain(...renewed: string[]) {
      const { fixture, create, infoOf } = await start();
      await create("shop", "a");
      const { metadata, spec } = fixture.object("a", "shop")!;
      fixture.api.put(KEYSPACES, { metadata: { ...metadata, deletionTimestamp: "2026-05-01T12:00:00Z" }, spec });
      assert.equal(await fixture.reconcile("a", "shop"), "released");
      for (const name of ["a-etcd", "a-etcd-issuer"]) await fixture.remove(RESOURCES.secrets, name, "shop");
      for (const name of renewed) fixture.namespaces.set(name, { metadata: { labels, uid: "new" } });
      fixture.api.put(KEYSPACES, { metadata: { namespace: "shop", name: "a", uid: "new", generation: 1 }, spec });
      return { fixture, reconcile: () => fixture.reconcile("a", "shop"), info: () => infoOf("shop", "a") };
    }

    it("go to a later namespace of its name only if the cluster names it", async () => {
      const { fixture, reconcile, info } = await declareAgain("shop");
      fixture.prefixes.isDown = true;
      assert.equal(await reconcile(), "Preparing");
      fixture.prefixes.isDown = false;
      fixture.monotonicMs += 5_000;
      assert.equal(await reconcile(), "NamespaceNotAllowed");
      assert.deepEqual([info()?.owner, info()?.settings?.clientCas?.certificates], ["", []]);
      fixture.api.edit(CLUSTERS, "demo", { spec: { etcd: { allowedNamespaces: ["shop"] } } });
      assert.equal(await reconcile(), "Ready");
    });

    it("go to no team if their namespace was never recorded, as under 0.5.0", async () => {
      const { fixture, reconcile } = await declareAgain("shop");
      fixture.prefixes.recorded.clear();
      assert.equal(await reconcile(), "NamespaceNotAllowed");
    });

    it("are adopted in the same namespace, and by name in another Kubernetes cluster", async () => {
      for (const renewed of [[], ["shop", "kube-system"]])
        assert.equal(await (await declareAgain(...renewed)).reconcile(), "Ready");
    });
  });

  it("cannot both take what is left", async () => {
    const { create } = await start();
    const reasons = await Promise.all(["a", "b"].map((name) => create("shop", name, { quota: "600Mi" })));
    assert.deepEqual(reasons.sort(), ["QuotaNotAllowed", "Ready"]);
  });

  it("keep their quota if a larger one is refused, and get their other changes", async () => {
    const { fixture, create, infoOf } = await start();
    await create("shop", "a", { quota: "10Mi" });
    fixture.api.edit(KEYSPACES, "a", { spec: { quota: "2Gi", history: "5s" } }, "shop");
    assert.equal(await fixture.reconcile("a", "shop"), "QuotaNotAllowed");
    const { quotaBytes, historyMs } = infoOf("shop", "a")?.settings ?? {};
    assert.deepEqual([quotaBytes, historyMs], [10 * MI, 5_000]);
  });

  for (const name of ["a", "a".repeat(40)])
    it(`count one that has outlived its object, with a name of ${name.length}`, async () => {
      const { fixture, create } = await start();
      await create("shop", name);
      await fixture.remove(KEYSPACES, name, "shop");
      assert.equal(await fixture.reconcile(name, "shop"), "released");
      assert.equal(await create("shop", "b"), "QuotaNotAllowed");
    });

  it("are locked when the label is removed, and not while the namespace is unknown", async () => {
    const { fixture, create, infoOf } = await start();
    await create("shop", "a");
    fixture.namespaces.clear();
    assert.equal(await fixture.reconcile("a", "shop"), "Ready");
    fixture.api.edit(KEYSPACES, "a", { metadata: { generation: 2 } }, "shop");
    assert.equal(await fixture.reconcile("a", "shop"), "Preparing");
    assert.equal(infoOf("shop", "a")?.settings?.clientCas?.certificates.length, 1);
    fixture.namespaces.set("shop", {});
    assert.equal(await fixture.reconcile("a", "shop"), "NamespaceNotAllowed");
    assert.equal(infoOf("shop", "a")?.settings?.clientCas?.certificates.length, 0);
  });
});
