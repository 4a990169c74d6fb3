import assert from "node:assert/strict";
import { mock } from "node:test";
import { KeyspaceAction } from "@rhea/proto";
import { Rig, keysUpTo } from "./testing/test-cluster.js";

describe("an overloaded keyspace", () => {
  let rig: Rig;
  beforeEach(async () => {
    rig = await Rig.start();
    await rig.manage({ action: KeyspaceAction.KEYSPACE_CREATE, name: "b", id: 2 });
  });

  /** Queues more writes than the log takes, while nothing commits. */
  function flood(storeId: number) {
    rig.log.isHeld = true;
    return keysUpTo(1_100).map((key) => rig.at(storeId).begin("Put", { key }));
  }

  function resume(): void {
    rig.log.isHeld = false;
    rig.log.commit();
  }

  for (const [where, storeId] of [
    ["its leader", 1],
    ["a follower", 2],
    ["a store without a replica", 4],
  ] as const) {
    it(`rejects new calls at ${where}, but not renewals, queued calls or its neighbour's @slow`, async () => {
      const client = rig.at(storeId);
      await client.must("LeaseGrant", { id: 1n, ttl: 60 });
      const queued = flood(storeId);
      await rig.time.advance(1_000);
      queued.push(...flood(storeId));
      await rig.time.advance(1_000);
      const searches = mock.method(rig.store(storeId).locator, "recheckLeader");
      const [rejected, renewal] = [
        client.begin("Put", { key: "rejected" }),
        client.begin("LeaseKeepAlive", { id: 1n }),
      ];
      await rig.time.advance(100);
      assert.equal(rejected.status?.message, "etcdserver: too many requests");
      await rig.at(storeId, "b").must("Put", { key: "k" });
      await rig.time.advance(1_000);
      assert.equal(searches.mock.callCount(), 0, "the leader is only slow");

      resume();
      for (const call of queued) assert.equal((await call.answer()).error, undefined);
      assert.equal(renewal.responses[0]?.ttl, 60);
      assert.equal((await client.must("Range", { key: "rejected" })).kvs, undefined);
      await rig.time.advance(3_000);
      await client.fill(keysUpTo(100));
    });

    it(`does not propose a write from ${where} after its deadline @slow`, async () => {
      flood(storeId);
      await rig.time.advance(20);
      const late = rig.at(storeId).begin("Put", { key: "late" }, { timeoutMs: 10 });
      await rig.time.advance(20);
      resume();
      assert.equal((await late.answer()).error, "4 context deadline exceeded");
      await rig.time.advance(1_000);
      assert.equal(rig.peer(1).replica.state.revision, 1 + 1_100);
    });
  }

  it("searches for no leader while the one that its replica follows is briefly silent", async () => {
    await rig.at(2).must("Put", { key: "k" });
    const searches = mock.method(rig.store(2).locator, "recheckLeader");
    rig.log.isHeld = true;
    rig.at(2).begin("Put", { key: "k" });
    await rig.time.advance(1_500);
    assert.equal(searches.mock.callCount(), 0);
    await rig.time.advance(1_000);
    assert.ok(searches.mock.callCount() > 0);
  });

  it("renews a lease ahead of the calls that wait to start", async () => {
    await rig.at(1).must("LeaseGrant", { id: 1n, ttl: 60 });
    const { tenant } = rig.peer(1).replica;
    for (let count = 0; count < 1_000; count++) tenant.run(() => (rig.time.stall(1), false), "calls");
    const renewal = rig.at(1).begin("LeaseKeepAlive", { id: 1n });
    await rig.time.until("the renewal", () => renewal.responses.length > 0);
    assert.ok(tenant.jobCount > 500, `${tenant.jobCount} calls still wait`);
  });

  for (const storeId of [1, 2])
    it(`renews a hundred leases at store ${storeId} while the leader's memory budget is used up`, async () => {
      Object.assign(rig.store(1).host, { heapLimitBytes: 64 << 20 });
      rig.peer(1).replica.tenant.budgets.responses.reserve(32 << 20);
      const renewals = rig.at(storeId).open("LeaseKeepAlive");
      for (let id = 1n; id <= 100n; id++) renewals.send({ id });
      await rig.time.advance(500);
      assert.deepEqual([renewals.responses.length, renewals.status], [100, undefined]);
    });

  it("proposes small batches only beside an active neighbour", async () => {
    const batch = async () => {
      rig.log.isHeld = true;
      for (const key of keysUpTo(64)) rig.at(1).begin("Put", { key });
      await rig.time.advance(1);
      const { length } = rig.log.proposed;
      resume();
      await rig.time.advance(2_000);
      return length;
    };
    assert.deepEqual([await batch(), await batch()], [32, 64]);
  });
});
