import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import type { RheaKeyspaceSpec } from "../../../api/index.js";
import { RESOURCES } from "../../../kube/index.js";
import { buildNetworkPolicy, secretData } from "../../../specs/index.js";
import { CLUSTERS } from "../deps.js";
import { KEYSPACES } from "./observed.js";
import { KeyspaceFixture } from "./testing/keyspace-fixture.js";
import { trustOfKeyspaces } from "./trust.js";

describe("a RheaKeyspace outside its cluster's namespace", () => {
  let fixture: KeyspaceFixture;
  const allow = (...allowedNamespaces: string[]) =>
    fixture.api.edit(CLUSTERS, "demo", { spec: { etcd: { allowedNamespaces } } });

  beforeEach(async () => {
    fixture = await new KeyspaceFixture().start();
    allow("a", "a-b");
  });

  function create(namespace: string, name: string, spec: Partial<RheaKeyspaceSpec> = {}) {
    fixture.api.put(KEYSPACES, {
      metadata: { namespace, name, uid: fixture.rng.bytes(8).toString("hex"), generation: 1 },
      spec: { clusterName: "demo", clusterNamespace: "ns", ...spec },
    });
    const reconcile = () => fixture.reconcile(name, namespace);
    const keyspaceName = () => fixture.object(name, namespace)?.status?.keyspaceName ?? name;
    const secret = (suffix = "") => fixture.secret(`${name}-etcd${suffix}`, namespace);
    return {
      reconcile,
      keyspaceName,
      secret,
      info: () => fixture.infos.get(keyspaceName()),
      edit: (patch: object) => fixture.api.edit(KEYSPACES, name, patch, namespace),
      remove: () => fixture.remove(KEYSPACES, name, namespace).then(reconcile),
      /** The keyspaces that trust the signer of its client certificate. */
      opens() {
        const leaf = new X509Certificate(secret()["tls.crt"] ?? "");
        const hasSigned = (der: Uint8Array) => leaf.verify(new X509Certificate(der).publicKey);
        return [...fixture.infos]
          .filter(([, info]) => info?.settings?.clientCas?.certificates.some(hasSigned))
          .map(([each]) => each);
      },
    };
  }

  async function ready(...given: Parameters<typeof create>) {
    const tenant = create(...given);
    assert.equal(await tenant.reconcile(), "Ready");
    return tenant;
  }

  it("gets its Secret in its own namespace, with the cluster's endpoint and CA", async () => {
    const tenant = await ready("a", "c");
    const { endpoints, "ca.crt": ca, "tls.crt": crt = "" } = tenant.secret();
    assert.deepEqual([endpoints, ca], ["https://demo-etcd.ns.svc:2379", fixture.secret("demo-ca")["ca.crt"]]);
    assert.equal(new X509Certificate(crt).issuer, `CN=${tenant.keyspaceName()}`);
    assert.deepEqual(fixture.secret("c-etcd"), {});
    assert.deepEqual([await tenant.reconcile(), fixture.writes], ["Ready", []]);
  });

  it("shares no keyspace or CA with an object of an equal or similar name @slow", async () => {
    const tenants = [
      await ready("a", "c"),
      await ready("a-b", "c"),
      await ready("a", "b-c"),
      await ready("ns", "c"),
      await ready("a", "default"),
    ];
    tenants.push(await ready("a-b", tenants[0]?.keyspaceName() ?? ""));
    assert.deepEqual([fixture.infos.size, fixture.infos.has("c"), fixture.infos.has("default")], [6, true, false]);
    for (const tenant of tenants) assert.deepEqual(tenant.opens(), [tenant.keyspaceName()]);
  });

  for (const isRetained of [false, true]) {
    it(`keeps its ${isRetained ? "retained" : "live"} keyspace from an object named after it in the cluster's namespace`, async () => {
      const tenant = await ready("a", "c");
      if (isRetained) await tenant.remove();
      const before = tenant.info();
      const other = create("ns", tenant.keyspaceName(), { deletionPolicy: "Delete" });
      other.edit({ metadata: { finalizers: ["rheakv.io/keyspace"] }, status: { id: before?.id } });
      assert.deepEqual([await other.reconcile(), other.secret()], ["NameReserved", {}]);
      assert.deepEqual([await other.remove(), tenant.info()], ["released", before]);
    });
  }

  it("reaches no other keyspace with a copied Secret, status or annotation", async () => {
    const [first, second] = [await ready("a", "c"), await ready("a-b", "c", { deletionPolicy: "Delete" })];
    const before = first.info();
    fixture.api.edit(RESOURCES.secrets, "c-etcd-issuer", { data: secretData(first.secret("-issuer")) }, "a-b");
    assert.equal(await second.reconcile(), "IssuerDamaged");
    const own = second.info();
    assert.ok(own);
    const copied = {
      metadata: { annotations: { "rheakv.io/keyspace-id": String(before?.id) } },
      status: fixture.object("c", "a")?.status,
    };
    second.edit(copied);
    await second.reconcile();
    assert.equal(fixture.object("c", "a-b")?.status?.id, own.id, "it returns to the keyspace that it owns");
    second.edit(copied);
    fixture.infos.set(own.name, { ...own, owner: "" });
    assert.equal(await second.reconcile(), "KeyspaceReplaced");
    assert.match(fixture.object("c", "a-b")?.status?.conditions?.[0]?.message ?? "", /-n a-b rheakeyspace c /);
    fixture.infos.set(own.name, own);
    assert.equal(await second.remove(), "released");
    assert.deepEqual([...fixture.infos.values()], [before]);
  });

  it("gets only a status while its namespace is not allowed", async () => {
    const tenant = create("other", "c");
    assert.deepEqual([await tenant.reconcile(), fixture.writes], ["NamespaceNotAllowed", ["patch rheakeyspaces c"]]);
    fixture.isSilent = true;
    assert.equal(await tenant.reconcile(), "NamespaceNotAllowed");
  });

  it("loses access but no data while permission is withdrawn, even without its finalizer and status", async () => {
    const tenant = await ready("a", "c");
    const [info, secret] = [tenant.info(), tenant.secret()];
    tenant.edit({ metadata: { finalizers: null, annotations: null }, status: null });
    allow();
    assert.deepEqual([await tenant.reconcile(), tenant.opens()], ["NamespaceNotAllowed", []]);
    allow("a");
    assert.deepEqual([await tenant.reconcile(), tenant.info(), tenant.secret()], ["Ready", info, secret]);
  });

  it("deletes no data after permission is withdrawn, and waits to revoke its certificates", async () => {
    const tenant = await ready("a", "c", { deletionPolicy: "Delete" });
    allow();
    fixture.isSilent = true;
    assert.equal(await tenant.remove(), "NoAnswer");
    fixture.isSilent = false;
    assert.deepEqual([await tenant.reconcile(), tenant.opens(), fixture.infos.size], ["released", [], 1]);
    assert.equal(fixture.events.at(-1), "LeftBehind");
  });

  it("adopts a retained keyspace only from the same namespace @slow", async () => {
    const first = await ready("a", "c");
    const id = first.info()?.id;
    // Deleting a namespace may remove the Secrets first.
    for (const name of ["c-etcd", "c-etcd-issuer"]) await fixture.remove(RESOURCES.secrets, name, "a");
    assert.equal(await first.remove(), "released");
    assert.notEqual((await ready("a-b", "c")).info()?.id, id);
    assert.equal((await ready("a", "c")).info()?.id, id);
  });

  it("outlives its cluster, and can then be deleted", async () => {
    const tenant = await ready("a", "c");
    await fixture.remove(CLUSTERS, "demo");
    assert.deepEqual([await tenant.reconcile(), await tenant.remove()], ["ClusterNotFound", "released"]);
  });

  it("follows a CA rotation, and delays none, even of an equally named cluster in its namespace", async () => {
    const tenant = await ready("a", "c");
    const next = await fixture.newCa();
    fixture.putOfCluster("demo-ca", { ...fixture.secret("demo-ca"), "next-ca.crt": next });
    const objects = fixture.api.objects();
    for (const namespace of ["ns", "a"])
      assert.deepEqual(
        trustOfKeyspaces(fixture.api.caches, { ...objects, identity: { ...objects.identity, namespace } }),
        [],
      );
    await tenant.reconcile();
    assert.ok(tenant.secret()["ca.crt"]?.includes(next));
  });

  it("is admitted by a restricted NetworkPolicy, to the etcd port only", () => {
    const matchLabels = { team: "db" };
    fixture.api.edit(CLUSTERS, "demo", { spec: { networkPolicy: { clientNamespaceSelector: { matchLabels } } } });
    const { identity, desired } = fixture.api.objects();
    const rules = buildNetworkPolicy(identity, matchLabels, [], desired.etcd).spec?.ingress ?? [];
    const matchExpressions = [{ key: "kubernetes.io/metadata.name", operator: "In", values: ["a", "a-b"] }];
    assert.deepEqual(
      rules.filter((rule) => JSON.stringify(rule).includes("a-b")),
      [
        {
          from: [
            { namespaceSelector: { matchLabels } },
            { namespaceSelector: { matchExpressions } },
            { namespaceSelector: {}, podSelector: { matchLabels: { "app.kubernetes.io/name": "rhea-operator" } } },
          ],
          ports: [2379, 15008, 4143].map((port) => ({ protocol: "TCP", port })),
        },
      ],
    );
  });
});
