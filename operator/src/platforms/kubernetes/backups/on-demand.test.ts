import assert from "node:assert/strict";
import { RESOURCES, type KubeClient } from "../../../kube/index.js";
import { CLUSTERS } from "../deps.js";
import { jobPodStatus, makeFixture } from "../testing/platform-fixture.js";
import { jobPodName } from "./job-pod.js";
import { BACKUPS, reconcileBackup } from "./on-demand.js";

const POD = jobPodName("demo", "backup", "b-1");
const NEW = { metadata: { name: "one", namespace: "ns", uid: "b-1" }, spec: { clusterName: "demo" } };

function setUp() {
  const api = makeFixture({ backup: { destination: { s3: { url: "s3://b" } } }, networkPolicy: { enabled: false } });
  api.edit(CLUSTERS, "demo", { status: { conditions: [{ type: "Available", status: "True" }] } });
  api.put(BACKUPS, NEW);
  const applyStatus = (_: unknown, { status }: { status: object }) => {
    api.put(BACKUPS, { ...NEW, status });
    return Promise.resolve(NEW);
  };
  const kube = { ...api.kube, applyStatus } as unknown as KubeClient;
  const reconcile = async (cached = api.get(BACKUPS, "one")) => {
    await reconcileBackup(
      { kube, caches: api.caches, isLeader: () => true, settings: { defaultImage: "rhea:1" } },
      cached,
    );
    return api.get(BACKUPS, "one")?.status;
  };
  return { api, reconcile };
}

describe("a RheaBackup", () => {
  it("runs once, even if the cache lags", async () => {
    const { api, reconcile } = setUp();
    const result = { id: "p1", time: "2026-05-01T12:00:00.000Z" };
    assert.deepEqual(await reconcile(), { phase: "Pending" });
    api.edit(RESOURCES.pods, POD, jobPodStatus(0, JSON.stringify(result)));
    assert.deepEqual(await reconcile(), { phase: "Completed", ...result });
    await reconcile();
    await reconcile(NEW);
    assert.deepEqual(api.writes, [`create pods ${POD}`, `delete pods ${POD}`]);
  });

  it("fails with its pod's error", async () => {
    const { api, reconcile } = setUp();
    await reconcile();
    api.edit(RESOURCES.pods, POD, jobPodStatus(4, "error UNAVAILABLE: no bucket"));
    assert.deepEqual(await reconcile(), { phase: "Failed", error: "UNAVAILABLE: no bucket" });
  });

  it("fails if its pod disappears", async () => {
    const { api, reconcile } = setUp();
    await reconcile();
    api.edit(RESOURCES.pods, POD, jobPodStatus());
    assert.deepEqual(await reconcile(), { phase: "Running" });
    await api.kube.delete(RESOURCES.pods, { namespace: "ns", name: POD });
    assert.equal((await reconcile())?.phase, "Failed");
  });

  it("waits for the cluster's restore", async () => {
    const { api, reconcile } = setUp();
    api.edit(CLUSTERS, "demo", { spec: { restoreFrom: {} } });
    assert.deepEqual(await reconcile(), { phase: "Pending", error: "RheaCluster demo is being restored" });
    assert.deepEqual(api.writes, []);
  });
});
