import assert from "node:assert/strict";
import { RESOURCES, type KubeClient } from "../../../kube/index.js";
import { CLUSTERS } from "../deps.js";
import { jobPodStatus, makeFixture } from "../testing/platform-fixture.js";
import { jobPodName } from "./job-pod.js";
import { BACKUPS, reconcileBackup } from "./on-demand.js";

const POD = jobPodName("demo", "backup", "b-1");
const NEW = { metadata: { name: "one", namespace: "ns", uid: "b-1", generation: 1 }, spec: { clusterName: "demo" } };

function setUp() {
  const api = makeFixture({ backup: { destination: { s3: { url: "s3://b" } } }, networkPolicy: { enabled: false } });
  api.edit(CLUSTERS, "demo", { status: { conditions: [{ type: "Available", status: "True" }] } });
  api.put(BACKUPS, NEW);
  const applyStatus = (_: unknown, { status }: { status: object }) => {
    api.put(BACKUPS, { ...NEW, status });
    return Promise.resolve(NEW);
  };
  const kube = { ...api.kube, applyStatus } as unknown as KubeClient;
  const reasons: string[] = [];
  const events = { record: ({ reason }: { reason: string }) => void reasons.push(reason) };
  const clock = { monotonicMs: () => 0, wallMs: () => 0 };
  const statusOf = () => api.get(BACKUPS, "one")?.status;
  const reconcile = async (cached = api.get(BACKUPS, "one")) => {
    await reconcileBackup(
      { kube, clock, events, caches: api.caches, isLeader: () => true, settings: { defaultImage: "rhea:1" } },
      cached,
    );
    const { conditions: _conditions, observedGeneration: _generation, ...progress } = statusOf() ?? {};
    return progress;
  };
  return { api, reconcile, reasons, statusOf };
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

  it("waits on a standby", async () => {
    const { api, reconcile, reasons } = setUp();
    api.edit(CLUSTERS, "demo", { status: { conditions: [{ type: "Primary", status: "False" }] } });
    assert.deepEqual([(await reconcile()).phase, reasons, api.writes], ["Pending", ["Standby"], []]);
  });

  it("fails with its pod's error", async () => {
    const { api, reconcile } = setUp();
    await reconcile();
    api.edit(RESOURCES.pods, POD, jobPodStatus(4, "error UNAVAILABLE: no bucket"));
    assert.deepEqual(await reconcile(), { phase: "Failed", error: "UNAVAILABLE: no bucket" });
  });

  it("starts again after a drain, and after its node has shut down", async () => {
    const { api, reconcile } = setUp();
    await reconcile();
    assert.equal(api.get(RESOURCES.pods, POD)?.metadata?.ownerReferences?.[0]?.controller, true);
    api.edit(RESOURCES.pods, POD, jobPodStatus());
    assert.deepEqual(await reconcile(), { phase: "Running" });
    await api.kube.delete(RESOURCES.pods, { namespace: "ns", name: POD });
    assert.deepEqual(await reconcile(), { phase: "Pending" });
    api.edit(RESOURCES.pods, POD, {
      status: { phase: "Failed", conditions: [{ type: "DisruptionTarget", status: "True" }] },
    });
    assert.deepEqual([await reconcile(), await reconcile()], [{ phase: "Pending" }, { phase: "Pending" }]);
    assert.equal(api.writes.filter((write) => write === `create pods ${POD}`).length, 3);
  });

  it("has kstatus conditions and events, and gets the conditions if it ended under an earlier operator", async () => {
    const { api, reconcile, reasons, statusOf } = setUp();
    const holding = async () => {
      await reconcile();
      const { observedGeneration, conditions = [] } = statusOf() ?? {};
      return [observedGeneration, ...conditions.filter(({ status }) => status === "True").map(({ type }) => type)];
    };
    api.put(BACKUPS, { ...NEW, status: { phase: "Pending", observedGeneration: -1 } });
    assert.deepEqual(await holding(), [1, "Reconciling"]);
    api.edit(RESOURCES.pods, POD, jobPodStatus());
    assert.deepEqual(await holding(), [1, "Reconciling"]);
    api.edit(RESOURCES.pods, POD, jobPodStatus(4));
    assert.deepEqual(await holding(), [1, "Stalled"]);
    api.put(BACKUPS, { ...NEW, status: { phase: "Completed", observedGeneration: -1 } });
    assert.deepEqual(await holding(), [1, "Ready"]);
    assert.deepEqual(reasons, ["Running", "Failed"]);
  });

  it("waits for the cluster's restore", async () => {
    const { api, reconcile } = setUp();
    api.edit(CLUSTERS, "demo", { spec: { restoreFrom: {} } });
    assert.deepEqual(await reconcile(), { phase: "Pending", error: "RheaCluster demo is being restored" });
    assert.deepEqual(api.writes, []);
  });
});
