import assert from "node:assert/strict";
import { KeyspaceState } from "@rhea/client";
import { keyspaceNameOf, type RheaKeyspaceSpec } from "../../../api/index.js";
import { RESOURCES } from "../../../kube/index.js";
import { jobPodName } from "../backups/job-pod.js";
import { CLUSTERS } from "../deps.js";
import { jobPodStatus } from "../testing/platform-fixture.js";
import { KEYSPACES } from "./observed.js";
import { KeyspaceFixture, infoOf } from "./testing/keyspace-fixture.js";

const destination = { s3: { url: "s3://private" } };
const POD = jobPodName("demo", "restore", "a-1");
const OWNER = "RheaKeyspace ns/a a-1";
const RESTORED = { spec: { restoreFrom: {} }, status: { conditions: [{ type: "Restored", status: "True" }] } };

const succeeded = (...warnings: string[]) =>
  jobPodStatus(0, JSON.stringify({ id: "p1", time: "2026-05-01T12:00:00Z", warnings }));

async function setUp(spec: Partial<RheaKeyspaceSpec> = {}) {
  const f = await new KeyspaceFixture().start(spec);
  const allowedRestores = [{ name: "a" }, { name: "a", keyspace: "old" }, { name: "t", namespace: "tenant" }];
  f.api.edit(CLUSTERS, "demo", {
    spec: { backup: { destination, allowedRestores }, etcd: { allowedNamespaces: ["tenant"] } },
  });
  return f;
}

describe("a RheaKeyspace of a restored cluster", () => {
  it("waits, then adopts the keyspace and replaces its CA", async () => {
    const f = await setUp();
    f.api.edit(CLUSTERS, "demo", { spec: RESTORED.spec });
    assert.equal(await f.reconcile(), "ClusterRestoring");
    assert.equal(f.infos.size, 0);
    f.info = infoOf({
      id: 7,
      owner: "RheaKeyspace ns/a lost",
      settings: { clientCas: { certificates: [Buffer.from("old")] } },
    });
    f.api.edit(CLUSTERS, "demo", RESTORED);
    assert.equal(await f.reconcile(), "Ready");
    assert.deepEqual([f.info.id, f.info.owner], [7, OWNER]);
    const issuer = f.secret("a-etcd-issuer")["ca.crt"]?.replaceAll("\n", "");
    assert.deepEqual(
      f.info.settings?.clientCas?.certificates.map((der) => issuer?.includes(Buffer.from(der).toString("base64"))),
      [true],
    );
  });

  it("follows its keyspace after a manual restore, but not that of an earlier object", async () => {
    const f = await setUp();
    await f.reconcile();
    f.info = infoOf({ id: 7, owner: "RheaKeyspace ns/a earlier" });
    assert.equal(await f.reconcile(), "KeyspaceReplaced");
    f.info = infoOf({ id: 7, owner: OWNER });
    assert.equal(await f.reconcile(), "Ready");
  });

  it("follows its own keyspace to a new ID, and no other", async () => {
    const f = await setUp();
    await f.reconcile();
    f.api.edit(CLUSTERS, "demo", RESTORED);
    f.info = infoOf({ id: 7, owner: "RheaKeyspace ns/ab x" });
    assert.equal(await f.reconcile(), "KeyspaceReplaced");
    f.info = infoOf({ id: 7, owner: OWNER });
    assert.equal(await f.reconcile(), "Ready");
    assert.equal(f.object()?.status?.id, 7);
  });
});

describe("restoreFrom of a RheaKeyspace", () => {
  it("gives out no Secret before the data is there, and never restores twice", async () => {
    const f = await setUp({ restoreFrom: { keyspace: "old" } });
    assert.equal(await f.reconcile(), "Restoring");
    assert.equal(f.infos.size, 0);
    f.info = infoOf({ id: 7, owner: OWNER, state: KeyspaceState.KEYSPACE_LOADING });
    f.api.edit(RESOURCES.pods, POD, jobPodStatus(4, "error UNAVAILABLE: no bucket"));
    assert.equal(await f.reconcile(), "RestoreFailed");
    assert.deepEqual(f.secret(), {});
    f.info = infoOf({ id: 8, owner: OWNER });
    assert.equal(await f.reconcile(), "Ready");
    f.info = undefined;
    assert.equal(await f.reconcile(), "KeyspaceMissing");
    assert.equal(f.api.get(RESOURCES.pods, POD), undefined);
  });

  for (const [what, restoreFrom, allowedRestores] of [
    ["no list", {}, null],
    ["another object's entry", {}, [{ name: "b", keyspace: "a" }]],
    ["another namespace's entry", {}, [{ name: "a", namespace: "tenant" }]],
    ["an entry for another keyspace", { keyspace: "old" }, [{ name: "a" }]],
  ] as const)
    it(`stops its pod and starts no other with ${what}`, async () => {
      const f = await setUp({ restoreFrom });
      assert.equal(await f.reconcile(), "Restoring");
      f.api.edit(CLUSTERS, "demo", { spec: { backup: { allowedRestores } } });
      await f.reconcile();
      assert.equal(await f.reconcile(), "RestoreNotAllowed");
      assert.deepEqual([f.api.get(RESOURCES.pods, POD), f.infos.size, f.secret()], [undefined, 0, {}]);
    });

  it("waits for the warnings, and keeps them after the pod and the permission are gone", async () => {
    const f = await setUp({ restoreFrom: {} });
    await f.reconcile();
    f.api.edit(RESOURCES.pods, POD, jobPodStatus());
    f.info = infoOf({ id: 7, owner: OWNER });
    assert.equal(await f.reconcile(), "Ready");
    f.api.edit(RESOURCES.pods, POD, succeeded("the point is old"));
    await f.reconcile();
    f.api.edit(CLUSTERS, "demo", { spec: { backup: { allowedRestores: null } } });
    assert.equal(await f.reconcile(), "Ready");
    assert.deepEqual(f.writes, [`delete pods ${POD}`]);
    assert.match(f.object()?.status?.conditions?.at(-1)?.message ?? "", /point p1 .*warning: the point is old/);
  });

  it("leaves neither its pod nor a half-loaded keyspace when the object is deleted", async () => {
    const f = await setUp({ restoreFrom: {} });
    await f.reconcile();
    f.info = infoOf({ id: 7, owner: OWNER, state: KeyspaceState.KEYSPACE_LOADING });
    await f.remove(KEYSPACES, "a");
    await f.reconcile();
    assert.deepEqual(f.writes, [`delete pods ${POD}`]);
    assert.equal(await f.reconcile(), "released");
    assert.equal(f.infos.size, 0);
  });

  it("lets a tenant choose only the point, and shows it nothing of the cluster", async () => {
    const f = await setUp();
    const tenant = (restoreFrom: object) => ({
      metadata: { name: "t", namespace: "tenant", uid: "a-1" },
      spec: { clusterName: "demo", clusterNamespace: "ns", restoreFrom },
    });
    f.api.put(KEYSPACES, tenant({ keyspace: "a" }));
    assert.equal(await f.reconcile("t", "tenant"), "RestoreFailed");
    assert.equal(f.api.get(RESOURCES.pods, POD), undefined);
    f.api.put(KEYSPACES, tenant({ id: "$(HOME)" }));
    assert.equal(await f.reconcile("t", "tenant"), "Restoring");
    const args = f.api.get(RESOURCES.pods, POD, "ns")?.spec?.containers[0]?.args ?? [];
    assert.deepEqual(
      args.filter((arg) => /^--(keyspace|id)=/.test(arg)),
      [`--keyspace=${keyspaceNameOf(tenant({}))}`, "--id=$$(HOME)"],
    );
    const setTime = /12:00:00.000Z: set restoreFrom.time to that"/;
    for (const [report, advice] of [
      ["error NOT_FOUND: s3://private has only a", /no backup has this keyspace/],
      ["error UNAVAILABLE: the proxy for s3://private answered NOT_FOUND", /the restore has failed/],
      ['{"lastPointTime":"2026-05-01T12:00:00.000Z"}\nerror NOT_FOUND: private', setTime],
    ] as const) {
      f.api.edit(RESOURCES.pods, POD, jobPodStatus(1, report));
      assert.equal(await f.reconcile("t", "tenant"), "RestoreFailed");
      assert.match(JSON.stringify(f.object("t", "tenant")), advice);
      assert.doesNotMatch(JSON.stringify(f.object("t", "tenant")), /private/);
    }
    const name = keyspaceNameOf(tenant({}));
    f.infos.set(name, infoOf({ name, id: 7, owner: "RheaKeyspace tenant/t a-1" }));
    f.api.edit(RESOURCES.pods, POD, succeeded(`keyspace ${name} was replaced`, "s3://private is damaged"));
    assert.equal(await f.reconcile("t", "tenant"), "Ready");
    assert.match(JSON.stringify(f.object("t", "tenant")), /was replaced; warning: the cluster's administrator/);
    assert.doesNotMatch(JSON.stringify(f.object("t", "tenant")), /private/);
  });
});
