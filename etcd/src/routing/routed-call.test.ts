import assert from "node:assert/strict";
import { KeyspaceAction } from "@rhea/proto";
import { eventsOf } from "../testing/caller.js";
import { ALL, Rig, keysUpTo } from "../testing/test-cluster.js";

const versionOf = async (rig: Rig, storeId = 1) =>
  (await rig.at(storeId).must("Range", { key: "k" })).kvs?.[0]?.version;

describe("a call at a store that does not lead", () => {
  it("follows the leader, and waits while there is none", async () => {
    const rig = await Rig.start();
    for (const leader of [2, 3, 1]) {
      rig.log.elect(0);
      const calls = [1, 2, 3, 4].map((storeId) => rig.at(storeId).begin("Put", { key: "k" }));
      await rig.time.advance(2_000);
      rig.log.elect(leader);
      for (const call of calls) assert.equal((await call.answer()).error, undefined);
    }
    assert.equal(await versionOf(rig, 4), 12);
  });

  it("passes a neighbour's thousands with long tokens @slow", async () => {
    const rig = await Rig.start();
    await rig.manage({ action: KeyspaceAction.KEYSPACE_CREATE, name: "b", id: 2 });
    await rig.at(4, "b").must("Put", { key: "k" });
    rig.tickMs = 0.01;
    const token = "\xff".repeat(3_900);
    const flood = Array.from({ length: 3_000 }, () => rig.at(4).begin("Put", { key: "k" }, { token }));
    await rig.time.advance(5);
    await rig.at(4, "b").must("Put", { key: "k" });
    const { calls, state } = rig.peer(1).replica;
    assert.ok(calls.size + state.revision < 1_500, `it came behind ${calls.size + state.revision} calls`);
    for (const call of flood) assert.equal((await call.answer()).error, undefined);
  });

  it("fails if it requires a leader and there is none: at once where there is a replica", async () => {
    const rig = await Rig.start();
    const [local, strict] = [{ key: "k", serializable: true }, { requiresLeader: true }];
    await rig.at(4).must("Range", local, strict);
    await rig.at(2).must("Range", local, strict);
    rig.log.elect(0);
    await rig.time.advance(5_000);
    const calls = [rig.at(2).begin("Range", local, strict), rig.at(2).begin("Put", { key: "k" }, strict)];
    await rig.time.advance(20);
    for (const { status } of calls) assert.equal(status?.message, "etcdserver: no leader");
    assert.equal((await rig.at(4).ask("Range", local, strict)).error, "14 etcdserver: no leader");
    await rig.at(2).must("Range", local);
    rig.log.elect(3);
    await rig.at(2).must("Put", { key: "k" }, strict);
  });

  it("gives up after seven seconds without a leader, or at its deadline, unless it is serializable", async () => {
    const rig = await Rig.start();
    await rig.rest();
    rig.log.elect(0);
    await rig.at(4).must("Range", { key: "k", serializable: true });
    assert.match((await rig.at(2).ask("Put", { key: "k" }, { timeoutMs: 500 })).error ?? "", /^4 /);
    const beganMs = rig.time.nowMs;
    for (const call of [rig.at(2).begin("Put", { key: "k" }), rig.at(4).begin("Range", { key: "k" })])
      assert.equal((await call.answer()).error, "14 etcdserver: no leader");
    assert.ok(rig.time.nowMs - beganMs >= 7_000 && rig.time.nowMs - beganMs < 8_500);
  });

  for (const [what, fault, isApplied] of [
    ["its link breaks", (rig: Rig) => rig.net.heal(), true],
    ["the leader's replica is replaced", (rig: Rig) => rig.rebuild(1), true],
    ["the log takes too long", () => undefined, true],
    ["the leader changes", (rig: Rig) => rig.log.elect(2), false],
  ] as const) {
    it(`is never sent twice if it writes and ${what}`, async () => {
      const rig = await Rig.start();
      rig.log.isHeld = true;
      const call = rig.at(4).begin("Put", { key: "k" });
      await rig.time.until("the proposal", () => rig.log.proposed.length > 0);
      fault(rig);
      assert.match((await call.answer()).error ?? "", /^14 /);
      await rig.time.advance(1_000);
      rig.log.commit();
      assert.equal(await versionOf(rig), isApplied ? 1 : undefined);
    });
  }

  it("goes on to another replica if it reads and its store dies", async () => {
    const rig = await Rig.start();
    await rig.at(4).must("Put", { key: "k" });
    const call = rig.at(4).begin("Range", { key: "k" });
    await rig.time.advance(0.6);
    rig.net.kill("s1");
    rig.log.elect(2);
    assert.equal((await call.answer()).count, 1);
  });

  for (const name of ["Put", "Range"] as const) {
    it(`finds the next leader soon after a ${name} went to one that has fallen silent, which is repeated only if it reads`, async () => {
      const rig = await Rig.start();
      await rig.at(4).must("Put", { key: "k" });
      rig.net.isolate("s1", ["s2", "s3", "s4"]);
      const stuck = rig.at(4).begin(name, { key: "k" });
      rig.log.elect(2);
      await rig.time.advance(1_000);
      assert.equal(stuck.responses.length, name === "Range" ? 1 : 0);
      assert.equal((await rig.at(4).ask("Put", { key: "k" }, { timeoutMs: 200 })).error, undefined);
      assert.equal(rig.peer(2).replica.state.revision, 3);
    });
  }

  it("goes on to another replica if its own lags, or has lost a row", async () => {
    const rig = await Rig.start();
    await rig.rest();
    rig.peer(2).isStalled = true;
    await rig.at(1).must("Put", { key: "k" });
    assert.equal(await versionOf(rig, 2), 1);
    const { published } = rig.peer(3);
    for (const key of published.keys()) if (key.startsWith("v")) published.delete(key);
    assert.equal(await versionOf(rig, 3), 1);
    assert.equal(rig.peer(3).isServing, false);
  });

  it("is not answered from what a replica has found at its start, until that has caught up", async () => {
    const rig = await Rig.start();
    await rig.rest();
    rig.peer(2).isStalled = true;
    await rig.at(2).must("Put", { key: "other" });
    await rig.at(2).must("Put", { key: "k" });
    rig.rebuild(2).isStalled = true;
    await rig.time.advance(100);
    assert.equal((await rig.at(2).must("Range", { key: "k", serializable: true })).count, 1);
    assert.equal((await rig.at(2).watch(ALL)).responses[0]?.header?.revision, 3);
    // Whoever looks into an outage asks about this very member.
    for (const name of ["Status", "MemberList"] as const)
      assert.ok(((await rig.at(2).must(name, {})).header?.revision ?? 3) < 3, name);
  });

  it("gets only a window of an answer that it does not read, and is not restarted once it has a part @slow", async () => {
    const rig = await Rig.start();
    await rig.at(4).fill(keysUpTo(200), "v".repeat(10_000));
    const [resumed, broken] = [0, 1].map(() => rig.at(4).begin("Range", ALL, { readMs: Infinity }));
    await rig.time.advance(100);
    assert.ok(resumed!.receivedBytes > 0 && resumed!.receivedBytes < 200_000);
    await rig.at(4).must("Put", { key: "z" });
    resumed!.readOn();
    assert.equal((await resumed!.answer()).kvs?.length, 200);
    rig.net.heal();
    assert.match((await broken!.answer()).error ?? "", /^14 .*connection lost/);
    await rig.time.advance(100);
    assert.equal(rig.peer(1).replica.calls.size, 0);
  });

  it("waits on the link behind a MiB of another keyspace's answers at most, however many calls that has @slow", async () => {
    const rig = await Rig.start();
    await rig.manage({ action: KeyspaceAction.KEYSPACE_CREATE, name: "b", id: 2 });
    await rig.at(4).fill(keysUpTo(20), "v".repeat(10_000));
    await rig.at(4, "b").fill(keysUpTo(2), "v".repeat(10_000));
    const lists = Array.from({ length: 100 }, () => rig.at(4).begin("Range", ALL, { readMs: Infinity }));
    await rig.at(4, "b").must("Range", ALL);
    const ahead = lists.reduce((sum, { receivedBytes }) => sum + receivedBytes, 0);
    assert.ok(ahead < 1.1 * 2 ** 20, `${ahead} bytes`);
    // Neither calls that have gone nor those that are not read keep the room.
    for (const list of lists.splice(0, 50)) list.cancel();
    await rig.at(4).must("Range", ALL);
    for (const list of lists) list.readOn();
    for (const list of lists) assert.equal((await list.answer()).kvs?.length, 20);
  });

  it("is held while it sends requests and reads no answers, and loses none", async () => {
    const rig = await Rig.start();
    const call = await rig.at(4).watch({ key: "k" }, { readMs: Infinity });
    for (let puts = 0; puts < 3; puts++) await rig.at(1).must("Put", { key: "k", value: "v".repeat(600_000) });
    let sent = 0;
    for (; !call.isHeld; sent++) {
      assert.ok(sent < 1_000);
      call.send({ createRequest: { key: "w".repeat(10_000) } });
      await rig.time.advance(2);
    }
    call.readOn();
    await rig.time.advance(1_000);
    assert.deepEqual(
      [call.isHeld, call.responses.filter(({ created }) => created).length, eventsOf(call).length],
      [false, sent + 1, 3],
    );
  });
});

describe("a store that leaves", () => {
  it("answers a renewal that was on its way, and no later one", async () => {
    const rig = await Rig.start();
    await rig.at(2).must("LeaseGrant", { id: 1n, ttl: 60 });
    void rig.store(2).drain();
    rig.log.isHeld = true;
    const renewals = rig.at(2).begin("LeaseKeepAlive", { id: 1n });
    await rig.time.advance(400);
    rig.log.commit();
    assert.equal((await renewals.send({ id: 1n }).answer()).error, "14 etcdserver: server stopped");
    assert.deepEqual(
      renewals.responses.map(({ ttl }) => ttl),
      [60],
    );
  });

  it("ends a stream well whose last renewal it has answered", async () => {
    const rig = await Rig.start();
    void rig.store(2).drain();
    assert.equal((await rig.at(2).begin("LeaseKeepAlive", { id: 1n }).closeSending().answer()).error, undefined);
  });

  it("sends those who renew elsewhere at once, or after a second if they have had no answer", async () => {
    const rig = await Rig.start();
    const served = rig.at(2).begin("LeaseKeepAlive", { id: 1n });
    await rig.time.until("an answer", () => served.responses.length > 0);
    rig.log.elect(0);
    const calls = [served.send({ id: 1n }), rig.at(2).begin("LeaseKeepAlive", { id: 1n })];
    void rig.store(2).drain();
    assert.deepEqual(
      calls.map(({ status }) => status?.code),
      [14, undefined],
    );
    await rig.time.advance(1_001);
    assert.equal(calls[1]?.status?.message, "etcdserver: server stopped");
  });

  it("ends its streams, finishes the writes that it has, and is sent no more", async () => {
    const rig = await Rig.start();
    const relayed = await rig.at(4).watch(ALL);
    const streams = [await rig.at(1).watch(ALL), rig.at(1).begin("LeaseKeepAlive", { id: 1n })];
    await rig.time.advance(10);
    rig.log.isHeld = true;
    const early = rig.at(4).begin("Put", { key: "k" });
    await rig.time.until("the proposal", () => rig.log.proposed.length > 0);
    const left = rig.store(1).drain();
    const late = rig.at(4).begin("Put", { key: "k" });
    for (const stream of streams) assert.equal((await stream.answer()).error, "14 etcdserver: server stopped");
    await rig.time.advance(100);
    assert.equal(rig.log.proposed.length, 1);
    rig.log.isHeld = false;
    rig.log.commit();
    await rig.time.finish(left!);
    rig.log.elect(2);
    assert.deepEqual([(await early.answer()).header, (await late.answer()).header], [{ revision: 2 }, { revision: 3 }]);
    await rig.time.until("both events", () => eventsOf(relayed).length === 2);
  });
});
