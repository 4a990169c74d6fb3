import assert from "node:assert/strict";
import { mock } from "node:test";
import { queryObjects } from "node:v8";
import { KeyspaceAction, KeyspaceState as Phase, toBytes } from "@rhea/proto";
import { RangeRequest, SortTarget, TxnRequest } from "@rhea/proto/etcd";
import { Reply } from "./replies/reply.js";
import type { ApplyContext } from "./state/command.js";
import { sweep } from "./state/compaction.js";
import { revokeLease } from "./state/lease-commands.js";
import { range } from "./state/range.js";
import { rangeOperation, readTransaction } from "./state/requests.js";
import { Authorizer } from "./state/authorizer.js";
import { beginRun, execute } from "./state/transaction.js";
import { encodeRequest } from "./testing/api.js";
import { ALL, Rig, keysUpTo } from "./testing/test-cluster.js";

const times = <T>(length: number, make: (at: number) => T): T[] => Array.from({ length }, (_, at) => make(at));
const TOO_MANY = "etcdserver: too many requests";
const MEBIBYTE = "x".repeat(1 << 20);

/** Ids to which V8 gives one hash, by its ComputeLongHash backwards. */
function collidingIds(count: number): bigint[] {
  const wrap = (value: bigint) => BigInt.asUintN(64, value);
  const unshift = (value: bigint, by: bigint): bigint => (value === 0n ? 0n : value ^ unshift(value >> by, by));
  return times(count, (at) => {
    const third = wrap(unshift(BigInt(at) << 30n, 22n) * 0xfc0fc0fc0fc0fc1n);
    const second = wrap(unshift(third, 11n) * 0xcf3cf3cf3cf3cf3dn);
    return wrap((unshift(second, 31n) + 1n) * 0xffbfffeffffbffffn);
  }).filter((id) => id < 2n ** 63n);
}

describe("a hostile tenant @slow", function () {
  this.timeout(60_000);

  it("gets few puts that copy their values into one entry", async () => {
    const rig = await Rig.start();
    await rig.at(1).must("Put", { key: "k" });
    const requestPut = { key: "k", ignoreValue: true };
    const puts = times(100, () => rig.at(1).begin("Put", requestPut));
    const nested = times(100, () =>
      rig.at(1).begin("Txn", { success: [{ requestTxn: { success: [{ requestPut }] } }] }),
    );
    for (const call of [...puts, ...nested]) assert.equal((await call.answer()).error, undefined);
    assert.equal(Math.max(...rig.log.entries.map(({ commands }) => commands.length)), 8);
  });

  it("pays for a long row alike, whether it has sent it or has it copied", async () => {
    const rig = await Rig.start();
    const [key, perm] = [`l${MEBIBYTE.slice(50_000)}`, { key: "a" }];
    const costs: number[] = [];
    await rig.at(1).must("RoleAdd", { name: "r" });
    rig.peer(1).replica.tenant.charge = (ms) => costs.push((costs.pop() ?? 0) + ms);
    for (const [method, request] of [
      ["Put", { key: "k", value: MEBIBYTE }],
      ["Put", { key: "k", ignoreValue: true }],
      ["Put", { key }],
      ["DeleteRange", ALL],
      ["RoleGrantPermission", { name: "r", perm: { key } }],
      ["RoleGrantPermission", { name: "r", perm }],
    ] as const) {
      costs.push(0);
      await rig.at(1).must(method, request);
    }
    assert.deepEqual(costs.map(Math.round), [10, 10, 10, 10, 10, 10]);
  });

  it("has the long keys of a lease sorted one comparison in a step", async () => {
    const rig = await Rig.start();
    await rig.at(1).must("LeaseGrant", { id: 1n, ttl: 600 });
    for (const key of keysUpTo(8)) await rig.at(1).must("Put", { key: key.padStart(1 << 16), lease: 1n });
    const [{ state }, request] = [rig.peer(1).replica, encodeRequest("LeaseRevoke", { id: 1n })];
    assert.equal([...revokeLease({ state, request, caller: null } as ApplyContext)].length, 3 * 8 + 8);
  });

  it("cannot make walks that wait keep a copy of a long key each", async () => {
    const rig = await Rig.start();
    await rig.at(1).fill(keysUpTo(10));
    await rig.at(1).must("Put", { key: `l${MEBIBYTE}` });
    const { index, revision } = rig.peer(1).replica.state;
    const before = process.memoryUsage().heapUsed;
    const walks = times(500, () => index.count({ start: "k00005", end: "lz", isSingle: false }, revision));
    assert.ok(walks.every((walk) => walk.next().done === false));
    assert.ok(process.memoryUsage().heapUsed - before < 100 << 20);
    assert.ok(walks.every((walk) => walk.next().value === 6));
  });

  it("makes watchers no slower with keys that V8 hashes by their length", async () => {
    const rig = await Rig.start();
    const costOf = async (length: number): Promise<number> => {
      const keys = keysUpTo(1_000).map((key) => key.padStart(length, "k"));
      const [before, call] = [process.cpuUsage(), rig.at(1).begin("Watch", {})];
      for (const key of keys) call.send({ createRequest: { key } });
      await rig.time.advance(1_000);
      await rig.at(1).must("Put", { key: keys[7] });
      await rig.rest();
      assert.deepEqual(
        call.responses.slice(1_000).map(({ watchId }) => watchId),
        [7n],
      );
      call.cancel();
      return process.cpuUsage(before).user;
    };
    const [hashed, colliding] = [await costOf(16_000), await costOf(16_400)];
    assert.ok(colliding < 4 * hashed, `${colliding} us against ${hashed}`);
  });

  it("gets no number into a Map as the key of a watcher", async () => {
    const rig = await Rig.start();
    const set = mock.method(Map.prototype, "set");
    const call = await rig
      .at(1)
      .watch({ key: "1310720000" })
      .finally(() => set.mock.restore());
    assert.ok(set.mock.calls.every(({ arguments: [name] }) => name !== "1310720000"));
    await rig.at(1).must("Put", { key: "1310720000" });
    await rig.time.until("its event", () => call.responses.length === 2);
  });

  it("cannot move its leader so often that no replica can move", async () => {
    const rig = await Rig.start();
    const move = () => rig.at(4).ask("MoveLeader", { targetId: 3 - rig.log.leader });
    for (let count = 0; count < 20; count++) assert.equal((await move()).error, undefined);
    assert.match((await move()).error ?? "", /^8 rhea: .* 10 times within an hour/);
    rig.time.stall(3_600_000);
    assert.equal((await move()).error, undefined);
  });

  it("gets no more permissions than can be joined in one step, even if it asks for all at once", async () => {
    const rig = await Rig.start();
    const names = keysUpTo(50);
    for (const name of names) await rig.at(1).must("RoleAdd", { name });
    const calls = names.flatMap((name) =>
      names.map((key) => rig.at(1).begin("RoleGrantPermission", { name, perm: { key } })),
    );
    await rig.time.advance(1_000);
    assert.equal(calls.filter(({ status }) => status?.code === 0).length, 2_048);
    await rig.at(1).must("RoleDelete", { name: names[0] });
    await rig.at(1).must("RoleGrantPermission", { name: names[1], perm: { key: "x" } });
  });

  it("cannot pile up the responses of writes behind a queue that it has clogged", async () => {
    const rig = await Rig.start({ historyMs: 0 });
    const { tenant } = rig.peer(1).replica;
    await rig.at(1).fill(keysUpTo(1_000));
    rig.log.isHeld = true;
    const success = [
      { requestPut: { key: "a", value: "v".repeat(2_000) } },
      ...times(20, () => ({ requestRange: ALL })),
    ];
    times(10, () => rig.at(1).begin("Txn", { success }));
    await rig.time.advance(10);
    let isClogged = true;
    rig.tickMs = 0.1;
    times(50_000, () => tenant.run(() => isClogged, "started"));
    rig.log.commit();
    await rig.rest();
    assert.ok(tenant.budgets.requests.usedBytes > 5 << 20);
    [isClogged, rig.tickMs] = [false, 0];
    await rig.time.advance(1_000);
    assert.equal(tenant.budgets.requests.usedBytes, 0);
  });

  it("cannot make a round of events keep many long keys: its watchers find them in the index", async () => {
    const rig = await Rig.start();
    for (const key of keysUpTo(9)) await rig.at(1).must("Put", { key: key + MEBIBYTE });
    const call = await rig.at(1).watch(ALL);
    const { index } = rig.peer(1).replica.state;
    Object.assign(rig.store(1).host, { heapLimitBytes: 256 << 20 });
    let walks = 0;
    const visitChanged = index.visitChanged.bind(index);
    index.visitChanged = (...args) => (walks++, visitChanged(...args));
    await rig.at(1).must("DeleteRange", ALL);
    await rig.time.advance(1_000);
    assert.deepEqual([walks, call.responses[1]?.events?.length], [1, 9]);
  });

  for (const [what, most, begin] of [
    ["puts", 30, (rig: Rig) => rig.at(1).begin("Put", { key: "k", value: "v".repeat(100_000) })],
    ["watches", 1_000, (rig: Rig) => rig.at(1).begin("Watch", { createRequest: { key: "k" } })],
  ] as const) {
    it(`cannot pile up cancelled ${what} that wait for their turn`, async () => {
      const rig = await Rig.start();
      const { tenant } = rig.peer(1).replica;
      Object.assign(rig.store(1).host, { heapLimitBytes: 32 << 20 });
      tenant.run(() => (rig.time.stall(10), false), "calls");
      times(3 * most, () => begin(rig).cancel());
      assert.ok(tenant.jobCount > most / 3 && tenant.jobCount < most, `${tenant.jobCount} jobs`);
      await rig.time.advance(100);
      assert.equal(tenant.budgets.requests.usedBytes, 0);
      await rig.at(1).must("Put", { key: "k" });
    });
  }

  for (const [what, begin] of [
    ["list", (rig: Rig) => rig.at(1).begin("Range", { ...ALL, revision: 2 })],
    ["watcher", (rig: Rig) => rig.at(1).begin("Watch", { createRequest: { ...ALL, startRevision: 2 } })],
  ] as const) {
    it(`cannot keep compacted keys with a ${what} that is slow`, async () => {
      const rig = await Rig.start();
      await rig.at(1).fill(keysUpTo(200));
      const { index } = rig.peer(1).replica.state;
      let steps = 0;
      function* endless<T>(value: T): Generator<T> {
        for (; ; steps++) yield value;
      }
      const history = index.get("k00000")!;
      Object.assign(index, { visitChanged: () => endless(undefined), slices: () => endless([history]) });
      rig.tickMs = 1;
      begin(rig);
      await rig.time.until("its first steps", () => steps > 0);
      rig.peer(1).replica.state.update({ compactedRevision: 3 });
      const before = steps;
      await rig.time.advance(100);
      assert.equal(steps, before);
    });
  }

  it("cannot fill a store's log", async () => {
    const rig = await Rig.start();
    await rig.rest();
    let lines = 0;
    rig.store(1).host.logger.log = () => {
      lines++;
    };
    for (let count = 0; count < 10; count++) rig.peer(1).replica.logger.log("warn", "what a call has caused");
    assert.equal(lines, 1);
  });

  it("has its cancelled watch streams counted while they wait for the leader", async () => {
    const rig = await Rig.start();
    rig.peer(2).isStalled = true;
    await rig.at(2).must("Put", { key: "k" });
    times(100, () =>
      rig
        .at(2)
        .begin("Watch", { createRequest: { key: "k" } })
        .cancel(),
    );
    const { requests } = rig.peer(2).replica.tenant.budgets;
    assert.ok(requests.usedBytes > 100 * 8_000);
    await rig.time.advance(2_000);
    assert.equal(requests.usedBytes, 0);
  });

  it("keeps no pooled buffer alive with a watcher", async () => {
    const rig = await Rig.start();
    const added: object[] = [];
    rig.peer(1).replica.hub.add = (watcher) => void added.push(watcher);
    await rig.at(1).watch({ key: "k", watchId: 7n });
    const kept = Object.values(added[0]!).filter((field) => field instanceof Uint8Array);
    assert.deepEqual(
      kept.map(({ buffer }) => buffer.byteLength),
      [2],
    );
  });

  it("cannot keep an administrator behind its waiting writes", async () => {
    const rig = await Rig.start();
    rig.log.isHeld = true;
    times(2_000, () => rig.at(1).begin("Put", { key: "k" }));
    void rig.beginManaging({ action: KeyspaceAction.KEYSPACE_DELETE });
    await rig.time.advance(100);
    rig.log.commit();
    await rig.time.advance(100);
    assert.equal(rig.peer(1).replica.state.record.state, Phase.KEYSPACE_DELETING);
  });

  it("cannot copy over 16 MiB of values with one transaction", async () => {
    const caller = (await Rig.start()).at(1);
    for (const key of keysUpTo(17)) await caller.must("Put", { key, value: MEBIBYTE });
    const success = keysUpTo(17).map((key) => ({ requestPut: { key, ignoreValue: true } }));
    assert.equal((await caller.ask("Txn", { success })).error, "3 etcdserver: request is too large");
    assert.equal((await caller.must("Txn", { success: success.slice(2) })).header?.revision, 19);
  });

  for (const [what, inner] of [
    ["sorts", { success: times(60, () => ({ requestRange: { ...ALL, sortTarget: SortTarget.BY_VALUE, limit: 1 } })) }],
    ["compares", { compare: times(60, () => ({ ...ALL, version: 1 })) }],
    ["deletes", { success: times(60, () => ({ requestDeleteRange: { key: "k", rangeEnd: "l" } })) }],
  ] as const) {
    it(`cannot hold its log up with a write that ${what} all keys thousands of times`, async () => {
      const rig = await Rig.start();
      await rig.at(1).fill(keysUpTo(1_300));
      const { revision } = rig.peer(1).replica.state;
      const success = [{ requestPut: { key: "a" } }, ...times(60, () => ({ requestTxn: inner }))];
      assert.match((await rig.at(1).ask("Txn", { success })).error ?? "", /^3 rhea: .* too many keys/);
      await rig.rest();
      for (const storeId of [1, 2, 3]) assert.equal(rig.peer(storeId).replica.state.revision, revision);
    });
  }

  it("has half a million comparisons refused before they are decoded", async () => {
    const rig = await Rig.start();
    // Only who reads to the end finds the last one cut off.
    const flat = Buffer.alloc((1 << 20) + 1, Buffer.of(0x0a, 0));
    const nested = toBytes(TxnRequest, { success: [{ requestTxn: flat }] });
    for (const request of [flat, nested]) {
      const { error } = await rig.at(1).open("Txn").sendBytes(request).answer();
      assert.equal(error, "3 etcdserver: too many operations in txn request");
    }
  });

  it("gets few costly transactions into one entry", async () => {
    const rig = await Rig.start();
    await rig.at(1).fill(keysUpTo(100));
    const before = rig.log.entries.length;
    const failure = times(50, () => ({ requestRange: { ...ALL, sortTarget: SortTarget.BY_VALUE } }));
    const calls = times(10, () => rig.at(1).begin("Txn", { success: [{ requestPut: { key: "a" } }], failure }));
    for (const call of calls) assert.equal((await call.answer()).error, undefined);
    assert.equal(Math.max(...rig.log.entries.slice(before).map(({ commands }) => commands.length)), 2);
  });

  it("cannot pile up transactions that wait, cancelled or not", async () => {
    const rig = await Rig.start();
    const wide = { success: times(63, () => ({ requestTxn: { compare: times(64, () => ({ key: "k" })) } })) };
    const request = encodeRequest("Txn", wide);
    const begin = () => rig.at(1).open("Txn").sendBytes(request);
    for (const call of times(64, begin)) call.cancel();
    assert.equal(begin().status?.message, TOO_MANY);
    await rig.time.advance(100);
    await rig.at(1).must("Txn", wide);
  });

  for (const [where, hasResponse] of [
    ["for another attempt", false],
    ["behind unread answers", true],
  ] as const) {
    it(`cannot pile up the requests of watches ${where}`, async () => {
      const rig = await Rig.start();
      await rig.at(1).must("Put", { key: "k", value: MEBIBYTE });
      const long = encodeRequest("Watch", { createRequest: { key: "k".repeat(1.75 * 2 ** 20) } });
      const first = { createRequest: { key: "k", startRevision: 1 } };
      if (!hasResponse) for (const peer of rig.log.peers.values()) peer.fail();
      const flood = async () => {
        const calls = times(160, () => rig.at(1).begin("Watch", first, { readMs: Infinity }));
        await rig.time.advance(100);
        const taken = calls.filter((call) => call.sendBytes(long).status === undefined);
        assert.deepEqual(calls.at(-1)?.status, {
          code: 14,
          message: "rhea: the keyspace has no room for this call now: try again",
        });
        for (const call of taken) call.cancel();
        return taken.length;
      };
      assert.equal(await flood(), await flood());
    });
  }

  it("cannot keep revoked leases alive with a snapshot that it does not read", async () => {
    const rig = await Rig.start();
    await rig.at(1).must("Put", { key: "k", value: MEBIBYTE });
    const { leases } = rig.peer(1).replica.state;
    class Mark {
      readonly isKept = true;
    }
    for (let id = 1n; id <= 50n; id++) {
      await rig.at(1).must("LeaseGrant", { id, ttl: 600 });
      Object.assign(leases.get(id)!, { mark: new Mark() });
    }
    const snapshot = rig.at(1).begin("Snapshot", {}, { readMs: Infinity });
    await rig.time.until("a piece", () => snapshot.receivedBytes > 0);
    for (let id = 1n; id <= 50n; id++) await rig.at(1).must("LeaseRevoke", { id });
    assert.ok(queryObjects(Mark, { format: "count" }) < 5 && snapshot.status === undefined);
  });

  it("cannot give the engine long keys", async () => {
    const [rig, name] = [await Rig.start(), "é".repeat(129)];
    for (const call of ["RoleAdd", "UserAdd"] as const) {
      assert.match((await rig.at(1).ask(call, { name })).error ?? "", /^3 rhea: this name has 258 bytes/);
      await rig.at(1).must(call, { name: name.slice(1) });
    }
    await rig.at(1).must("Put", { key: MEBIBYTE });
    assert.equal(Math.max(...[...rig.peer(1).published.keys()].map(({ length }) => length)), 257);
  });

  it("cannot fill the disk behind a snapshot that it does not read", async () => {
    const rig = await Rig.start({ historyMs: 0 });
    const { state } = rig.peer(1).replica;
    await rig.at(1).must("Put", { key: "k", value: MEBIBYTE });
    const snapshot = rig.at(1).begin("Snapshot", {}, { readMs: Infinity });
    await rig.time.until("a piece", () => snapshot.receivedBytes > 0);
    state.writtenBytes += state.quotaBytes;
    await rig.time.advance(2_000);
    const before = snapshot.status;
    await rig.at(1).must("RoleAdd", { name: "r" });
    await rig.time.advance(2_000);
    assert.equal(before, undefined);
    assert.match(snapshot.status?.message ?? "", /more than its quota/);
  });

  for (const [what, compare] of [
    ["a value", { key: "k", target: 3, value: "another" }],
    ["a range", { ...ALL, version: 7 }],
  ] as const)
    it(`steps aside after each comparison of ${what}, also one that fails`, async () => {
      const rig = await Rig.start();
      await rig.at(1).must("Put", { key: "k" });
      const { state } = rig.peer(1).replica;
      const stepsWith = (compares: (typeof compare)[]) => {
        const request = encodeRequest("Txn", { success: times(50, () => ({ requestTxn: { compare: compares } })) });
        return [...execute(beginRun(state, new Authorizer(state, null)), readTransaction(request), undefined)].length;
      };
      assert.ok(stepsWith([compare]) >= stepsWith([]) + 50);
    });

  it("cannot queue more than 16,384 writes", async () => {
    const rig = await Rig.start();
    const { proposals } = rig.peer(1).replica;
    rig.log.isHeld = true;
    const put = () => rig.at(1).begin("Put", { key: "k" });
    // One batch is in the log. All at once would exceed the memory budget first.
    for (let batches = 0; batches < 17; batches++) {
      times(1_024, put);
      await rig.time.advance(1);
    }
    assert.equal(proposals.pending, 1_024 + 16_384);
    assert.equal((await put().answer()).error, `8 ${TOO_MANY}`);
  });

  it("cannot take a third snapshot until one of two has ended", async () => {
    const rig = await Rig.start();
    await rig.at(1).must("Put", { key: "k", value: MEBIBYTE });
    const unread = times(2, () => rig.at(1).begin("Snapshot", {}, { readMs: Infinity }));
    await rig.time.until("their first pieces", () => unread.every(({ receivedBytes }) => receivedBytes > 0));
    assert.equal((await rig.at(1).ask("Snapshot", {})).error, `8 ${TOO_MANY}`);
    unread[0]!.cancel();
    await rig.time.advance(10);
    await rig.at(1).must("Snapshot", {});
  });

  it("cannot pile up renewals on many streams", async () => {
    const rig = await Rig.start();
    const calls = times(540, () => rig.at(1).begin("LeaseKeepAlive", {}, { readMs: Infinity }));
    await rig.time.advance(100);
    const requests = times(1_000, (at) => encodeRequest("LeaseKeepAlive", { id: BigInt(at) }));
    for (const call of calls) for (const request of requests) call.sendBytes(request);
    assert.equal(calls.at(-1)?.status?.message, TOO_MANY);
    for (const call of calls) call.cancel();
    await rig.at(1).must("Put", { key: "k", value: MEBIBYTE });
  });

  it("waits its turn with all reads that take much memory", async () => {
    const rig = await Rig.start();
    const [caller, { backlog }] = [rig.at(1), rig.peer(1).replica];
    for (let lists = 0; lists < 4; lists++) void backlog.acquireRangeSlot();
    const requestRange = { ...ALL, limit: 100 };
    const calls = [
      caller.begin("Txn", { success: [{ requestRange }, { requestRange }] }),
      caller.begin("Range", { ...requestRange, keysOnly: true }),
      caller.begin("HashKV", {}),
    ];
    await caller.must("Range", requestRange);
    await rig.time.advance(100);
    assert.deepEqual(
      calls.map(({ status }) => status),
      [undefined, undefined, undefined],
    );
    backlog.releaseRangeSlot();
    for (const call of calls) assert.equal((await call.answer()).error, undefined);
  });

  it("has its writes served while hundreds of its lists are being sent", async () => {
    const rig = await Rig.start();
    await rig.at(1).fill(keysUpTo(100), "v".repeat(2_000));
    const lists = times(300, () => rig.at(1).begin("Range", ALL, { readMs: Infinity }));
    await rig.time.advance(100);
    rig.tickMs = 0.05;
    for (const list of lists) list.readOn();
    const beganMs = rig.time.nowMs;
    await rig.at(1).must("Put", { key: "k" });
    assert.ok(rig.time.nowMs - beganMs < 30, `${rig.time.nowMs - beganMs} ms`);
  });

  it("gets no more small answers queued on a watch while the keyspace's backlog is full", async () => {
    const rig = await Rig.start();
    const call = await rig.at(1).watch({ key: "k" }, { readMs: Infinity });
    rig.peer(1).replica.backlog.add({ hasProgressed: () => true, abort: () => undefined }, 32 << 20);
    times(1_000, () => call.send({ progressRequest: {} }));
    await rig.time.advance(100);
    assert.ok(call.isHeld);
    call.readOn();
    await rig.time.until("all answers", () => call.responses.length === 1_001 && !call.isHeld);
  });

  it("has its leases swept in steps, the least first, when it is deleted", async () => {
    const { state } = (await Rig.start()).peer(1).replica;
    for (let id = 5_120n; id > 0n; id--) state.saveLease(id, { ttlSeconds: 9, endsAt: 9 });
    state.update({ state: Phase.KEYSPACE_DELETING });
    assert.equal([...sweep({ state } as ApplyContext)].length, 20);
    assert.deepEqual([state.leases.size, state.leases.has(512n), state.leases.has(513n)], [4_608, false, true]);
  });

  it("has long keys matched with watchers one in a step", async () => {
    const key = "k".repeat(1 << 16);
    for (const watched of [{ key: "a" }, { key: "a", rangeEnd: "b" }]) {
      const rig = await Rig.start();
      await rig.at(1).watch(watched);
      const { state, hub, tenant } = rig.peer(1).replica;
      times(10, (at) => state.put(`${key}${at}`, Uint8Array.of(), 0n, undefined));
      let steps = 0;
      tenant.run = (step) => {
        while (step()) steps++;
      };
      hub.publish(state.takeChanges());
      assert.equal(steps, 10);
    }
  });

  it("has long keys found and copied into a list one in a step", async () => {
    const rig = await Rig.start();
    await rig.at(1).fill(keysUpTo(10).map((key) => key.padEnd(1 << 16)));
    const list = rangeOperation(RangeRequest.decode(encodeRequest("Range", { ...ALL, keysOnly: true })));
    assert.equal([...range(rig.peer(1).replica.state, list, 2, new Reply())].length, 20);
  });

  it("cannot choose ids that make its leases slow to find", async () => {
    const { state } = (await Rig.start()).peer(1).replica;
    const cpuToFind = (ids: readonly bigint[]): number => {
      for (const id of ids) state.saveLease(id, { ttlSeconds: 9, endsAt: 9 });
      const before = process.cpuUsage();
      assert.ok(ids.every((id) => state.leases.has(id)));
      return process.cpuUsage(before).user;
    };
    const ids = collidingIds(40_000);
    const usual = cpuToFind(ids.map((id) => id / 3n));
    assert.ok(cpuToFind(ids) < 20 * usual + 200_000);
  });
});
