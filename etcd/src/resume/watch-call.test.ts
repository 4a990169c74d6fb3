import assert from "node:assert/strict";
import { KeyspaceAction, toBytes } from "@rhea/proto";
import { FilterType, WatchRequest } from "@rhea/proto/etcd";
import { createRandom } from "@rhea/testkit";
import { ERRORS } from "../status.js";
import { eventsOf, type TestCall } from "../testing/caller.js";
import { ALL, Rig, keysUpTo } from "../testing/rig.js";

const keysOf = (call: TestCall<"Watch">, id = 0n) =>
  call.responses.flatMap(({ watchId = 0n, events = [] }) => (watchId === id ? events.map(({ kv }) => kv?.key) : []));

describe("a watch whose replica is lost", function () {
  this.timeout(60_000);
  let rig: Rig;
  const put = (key: string, value = "") => rig.at(3).must("Put", { key, value });
  const compact = () => rig.at(3).must("Compact", { revision: rig.peer(rig.log.leader).replica.state.revision });
  /** Store 1 serves the calls of store 4. */
  const kill = () => {
    rig.net.kill("s1");
    rig.log.elect(3);
  };
  const lentAt = (storeId: number) => (rig.store(storeId).enter("a").share as { countedBytes?: number }).countedBytes;

  beforeEach(async () => {
    rig = await Rig.start();
  });

  for (const [how, storeId, lose] of [
    ["moves away from its store", 2, () => rig.store(2).drop("a")],
    ["is replaced by a snapshot", 2, () => void rig.rebuild(2)],
    [
      "is on a store that stops",
      4,
      () => {
        void rig.store(1).leave();
        rig.log.elect(3);
      },
    ],
    ["is on a store that dies", 4, kill],
  ] as const) {
    it(`goes on unnoticed, though its last event is compacted, if that ${how}`, async () => {
      const call = await rig.at(storeId).watch({ key: "quiet" }, { requiresLeader: true });
      for (const key of ["quiet", "a", "b", "c"]) await put(key);
      await compact();
      await rig.time.advance(10);
      lose();
      await rig.time.advance(10);
      await put("quiet");
      await rig.time.advance(3_000);
      assert.deepEqual([call.responses.map(({ header }) => header?.revision), call.status], [[1, 2, 6], undefined]);
      assert.deepEqual(keysOf(call), ["quiet", "quiet"]);
    });
  }

  for (const [when, quietMs, isCompacted] of [
    ["goes on after a compaction of what it had passed", 1_500, false],
    ["ends as compacted if it may have missed an event", 0, true],
  ] as const) {
    it(when, async () => {
      const call = await rig.at(4).watch({ key: "quiet" });
      for (const key of ["a", "b", "c"]) await put(key);
      await rig.time.advance(quietMs);
      rig.net.isolate("s4", ["s1", "s2", "s3"]);
      await compact();
      rig.net.heal();
      await rig.time.advance(3_000);
      assert.equal(rig.peer(1).replica.streams.size, 1);
      assert.equal(call.responses[1]?.compactRevision, isCompacted ? 4 : undefined);
    });
  }

  it("keeps its ids and options, gives no id twice, and answers each request on its way once", async () => {
    const call = await rig.at(4).watch({ key: "k", watchId: 9n, filters: [FilterType.NOPUT], prevKv: true });
    for (const key of ["k", "k", "gone"]) call.send({ createRequest: { key } });
    call.send({ cancelRequest: { watchId: 2n } });
    await put("k", "old");
    await rig.time.advance(10);
    const { length } = call.responses;
    kill();
    call.send({ cancelRequest: { watchId: 1n } }).send({ createRequest: { key: "new" } });
    await rig.time.advance(1_000);
    await rig.at(3).must("DeleteRange", { key: "k" });
    await rig.time.advance(10);
    const said = call.responses
      .slice(length)
      .map(({ watchId = 0n, created, canceled, events }) => [
        watchId,
        events?.[0]?.prevKv?.value ?? (canceled ? "cancelled" : created),
      ]);
    assert.deepEqual(said, [
      [1n, "cancelled"],
      [3n, true],
      [9n, "old"],
      [0n, undefined],
    ]);
  });

  it("gets the progress that it has asked for without another write", async () => {
    const call = await rig.at(4).watch({ key: "k" });
    await put("k");
    await rig.time.advance(10);
    kill();
    call.send({ progressRequest: {} });
    await rig.time.advance(1_000);
    assert.deepEqual(call.responses.slice(2), [{ header: { revision: 2 }, watchId: -1n }]);
  });

  it("goes to no replica that lags", async () => {
    const call = await rig.at(2).watch(ALL);
    rig.peer(2).isStalled = true;
    await put("k");
    rig.peer(2).replica.endCalls(ERRORS.replicaGone);
    await rig.time.until("the event", () => eventsOf(call).length === 1, 1_500);
  });

  it("begins a new watcher after its store's own writes, also at a follower elsewhere", async () => {
    const call = await rig.at(4).watch({ key: "quiet" });
    rig.log.elect(3);
    rig.peer(1).isStalled = true;
    await rig.at(4).must("Put", { key: "k" });
    call.send({ createRequest: ALL });
    await rig.time.advance(3_000);
    assert.deepEqual(call.responses.slice(1), [{ header: { revision: 2 }, watchId: 1n, created: true }]);
  });

  it("waits out a long time without a leader, unless it requires one or has a deadline", async () => {
    const calls = [];
    for (const manner of [{}, { requiresLeader: true }, { timeoutMs: 20_000 }])
      calls.push(await rig.at(4).watch(ALL, manner));
    rig.log.elect(0);
    await rig.time.advance(4_500);
    assert.equal(calls[1]?.status?.message, "etcdserver: no leader");
    await rig.time.advance(60_000);
    rig.log.elect(3);
    await put("k");
    await rig.time.advance(2_000);
    assert.deepEqual([keysOf(calls[0]!), calls[2]?.status?.code], [["k"], 4]);
  });

  for (const [what, change] of [
    [
      "another keyspace has taken the name",
      async () => {
        await rig.manage({ action: KeyspaceAction.KEYSPACE_DELETE });
        await rig.rest();
        await rig.manage({ action: KeyspaceAction.KEYSPACE_CREATE, id: 2 });
      },
    ],
    [
      "its user may no longer read",
      async () => {
        await rig.at(1).must("UserAdd", { name: "root", password: "p" });
        await rig.at(1).must("UserGrantRole", { user: "root", role: "root" });
        await rig.at(1).must("AuthEnable", {});
      },
    ],
    ["the next store is too old to resume it", () => makeOld(1)],
  ] as const) {
    it(`is left to its client if ${what}`, async () => {
      const call = await rig.at(4).watch(ALL);
      rig.net.isolate("s4", ["s1", "s2", "s3"]);
      await put("k");
      await change();
      rig.net.heal();
      assert.match((await call.answer()).error ?? "", /^14 /);
      assert.deepEqual([call.responses.length, lentAt(4)], [1, 0]);
    });
  }

  /** It knows no field of ours in a request. */
  function makeOld(storeId: number): void {
    const store = rig.store(storeId);
    const serveHere = store.serveHere.bind(store);
    store.serveHere = (call) => {
      const listener = serveHere(call);
      const onMessage = listener.onMessage.bind(listener);
      if (call.path.endsWith("Watch"))
        listener.onMessage = (bytes) =>
          onMessage(
            toBytes(WatchRequest, { createRequest: { ...WatchRequest.decode(bytes).createRequest, keeping: null } }),
          );
      return listener;
    };
  }

  for (const [count, fragment, code] of [
    [4, false, undefined],
    [4, true, undefined],
    [20, false, 14],
    [20, true, 14],
  ] as const) {
    const what = `${count} MB${fragment ? " in fragments" : ""}`;
    it(`in the middle of ${what} ${code === undefined ? "sends them once" : "is left to its client"}`, async () => {
      for (const key of keysUpTo(count)) await put(key, "v".repeat(1_000_000));
      const call = await rig.at(4).watch({ ...ALL, prevKv: true, fragment });
      rig.at(1).begin("DeleteRange", ALL);
      await rig.time.until("most of it", () => rig.peer(1).readBytes > (count - 1) * 1_000_000);
      kill();
      await rig.time.advance(3_000);
      assert.equal(call.status?.code, code);
      if (code === undefined) assert.deepEqual(keysOf(call), keysUpTo(count));
      call.cancel();
      assert.equal(lentAt(4), 0);
    });
  }

  it("has no more watchers than its own store has room to remember", async () => {
    Object.assign(rig.store(4).host, { heapLimitBytes: 12 << 20 });
    const call = await rig.at(4).watch(ALL);
    for (let count = 0; count < 40; count++) {
      call.send({ createRequest: { key: "k".repeat(50_000) } });
      await rig.time.advance(10);
    }
    assert.match(call.responses.at(-1)?.cancelReason ?? "", /too many watchers/);
    assert.equal(call.status, undefined);
  });

  it("again and again gives hundreds of slow watchers each event once", async () => {
    const random = createRandom(Number(process.env["RHEA_TEST_SEED"]));
    rig.tickMs = 0.01;
    const calls = [2, 4].map((storeId) => rig.at(storeId).open("Watch", { readMs: random.pick([0, 0.05]) }));
    const [watched, written] = [[] as string[], [] as string[]];
    for (let round = 0; round < 150; round++) {
      for (const key of [`k${random.int(20)}`, `k${random.int(20)}`]) {
        for (const call of calls) call.send({ createRequest: { key, startRevision: 1 } });
        watched.push(key);
      }
      written.push(`k${random.int(20)}`);
      await rig.at(1).must("Put", { key: written.at(-1), value: "v".repeat(random.pick([1, 1, 20_000])) });
      await rig.time.advance(random.pick([0, 1, 5, 100]));
      if (random.chance(0.2)) rig.net.heal();
      if (random.chance(0.3)) rig.peer(random.between(1, 2)).replica.endCalls(ERRORS.replicaGone);
    }
    await rig.time.advance(10_000);
    for (const call of calls) {
      assert.deepEqual([call.status, call.responses.filter(({ created }) => created).length], [undefined, 300]);
      for (const [id, key] of watched.entries())
        assert.deepEqual(
          keysOf(call, BigInt(id)),
          written.filter((one) => one === key),
        );
      call.cancel();
    }
    assert.deepEqual([lentAt(2), lentAt(4)], [0, 0]);
  });
});
