import assert from "node:assert/strict";
import { queryObjects } from "node:v8";
import { KeyspaceAction } from "@rhea/proto";
import { createRandom, type SimRandom } from "@rhea/testkit";
import { Reply } from "../replies/reply.js";
import type { Request } from "../testing/api.js";
import { eventsOf, type TestCall } from "../testing/caller.js";
import { ALL, Rig, keysUpTo } from "../testing/test-cluster.js";
import { Rounds } from "../testing/rounds.js";
import { WatchStream } from "./stream.js";

type Create = NonNullable<Request<"Watch">["createRequest"]>;
const revisionsOf = (call: TestCall<"Watch">) => eventsOf(call).map(({ kv }) => kv?.modRevision);
const LARGE = "v".repeat(300_000);

function randomWatcher(random: SimRandom, { keys, reference }: Rounds, watchId: bigint): Create {
  const key = keys[random.int(keys.length - 1)]!;
  return {
    watchId,
    key,
    rangeEnd: random.pick(["", "\0", keys.at(-1)]),
    startRevision: random.pick([
      0,
      1,
      reference.revision + 1,
      Math.max(1, reference.revision + random.between(-20, 10)),
    ]),
    filters: random.pick([[], [], [0], [1]]),
    prevKv: random.chance(0.5),
    progressNotify: random.chance(0.5),
  };
}

/** Each on a stream of its own. All watch the key `k`. */
async function crowdOf(rig: Rig, length: number, rangeEndOf?: (at: number) => string): Promise<TestCall<"Watch">[]> {
  const begin = (at: number) => rig.at(1).begin("Watch", { createRequest: { key: "k", rangeEnd: rangeEndOf?.(at) } });
  const calls = Array.from({ length }, (_, at) => begin(at));
  await rig.time.advance(10);
  return calls;
}

describe("watchers", function () {
  this.timeout(120_000);

  it("ask for prompt commits while they get events", async () => {
    const rig = await Rig.start();
    const isWatchedAfter = async (key: string, puts: number): Promise<boolean> => {
      for (let count = 0; count < puts; count++) await rig.at(1).must("Put", { key });
      await rig.time.advance(10);
      return rig.peer(1).isWatched;
    };
    const [call] = await crowdOf(rig, 1);
    const seen = [await isWatchedAfter("other", 15), await isWatchedAfter("other", 1), await isWatchedAfter("k", 20)];
    call!.send({ cancelRequest: { watchId: 0n } });
    assert.deepEqual([...seen, await isWatchedAfter("k", 0)], [true, false, true, false]);
  });

  for (const [what, rangeEndOf] of [
    ["the same keys", () => "l"],
    ["a range each", (at: number) => `l${at}`],
  ] as const) {
    it(`hold no write or renewal up when a thousand watch ${what}, and get all events before progress @slow`, async () => {
      const rig = await Rig.start();
      const caller = rig.at(1);
      await caller.must("LeaseGrant", { id: 1n, ttl: 60 });
      const calls = await crowdOf(rig, 1_000, rangeEndOf);
      const renewals = caller.open("LeaseKeepAlive");
      rig.tickMs = 0.05;
      const beganMs = rig.time.nowMs;
      for (let count = 1; count <= 10; count++) {
        await caller.must("Put", { key: "k" });
        renewals.send({ id: 1n });
        await rig.time.until("the renewal", () => renewals.responses.length === count);
      }
      assert.ok(rig.time.nowMs - beganMs < 500, `${rig.time.nowMs - beganMs} ms`);
      for (const call of calls) call.send({ progressRequest: {} });
      await rig.time.advance(5_000);
      for (const call of calls) {
        assert.deepEqual(revisionsOf(call), [2, 3, 4, 5, 6, 7, 8, 9, 10, 11]);
        assert.deepEqual(call.responses.at(-1), { header: { revision: 11 }, watchId: -1n });
      }
    });
  }

  it("are told of progress while the log stays ahead of them, and never of less than they have had @slow", async () => {
    const rig = await Rig.start();
    await crowdOf(rig, 300);
    rig.tickMs = 0.05;
    const late: TestCall<"Watch">[] = [];
    for (let count = 0; count < 60; count++) {
      await rig.at(1).must("Put", { key: "k" });
      if (count < 8) late.push(await rig.at(1).watch({ key: "k", startRevision: 2 }));
      for (const call of late) call.send({ progressRequest: {} });
    }
    for (const { responses } of late) {
      let had = 1;
      for (const { events, header } of responses.slice(1)) {
        for (const { kv } of events ?? []) assert.equal(kv?.modRevision, ++had);
        assert.equal(header?.revision, had);
      }
      assert.ok(responses.some(({ watchId }) => watchId === -1n));
    }
  });

  it("hear of no progress below their last event while a long round serves the others @slow", async () => {
    const rig = await Rig.start({ progressMs: 100 });
    const call = await rig.at(1).watch({ key: "k", progressNotify: true });
    await crowdOf(rig, 500);
    rig.tickMs = 0.5;
    await rig.at(1).must("Put", { key: "k" });
    await rig.time.advance(2_000);
    rig.tickMs = 0;
    await rig.time.advance(1_000);
    const later = call.responses.slice(call.responses.findIndex(({ events }) => events !== undefined) + 1);
    assert.deepEqual(new Set(later.map(({ header }) => header?.revision)), new Set([2]));
  });

  it("hear of no progress below their last event when a watcher that held it up is cancelled @slow", async () => {
    const rig = await Rig.start();
    const call = await rig.at(1).watch({ key: "k" });
    call.send({ createRequest: { key: "k", watchId: 7n, startRevision: 100 } });
    await crowdOf(rig, 500);
    rig.tickMs = 0.05;
    await rig.at(1).must("Put", { key: "k" });
    call.send({ progressRequest: {} });
    await rig.at(1).must("Put", { key: "k" });
    await rig.time.until("both events", () => eventsOf(call).length === 2);
    call.send({ cancelRequest: { watchId: 7n } }).send({ progressRequest: {} });
    await rig.time.advance(1_000);
    const told = call.responses.filter(({ watchId }) => watchId === -1n);
    assert.deepEqual(told, [{ header: { revision: 3 }, watchId: -1n }]);
  });

  it("are told of progress when the last that was behind is cancelled @slow", async () => {
    const rig = await Rig.start();
    await rig.at(1).fill(keysUpTo(1_000));
    Object.assign(rig.store(1).host, { heapLimitBytes: 1 << 20 });
    for (let count = 0; count < 10; count++) rig.at(1).begin("Range", ALL, { readMs: 4_000 });
    await rig.time.advance(100);
    const call = await rig.at(1).watch({ key: "k" });
    call.send({ createRequest: { key: "k", watchId: 7n, startRevision: 1 } }).send({ progressRequest: {} });
    await rig.time.advance(100);
    assert.equal(call.responses.at(-1)?.watchId, 7n);
    call.send({ cancelRequest: { watchId: 7n } });
    await rig.time.advance(100);
    assert.equal(call.responses.at(-1)?.watchId, -1n);
  });

  it("get a revision that is too large for one response in fragments, or are told that they miss it @slow", async () => {
    const rig = await Rig.start();
    await rig.at(1).fill(keysUpTo(15_000));
    Object.assign(rig.store(1).host, { heapLimitBytes: 32 << 20 });
    const [whole, inFragments] = [[] as TestCall<"Watch">[], await rig.at(1).watch({ ...ALL, fragment: true })];
    for (let count = 0; count < 4; count++) whole.push(await rig.at(1).watch(ALL));
    const startRevision = (await rig.at(1).must("DeleteRange", ALL)).header!.revision!;
    whole.push(await rig.at(1).watch({ ...ALL, startRevision }));
    await rig.time.advance(1_000);
    assert.equal(eventsOf(inFragments).length, 15_000);
    for (const call of whole) {
      const seen = [eventsOf(call).length, call.responses.at(-1)?.compactRevision, call.status];
      assert.deepEqual(seen, [0, startRevision + 1, undefined]);
    }
  });

  for (const [when, storeId, code, end] of [
    ["their store stops", 2, 14, (rig: Rig) => void rig.store(2).drain()],
    ["their store, which has no replica, stops", 4, 14, (rig: Rig) => void rig.store(4).drain()],
    ["their replica goes", 2, undefined, (rig: Rig) => rig.store(2).drop("a")],
  ] as const) {
    it(`hear how far they have come, if they take progress or must reconnect, when ${when}`, async () => {
      const rig = await Rig.start();
      const call = await rig.at(storeId).watch({ key: "quiet" });
      call.send({ createRequest: { key: "quiet", watchId: 7n, progressNotify: true } });
      call.send({ createRequest: { key: "quiet", watchId: 8n, progressNotify: true, startRevision: 99 } });
      for (const key of keysUpTo(3)) await rig.at(1).must("Put", { key });
      await rig.rest();
      end(rig);
      await rig.time.advance(50);
      const unrequested = code === undefined ? [] : [{ header: { revision: 4 } }];
      assert.deepEqual(
        [call.responses.slice(3), call.status?.code],
        [[{ header: { revision: 4 }, watchId: 7n }, ...unrequested], code],
      );
    });
  }

  it("hear no last word ahead of unsent events, which their ended stream does not keep @slow", async () => {
    const rig = await Rig.start();
    const call = rig.at(1).begin("Watch", { createRequest: { key: "k", progressNotify: true } }, { readMs: Infinity });
    await rig.at(1).must("Put", { key: "k", value: LARGE });
    for (let count = 0; count < 100; count++) await rig.at(1).must("Put", { key: "k" });
    const [[stream], before] = [rig.peer(1).replica.streams, queryObjects(Reply, { format: "count" })];
    // Behind half a message, the caller would not find it.
    stream!.outbox.call.write = () => assert.fail("a word ahead of unsent events");
    void rig.store(1).drain();
    assert.ok(queryObjects(Reply, { format: "count" }) < before - 100 && stream?.outbox.isOver);
    call.readOn();
    await rig.time.advance(50);
    assert.ok(call.responses.slice(1).every(({ events }) => events !== undefined));
  });

  it("leave nothing in memory when their streams end while they wait for room in the backlog @slow", async () => {
    const rig = await Rig.start();
    await rig.at(1).fill(keysUpTo(1_000));
    Object.assign(rig.store(1).host, { heapLimitBytes: 1 << 20 });
    for (let count = 0; count < 10; count++) rig.at(1).begin("Range", ALL, { readMs: 4_000 });
    await rig.time.advance(100);
    const before = queryObjects(WatchStream, { format: "count" });
    for (let count = 0; count < 100; count++) (await rig.at(1).watch({ key: "k", startRevision: 1 })).cancel();
    const kept = queryObjects(WatchStream, { format: "count" }) - before;
    assert.equal(rig.peer(1).replica.backlog.hasCapacity, false);
    assert.ok(kept < 10, `${kept} streams`);
  });

  it("find in the index what was too much to keep for them @slow", async () => {
    const rig = await Rig.start();
    const call = await rig.at(1).watch({ key: "k00000" });
    const { state, hub, tenant } = rig.peer(1).replica;
    tenant.run(() => {
      for (const count of [1, 40_000, 1, 1]) {
        for (const key of keysUpTo(count)) state.put(key, Uint8Array.of(), 0n, undefined);
        state.endRevision();
        hub.publish(state.takeChanges());
      }
      return false;
    }, "apply");
    await rig.at(1).must("Put", { key: "k00000" });
    assert.deepEqual(revisionsOf(call), [2, 3, 4, 5, 6]);
  });

  it("get nothing of an earlier keyspace of their name @slow", async () => {
    const rig = await Rig.start();
    await crowdOf(rig, 500);
    rig.tickMs = 0.05;
    for (let count = 0; count < 3; count++) await rig.at(1).must("Put", { key: "k" });
    await rig.manage({ action: KeyspaceAction.KEYSPACE_DELETE });
    await rig.time.until("it is gone", () => rig.peer(1).replica.state.record.id === 0);
    await rig.manage({ action: KeyspaceAction.KEYSPACE_CREATE, id: 2 });
    const call = (await rig.at(1).watch(ALL)).send({ progressRequest: {} });
    await rig.time.advance(1_000);
    assert.deepEqual(call.responses.slice(1), [{ header: { revision: 6 }, watchId: -1n }]);
  });

  it("share one encoding of their events when many watch the same keys", async () => {
    const rig = await Rig.start();
    await rig.at(1).fill(keysUpTo(40), "old");
    await rig.rest();
    const [alone, crowd] = [await rig.at(2).watch({ ...ALL, prevKv: true }), [] as TestCall<"Watch">[]];
    while (crowd.length < 10) crowd.push(await rig.at(1).watch({ ...ALL, prevKv: true }));
    const { state } = rig.peer(1).replica;
    const read = state.read.bind(state);
    let reads = 0;
    state.read = (version) => (reads++, read(version));
    await rig.at(1).fill(keysUpTo(40), "new");
    await rig.rest();
    await rig.time.advance(100);
    assert.equal(eventsOf(alone).length, 40);
    for (const call of crowd) assert.deepEqual(eventsOf(call), eventsOf(alone));
    assert.equal(reads, 80);
    assert.ok(rig.peer(1).readBytes >= 10 * rig.peer(2).readBytes, "each counts as load");
  });

  it("get every event once, in order and a revision at a time, and no progress before its events @slow", async () => {
    const random = createRandom(Number(process.env["RHEA_TEST_SEED"]));
    const rig = await Rig.start({ historyMs: 0, progressMs: 100 });
    const rounds = new Rounds(rig, random, 200);
    const streams = [1, 2, 3, 4].map((storeId) => {
      return { call: rig.at(storeId).begin("Watch", {}, { readMs: random.pick([0, 1, 5]) }), creates: [] as Create[] };
    });
    await rounds.fill();
    rig.tickMs = 0.2;
    for (let round = 1; round <= 120; round++) {
      const { call, creates } = random.pick(streams);
      const createRequest = round % 4 === 0 ? randomWatcher(random, rounds, BigInt(round)) : undefined;
      if (createRequest !== undefined) creates.push(createRequest);
      rig.time.plan(random.int(20), () => call.send(createRequest ? { createRequest } : { progressRequest: {} }));
      await rounds.play(0);
    }
    rig.tickMs = 0;
    for (const { call } of streams) call.readOn();
    await rig.time.advance(1_000);
    let promises = 0;
    for (const { call, creates } of streams) {
      assert.equal(call.status, undefined);
      for (const create of creates) {
        const begin = call.responses.findIndex(({ watchId }) => watchId === create.watchId);
        const [created, ...later] = call.responses
          .slice(begin)
          .filter(({ watchId }) => watchId === create.watchId || watchId === -1n);
        assert.equal(created?.created, true);
        const due = rounds.reference.eventsFor({
          ...create,
          startRevision: create.startRevision || created.header!.revision! + 1,
        });
        assert.deepEqual(
          later.flatMap(({ events = [] }) => events),
          due,
        );
        let seen = 0;
        for (const { events, header } of later) {
          seen += events?.length ?? 0;
          promises += Number(events === undefined);
          assert.ok((due[seen]?.kv?.modRevision ?? Infinity) > header!.revision!, "a header promises too much");
          assert.ok((due[seen - 1]?.kv?.modRevision ?? 0) <= header!.revision!, "a header is below an event");
          assert.ok(header!.revision! >= create.startRevision!, "a header is below the start");
        }
      }
    }
    assert.ok(promises > 0);
  });

  for (const storeId of [1, 4]) {
    it(`fall behind while their caller at store ${storeId} reads nothing, hold nobody up, and catch up before progress`, async () => {
      const rig = await Rig.start();
      const [slow, quick] = [await rig.at(storeId).watch(ALL, { readMs: Infinity }), await rig.at(storeId).watch(ALL)];
      const due = Array.from({ length: 12 }, (_, at) => at + 2);
      for (const revision of due) await rig.at(1).must("Put", { key: `k${revision % 3}`, value: LARGE });
      slow.send({ progressRequest: {} });
      await rig.time.advance(100);
      assert.deepEqual(revisionsOf(quick), due);
      assert.ok(slow.receivedBytes < 2 * LARGE.length);
      assert.equal([...rig.peer(1).replica.streams].filter(({ unsynced: behind }) => behind.size > 0).length, 1);
      slow.readOn();
      await rig.time.advance(100);
      assert.deepEqual(revisionsOf(slow), due);
      assert.deepEqual(slow.responses.at(-1), { header: { revision: 13 }, watchId: -1n });
    });
  }

  it("get a large revision in fragments only if they ask for that", async () => {
    const rig = await Rig.start();
    for (const key of keysUpTo(8)) await rig.at(1).must("Put", { key, value: LARGE });
    const watch = (fragment: boolean) => rig.at(2).watch({ ...ALL, prevKv: true, fragment, startRevision: 10 });
    const inStep = [await watch(false), await watch(true)];
    await rig.at(1).must("DeleteRange", ALL);
    const behind = [await watch(false), await watch(true)];
    await rig.time.advance(100);
    for (const calls of [inStep, behind]) {
      const shapes = calls.map(({ responses }) =>
        responses.slice(1).map(({ events, fragment }) => `${events?.length}${fragment ? "+" : ""}`),
      );
      assert.deepEqual(shapes, [["8"], ["3+", "3+", "2"]]);
    }
  });

  it("are cancelled below a compaction, and see a deletion at it without what was before", async () => {
    const rig = await Rig.start();
    const caller = rig.at(1);
    await caller.must("Put", { key: "k" });
    await caller.must("DeleteRange", { key: "k" });
    await caller.must("Compact", { revision: 3, physical: true });
    const [below, at] = [
      await caller.watch({ key: "k", startRevision: 2 }),
      await caller.watch({ key: "k", startRevision: 3, prevKv: true }),
    ];
    await rig.time.advance(10);
    assert.deepEqual(below.responses.slice(1), [{ header: { revision: 3 }, canceled: true, compactRevision: 3 }]);
    assert.deepEqual(eventsOf(at), [{ type: 1, kv: { key: "k", modRevision: 3 } }]);
  });

  it("skip nothing when a compaction comes while they catch up @slow", async () => {
    const keys = keysUpTo(1_000);
    const ends = new Set<string>();
    for (const delayMs of [0, 40, 80, 2_000]) {
      const rig = await Rig.start();
      for (const value of ["1", "2"]) await rig.at(1).fill(keys, value);
      rig.tickMs = 1;
      const call = rig.at(1).begin("Watch", { createRequest: { ...ALL, startRevision: 2 } });
      await rig.time.advance(delayMs);
      await rig.at(1).must("Compact", { revision: 21 });
      rig.tickMs = 0;
      await rig.time.advance(1_000);
      const got = eventsOf(call).map(({ kv }) => kv?.key);
      assert.deepEqual(got, [...keys, ...keys].slice(0, got.length));
      const isCut = call.responses.at(-1)?.compactRevision === 21 || call.status?.code === 14;
      assert.equal(isCut, got.length < 2_000);
      ends.add(String(isCut));
    }
    assert.equal(ends.size, 2);
  });

  it("begin after what their caller has written through the same store", async () => {
    const rig = await Rig.start();
    await rig.rest();
    rig.peer(2).isStalled = true;
    await rig.at(2).must("Put", { key: "k" });
    rig.time.plan(50, () => {
      rig.peer(2).isStalled = false;
      rig.peer(2).goOn();
    });
    const call = await rig.at(2).watch({ key: "k" });
    await rig.time.advance(100);
    assert.deepEqual(call.responses, [{ header: { revision: 2 }, created: true }]);
  });

  it("end after three seconds without a leader if they require one", async () => {
    const rig = await Rig.start();
    const [strict, patient] = [await rig.at(2).watch(ALL, { requiresLeader: true }), await rig.at(2).watch(ALL)];
    rig.log.elect(0);
    await rig.time.advance(2_500);
    assert.equal(strict.status?.code, undefined);
    await rig.time.advance(1_000);
    assert.equal((await strict.answer()).error, "14 etcdserver: no leader");
    rig.log.elect(3);
    await rig.at(4).must("Put", { key: "k" });
    await rig.rest();
    assert.deepEqual(revisionsOf(patient), [2]);
  });

  it("end at a learner that is cut off and still names a leader, if they require one", async () => {
    const rig = await Rig.start();
    rig.peer(2).isLearner = true;
    const strict = await rig.at(2).watch(ALL, { requiresLeader: true });
    await rig.time.advance(10_000);
    assert.equal(strict.status?.code, undefined);
    rig.peer(2).isStalled = true;
    rig.store(2).host.stores = () => [];
    await rig.at(1).must("Put", { key: "k" });
    await rig.time.advance(8_000);
    assert.equal(strict.status?.message, "etcdserver: no leader");
  });

  it("leave nothing behind when their caller goes", async () => {
    const rig = await Rig.start();
    const call = await rig.at(4).watch(ALL, { readMs: Infinity });
    for (const key of keysUpTo(5)) await rig.at(1).must("Put", { key, value: LARGE });
    call.cancel();
    await rig.time.advance(10);
    assert.deepEqual([rig.peer(1).replica.streams.size, rig.peer(1).replica.calls.size], [0, 0]);
  });
});
