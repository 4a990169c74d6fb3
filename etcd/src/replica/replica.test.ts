import assert from "node:assert/strict";
import { queryObjects } from "node:v8";
import { KeyspaceAction } from "@rhea/proto";
import { ALL, Rig, keysUpTo } from "../testing/test-cluster.js";

describe("a replica of a large keyspace", function () {
  this.timeout(60_000);

  it("tells its group of a long load, and of its end once it has caught up @slow", async () => {
    const rig = await Rig.start();
    assert.deepEqual(rig.peer(2).saidLoading, [false]);
    await rig.at(1).fill(keysUpTo(3_000));
    await rig.rest();
    rig.peer(2).isStalled = true;
    for (const key of keysUpTo(2)) await rig.at(1).must("Put", { key });
    const peer = Object.assign(rig.rebuild(2), { isStalled: true });
    await rig.time.advance(3_000);
    assert.deepEqual(peer.saidLoading, [true]);
    Object.assign(peer, { isStalled: false }).goOn();
    await rig.time.advance(500);
    assert.deepEqual(peer.saidLoading, [true, false]);
  });

  it("is not kept in memory by the error with which its load has ended @slow", async () => {
    const rig = await Rig.start();
    class Mark {
      readonly isKept = true;
    }
    const closeWhileLoading = async () => {
      const { replica } = rig.rebuild(2);
      Object.assign(replica.state, { mark: new Mark() });
      rig.rebuild(2);
      await replica.apply([], 0, () => undefined);
    };
    const error = await closeWhileLoading().catch((error: unknown) => error);
    await rig.time.advance(1_000);
    assert.equal(queryObjects(Mark, { format: "count" }), 0);
    assert.match(String(error), /is stopping/);
  });

  it("finishes large deletions in time beside a quiet neighbour @slow", async () => {
    const rig = await Rig.start();
    await rig.manage({ action: KeyspaceAction.KEYSPACE_CREATE, name: "b", id: 2 });
    rig.peer(2).isStalled = rig.peer(3).isStalled = true;
    await rig.at(1).fill(keysUpTo(90_000));
    for (let afterMs = 0; afterMs < 30_000; afterMs += 300)
      rig.time.plan(afterMs, () => rig.at(1, "b").begin("Range", { key: "k" }));
    rig.tickMs = 1;
    const timeOf = async (how: "must" | "ask", rangeEnd: string): Promise<number> => {
      const beganMs = rig.time.nowMs;
      await rig.at(1)[how]("DeleteRange", { ...ALL, rangeEnd });
      return rig.time.nowMs - beganMs;
    };
    const [firstMs, secondMs] = [await timeOf("must", "k20000"), await timeOf("ask", "k40000")];
    assert.ok(firstMs < 4_000 && secondMs < 4_000, `${firstMs} and ${secondMs} ms`);
    rig.tickMs = 0.125;
    await rig.time.until("its end", () => !rig.peer(1).replica.isApplying, 20_000);
    const thirdMs = await timeOf("ask", "l");
    assert.ok(thirdMs < 3_500, `${thirdMs} ms`);
  });

  it("shows all keys of a lease or none, while they are put and while it ends", async () => {
    const [rig, id] = [await Rig.start(), 1n];
    await rig.at(1).must("LeaseGrant", { id, ttl: 600 });
    rig.tickMs = 1;
    const success = keysUpTo(128).map((key) => ({ requestPut: { key: key.padEnd(2_000), lease: id } }));
    const { replica } = rig.peer(1);
    // Its read index may be from before the entry.
    replica.group.readIndex = () => Promise.resolve();
    const during = async (write: { answer(): Promise<unknown> }) => {
      await rig.time.until("a part of the keys", () => replica.state.index.liveKeys % 128 > 0);
      const { ttl = 0, keys = [] } = await rig.at(1).must("LeaseTimeToLive", { id, keys: true });
      await write.answer();
      return [ttl > 0, keys.length];
    };
    assert.deepEqual(await during(rig.at(1).begin("Txn", { success })), [true, 128]);
    assert.deepEqual(await during(rig.at(1).begin("LeaseRevoke", { id })), [false, 0]);
  });

  it("catches up about as fast beside a quiet neighbour as alone @slow", async () => {
    const rig = await Rig.start();
    await rig.manage({ action: KeyspaceAction.KEYSPACE_CREATE, name: "b", id: 2 });
    rig.peer(2).isStalled = rig.peer(3).isStalled = true;
    await rig.at(1).fill(keysUpTo(10_000));
    await rig.time.advance(3_000);
    for (let afterMs = 0; afterMs < 30_000; afterMs += 300)
      rig.time.plan(afterMs, () => rig.at(3, "b").begin("Range", { key: "k" }));
    rig.tickMs = 0.1;
    const catchUp = async (storeId: number): Promise<number> => {
      const [peer, beganMs] = [rig.peer(storeId), rig.time.nowMs];
      peer.isStalled = false;
      peer.goOn();
      await rig.time.until("all entries", () => peer.appliedIndex === rig.log.entries.length, 60_000);
      return rig.time.nowMs - beganMs;
    };
    const [aloneMs, besideMs] = [await catchUp(2), await catchUp(3)];
    assert.ok(besideMs < 2.5 * aloneMs, `${besideMs} ms beside it, ${aloneMs} alone`);
  });
});
