import { strict as assert } from "node:assert";
import * as fc from "fast-check";
import type { Cluster } from "../cluster/index.js";
import {
  addSampleRegion,
  addSampleStore,
  NOW,
  sampleCluster,
  sampleContext,
  sampleDescriptor,
} from "../testing/samples.js";
import { MIB } from "../testing/virtual-cluster.js";
import { RegionCursors } from "./region-cursors.js";
import { checkRegion, proposeBalance } from "./schedule.js";
import { balanceLeadersScheduler } from "./schedulers/balance-leaders.js";
import { balanceRegionsScheduler } from "./schedulers/balance-regions.js";
import { evictLeadersScheduler } from "./schedulers/evict-leaders.js";

/** Adds a region for each list of voters; the first leads. */
function withRegions(cluster: Cluster, voters: readonly (readonly number[])[]): Cluster {
  const keyOf = (at: number) => String(at).padStart(4, "0");
  for (const [at, stores] of voters.entries()) {
    const range = { startKey: keyOf(at), endKey: keyOf(at + 1) };
    addSampleRegion(cluster, sampleDescriptor(at + 1, stores, [], range), { approximateSize: 50 * MIB });
  }
  return cluster;
}

const squares = (counts: readonly number[]) => counts.reduce((sum, count) => sum + count * count, 0);

/** The least sum of squared leader counts, by trying every choice of leaders. */
function evenest([first, ...rest]: readonly (readonly number[])[], counts: readonly number[]): number {
  if (first === undefined) return squares(counts);
  return Math.min(...first.map((storeId) => evenest(rest, counts.with(storeId, counts[storeId]! + 1))));
}

describe("stores that avoid leaders", () => {
  /** Stores 1 and 2 avoid leaders. Returns the store that each proposal gives a leader to. */
  function targets(scheduler: typeof evictLeadersScheduler, voters: number[], evicted = 0): unknown[] {
    const cluster = sampleCluster(3);
    for (const storeId of [1, 2]) addSampleStore(cluster, storeId, { stats: { avoidsLeaders: true } });
    withRegions(cluster, [voters, voters, voters]).stores.setEvictLeaders(evicted, NOW + 1_000);
    return proposeBalance(scheduler, sampleContext(cluster), 4).map(
      ({ steps: [step] }) => step?.kind === "transferLeader" && step.storeId,
    );
  }

  it("give their leaders away, but not to each other", () => {
    assert.deepEqual(targets(evictLeadersScheduler, [1, 2, 3]), [3, 3, 3]);
    assert.deepEqual(targets(evictLeadersScheduler, [1, 2]), []);
  });

  it("get leaders only from a store that must give them up", () => {
    assert.deepEqual(targets(balanceLeadersScheduler, [3, 1, 2]), []);
    assert.deepEqual(targets(evictLeadersScheduler, [3, 1], 3), [1, 1, 1]);
    assert.deepEqual(targets(evictLeadersScheduler, [1, 2, 3], 3), []);
  });
});

describe("balance-leaders", () => {
  it("hands leaders along a chain where no single transfer helps", () => {
    const cluster = withRegions(sampleCluster(3), [
      [1, 2],
      [1, 2],
      [2, 3],
    ]);
    const reasons = proposeBalance(balanceLeadersScheduler, sampleContext(cluster), 4).map(({ reason }) => reason);
    assert.equal(reasons.length, 2);
    assert.match(
      reasons[1]!,
      /store 1 leads 2 regions, store 3 leads 0: region 3 .* to store 3, transfer 2 of a chain of 2/,
    );
  });

  it("gives a store no leaders until it has taken in its snapshots", () => {
    const transfers = [{ receivingSnapCount: 1 }, { applyingSnapCount: 1 }, { sendingSnapCount: 1 }].map((stats) => {
      const cluster = sampleCluster(1);
      addSampleStore(cluster, 2, { stats });
      withRegions(
        cluster,
        Array.from({ length: 4 }, () => [1, 2]),
      );
      return proposeBalance(balanceLeadersScheduler, sampleContext(cluster), 4).length;
    });
    assert.deepEqual(transfers, [0, 0, 2]);
  });

  it("ends as even as any choice of leaders, even one transfer at a time @slow", async () => {
    const voters = fc.shuffledSubarray([1, 2, 3, 4, 5, 6], { minLength: 1, maxLength: 3 });
    await fc.assert(
      fc.property(
        fc.array(voters, { maxLength: 9, size: "max" }),
        fc.integer({ min: 1, max: 4 }),
        (regions, capacity) => {
          const cluster = withRegions(sampleCluster(6), regions);
          for (let round = 0; ; round++) {
            const proposals = proposeBalance(balanceLeadersScheduler, sampleContext(cluster), capacity);
            if (proposals.length === 0) break;
            assert.ok(round < 40, "it swings");
            for (const {
              regionId,
              steps: [step],
            } of proposals) {
              assert.ok(step?.kind === "transferLeader");
              const region = cluster.regions.get(regionId)!;
              cluster.regions.report(regionId, { ...region, leaderPeerId: step.peerId, leaderStoreId: step.storeId });
            }
          }
          const counts = cluster.stores.all().map(({ storeId }) => cluster.regions.usage(storeId).leaderRegionIds.size);
          assert.equal(squares(counts), evenest(regions, [0, 0, 0, 0, 0, 0, 0]));
        },
      ),
      { numRuns: 200 },
    );
  });
});

describe("disks that fill", () => {
  /** Stores 1 to 3 have ten regions, the others none. */
  function disks(...percents: number[]): Cluster {
    const cluster = withRegions(
      sampleCluster(0),
      Array.from({ length: 10 }, () => [1, 2, 3]),
    );
    for (const [at, percent] of percents.entries())
      addSampleStore(cluster, at + 1, { stats: { capacity: 1e11, available: 1e9 * (100 - percent) } });
    return cluster;
  }
  const reason = (cluster: Cluster) =>
    proposeBalance(balanceRegionsScheduler, sampleContext(cluster), 1)[0]?.reason ?? "";

  it("get no peer from emptier ones, however little they hold", () => {
    assert.match(reason(disks(50, 50, 50, 69)), /store 1 has 500.0 MiB in 10 regions, store 4 has 0 B in 0 regions/);
    assert.equal(reason(disks(50, 50, 50, 75)), "");
  });

  it("give peers away first, the fullest before the others", () => {
    assert.match(reason(disks(50, 85, 90, 60)), /the disk of store 3 is 90 % full, that of store 4 is 60 %/);
  });

  it("are balanced by size where all are as full, as on one file system", () => {
    assert.match(reason(disks(90, 90, 90, 90)), /store 1 has 500.0 MiB in 10 regions, store 4 has 0 B in 0 regions/);
  });

  it("get a missing voter last", () => {
    const cluster = disks(50, 50, 50, 85);
    addSampleRegion(cluster, sampleDescriptor(77, [1, 2], [], { startKey: "x", endKey: "" }), { reportedAtMs: NOW });
    assert.match(checkRegion(cluster.regions.get(77)!, sampleContext(cluster))!.reason, /adding one on store 3/);
  });
});

describe("rounds", () => {
  it("give every region its turn, also as regions come and go", () => {
    const [cursors, ids] = [new RegionCursors(), new Set([1, 2, 3, 4, 5])];
    assert.deepEqual([...cursors.next("a", ids, 2)], [1, 2]);
    ids.delete(3);
    ids.add(6);
    assert.deepEqual([...cursors.next("a", ids, 4)], [4, 5, 6, 1]);
    assert.deepEqual([...cursors.next("b", ids, 2)], [1, 2]);
  });
});
