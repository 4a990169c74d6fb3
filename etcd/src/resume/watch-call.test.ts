import assert from "node:assert/strict";
import type { Tenant } from "@rhea/common/admission";
import { isDeepStrictEqual } from "node:util";
import { KeyspaceAction, toBytes } from "@rhea/proto";
import { FilterType, WatchRequest } from "@rhea/proto/etcd";
import { createRandom } from "@rhea/testkit";
import { ERRORS } from "../status.js";
import { eventsOf, type TestCall } from "../testing/caller.js";
import { ALL, Rig, keysUpTo } from "../testing/test-cluster.js";
import { WatcherRegistry } from "./watcher-registry.js";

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
  const lentAt = (storeId: number) =>
    Object.values((rig.store(storeId).enter("a").tenant as Tenant).budgets).reduce(
      (sum, one) => sum + one.usedBytes,
      0,
    );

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
        void rig.store(1).drain();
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
    const calls: TestCall<"Watch">[] = [];
    for (const manner of [{}, { requiresLeader: true }, { timeoutMs: 20_000 }])
      calls.push(await rig.at(4).watch(ALL, manner));
    rig.log.elect(0);
    await rig.time.advance(4_500);
    assert.equal(calls[1]?.status?.message, "etcdserver: no leader");
    await rig.time.advance(60_000);
    calls[0]?.send({ createRequest: { key: "other" } });
    await rig.time.until("a new watcher", () => calls[0]?.responses.length === 2, 3_000);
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
    const serveLocally = store.serveLocally.bind(store);
    store.serveLocally = (call) => {
      const listener = serveLocally(call);
      const onMessage = listener.onMessage.bind(listener);
      if (call.path.endsWith("Watch"))
        listener.onMessage = (bytes) =>
          onMessage(
            toBytes(WatchRequest, { createRequest: { ...WatchRequest.decode(bytes).createRequest, keeping: null } }),
          );
      return listener;
    };
  }

  for (const fragment of [false, true]) {
    it(`gets the rest of a torn response${fragment ? " in fragments" : ""}, however often it tears @slow`, async () => {
      const random = createRandom(Number(process.env["RHEA_TEST_SEED"]));
      const request = { ...ALL, prevKv: true, fragment, watchId: 300n };
      const [whole, torn] = [await rig.at(3).watch(request), [] as TestCall<"Watch">[]];
      for (const storeId of [2, 4, 4, 4, 4]) {
        const call = await rig.at(storeId).watch({ key: "k00001" }, { readMs: random.pick([0.5, 3]) });
        torn.push(call.send({ createRequest: request }));
      }
      await rig.time.advance(100);
      for (let round = 0; round < 30; round++) {
        const value = `${round}-`.repeat(random.pick([1, 300, 10_000]));
        if (random.chance(0.2)) await rig.at(1).must("DeleteRange", ALL);
        else await rig.at(1).fill(keysUpTo(random.pick([1, 2, 40])), value);
        await rig.time.advance(random.pick([0, 3, 10, 100]));
        for (const storeId of [1, 2]) rig.peer(storeId).replica.endCalls(ERRORS.replicaGone);
      }
      await rig.time.advance(20_000);
      for (const { responses, status } of torn) {
        const own = responses.filter(({ watchId, events }) => watchId === 300n && events !== undefined);
        assert.equal(status, undefined);
        assert.ok(
          isDeepStrictEqual(
            own.flatMap(({ events = [] }) => events),
            eventsOf(whole),
          ),
        );
        for (const [at, { header, events, fragment: goesOn = false }] of own.entries()) {
          assert.equal(header?.revision, events?.at(-1)?.kv?.modRevision);
          assert.equal(goesOn, own[at + 1]?.events?.[0]?.kv?.modRevision === header?.revision);
        }
      }
    });
  }

  it("gets no other bytes for a torn response whose previous values are compacted", async () => {
    await rig.at(1).fill(keysUpTo(100), "old".repeat(1_000));
    const call = await rig.at(2).watch({ ...ALL, prevKv: true, startRevision: 3 }, { readMs: 100 });
    for (const value of ["new", "end"]) await rig.at(1).fill(keysUpTo(100), value.repeat(1_000));
    await rig.time.until("a piece", () => call.receivedBytes > 1_000);
    await rig.at(1).must("Compact", { revision: 3 });
    rig.store(2).drop("a");
    assert.match((await call.answer()).error ?? "", /^14 .* compaction has overtaken/);
    assert.deepEqual(eventsOf(call), []);
  });

  it("goes on from a watcher that is behind, not from the others' progress", async () => {
    const call = await rig.at(2).watch(ALL, { readMs: 2_000 });
    for (const key of keysUpTo(6)) await put(key, "v".repeat(600_000));
    await rig.time.until(
      "a bookmark, and a piece of the third",
      () => call.receivedBytes > 1_200_000 && eventsOf(call).length === 2,
      60_000,
    );
    await rig.time.advance(2_500);
    rig.store(2).drop("a");
    call.readOn();
    await rig.time.advance(1_000);
    assert.deepEqual(keysOf(call), keysUpTo(6));
  });

  for (const [how, tell] of [
    ["progress that it has asked for", (call: TestCall<"Watch">) => void call.send({ progressRequest: {} })],
    ["its replica's last word", () => rig.peer(1).replica.endCalls(ERRORS.replicaGone)],
  ] as const) {
    it(`goes on from ${how}`, async () => {
      const call = await rig.at(4).watch({ key: "quiet" });
      for (const key of ["a", "b", "c"]) await put(key);
      tell(call);
      await rig.time.advance(10);
      const { length } = call.responses;
      rig.net.isolate("s4", ["s1", "s2", "s3"]);
      await compact();
      rig.net.heal();
      await rig.time.advance(3_000);
      assert.deepEqual([call.responses.slice(length), call.status], [[], undefined]);
    });
  }

  it("keeps up without events while its client reads nothing, and piles no bookmarks up behind one", async () => {
    const call = await rig.at(2).watch({ key: "quiet" }, { readMs: Infinity });
    const lentAfter = async (keys: string[]) => {
      for (const key of keys) await put(key).then(() => rig.time.advance(1_000));
      return lentAt(2);
    };
    await lentAfter(["a", "b", "c"]);
    await compact();
    assert.equal(await lentAfter(["quiet", "a"]), await lentAfter(["b", "c"]));
    rig.store(2).drop("a");
    call.readOn();
    await rig.time.advance(1_000);
    assert.deepEqual(keysOf(call), ["quiet"]);
  });

  it("gets the events of a round that its replica has not finished", async () => {
    const calls = [];
    for (let count = 0; count < 2; count++) calls.push(await rig.at(2).watch(ALL));
    const { replica } = rig.peer(2);
    const [first] = replica.streams;
    const deliver = first!.deliver.bind(first);
    first!.deliver = (...given) => {
      deliver(...given);
      replica.endCalls(ERRORS.replicaGone);
    };
    await put("k");
    await rig.time.advance(5_000);
    for (const call of calls) assert.deepEqual(keysOf(call), ["k"]);
  });

  it("has all its watchers resumed, though the first stays behind @slow", async () => {
    const call = await rig.at(2).watch({ key: "busy" }, { readMs: 1_600 });
    for (let count = 0; count < 5; count++) call.send({ createRequest: { key: "quiet" } });
    await rig.time.advance(2_000);
    for (let count = 0; count < 120; count++) {
      await put("busy", "v".repeat(200_000));
      if (count === 20) rig.store(2).drop("a");
      if (count === 25) await put("quiet");
      if (count > 20) await rig.time.advance(200);
    }
    assert.deepEqual([keysOf(call).length < 115, keysOf(call, 5n)], [true, ["quiet"]]);
  });

  it("begins no new watcher below what it has heard, though its next replica lags without a leader", async () => {
    const call = await rig.at(4).watch(ALL);
    await rig.time.advance(500);
    for (const storeId of [2, 3]) rig.peer(storeId).isStalled = true;
    await put("k");
    await rig.time.until("the event", () => eventsOf(call).length === 1);
    kill();
    rig.log.elect(0);
    call.send({ createRequest: ALL });
    await rig.time.advance(10_000);
    assert.deepEqual(call.responses.slice(2), [{ header: { revision: 2 }, watchId: 1n, created: true }]);
  });

  it("gets all of a long response from a replica without a leader", async () => {
    await rig.at(1).fill(keysUpTo(500), "v".repeat(3_000));
    const call = await rig.at(4).watch({ ...ALL, startRevision: 1 }, { readMs: Infinity });
    rig.log.elect(0);
    await rig.time.advance(5_000);
    call.readOn();
    await rig.time.until("the events", () => eventsOf(call).length === 500);
  });

  it("has a follower elsewhere ask its leader once for many new watchers", async () => {
    const [call, peer] = [await rig.at(4).watch(ALL), rig.peer(1)];
    const readIndex = peer.readIndex.bind(peer);
    let rounds = 0;
    peer.readIndex = () => (rounds++, readIndex());
    rig.log.elect(3);
    for (const key of keysUpTo(100)) call.send({ createRequest: { key } });
    await rig.time.until("the watchers", () => call.responses.length === 101);
    assert.ok(rounds < 5, `${rounds} rounds`);
  });

  it("has 128 requests at its replica at most", () => {
    const book = new WatcherRegistry(rig.peer(1).replica.tenant.budgets);
    const request = WatchRequest.decode(toBytes(WatchRequest, { createRequest: {} }));
    for (let count = 0; count < 200; count++) book.add(request);
    assert.equal(Array.from({ length: 200 }, () => book.nextRequest(undefined)).filter(Boolean).length, 128);
  });

  it("keeps neither repeated filters nor unknown fields of a request", () => {
    const book = new WatcherRegistry(rig.peer(1).replica.tenant.budgets);
    const filters = new Array<FilterType>(200_000).fill(FilterType.NOPUT);
    const request = toBytes(WatchRequest, { createRequest: { key: Buffer.from("k"), filters } });
    const padded = Buffer.concat([request, Buffer.of(0x7a, 0x80, 0x80, 0x70), Buffer.alloc(0x70 << 14)]);
    book.add(WatchRequest.decode(padded));
    padded.fill(0);
    const kept = book.nextRequest(undefined)?.createRequest;
    assert.deepEqual([kept?.key, kept?.filters], [Buffer.from("k"), [FilterType.NOPUT]]);
  });

  it("gets no event from before its start, and gives a cancelled watcher's room back", async () => {
    const call = await rig.at(4).watch({ key: "k", startRevision: 4 });
    await put("k");
    await rig.time.advance(1_500);
    kill();
    for (const value of ["early", "due"]) await put("k", value);
    await rig.time.advance(1_000);
    call.send({ cancelRequest: {} });
    await rig.time.advance(10);
    assert.deepEqual([eventsOf(call).map(({ kv }) => kv?.value), lentAt(4)], [["due"], 0]);
  });

  it("waits for a replica that has too many calls", async () => {
    const call = await rig.at(4).watch(ALL);
    const { tenant } = rig.peer(3).replica;
    tenant.budgets.requests.reserve(1 << 30);
    kill();
    await rig.time.advance(1_000);
    tenant.budgets.requests.release(1 << 30);
    await put("k");
    await rig.time.until("the event", () => eventsOf(call).length === 1);
  });

  it("is not ahead of the serializable reads at its store", async () => {
    const call = await rig.at(2).watch(ALL);
    rig.store(2).drop("a");
    await rig.time.advance(500);
    rig.rebuild(2).isStalled = true;
    await rig.time.advance(500);
    await put("k");
    await rig.time.until("the event", () => eventsOf(call).length === 1);
    assert.equal((await rig.at(2).must("Range", { key: "k", serializable: true })).count, 1);
  });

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

  it("again and again gives hundreds of slow watchers each event once @slow", async () => {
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

describe("a watch whose own store stops", () => {
  let rig: Rig;
  const progressOf = ({ responses }: TestCall<"Watch">) =>
    responses.filter(({ created, events }) => created !== true && events === undefined);
  async function putAll(keys: readonly string[]): Promise<void> {
    for (const key of keys) await rig.at(1).must("Put", { key });
    await rig.time.advance(1_500);
  }
  async function stop(storeId: number, call: TestCall<"Watch">): Promise<void> {
    void rig.store(storeId).drain();
    call.readOn();
    assert.equal((await call.answer()).error, "14 etcdserver: server stopped");
  }

  beforeEach(async () => {
    rig = await Rig.start();
  });

  for (const storeId of [2, 4]) {
    it(`gets progress at store ${storeId} only for watchers whose last event is older`, async () => {
      const call = await rig.at(storeId).watch({ key: "busy" });
      call.send({ createRequest: { key: "quiet", startRevision: 1 } });
      await putAll(["quiet", "busy", "busy"]);
      await stop(storeId, call);
      assert.deepEqual(progressOf(call), [{ header: { revision: 4 }, watchId: 1n }]);
    });
  }

  it("gets the last bookmark's revision if its replica is unreachable", async () => {
    const call = await rig.at(4).watch({ key: "quiet" });
    await putAll(["a", "b"]);
    for (const store of ["s1", "s2", "s3"]) rig.net.kill(store);
    await putAll(["quiet"]);
    await stop(4, call);
    assert.deepEqual([progressOf(call), eventsOf(call)], [[{ header: { revision: 3 } }], []]);
  });

  it("gets no revision whose events were still queued", async () => {
    const call = await rig.at(2).watch({ key: "k" }, { readMs: Infinity });
    await putAll(["a", "b"]);
    await putAll(["k", "a"]);
    await stop(2, call);
    assert.deepEqual([progressOf(call), eventsOf(call)], [[{ header: { revision: 3 } }], []]);
  });

  it("gets nothing in the middle of a response", async () => {
    const call = await rig.at(2).watch({ key: "k", rangeEnd: "l" }, { readMs: 1_000 });
    await putAll(["a"]);
    await rig.at(1).fill(keysUpTo(100), "v".repeat(3_000));
    await rig.time.until("a piece", () => call.receivedBytes > 1_000);
    const { receivedBytes } = call;
    await stop(2, call);
    assert.deepEqual([eventsOf(call).length, call.receivedBytes], [0, receivedBytes]);
  });
});
