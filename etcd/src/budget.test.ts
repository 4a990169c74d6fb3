import assert from "node:assert/strict";
import { KeyspaceAction } from "@rhea/proto";
import { ALL, Rig, keysUpTo } from "./testing/test-cluster.js";

const HEAP_BYTES = 12 << 20;
const NAMES = ["b", "c", "d", "e"];

describe("the calls of all keyspaces on a store", function () {
  this.timeout(60_000);
  const unread = { readMs: Infinity };
  const greed = {
    watchers: (rig: Rig, name: string) => {
      const call = rig.at(1, name).begin("Watch", {});
      for (let count = 0; count < 1_000; count++) call.send({ createRequest: { key: "k".repeat(400) } });
      return [call];
    },
    responses: (rig: Rig, name: string) =>
      Array.from({ length: 60 }, () => rig.at(1, name).begin("Range", ALL, unread)),
  };

  it("count a watch request until its watcher is made, and the keys of a lease as any list", async () => {
    const rig = await Rig.start();
    await rig.at(1).must("LeaseGrant", { id: 1n, ttl: 60 });
    for (const key of ["a", "b", "c"]) await rig.at(1).must("Put", { key: key.repeat(400_000), lease: 1n });
    Object.assign(rig.store(1).host, { heapLimitBytes: HEAP_BYTES });
    assert.match((await rig.at(1).ask("LeaseTimeToLive", { id: 1n, keys: true })).error ?? "", /too large/);
    const call = rig.at(1).begin("Watch", { createRequest: { key: "k".repeat(200_000) } });
    await rig.time.advance(100);
    assert.match(call.status?.message ?? "", /no room for this call/);
    assert.equal(rig.peer(1).replica.tenant.budgets.requests.usedBytes, 0);
  });

  it("count a list of names by little more than its bytes @slow", async () => {
    const [rig, keys] = [await Rig.start(), keysUpTo(10_000)];
    await rig.at(1).fill(keys);
    Object.assign(rig.store(1).host, { heapLimitBytes: HEAP_BYTES });
    const { kvs = [] } = await rig.at(1).must("Range", { ...ALL, keysOnly: true });
    assert.deepEqual(
      kvs.map(({ key }) => key),
      keys,
    );
  });

  it("answer every plain transaction that they have let in, however full their budget is", async () => {
    const rig = await Rig.start();
    const success = keysUpTo(20).map((key) => ({ requestPut: { key } }));
    rig.log.isHeld = true;
    const call = rig.at(1).begin("Txn", { success });
    await rig.time.advance(10);
    rig.peer(1).replica.tenant.budgets.requests.reserve(1 << 30);
    rig.log.commit();
    assert.equal((await call.answer()).error, undefined);
  });

  it("end a watch without room with the code after which Go's client resumes, also through another store", async () => {
    const rig = await Rig.start();
    const open = [await rig.at(1).watch({ key: "k" }), await rig.at(4).watch({ key: "k" })];
    for (const storeId of [1, 2, 3]) rig.peer(storeId).replica.tenant.budgets.requests.reserve(1 << 30);
    for (const call of open) call.send({ progressRequest: {} });
    const later = [1, 4].map((storeId) => rig.at(storeId).begin("Watch", { createRequest: { key: "k" } }));
    const login = rig.at(1).begin("Authenticate", {});
    await rig.time.advance(100);
    for (const { status } of [...open, ...later, login]) assert.equal(status?.code, 14);
    assert.equal((await rig.at(4).ask("Put", { key: "k" })).error, "8 etcdserver: too many requests");
  });

  it("renew leases while queued writes fill the request budget", async () => {
    const rig = await Rig.start();
    await rig.at(1).must("LeaseGrant", { id: 1n, ttl: 60 });
    Object.assign(rig.store(1).host, { heapLimitBytes: HEAP_BYTES });
    rig.log.isHeld = true;
    const puts = keysUpTo(200).map((key) => rig.at(1).begin("Put", { key }));
    const renewals = [1, 4].map((storeId) => rig.at(storeId).begin("LeaseKeepAlive", { id: 1n }));
    await rig.time.advance(10);
    assert.equal(puts.at(-1)?.status?.code, 8);
    rig.log.commit();
    await rig.time.advance(100);
    for (const { responses } of renewals) assert.equal(responses[0]?.ttl, 60);
  });

  it("admit 100 concurrent puts of 1 MiB on a heap of 2 GiB @slow", async () => {
    const [rig, value] = [await Rig.start(), "v".repeat(1 << 20)];
    Object.assign(rig.store(1).host, { heapLimitBytes: 2 ** 31 });
    rig.log.isHeld = true;
    const puts = keysUpTo(100).map((key) => rig.at(1).begin("Put", { key, value }));
    await rig.time.advance(10);
    for (const { status } of puts) assert.equal(status, undefined);
    assert.ok(rig.peer(1).replica.tenant.memory.usedBytes > 100 << 20);
  });

  for (const kind of ["watchers", "responses"] as const) {
    it(`keep their ${kind} within a third of its heap, leave room for a small one, and give all back @slow`, async () => {
      const rig = await Rig.start();
      for (const [at, name] of NAMES.entries()) {
        await rig.manage({ action: KeyspaceAction.KEYSPACE_CREATE, name, id: 2 + at });
        if (kind === "responses") await rig.at(1, name).fill(keysUpTo(1_000), "v".repeat(200));
      }
      Object.assign(rig.store(1).host, { heapLimitBytes: HEAP_BYTES });
      const lent = () =>
        NAMES.reduce((sum, name) => sum + rig.store(1).replicaOf(name)!.tenant.budgets[kind].usedBytes, 0);
      const calls = NAMES.flatMap<{ cancel(): void }>((name) => greed[kind](rig, name));
      await rig.time.advance(1_000);
      assert.ok(lent() > HEAP_BYTES / 12 && lent() < HEAP_BYTES / 3, `${lent()} bytes`);
      const small = await rig.at(1).watch({ key: "k" });
      await rig.at(1).must("Put", { key: "k" });
      await rig.time.until("its event", () => small.responses.length === 2);
      for (const call of calls) call.cancel();
      await rig.time.advance(1_000);
      assert.equal(lent(), 0);
    });
  }
});
