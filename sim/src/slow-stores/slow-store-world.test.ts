import assert from "node:assert/strict";
import { CAMPAIGN_TIMEOUT_MS } from "../env-node/campaign-process.js";
import { SlowCluster, leadersOn } from "./testing/slow-cluster.js";

const SEED = Number(process.env["RHEA_TEST_SEED"] ?? 1);
const CAUSES = ["disk", "cpu", "network"] as const;

describe("a slow store", function () {
  this.timeout(CAMPAIGN_TIMEOUT_MS);

  for (const cause of [...CAUSES, "disk_stalled"] as const) {
    it(`loses its leaders within 15 s, and p90 is then within twice the healthy value: ${cause}`, async () => {
      const cluster = await SlowCluster.start(SEED);
      const victim = cluster.store(0);
      // Behind a slow CPU or network, etcd clients are asked to reconnect instead.
      const isForwarded = cause.startsWith("disk");
      const endpoint = isForwarded ? victim : cluster.store(1);
      const healthy = await cluster.load(5, endpoint);
      assert.ok(leadersOn(victim) > 0);
      cluster.slow(victim, cause);
      await cluster.load(15, endpoint);
      assert.equal(leadersOn(victim), 0);
      assert.deepEqual(await cluster.reported(), [`s1 ${cause}`]);
      assert.equal("goAway s1" in cluster.sim.counts, !isForwarded);
      // Simulated processes differ by several ms, so the slowest kind of call is the baseline for all.
      const limitMs = 2 * Math.max(...healthy.values());
      for (const [name, ms] of await cluster.load(15, endpoint))
        assert.ok(ms <= limitMs, `${name}: ${ms} ms, limit ${limitMs} ms`);
    });
  }

  for (const cause of CAUSES) {
    it(`moves nothing when all stores are slow, nor when they recover: ${cause}`, async () => {
      const cluster = await SlowCluster.start(SEED);
      const terms = cluster.terms();
      const heals = [];
      for (const store of cluster.sim.stores()) {
        heals.push(cluster.slow(store, cause));
        await cluster.run(1_100);
      }
      await cluster.run(30_000);
      for (const heal of heals) heal();
      await cluster.run(15_000);
      assert.deepEqual([await cluster.reported(), cluster.terms()], [[], terms]);
    });

    it(`stays evicted while idle and over a PD restart, and returns later the second time: ${cause}${cause === "disk" ? "" : " @long"}`, async () => {
      const cluster = await SlowCluster.start(SEED);
      const victim = cluster.store(0);
      let heal = cluster.slow(victim, cause);
      await cluster.run(20_000);
      const terms = cluster.terms();
      await cluster.run(70_000);
      cluster.sim.members[0]?.crash();
      cluster.sim.members[0]?.start();
      await cluster.run(20_000);
      heal();
      await cluster.run(55_000);
      assert.deepEqual([leadersOn(victim), cluster.terms()], [0, terms]);
      await cluster.run(20_000);
      assert.deepEqual([await cluster.reported(), victim.engine?.slowCause], [[], ""]);
      assert.ok(leadersOn(victim) > 0);

      heal = cluster.slow(victim, cause);
      await cluster.run(15_000);
      heal();
      await cluster.run(115_000);
      assert.equal(leadersOn(victim), 0);
      await cluster.run(20_000);
      assert.ok(leadersOn(victim) > 0);
    });
  }

  it("is not one that pauses once, has a brief disk stall, restarts, or is a few ms away", async () => {
    const cluster = await SlowCluster.start(SEED);
    const store = cluster.store(0);
    cluster.sim.net.slowNodes.set(store.node, 4);
    store.pause(12_000);
    await cluster.run(25_000);
    store.disk.slowByMs = 2_000;
    await cluster.run(3_000);
    store.heal();
    await cluster.run(15_000);
    assert.deepEqual(await cluster.reported(), []);
    store.kill();
    store.start();
    const heal = cluster.slow(store, "cpu");
    await cluster.run(6_000);
    heal();
    await cluster.run(15_000);
    assert.deepEqual(await cluster.reported(), []);
  });

  it("is one that keeps pausing for longer than the election timeout, unless all stores do", async () => {
    const cluster = await SlowCluster.start(SEED);
    const victim = cluster.store(0);
    const pauseThrice = async (stores: readonly (typeof victim)[]) => {
      for (let i = 0; i < 3; i++) {
        for (const store of stores) store.pause(2_000);
        await cluster.run(10_000);
      }
    };
    await pauseThrice([victim]);
    const terms = cluster.terms();
    await pauseThrice([victim]);
    assert.deepEqual([await cluster.reported(), leadersOn(victim), cluster.terms()], [["s1 cpu"], 0, terms]);
    await cluster.run(130_000);
    assert.ok(leadersOn(victim) > 0);
    await pauseThrice([victim, cluster.store(1), cluster.store(2)]);
    assert.deepEqual(await cluster.reported(), []);
  });

  it("loses the leaders of hundreds of quiesced regions and keyspaces within 15 s @long", async () => {
    const cluster = await SlowCluster.start(SEED, { regions: 300, keyspaces: 100 });
    assert.ok(leadersOn(cluster.store(0)) > 130);
    cluster.slow(cluster.store(0), "cpu");
    await cluster.run(15_000);
    assert.equal(leadersOn(cluster.store(0)), 0);
  });

  it("is only reported while eviction is off", async () => {
    const cluster = await SlowCluster.start(SEED);
    const [victim, terms] = [cluster.store(0), cluster.terms()];
    await cluster.finish(cluster.sim.admin.setClusterConfig({ slowStoreEvictLimit: 0 }));
    cluster.slow(victim, "disk");
    await cluster.run(20_000);
    assert.deepEqual([await cluster.reported(), cluster.terms(), victim.engine?.slowCause], [["s1 disk"], terms, ""]);
  });

  it("takes replicas from a drain, and leaders when no other store can", async () => {
    const cluster = await SlowCluster.start(SEED, { storeCount: 4 });
    const { admin, until } = cluster.sim;
    cluster.slow(cluster.store(0), "network");
    await cluster.run(15_000);
    assert.deepEqual(await cluster.reported(), ["s1 network"]);
    cluster.store(3).mayBeLost = true;
    await cluster.finish(admin.drainStore(cluster.store(3).storeId));
    await until("no end of the drain", async () => ((await admin.stores()).length === 3 ? "" : "it is listed"));
    const others = [cluster.store(1), cluster.store(2)];
    for (const { storeId } of others) await cluster.finish(admin.evictLeaders(storeId, { ttlMs: 60_000 }));
    await cluster.run(10_000);
    assert.deepEqual(others.map(leadersOn), [0, 0]);
  });

  it("hands its etcd watchers to the leader, and serves reads again as the last replica", async () => {
    const cluster = await SlowCluster.start(SEED);
    const victim = cluster.store(0);
    const versions = cluster.watch(victim, "a");
    const put = () =>
      cluster.finish(cluster.etcdCall(victim, { success: [{ kind: "put", key: "a", value: "v", lease: 0 }] }));
    await cluster.run(1_000);
    await put();
    cluster.slow(victim, "disk");
    await put();
    await cluster.run(15_000);
    await put();
    await cluster.run(20);
    assert.deepEqual(versions, [1, 2, 3]);
    for (const index of [1, 2]) cluster.store(index).kill();
    const range = { kind: "range", key: "a", end: "", revision: 0, limit: 0 } as const;
    await cluster.finish(cluster.etcdCall(victim, { success: [range], isSerializable: true }));
  });
});
