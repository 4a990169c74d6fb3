import assert from "node:assert/strict";
import { X509Certificate, createPrivateKey } from "node:crypto";
import { KeyspaceState } from "@rhea/client";
import { RESOURCES } from "../../../kube/index.js";
import { CLUSTERS } from "../deps.js";
import { KEYSPACES } from "./observed.js";
import { KeyspaceFixture, infoOf } from "./testing/keyspace-fixture.js";
import { trustOfKeyspaces } from "./trust.js";

const DAY_MS = 86_400_000;
const ISSUER = "a-etcd-issuer";
const start = (spec?: Parameters<KeyspaceFixture["start"]>[0]) => new KeyspaceFixture().start(spec);

async function ready(spec?: Parameters<typeof start>[0]): Promise<KeyspaceFixture> {
  const world = await start(spec);
  assert.equal(await world.pass(), "Ready");
  return world;
}

/** Whether the keyspace trusts a CA that has signed the certificate. */
function opens({ info }: KeyspaceFixture, pem: string | undefined): boolean {
  const cas = info?.settings?.clientCas?.certificates ?? [];
  return cas.some((der) => new X509Certificate(pem ?? "").verify(new X509Certificate(der).publicKey));
}

describe("a RheaKeyspace", () => {
  it("gets a keyspace with its settings, and a Secret that opens it", async () => {
    const world = await ready({ quota: "8Gi", history: "90s" });
    const { "tls.crt": crt = "", "tls.key": key = "", "ca.crt": ca, ...rest } = world.secret();
    const leaf = new X509Certificate(crt);
    assert.deepEqual([leaf.subject, leaf.issuer, leaf.subjectAltName], ["CN=root", "CN=a", undefined]);
    assert.ok(leaf.checkPrivateKey(createPrivateKey(key)) && opens(world, crt));
    assert.equal(ca, world.secret("demo-ca")["ca.crt"]);
    assert.deepEqual(rest, {
      endpoints: "https://demo-etcd.ns.svc:2379",
      "etcd-client-ca.crt": ca,
      "etcd-client.crt": crt,
      "etcd-client.key": key,
    });
    const { settings, owner } = world.info ?? {};
    assert.deepEqual([settings?.quotaBytes, settings?.historyMs, owner], [2 ** 33, 90_000, "RheaKeyspace ns/a a-1"]);
    assert.deepEqual(world.events, ["Created", "NewCa", "Ready"]);
    world.api.edit(KEYSPACES, "a", { spec: { quota: "1.5Gi", history: "1h30m" } });
    await world.pass();
    assert.deepEqual([world.object()?.status?.quota, world.info?.settings?.historyMs], ["1536Mi", 5_400_000]);

    world.api.edit(KEYSPACES, "a", { spec: { quota: "3Mi", history: "0s" } });
    await world.pass();
    assert.deepEqual([world.object()?.status?.quota, world.info?.settings?.historyMs], ["3Mi", 0]);
  });

  it("has its CA as Kamaji reads it: first the signer, then the stores' CA", async () => {
    const world = await ready();
    const { "ca.crt": bundle = "", "ca.key": key = "" } = world.secret(ISSUER);
    assert.match(key, /^-----BEGIN EC PRIVATE KEY/);
    assert.ok(new X509Certificate(bundle).checkPrivateKey(createPrivateKey(key)));
    assert.ok(bundle.endsWith(world.secret()["ca.crt"] ?? "?"));
  });

  it("survives an operator that ends before any write, and never hands out a certificate that does not work", async () => {
    for (let writes = 0, isCut = true; isCut; writes++) {
      const world = await start();
      world.writesLeft = writes;
      isCut = (await world.pass().catch(() => "cut")) === "cut";
      const [id, crt] = [world.info?.id, world.secret()["tls.crt"]];
      assert.ok(crt === undefined || opens(world, crt));
      assert.ok(id === undefined || world.object()?.metadata?.finalizers?.length === 1);
      world.writesLeft = Infinity;
      assert.equal(await world.pass(), "Ready");
      assert.equal(world.object()?.status?.id, id ?? world.info?.id);
    }
  });

  it("writes nothing when settled, figures every five minutes, and an alarm at once", async () => {
    const world = await ready();
    const after = async (ms: number, change: Parameters<typeof infoOf>[0]) => {
      world.wallMs += ms;
      world.info = infoOf({ ...world.info, ...change });
      return [await world.pass(), world.writes.length, world.object()?.status?.revision];
    };
    assert.deepEqual(await after(60_000, { revision: 9 }), ["Ready", 0, 0]);
    assert.deepEqual(await after(240_000, {}), ["Ready", 1, 9]);
    assert.deepEqual(await after(DAY_MS, {}), ["Ready", 0, 9]);
    assert.deepEqual(await after(1, { isOutOfSpace: true }), ["OutOfSpace", 1, 9]);
    assert.equal(world.connects, 1);
  });

  it("gets its weight once the cluster supports weights, and the default when the field is removed", async () => {
    const world = await start({ weight: 5 });
    assert.equal(await world.pass(), "WeightUnsupported");
    assert.ok(opens(world, world.secret()["tls.crt"]));
    world.writes.length = 0;
    await world.pass();
    assert.equal(world.writes.length, 0);
    world.info = infoOf({ ...world.info, settings: { ...world.info?.settings, weight: 1 } });
    assert.deepEqual([await world.pass(), world.info.settings?.weight], ["Ready", 5]);
    world.api.edit(KEYSPACES, "a", { spec: { weight: null } });
    assert.deepEqual([await world.pass(), world.info.settings?.weight], ["Ready", 1]);
  });

  it("waits for one that is loading, then adopts it with the settings it has", async () => {
    const world = await start();
    world.info = infoOf({
      id: 7,
      state: KeyspaceState.KEYSPACE_LOADING,
      settings: { quotaBytes: 2 ** 33, historyMs: 0 },
    });
    assert.equal(await world.pass(), "Loading");
    assert.deepEqual(world.writes, ["patch rheakeyspaces a"]);
    world.info.state = KeyspaceState.KEYSPACE_SERVING;
    assert.equal(await world.pass(), "Ready");
    assert.deepEqual(
      [world.object()?.status?.id, world.object()?.status?.quota, world.info.settings?.historyMs],
      [7, "8Gi", 0],
    );
  });

  it("owns a keyspace from its adoption until it is retained", async () => {
    const world = await start();
    world.info = infoOf({ id: 7 });
    assert.deepEqual([await world.pass(), world.info.owner], ["Ready", "RheaKeyspace ns/a a-1"]);
    await world.remove(KEYSPACES, "a");
    assert.deepEqual([await world.pass(), world.info.owner], ["released", ""]);
  });

  it("reports a keyspace that is gone or another, even without its status, and adopts only when told", async () => {
    const world = await ready();
    world.info = undefined;
    assert.equal(await world.pass(), "KeyspaceMissing");
    world.api.edit(KEYSPACES, "a", { status: undefined });
    assert.equal(await world.pass(), "KeyspaceMissing");
    world.info = infoOf({ id: 1 });
    assert.equal(await world.pass(), "KeyspaceReplaced");
    const crt = world.secret()["tls.crt"];
    assert.ok(!opens(world, crt));
    world.api.edit(KEYSPACES, "a", { metadata: { annotations: { "rheakv.io/keyspace-id": "1" } } });
    assert.equal(await world.pass(), "Ready");
    assert.ok(opens(world, crt));
  });

  for (const name of ["a-etcd", ISSUER]) {
    it(`leaves somebody else's Secret ${name} alone`, async () => {
      const world = await start();
      world.api.put(RESOURCES.secrets, { metadata: { name, namespace: "ns" } });
      assert.equal(await world.pass(), "SecretConflict");
      assert.deepEqual(world.writes, ["patch rheakeyspaces a"]);
    });
  }

  it("locks certificates out when the CA's Secret is deleted, but not when it is damaged", async () => {
    const world = await ready();
    const leaked = world.secret()["tls.crt"];
    world.api.edit(RESOURCES.secrets, ISSUER, { data: { "ca.key": "eA==" } });
    assert.equal(await world.pass(), "IssuerDamaged");
    assert.ok(opens(world, leaked));
    await world.remove(RESOURCES.secrets, ISSUER);
    assert.equal(await world.pass(), "Ready");
    assert.deepEqual([opens(world, leaked), opens(world, world.secret()["tls.crt"])], [false, true]);
  });

  it("renews its certificate and follows the cluster's CA while the keyspace is silent", async () => {
    const world = await ready();
    const before = world.secret();
    const next = await world.newCa();
    world.isSilent = true;
    world.putOfCluster("demo-ca", { "ca.crt": before["ca.crt"] ?? "", "next-ca.crt": next });
    const told = () => trustOfKeyspaces(world.api.caches, world.api.objects()).map(({ pem }) => pem.includes(next));
    assert.deepEqual(told(), [false]);
    assert.equal(await world.pass(), "NoAnswer");
    assert.deepEqual([told(), world.secret(ISSUER)["ca.crt"]?.includes(next)], [[true], true]);
    assert.equal(world.secret()["tls.crt"], before["tls.crt"]);
    world.wallMs += 61 * DAY_MS;
    await world.pass();
    assert.notEqual(world.secret()["tls.crt"], before["tls.crt"]);
    assert.ok(opens(world, world.secret()["tls.crt"]));
  });

  it("rotates its CA in time, and trusts the old one until it expires", async () => {
    const world = await ready();
    const old = world.secret()["tls.crt"];
    for (const [days, isOldTrusted] of [
      [2_500, true],
      [1_200, false],
    ] as const) {
      world.wallMs += days * DAY_MS;
      assert.equal(await world.pass(), "Ready");
      assert.deepEqual([opens(world, old), opens(world, world.secret()["tls.crt"])], [isOldTrusted, true]);
    }
  });

  it("changes nothing while the cluster is paused", async () => {
    const world = await start();
    world.api.edit(CLUSTERS, "demo", { spec: { mode: "Paused" } });
    assert.deepEqual([await world.pass(), world.info], ["ClusterPaused", undefined]);
  });
});

describe("deleting a RheaKeyspace", () => {
  it("keeps the data and locks the certificate out, though the cache still says Delete", async () => {
    const world = await ready({ deletionPolicy: "Delete" });
    await world.remove(KEYSPACES, "a");
    world.stale = world.object();
    world.api.edit(KEYSPACES, "a", { spec: { deletionPolicy: undefined } });
    assert.equal(await world.pass(), "released");
    assert.deepEqual(world.info?.settings?.clientCas?.certificates, []);
  });

  it("with Delete waits for an answer, then deletes the data", async () => {
    const world = await ready({ deletionPolicy: "Delete" });
    await world.remove(KEYSPACES, "a");
    world.isSilent = true;
    assert.equal(await world.pass(), "NoAnswer");
    world.isSilent = false;
    assert.deepEqual([await world.pass(), world.info], ["released", undefined]);
  });

  it("with Delete spares a keyspace that it has not adopted", async () => {
    const world = await ready({ deletionPolicy: "Delete" });
    world.info = infoOf({ id: 1, owner: "RheaKeyspace ns/a a-0" });
    world.api.edit(KEYSPACES, "a", { metadata: { annotations: { "rheakv.io/keyspace-id": "1" } } });
    await world.remove(KEYSPACES, "a");
    assert.deepEqual([await world.pass(), world.info.id], ["released", 1]);
  });

  for (const finalizers of [undefined, ["foregroundDeletion"]]) {
    it(`does not wait for a cluster that is ${finalizers ? "going" : "gone"}`, async () => {
      const world = await ready({ deletionPolicy: "Delete" });
      world.isSilent = true;
      world.api.edit(CLUSTERS, "demo", { metadata: { finalizers } });
      await world.remove(CLUSTERS, "demo");
      await world.remove(KEYSPACES, "a");
      assert.deepEqual([await world.pass(), world.events.at(-1)], ["released", "LeftBehind"]);
    });
  }
});
