import assert from "node:assert/strict";
import { Registry } from "prom-client";
import { NOW, addSampleRegion, addSampleStore, sampleCluster, sampleDescriptor } from "../testing/samples.js";
import { HEARTBEAT_METRICS, heartbeatsOf } from "./heartbeat-metrics.js";
import { collectMetrics } from "./metric-definition.js";

describe("PD's metrics of heartbeats", () => {
  const cluster = sampleCluster(1);
  const stats = { usedSize: 77, isBusy: true, keysRead: 30, intervalStart: 1_000, intervalEnd: 3_000 };
  addSampleStore(cluster, 2, { stats });
  const report = { downPeerIds: [702], pendingPeerIds: [701, 702], approximateSize: 500 };
  addSampleRegion(cluster, sampleDescriptor(7, [1, 2]), report);
  const linesAt = async (nowMs: number) => {
    const registry = new Registry();
    collectMetrics(registry, HEARTBEAT_METRICS, heartbeatsOf(cluster, nowMs));
    return (await registry.metrics()).split("\n");
  };
  const STORE = '{store_id="2",store="s2"}';

  it("give each store's figures, its counts as rates, and sums over the regions", async () => {
    const ofStore = [`used_bytes${STORE} 77`, `busy${STORE} 1`, `read_keys_per_second${STORE} 15`];
    const wanted = [...ofStore.map((line) => `store_${line}`), "down_peers 1", "pending_peers 2", "data_bytes 500"];
    for (const line of wanted) assert.ok((await linesAt(NOW)).includes(`rhea_pd_${line}`), line);
  });

  it("name a slow store and the cause", async () => {
    cluster.stores.setSlow(2, { slowCause: "cpu", isAvoided: true });
    const raised = (await linesAt(NOW)).filter((line) => /^rhea_pd_store_slow.* 1$/.test(line));
    assert.deepEqual(raised, ['rhea_pd_store_slow{store_id="2",store="s2",cause="cpu"} 1']);
  });

  it("give only the silence of a store that is away", async () => {
    const lines = (await linesAt(NOW + 90_000)).filter((line) => line.includes(STORE));
    assert.deepEqual(lines, [`rhea_pd_store_silent_seconds${STORE} 90`]);
  });
});
