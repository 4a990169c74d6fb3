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

async function setUp(spec: Partial<RheaKeyspaceSpec> = {}) {
  const f = await new KeyspaceFixture().start(spec);
  f.api.edit(CLUSTERS, "demo", { spec: { backup: { destination }, etcd: { allowedNamespaces: ["tenant"] } } });
  return f;
}

describe("a RheaKeyspace of a restored cluster", () => {
  it("waits, then adopts the keyspace and replaces its CA", async () => {
    const f = await setUp();
    f.api.edit(CLUSTERS, "demo", { spec: RESTORED.spec });
    assert.equal(await f.pass(), "ClusterRestoring");
    assert.equal(f.infos.size, 0);
    f.info = infoOf({
      id: 7,
      owner: "RheaKeyspace ns/a lost",
      settings: { clientCas: { certificates: [Buffer.from("old")] } },
    });
    f.api.edit(CLUSTERS, "demo", RESTORED);
    assert.equal(await f.pass(), "Ready");
    assert.deepEqual([f.info.id, f.info.owner], [7, OWNER]);
    const issuer = f.secret("a-etcd-issuer")["ca.crt"]?.replaceAll("\n", "");
    assert.deepEqual(
      f.info.settings?.clientCas?.certificates.map((der) => issuer?.includes(Buffer.from(der).toString("base64"))),
      [true],
    );
  });

  it("follows its own keyspace to a new ID, and no other", async () => {
    const f = await setUp();
    await f.pass();
    f.api.edit(CLUSTERS, "demo", RESTORED);
    f.info = infoOf({ id: 7, owner: "RheaKeyspace ns/ab x" });
    assert.equal(await f.pass(), "KeyspaceReplaced");
    f.info = infoOf({ id: 7, owner: OWNER });
    assert.equal(await f.pass(), "Ready");
    assert.equal(f.object()?.status?.id, 7);
  });
});

describe("restoreFrom of a RheaKeyspace", () => {
  it("gives out no Secret before the data is there, and never restores twice", async () => {
    const f = await setUp({ restoreFrom: { keyspace: "old" } });
    assert.equal(await f.pass(), "Restoring");
    assert.equal(f.infos.size, 0);
    f.info = infoOf({ id: 7, owner: OWNER, state: KeyspaceState.KEYSPACE_LOADING });
    f.api.edit(RESOURCES.pods, POD, jobPodStatus(4, "error UNAVAILABLE: no bucket"));
    assert.equal(await f.pass(), "RestoreFailed");
    assert.deepEqual(f.secret(), {});
    f.info = infoOf({ id: 8, owner: OWNER });
    assert.equal(await f.pass(), "Ready");
    f.info = undefined;
    assert.equal(await f.pass(), "KeyspaceMissing");
    assert.equal(f.api.get(RESOURCES.pods, POD), undefined);
  });

  it("leaves neither its pod nor a half-loaded keyspace when the object is deleted", async () => {
    const f = await setUp({ restoreFrom: {} });
    await f.pass();
    f.info = infoOf({ id: 7, owner: OWNER, state: KeyspaceState.KEYSPACE_LOADING });
    await f.remove(KEYSPACES, "a");
    await f.pass();
    assert.deepEqual(f.writes, [`delete pods ${POD}`]);
    assert.equal(await f.pass(), "released");
    assert.equal(f.infos.size, 0);
  });

  it("lets a tenant choose only the point, and shows it nothing of the cluster", async () => {
    const f = await setUp();
    const tenant = (restoreFrom: object) => ({
      metadata: { name: "t", namespace: "tenant", uid: "a-1" },
      spec: { clusterName: "demo", clusterNamespace: "ns", restoreFrom },
    });
    for (const refused of [{ keyspace: "a" }, { source: destination }]) {
      f.api.put(KEYSPACES, tenant(refused));
      assert.equal(await f.pass("t", "tenant"), "RestoreFailed");
      assert.equal(f.api.get(RESOURCES.pods, POD), undefined);
    }
    f.api.put(KEYSPACES, tenant({ id: "$(HOME)" }));
    assert.equal(await f.pass("t", "tenant"), "Restoring");
    const args = f.api.get(RESOURCES.pods, POD, "ns")?.spec?.containers[0]?.args ?? [];
    assert.deepEqual(
      args.filter((arg) => /^--(keyspace|id)=/.test(arg)),
      [`--keyspace=${keyspaceNameOf(tenant({}))}`, "--id=$$(HOME)"],
    );
    f.api.edit(RESOURCES.pods, POD, jobPodStatus(1, "error NOT_FOUND: s3://private has only a"));
    assert.equal(await f.pass("t", "tenant"), "RestoreFailed");
    assert.doesNotMatch(JSON.stringify(f.object("t", "tenant")), /private/);
  });
});
