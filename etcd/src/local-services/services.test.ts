import assert from "node:assert/strict";
import { ALL, Rig } from "../testing/test-cluster.js";

describe("the services beside KV", () => {
  let cluster: Rig;
  const keys = async () => ((await cluster.at(2).must("Range", ALL)).kvs ?? []).map(({ key }) => key);
  /** Starts a Lock call, and checks that it is still waiting a second later. */
  async function waiter(lease: bigint, storeId = 4, options = {}) {
    const call = cluster.at(storeId).begin("Lock", { name: "l", lease }, options);
    await cluster.time.advance(1_000);
    assert.equal(call.status?.message, undefined);
    return call;
  }

  beforeEach(async () => {
    cluster = await Rig.start();
    for (const id of [10n, 11n, 12n]) await cluster.at(1).must("LeaseGrant", { id, ttl: 600 });
  });

  describe("a held lock", () => {
    beforeEach(async () => {
      assert.equal((await cluster.at(1).must("Lock", { name: "l", lease: 10n })).key, "l/a");
    });
    const unlock = (key = "l/a") => cluster.at(2).must("Unlock", { key });

    it("passes to its waiters in the order of their arrival", async () => {
      const [first, second] = [await waiter(12n), await waiter(11n, 2)];
      await unlock();
      assert.equal((await first.answer()).key, "l/c");
      await cluster.time.advance(1_000);
      assert.equal(second.status, undefined);
      await cluster.at(1).must("LeaseRevoke", { id: 12n });
      assert.equal((await second.answer()).key, "l/b");
    });

    it("keeps its waiters through an outage, a new leader and a rebuilt replica", async () => {
      const call = await waiter(11n);
      cluster.log.elect(0);
      cluster.rebuild(1);
      await cluster.time.advance(20_000);
      cluster.log.elect(3);
      await unlock();
      assert.equal((await call.answer()).key, "l/b");
    });

    it("removes the key of a cancelled waiter, whose successor keeps waiting", async () => {
      const [first, second] = [await waiter(11n), await waiter(12n)];
      first.cancel();
      await cluster.time.advance(1_000);
      assert.deepEqual([await keys(), second.status], [["l/a", "l/c"], undefined]);
    });

    it("removes the key of a call that was cancelled before its write committed", async () => {
      cluster.log.isHeld = true;
      (await waiter(11n)).cancel();
      cluster.log.isHeld = false;
      cluster.log.commit();
      await cluster.time.advance(1_000);
      assert.deepEqual(await keys(), ["l/a"]);
    });

    it("removes the key of a waiter that was cancelled during an outage", async () => {
      const call = await waiter(11n);
      cluster.log.elect(0);
      call.cancel();
      await cluster.time.advance(20_000);
      cluster.log.elect(2);
      await cluster.time.advance(2_000);
      assert.deepEqual(await keys(), ["l/a"]);
    });

    it("removes the key of a waiter that times out, or whose store stops", async () => {
      const [late, stopped] = [await waiter(11n, 2, { timeoutMs: 5_000 }), await waiter(12n)];
      void cluster.store(4).drain();
      assert.equal((await stopped.answer()).error, "14 etcdserver: server stopped");
      assert.equal((await late.answer()).error, "4 context deadline exceeded");
      assert.deepEqual(await keys(), ["l/a"]);
    });

    it("keeps the key and place of a retry when the first attempt is cancelled", async () => {
      const [first, , retry] = [await waiter(11n), await waiter(12n), await waiter(11n, 2)];
      first.cancel();
      await cluster.time.advance(1_000);
      await unlock();
      assert.equal((await retry.answer()).key, "l/b");
    });

    it("stays held when its holder cancels a second call", async () => {
      cluster.at(4).begin("Lock", { name: "l", lease: 10n }).cancel();
      await cluster.time.advance(1_000);
      assert.deepEqual(await keys(), ["l/a"]);
    });

    it("does not pass to a waiter whose lease has ended", async () => {
      const call = await waiter(11n);
      await cluster.at(1).must("LeaseRevoke", { id: 11n });
      await unlock();
      assert.equal((await call.answer()).error, "2 mutex: session is expired");
    });
  });

  it("shows an observer each leader and each proclaimed value", async () => {
    const client = cluster.at(4);
    const observer = client.begin("Observe", { name: "e" });
    assert.equal((await client.ask("Leader", { name: "e" })).error, "2 election: no leader");
    const { key, rev, lease } = (await client.must("Campaign", { name: "e", lease: 10n, value: "first" })).leader!;
    const leader = { key, rev, lease };
    const second = client.begin("Campaign", { name: "e", lease: 11n, value: "second" });
    assert.equal((await client.must("Leader", { name: "e" })).kv?.value, "first");
    for (const value of ["x", "y"]) await client.must("Proclaim", { leader, value });
    await client.must("Resign", { leader });
    assert.equal((await second.answer()).leader?.key, "e/b");
    assert.equal((await client.ask("Proclaim", { leader, value: "z" })).error, "2 election: not leader");
    await cluster.time.advance(1_000);
    assert.deepEqual(
      observer.responses.map(({ kv }) => kv?.value),
      ["first", "x", "y", "second"],
    );
  });

  it("reports the server as serving until it stops", async () => {
    const watch = cluster.at(4).begin("HealthWatch", {});
    assert.deepEqual(await cluster.at(4).ask("Check", {}), { status: 1 });
    assert.equal((await cluster.at(4).ask("Check", { service: "x" })).error, "5 unknown service");
    void cluster.store(4).drain();
    assert.equal((await watch.answer()).error, "14 etcdserver: server stopped");
    assert.deepEqual(watch.responses, [{ status: 1 }]);
  });
});
