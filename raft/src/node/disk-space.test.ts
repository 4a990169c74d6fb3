import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { TestCluster, type TestStore } from "./testing/test-store.js";

const GROUPS = [31, 32, 33, 34, 35, 36];

describe("processes that are short of disk space", () => {
  let cluster: TestCluster;
  const leaders = () => cluster.stores.map(({ host }) => host.stats().leaders);

  beforeEach(async () => {
    cluster = new TestCluster();
    await cluster.start(3, GROUPS);
    for (const groupId of GROUPS) await cluster.elected(groupId);
    await cluster.time.advance(3_000); // groups have come to rest
  });

  afterEach(async () => {
    for (const { fatal, host } of cluster.stores) {
      deepEqual(fatal, []);
      await host.close();
    }
  });

  it("lead nothing that others with free space can lead, at once and also after an election @slow", async () => {
    for (const low of cluster.stores) {
      low.host.setDiskSpace("low");
      await cluster.time.advance(400);
      equal(low.host.stats().leaders, 0, low.name);
      equal(
        leaders().reduce((sum, count) => sum + count, 0),
        GROUPS.length,
      );
      const [other] = cluster.others(low) as [TestStore];
      const leader = await cluster.elected(31);
      await rejects(leader.node(31).transferLeadershipTo(10 + low.storeId), /short of disk space/);
      // One of the others falls silent: of the two that are left the one with room leads in the end.
      cluster.net.isolate(other.name, cluster.names);
      await cluster.time.advance(3_000);
      equal(low.host.stats().leaders, 0, `${low.name} after an election`);
      cluster.net.heal();
      await cluster.time.advance(2_000);
      low.host.setDiskSpace("enough");
      await cluster.time.advance(500);
    }
  });

  it("keep their leaderships where nobody has more free space, and none moves", async () => {
    for (const { host } of cluster.stores) host.setDiskSpace("low");
    await cluster.time.advance(500);
    const terms = () => GROUPS.map((groupId) => cluster.leader(groupId)?.node(groupId).term);
    const before = terms();
    await cluster.time.advance(5_000);
    deepEqual(terms(), before);
    for (const groupId of GROUPS) await cluster.write("still works", cluster.stores, groupId);
    ok(GROUPS.every((groupId) => cluster.leader(groupId)?.host.isShortOfSpace(groupId) === true));
  });

  it("stop their groups' growth once they are a majority", async () => {
    const [first, second, third] = cluster.stores as [TestStore, TestStore, TestStore];
    first.host.setDiskSpace("low");
    await cluster.time.advance(500);
    ok(GROUPS.every((groupId) => cluster.leader(groupId)?.host.isShortOfSpace(groupId) === false));
    second.host.setDiskSpace("low");
    await cluster.time.advance(500);
    equal(third.host.stats().leaders, GROUPS.length);
    ok(GROUPS.every((groupId) => third.host.isShortOfSpace(groupId)));
  });

  it("get no entries with the last of it, unless their groups need them, and catch up later", async () => {
    const [full, second, third] = cluster.stores as [TestStore, TestStore, TestStore];
    full.host.setDiskSpace("none");
    await cluster.time.advance(500);
    const before = full.node(31).status().lastIndex;
    for (let i = 0; i < 5; i++) await cluster.write(`w${i}`, [second, third], 31);
    await cluster.time.advance(2_000);
    equal(full.node(31).status().lastIndex, before);
    // The other follower dies: now every entry needs the full one.
    const leader = await cluster.elected(31);
    const other = leader === second ? third : second;
    cluster.net.isolate(other.name, cluster.names);
    await cluster.time.advance(1_500);
    await cluster.write("needed", [leader, full], 31);
    cluster.net.heal();
    full.host.setDiskSpace("enough");
    await cluster.write("all", cluster.stores, 31);
  });

  it("get what their groups need while another follower answers but stores nothing", async () => {
    const [full, second, third] = cluster.stores as [TestStore, TestStore, TestStore];
    full.host.setDiskSpace("none");
    await cluster.time.advance(500);
    const leader = await cluster.elected(31);
    const hanging = leader === second ? third : second;
    const release = hanging.holdSyncs();
    for (const text of ["one", "two"]) {
      const sinceMs = cluster.time.nowMs;
      await cluster.write(text, [leader], 31);
      const tookMs = cluster.time.nowMs - sinceMs;
      ok(tookMs < 2_000, `"${text}" took ${tookMs} ms`);
    }
    release();
  });

  describe("while writes go on without a pause", () => {
    let leader: TestStore;
    let full: TestStore;
    let other: TestStore;
    let isWriting: boolean;

    /** How long an fsync of a store takes from now on. */
    const slowDown = (store: TestStore, ms: number): void => {
      store.disk.intercept = (call) =>
        call === "datasync" ? new Promise((resolve) => void cluster.time.plan(ms, resolve)) : undefined;
    };
    /** Advances the clock and says how much the full store and the group grew in it. */
    const growth = async (ms: number): Promise<{ full: number; group: number }> => {
      const [stored, applied] = [full.node(31).status().lastIndex, leader.node(31).applied];
      await cluster.time.advance(ms);
      return { full: full.node(31).status().lastIndex - stored, group: leader.node(31).applied - applied };
    };

    beforeEach(async () => {
      [leader, full, other] = await cluster.leaderFirst(31);
      isWriting = true;
      const write = (): void => {
        if (!isWriting) return;
        leader.node(31).apply({ data: Buffer.from("w") });
        cluster.time.plan(5, write);
      };
      write();
    });

    afterEach(async () => {
      isWriting = false;
      await cluster.time.advance(100);
    });

    for (const slow of ["the other follower", "the leader"]) {
      it(`get no entries where ${slow} is slower than they are @slow`, async () => {
        slowDown(slow === "the leader" ? leader : other, 20);
        await cluster.time.advance(1_000);
        full.host.setDiskSpace("none");
        await cluster.time.advance(100);
        const grown = await growth(2_000);
        equal(grown.full, 0);
        ok(grown.group > 300, `the group grew by ${grown.group}`);
      });
    }

    it("get no more entries once another follower that hung goes on @slow", async () => {
      slowDown(other, 5);
      full.host.setDiskSpace("none");
      await cluster.time.advance(1_000);
      slowDown(other, 3_000);
      await cluster.time.advance(1_000);
      slowDown(other, 5);
      const hanging = await growth(1_500);
      ok(hanging.full > 150, `${hanging.full} entries while they were needed`);
      await cluster.time.advance(2_000);
      const grown = await growth(2_000);
      equal(grown.full, 0);
      ok(grown.group > 300, `the group grew by ${grown.group}`);
    });
  });
});
