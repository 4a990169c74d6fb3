import assert from "node:assert/strict";
import { KeyspaceAction as Action, KeyspaceState, toBytes, type ManageKeyspaceRequestInit } from "@rhea/proto";
import { KeyValue, LeaseGrantRequest, LeaseRequest, StoredUser } from "@rhea/proto/etcd";
import { replayHistory, type ReplayBatch } from "../files/replayer.js";
import { ALL, Rig, keysUpTo } from "../testing/test-cluster.js";

const put = (key: string, modRevision: number, lease = 0n, value = `v${modRevision}`) =>
  toBytes(KeyValue, {
    key: Buffer.from(key),
    value: Buffer.from(value),
    createRevision: 2,
    modRevision,
    version: 1,
    lease,
  });
const deletion = (key: string, modRevision: number) => toBytes(KeyValue, { key: Buffer.from(key), modRevision });

/** Recreates the keyspace `a` as one that follows an etcd. */
async function following() {
  const rig = await Rig.start();
  await rig.manage({ action: Action.KEYSPACE_DELETE });
  await rig.time.until("it is gone", () => rig.peer(1).replica.state.record.state === KeyspaceState.KEYSPACE_ABSENT);
  await rig.manage({ action: Action.KEYSPACE_CREATE, forLoading: true, follows: "etcd" });
  const as =
    (action: Action) =>
    (request: ManageKeyspaceRequestInit = {}) =>
      rig.manage({ action, cutoverId: 7, ...request });
  return {
    rig,
    replay: as(Action.KEYSPACE_REPLAY),
    setCutover: as(Action.KEYSPACE_SET_CUTOVER),
    compare: as(Action.KEYSPACE_COMPARE),
    load: as(Action.KEYSPACE_LOAD),
    loadAuth: as(Action.KEYSPACE_LOAD_AUTH),
    open: as(Action.KEYSPACE_OPEN),
  };
}

describe("a keyspace that follows an etcd", () => {
  it("skips repeated changes, refuses gaps, and opens with its history", async () => {
    const { rig, replay, setCutover, open } = await following();
    await setCutover();
    await replay({ keys: [put("b", 2)] });
    await assert.rejects(open({ revision: 2 }), /revision 2 is incomplete/);
    await assert.rejects(replay({ position: { revision: 2 }, keys: [put("c", 3)] }), /ends at revision 1/);
    await assert.rejects(replay({ keys: [put("c", 3), put("c", 2)] }), /out of order/);
    const { bytes } = await replay({ keys: [put("b", 2), put("a", 2), deletion("b", 3)], revision: 3 });
    const repeated = await replay({ position: { revision: 1, sub: 1 }, keys: [put("a", 2)], revision: 2 });
    assert.deepEqual([repeated.bytes, repeated.replayed?.revision], [bytes, 3]);
    assert.match((await rig.at(2).ask("Put", { key: "a" })).error ?? "", /follows an etcd/);
    await open({ revision: 4 });
    rig.rebuild(2);
    await rig.rest();
    const { header, count } = await rig.at(2).must("Range", { ...ALL, revision: 2 });
    assert.deepEqual([header?.revision, count], [4, 2]);
    await assert.rejects(replay({ revision: 9 }), /not being loaded/);
  });

  it("resumes within a revision that spans batches @slow", async () => {
    const { rig } = await following();
    const versions = keysUpTo(2_500).map((key) => KeyValue.decode(put(key, 2)));
    const history = { revision: 2, compactedRevision: 2, versionCount: versions.length, versions: () => versions };
    let sent = 0;
    const send = (batch: ReplayBatch) =>
      ++sent === 2
        ? Promise.reject(new Error("lost"))
        : rig.beginManaging({ ...batch, action: Action.KEYSPACE_REPLAY });
    await assert.rejects(rig.time.finish(replayHistory(send, history, 1)), /lost/);
    const { keys, compactedRevision } = await rig.time.finish(replayHistory(send, history, 1));
    assert.deepEqual([keys, compactedRevision, rig.peer(1).replica.state.rowCount], [2_500, 2, 2_501]);
  });

  it("takes 5 MB in three requests @slow", async () => {
    const { rig } = await following();
    const versions = keysUpTo(50).map((key) => ({ ...KeyValue.decode(put(key, 2)), value: Buffer.alloc(100_000) }));
    const history = { revision: 2, compactedRevision: 0, versionCount: versions.length, versions: () => versions };
    let requests = 0;
    const send = (batch: ReplayBatch) => {
      requests++;
      return rig.beginManaging({ ...batch, action: Action.KEYSPACE_REPLAY });
    };
    const { keys } = await rig.time.finish(replayHistory(send, history, 1));
    assert.deepEqual([keys, requests], [50, 3]);
  });

  it("attaches keys to leases that arrive later, and opens only with all of them", async () => {
    const { rig, replay, setCutover, load, open } = await following();
    assert.equal((await replay({ keys: [put("a", 2, 5n), put("b", 3, 6n), deletion("b", 4)], revision: 4 })).leases, 1);
    await setCutover();
    const leases = [toBytes(LeaseGrantRequest, { id: 5n, ttl: 600 })];
    await load({ leases });
    assert.equal((await load({ endedLeases: [toBytes(LeaseRequest, { id: 5n })] })).keys, 1);
    await assert.rejects(open({ revision: 4 }), /lease was not loaded/);
    await load({ leases });
    await open({ revision: 4 });
    const { grantedTtl, keys } = await rig.at(1).must("LeaseTimeToLive", { id: 5n, keys: true });
    assert.deepEqual([grantedTtl, keys], [600, ["a"]]);
  });

  it("opens only for the current cutover, which cannot be undone afterwards", async () => {
    const { rig, setCutover, load, loadAuth, open } = await following();
    await assert.rejects(open({ revision: 1, cutoverId: null }), /never began/);
    await setCutover();
    await load({ leases: [toBytes(LeaseGrantRequest, { id: 5n, ttl: 600 })] });
    await loadAuth({ auth: { isEnabled: true, users: [toBytes(StoredUser, { name: "root" })] } });
    for (const cutoverId of [null, 8]) {
      await setCutover({ cutoverId });
      await assert.rejects(open({ revision: 1 }), /undone or superseded/);
    }
    const { isAuthEnabled } = await open({ revision: 1, cutoverId: 8 });
    assert.deepEqual([isAuthEnabled, rig.peer(1).replica.state.rowCount], [false, 1]);
    await assert.rejects(setCutover({ cutoverId: null }), /not being loaded/);
  });

  it("finds a changed, missing or extra key, at a revision that it keeps during the cutover", async () => {
    const { replay, setCutover, compare } = await following();
    await replay({ keys: [put("a", 2), put("a", 3)], revision: 3, compactedRevision: 2 });
    await setCutover();
    assert.equal((await replay({ compactedRevision: 3 })).compactedRevision, 2);
    await compare({ revision: 2, keys: [put("a", 2)], keyCount: 1 });
    await assert.rejects(compare({ revision: 2, keys: [put("a", 2, 0n, "xx")] }), /differs .* key "a"/);
    await assert.rejects(compare({ revision: 2, keys: [put("b", 2)] }), /differs .* key "b"/);
    await assert.rejects(compare({ revision: 2, keyCount: 0 }), /1 keys instead of 0/);
  });
});
