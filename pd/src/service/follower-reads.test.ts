import assert from "node:assert/strict";
import { NOW, addSampleRegion, addSampleStore, sampleCluster, sampleDescriptor } from "../testing/samples.js";
import { regionHealth } from "./region-health.js";

describe("reads that a region's followers serve", () => {
  it("are in its health for as long as their stores are heard, and only those of its own replicas", () => {
    const cluster = sampleCluster(1);
    const followerReads = [7, 8].map((regionId) => ({ regionId, keysRead: regionId, bytesRead: 100 }));
    for (const storeId of [2, 3])
      addSampleStore(cluster, storeId, { stats: { followerReads, intervalStart: 1_000, intervalEnd: 3_000 } });
    addSampleRegion(cluster, sampleDescriptor(7, [1, 2]));
    const readsAt = (nowMs: number) =>
      regionHealth(cluster.regions.get(7) ?? assert.fail(), cluster, nowMs).followerReads;
    assert.deepEqual(readsAt(NOW), [{ regionId: 7, storeId: 2, intervalMs: 2_000, keysRead: 7, bytesRead: 100 }]);
    assert.deepEqual(readsAt(NOW + 60_000), []);
  });
});
