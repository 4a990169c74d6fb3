import assert from "node:assert/strict";
import { KeyspaceAction, toBytes } from "@rhea/proto";
import { KeyValue } from "@rhea/proto/etcd";
import { ALL, Rig } from "../testing/test-cluster.js";

const { KEYSPACE_CREATE: CREATE, KEYSPACE_DELETE: DELETE, KEYSPACE_OPEN: OPEN } = KeyspaceAction;
const put = (modRevision: number) =>
  toBytes(KeyValue, { key: Buffer.from(`k${modRevision}`), createRevision: modRevision, modRevision, version: 1 });

/** Deletes a keyspace, and restarts every replica once its rows are gone. */
async function remove(rig: Rig, id: number): Promise<void> {
  await rig.manage({ action: DELETE, id });
  await rig.time.until("it is cleared", () => rig.peer(1).replica.state.record.id === 0);
  await rig.rest();
  for (const storeId of [1, 2, 3]) rig.rebuild(storeId);
  await rig.rest();
}

/** A keyspace that has reached revision 11. */
async function used(): Promise<Rig> {
  const rig = await Rig.start();
  for (let n = 0; n < 10; n++) await rig.at(1).must("Put", { key: "k" });
  return rig;
}

async function deleted(): Promise<Rig> {
  const rig = await used();
  await remove(rig, 1);
  return rig;
}

/** The revision at which a watch is told that it is compacted, if it is. */
async function resume(rig: Rig, startRevision: number): Promise<number | undefined> {
  const watch = await rig.at(2).watch({ ...ALL, startRevision });
  await rig.rest();
  return watch.responses.at(-1)?.compactRevision;
}

describe("a keyspace under the name of a deleted one", () => {
  it("is created above its revision, and cancels its watches", async () => {
    const rig = await deleted();
    assert.equal(rig.peer(1).replica.state.rowCount, 0, "PD can merge the region away");
    assert.equal((await rig.manage({ action: CREATE, id: 2 })).revision, 13);
    assert.equal(await resume(rig, 12), 13);
  });

  it("is loaded above its revision, also after a load that was given up", async () => {
    const rig = await deleted();
    await rig.manage({ action: CREATE, id: 2, forLoading: true });
    await remove(rig, 2);
    await rig.manage({ action: CREATE, id: 3, forLoading: true });
    await rig.manage({ action: KeyspaceAction.KEYSPACE_LOAD, id: 3, keys: [put(2)] });
    assert.equal((await rig.manage({ action: OPEN, id: 3, revision: 3 })).revision, 13);
    assert.equal(await resume(rig, 12), 13);
  });

  for (const [last, expected] of [
    [3, 13],
    [20, 20],
  ] as const)
    it(`serves no history that the former's watches could resume from, if loaded up to ${last}`, async () => {
      const rig = await deleted();
      await rig.manage({ action: CREATE, id: 2, forLoading: true });
      await rig.manage({ action: KeyspaceAction.KEYSPACE_REPLAY, id: 2, keys: [put(2), put(last)], revision: last });
      const { revision, keys } = await rig.manage({ action: OPEN, id: 2, revision: last });
      assert.deepEqual([revision, keys], [expected, 2]);
      assert.deepEqual([await resume(rig, 12), await resume(rig, expected + 1)], [13, undefined]);
    });

  it("begins above a keyspace whose unfinished replacement was deleted", async () => {
    const rig = await used();
    await rig.manage({ action: CREATE, id: 2, forLoading: true, replacesId: 1 });
    await remove(rig, 2);
    assert.equal((await rig.manage({ action: CREATE, id: 3 })).revision, 13);
  });

  it("begins at 1 if that one was never written, as a default that a health check has created", async () => {
    const rig = await Rig.start();
    await remove(rig, 1);
    assert.equal((await rig.manage({ action: CREATE, id: 2 })).revision, 1);
  });

  it("begins at 1 after a deletion in an entry of level 12", async () => {
    const rig = await used();
    rig.peer(1).featureLevel = 12;
    await remove(rig, 1);
    assert.equal((await rig.manage({ action: CREATE, id: 2 })).revision, 1);
  });
});
