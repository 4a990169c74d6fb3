import assert from "node:assert/strict";
import { UNREPORTED } from "../cluster/region-map.js";
import { VirtualCluster } from "../testing/virtual-cluster.js";
import { storeRequest } from "../testing/requests.js";
import { regionHealth } from "./region-health.js";
import { drainStore } from "./stores-api.js";

/** Counts, over a minute, the moments at which a region is not at rest, and those at which one lacks a peer. */
async function watch(sim: VirtualCluster): Promise<{ changing: number; lacking: number }> {
  const seen = { changing: 0, lacking: 0 };
  for (let step = 0; step < 1_200; step++) {
    await sim.time.advance(50);
    const { cluster } = sim.leading;
    for (const regionId of sim.regions.keys()) {
      const health = regionHealth(cluster.regions.get(regionId)!, cluster, sim.leading.nowMs());
      seen.changing += Number(health.fullyReplicated !== true);
      seen.lacking += Number(health.hasWantedPeers !== true);
    }
  }
  return seen;
}

describe("a region has its wanted peers", () => {
  it("throughout a drain, but not while a store is down @slow", async () => {
    const { sim, stores } = await VirtualCluster.settled(4, 6);
    await drainStore(sim.leading, storeRequest(stores[0]!));
    const { changing, lacking } = await watch(sim);
    assert.deepEqual([changing > 0, lacking], [true, 0]);
    sim.kill(stores[1]!);
    assert.ok((await watch(sim)).lacking > 0);
  });

  it("while a voter is probed briefly, but not once that has lasted for five seconds @slow", async () => {
    const { sim } = await VirtualCluster.settled(3, 1);
    const { cluster } = sim.leading;
    const region = cluster.regions.get([...sim.regions.keys()][0]!)!;
    const [one = 0, other = 0] = region.peers.map(({ peerId }) => peerId).filter((id) => id !== region.leaderPeerId);
    await sim.time.advance(20_000);
    const nowMs = sim.leading.nowMs();
    const report = (msAgo: number, pendingPeerIds: number[]) => {
      const { leaderPeerId, leaderStoreId, term } = region;
      const leader = { leaderPeerId, leaderStoreId, term };
      cluster.regions.report(region.regionId, {
        ...UNREPORTED,
        ...leader,
        pendingPeerIds,
        reportedAtMs: nowMs - msAgo,
      });
      const { hasWantedPeers, fullyReplicated } = regionHealth(region, cluster, nowMs);
      return { hasWantedPeers, fullyReplicated };
    };
    report(5_000, [one]);
    assert.deepEqual(report(2_000, [other, one]), { hasWantedPeers: false, fullyReplicated: false });
    assert.deepEqual(report(1_000, [other]), { hasWantedPeers: true, fullyReplicated: false });
    assert.deepEqual(report(0, [one, other]), { hasWantedPeers: true, fullyReplicated: false });
  });
});
