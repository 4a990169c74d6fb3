import assert from "node:assert/strict";
import { createRandom } from "@rhea/testkit";
import { eventsOf } from "../testing/caller.js";
import type { MemoryPeer } from "../testing/memory-group.js";
import { ALL, Rig } from "../testing/test-cluster.js";
import { Rounds } from "../testing/rounds.js";

/** What a replica has in memory. */
function memoryOf({ replica: { state } }: MemoryPeer): unknown {
  const leases = new Map(
    [...state.leases.values()].map((lease) => [
      lease.id,
      { ...lease, keys: new Set([...lease.keys].map(({ key }) => key)) },
    ]),
  );
  const histories = [];
  for (const slice of state.index.slices("", "\uffff")) histories.push(...slice);
  return [state.revision, state.bytes, state.rowCount, state.index.liveKeys, state.record, leases, histories];
}

describe("a keyspace's keys and leases", function () {
  this.timeout(120_000);

  for (const [keyCount, roundCount] of [
    [8, 400],
    [600, 150],
  ] as const) {
    it(`answer random calls on ${keyCount} keys as a naive etcd does, on replicas that are rebuilt from their rows at any moment @slow`, async () => {
      const random = createRandom(Number(process.env["RHEA_TEST_SEED"]));
      const rig = await Rig.start({ historyMs: 0 });
      const rounds = new Rounds(rig, random, keyCount);
      const watch = await rig.at(1).watch(ALL);
      rig.tickMs = 0.2;
      for (let round = 0; round < roundCount; round++) {
        if (round % 75 === 0) await rounds.fill();
        if (random.chance(0.1)) rig.time.plan(random.int(30), () => rig.rebuild(3));
        await rounds.play(4);
        if (round % 25 < 24) continue;
        await rig.time.advance(30);
        await rig.rest();
        assert.deepEqual(rig.peer(3).published, rig.peer(1).published);
        assert.deepEqual(memoryOf(rig.peer(3)), memoryOf(rig.peer(1)));
      }
      const [events, due] = [eventsOf(watch), rounds.reference.eventsFor(ALL)];
      assert.deepEqual(events, watch.status === undefined ? due : due.slice(0, events.length));

      await rig.at(2).must("Put", { key: "last" });
      await rig.at(2).must("Compact", { revision: rounds.reference.revision + 1, physical: true });
      await rig.rest();
      const { count } = await rig.at(2).must("Range", { ...ALL, countOnly: true });
      assert.equal([...rig.peer(3).published.keys()].filter((key) => key.startsWith("v")).length, count);
    });
  }

  it("miss a put's lease before its key, but not within a transaction", async () => {
    const caller = (await Rig.start()).at(1);
    const requestPut = { key: "k", ignoreValue: true, lease: 5n };
    assert.equal((await caller.ask("Put", requestPut)).error, "5 etcdserver: requested lease not found");
    assert.equal((await caller.ask("Txn", { success: [{ requestPut }] })).error, "3 etcdserver: key not found");
  });

  it("sort only the first keys where a target and a limit come without an order", async () => {
    const caller = (await Rig.start()).at(1);
    for (const key of ["c", "b", "a"]) await caller.must("Put", { key });
    const first = async (sortOrder: number) =>
      (await caller.must("Range", { ...ALL, sortTarget: 3, sortOrder, limit: 1 })).kvs?.[0]?.key;
    assert.deepEqual([await first(0), await first(1)], ["b", "c"]);
  });

  it("compare with all that was acknowledged, unless each read of the transaction asks for less", async () => {
    const rig = await Rig.start();
    await rig.rest();
    rig.peer(2).isStalled = true;
    await rig.at(1).must("Put", { key: "k" });
    rig.log.elect(2);
    const compare = [{ key: "k", version: 1 }];
    const stale = await rig
      .at(2)
      .must("Txn", { compare, success: [{ requestRange: { key: "k", serializable: true } }] });
    assert.equal(stale.succeeded, undefined);
    const calls = [
      rig.at(2).begin("Txn", { compare }),
      rig.at(2).begin("Txn", { compare, success: [{ requestTxn: { compare } }] }),
    ];
    await rig.time.advance(100);
    rig.peer(2).isStalled = false;
    rig.peer(2).goOn();
    for (const call of calls) assert.equal((await call.answer()).succeeded, true);
  });

  it("take 4,096 operations in all of a nested transaction", async () => {
    const caller = (await Rig.start()).at(1);
    const times = <T>(length: number, item: T): T[] => Array.from({ length }, () => item);
    const nested = (inner: number) => ({
      success: times(64, { requestTxn: { success: times(inner, { requestRange: { key: "k" } }) } }),
    });
    await caller.must("Txn", nested(63));
    assert.equal((await caller.ask("Txn", nested(64))).error, "3 etcdserver: too many operations in txn request");
  });
});
