import assert from "node:assert/strict";
import { eventsOf } from "../testing/caller.js";
import { ALL, Rig, keysUpTo } from "../testing/test-cluster.js";

describe("a lease", () => {
  async function leased(): Promise<Rig> {
    const rig = await Rig.start({ historyMs: 0 });
    await rig.at(2).must("LeaseGrant", { id: 7n, ttl: 10 });
    await rig.at(2).must("Txn", { success: ["b", "a"].map((key) => ({ requestPut: { key, lease: 7n } })) });
    return rig;
  }
  const keysAfter = async (rig: Rig, ms: number): Promise<number> => {
    await rig.time.advance(ms);
    return rig.peer(3).replica.state.index.liveKeys;
  };

  it("ends on time, with all its keys in one revision, though replicas are rebuilt and leaders change", async () => {
    const rig = await leased();
    const watch = await rig.at(3).watch({ ...ALL, startRevision: 3 });
    await rig.time.advance(4_500);
    rig.rebuild(2);
    rig.log.elect(2);
    assert.equal((await rig.at(4).must("LeaseTimeToLive", { id: 7n })).ttl, 5);
    assert.deepEqual([await keysAfter(rig, 5_300), await keysAfter(rig, 600)], [2, 0]);
    assert.deepEqual(
      eventsOf(watch),
      ["a", "b"].map((key) => ({ type: 1, kv: { key, modRevision: 3 } })),
    );
    assert.equal((await rig.at(4).must("LeaseTimeToLive", { id: 7n })).ttl, -1);
  });

  it("is renewed by one stream under several leaders, with answers in the order of the requests", async () => {
    const rig = await leased();
    const stream = rig.at(4).begin("LeaseKeepAlive", { id: 7n });
    for (const leader of [2, 3, 1]) {
      assert.equal(await keysAfter(rig, 8_000), 2);
      rig.log.elect(leader);
      stream.send({ id: 8n }).send({ id: 7n });
    }
    assert.deepEqual([await keysAfter(rig, 9_500), await keysAfter(rig, 1_000)], [2, 0]);
    assert.equal(stream.responses.map(({ id, ttl = 0 }) => `${id}:${ttl}`).join(), `7:10${",8:0,7:10".repeat(3)}`);
  });

  it("is renewed by the next leader if its renewal was sent to one that has fallen silent", async () => {
    const rig = await leased();
    const streams = [3, 4].map((storeId) => rig.at(storeId).begin("LeaseKeepAlive", { id: 7n }));
    await rig.time.advance(3_000);
    rig.net.isolate("s1", ["s2", "s3", "s4"]);
    for (const stream of streams) stream.send({ id: 7n });
    await rig.time.advance(1_000);
    rig.log.elect(2);
    await rig.time.advance(1_000);
    for (const { responses } of streams) assert.equal(responses.map(({ ttl }) => ttl).join(), "10,10");
  });

  it("is renewed once more for all repeats that came meanwhile, each of which gets its answer", async () => {
    const rig = await Rig.start();
    for (const id of [1n, 2n]) await rig.at(1).must("LeaseGrant", { id, ttl: 60 });
    const [renewals, { group, tenant }] = [rig.at(1).open("LeaseKeepAlive"), rig.peer(1).replica];
    const ids = Array.from({ length: 200 }, (_, at) => (at % 3 === 0 ? 1n : 2n));
    const propose = group.propose.bind(group);
    let proposals = 0;
    group.propose = (...given) => {
      proposals++;
      propose(...given);
    };
    for (const id of ids) renewals.send({ id });
    await rig.time.advance(100);
    assert.deepEqual([proposals, tenant.memory.usedBytes, renewals.responses.map(({ id }) => id)], [4, 0, ids]);
  });

  it("is renewed with 255 others of its stream in one commit", async () => {
    const rig = await Rig.start();
    const renewals = rig.at(1).open("LeaseKeepAlive");
    rig.log.isHeld = true;
    for (let id = 1n; id <= 300n; id++) renewals.send({ id });
    await rig.time.advance(100);
    rig.log.commit();
    await rig.time.advance(100);
    assert.equal(renewals.responses.length, 256);
  });

  it("is renewed only once by a leader that is slow to answer", async () => {
    const rig = await leased();
    const stream = rig.at(3).begin("LeaseKeepAlive", { id: 7n });
    await rig.time.advance(100);
    const before = rig.log.entries.length;
    rig.net.sim.block("s1", "s3");
    stream.send({ id: 7n });
    await rig.time.advance(2_800);
    rig.net.sim.unblockAll();
    await rig.time.until("the answer", () => stream.responses.length === 2);
    assert.equal(rig.log.entries.length - before, 1);
  });

  for (const isRestarted of [false, true])
    it(`gets its full TTL after ${isRestarted ? "a restart of all stores" : "a lost quorum"}, also under a later leader`, async () => {
      const rig = await leased();
      rig.log.elect(0);
      await rig.time.advance(20_000);
      if (isRestarted) for (const storeId of [1, 2, 3]) rig.rebuild(storeId);
      rig.log.elect(1);
      await rig.time.advance(6_500);
      rig.log.elect(2);
      assert.equal((await rig.at(4).must("LeaseTimeToLive", { id: 7n })).ttl, 3);
      assert.deepEqual([await keysAfter(rig, 3_400), await keysAfter(rig, 800)], [2, 0]);
    });

  it("gets its full TTL from the next leader if the first one after an outage fails", async () => {
    const rig = await leased();
    rig.log.elect(0);
    await rig.time.advance(20_000);
    rig.log.isHeld = true;
    rig.log.elect(1);
    await rig.time.advance(1_000);
    rig.log.elect(2);
    rig.log.isHeld = false;
    assert.deepEqual([await keysAfter(rig, 9_900), await keysAfter(rig, 800)], [2, 0]);
  });

  it("can be renewed for three seconds after an ordinary election", async () => {
    const rig = await leased();
    await rig.time.advance(9_500);
    rig.log.elect(0);
    await rig.time.advance(1_000);
    rig.log.elect(2);
    assert.deepEqual([await keysAfter(rig, 2_900), await keysAfter(rig, 700)], [2, 0]);
  });

  it("outlives the leader's word that it is over if a renewal is before that in the log", async () => {
    const rig = await leased();
    await rig.time.advance(9_900);
    rig.log.isHeld = true;
    rig.at(1).begin("LeaseKeepAlive", { id: 7n });
    await rig.time.until("an expiry is proposed", () => rig.log.proposed.length === 2);
    rig.log.isHeld = false;
    rig.log.commit();
    assert.equal(await keysAfter(rig, 9_000), 2);
  });

  it("ends with hundreds of others @slow", async () => {
    const rig = await Rig.start();
    const grants = Array.from({ length: 600 }, (_, at) => rig.at(1).begin("LeaseGrant", { ttl: at === 300 ? 60 : 5 }));
    const { id } = await grants[300]!.answer();
    await rig.time.advance(5_500);
    assert.deepEqual((await rig.at(2).must("LeaseLeases", {})).leases, [{ id }]);
  });
});

describe("a keyspace under a flood of its own calls", () => {
  it("renews while hundreds of long requests are yet to be looked at @slow", async () => {
    const rig = await Rig.start();
    await rig.at(1).must("LeaseGrant", { id: 1n, ttl: 60 });
    rig.tickMs = 0.2;
    const success = keysUpTo(100).map((key) => ({ requestRange: { key } }));
    for (let count = 0; count < 500; count++) rig.at(1).begin("Txn", { success });
    const [beganMs, renewals] = [rig.time.nowMs, rig.at(1).begin("LeaseKeepAlive", { id: 1n })];
    await rig.time.until("its answer", () => renewals.responses.length > 0);
    assert.ok(rig.time.nowMs - beganMs < 100, `${rig.time.nowMs - beganMs} ms`);
  });

  for (const storeId of [1, 2])
    it(`renews at store ${storeId} ahead of thousands of short calls @slow`, async () => {
      const rig = await Rig.start();
      await rig.at(storeId).must("LeaseGrant", { id: 1n, ttl: 60 });
      rig.tickMs = 0.2;
      const puts = keysUpTo(3_000).map((key) => rig.at(storeId).begin("Put", { key }));
      const renewals = rig.at(storeId).begin("LeaseKeepAlive", { id: 1n });
      await rig.time.until("its answer", () => renewals.responses.length > 0);
      const { revision } = rig.peer(1).replica.state;
      assert.ok(revision < puts.length / 10, `after ${revision} puts`);
    });

  it("renews and sweeps ahead of those that wait @slow", async () => {
    const rig = await Rig.start();
    const { state } = rig.peer(1).replica;
    await rig.at(1).must("LeaseGrant", { id: 1n, ttl: 60 });
    for (let round = 0; round < 20; round++) await rig.at(1).fill(keysUpTo(100));
    rig.log.isHeld = true;
    rig.at(1).begin("Compact", { revision: state.revision });
    const success = keysUpTo(100).map((key) => ({ requestPut: { key } }));
    const writes = Array.from({ length: 100 }, () => rig.at(1).begin("Txn", { success }));
    await rig.time.advance(10);
    const renewals = rig.at(1).begin("LeaseKeepAlive", { id: 1n });
    for (let round = 0; round < 2; round++) {
      await rig.time.advance(10);
      rig.log.commit();
    }
    await rig.time.advance(10);
    assert.ok(writes.filter(({ status }) => status !== undefined).length < 30);
    assert.deepEqual([renewals.responses[0]?.ttl, state.record.sweepFrom], [60, null]);
  });
});
