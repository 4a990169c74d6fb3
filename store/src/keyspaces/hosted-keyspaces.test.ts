import assert from "node:assert/strict";
import { replaceFile } from "@rhea/common";
import type { Status } from "@rhea/etcd";
import { CommandKind, FEATURE_LEVEL, KeyspaceAction, KeyspaceMethods, keyspaceRange, toBytes } from "@rhea/proto";
import { Fence, FenceMode, ManageKeyspaceRequest, Raise, type ManageKeyspaceRequestInit } from "@rhea/proto";
import { LeaseGrantRequest, LeaseRequest, LeaseTimeToLiveResponse } from "@rhea/proto/etcd";
import { PutRequest, RangeRequest, RangeResponse, WatchRequest, WatchResponse } from "@rhea/proto/etcd";
import { KEYSPACES, namespaceRange } from "../format/keys.js";
import { createPressureMeasure } from "../pd-client/store-pressure.js";
import { REGION, bytes, execute, openStore, refused, sendSnapshot, settled } from "../testing/test-engine.js";
import type { Subject } from "../testing/test-engine.js";

const NAME = "a";
const { start, end } = keyspaceRange(NAME);

/** A store that leads a region with the keyspace's range. Given an earlier one, it starts again. */
async function open(before?: Parameters<typeof openStore>[0]): Promise<Subject> {
  const voters = [{ peerId: 11, storeId: 1 }];
  const store = await openStore(before, [{ regionId: REGION, startKey: bytes(start), endKey: bytes(end), voters }]);
  store.raft.setLeader(REGION, true);
  await settled(store.env, store.engine.raiseFeatureLevel(FEATURE_LEVEL));
  const [region, internal] = [store.engine.region(REGION), store.engine.internal(REGION)];
  assert.ok(region && internal);
  return { ...store, region, internal };
}

/** Hands the replica a call, and gives what has come of it so far. */
async function call({ env, engine }: Subject, path: string, request: Uint8Array) {
  const heard: { pieces: Uint8Array[]; status?: Status } = { pieces: [] };
  const listener = engine.keyspaces.all.serveLocally({
    keyspace: NAME,
    path,
    caller:
      path === KeyspaceMethods.Manage.path
        ? null
        : { user: "", authority: "", token: "", hasSharedCa: false, route: null },
    requiresLeader: false,
    deadlineMs: Infinity,
    write: (piece) => heard.pieces.push(piece) > 0,
    hold: () => undefined,
    end: (status) => (heard.status = status),
  });
  listener.onMessage(request);
  await env.time.settle();
  return heard;
}

async function ask(subject: Subject, path: string, request: Uint8Array): Promise<Uint8Array> {
  const { pieces, status } = await call(subject, path, request);
  assert.equal(status?.code, 0, status?.message);
  return Buffer.concat(pieces).subarray(5);
}

const manage = (subject: Subject, request: ManageKeyspaceRequestInit) =>
  ask(subject, KeyspaceMethods.Manage.path, toBytes(ManageKeyspaceRequest, { name: NAME, id: 1, ...request }));
const put = (subject: Subject, value: string) =>
  ask(subject, "/etcdserverpb.KV/Put", toBytes(PutRequest, { key: bytes("k"), value: bytes(value) }));

async function get(subject: Subject, revision = 0): Promise<string> {
  const answer = await ask(subject, "/etcdserverpb.KV/Range", toBytes(RangeRequest, { key: bytes("k"), revision }));
  return RangeResponse.decode(answer)
    .kvs.map(({ value, modRevision }) => `${Buffer.from(value).toString()}@${modRevision}`)
    .join();
}

async function withValue(value: string, historyMs = 0): Promise<Subject> {
  const subject = await open();
  await manage(subject, { action: KeyspaceAction.KEYSPACE_CREATE, settings: { historyMs } });
  await put(subject, value);
  return subject;
}

describe("a region that holds a keyspace", () => {
  it("serves only management calls while the restore gate is closed", async () => {
    const subject = await withValue("v");
    subject.engine.restoreGate.set(true);
    await assert.rejects(put(subject, "lost"), /being restored/);
    await manage(subject, { action: KeyspaceAction.KEYSPACE_DESCRIBE });
    subject.engine.restoreGate.set(false);
    assert.match(await get(subject), /^v@/);
  });

  it("prefetches a row from before a restart under the key that it then reads", async () => {
    const before = await withValue("v");
    await settled(before.env, before.internal.context.overlay.flush());
    const subject = await open(before);
    const { kv } = subject.internal.context;
    const prefetched: string[] = [];
    kv.prefetch = async (keys) => void prefetched.push(...keys);
    assert.equal(await get(subject), "v@2");
    assert.deepEqual(
      prefetched.map((key) => kv.get(key) !== undefined),
      [true],
    );
  });

  it("sends a long response from the rows that were prefetched for it, and checks them", async () => {
    const value = "v".repeat(1 << 20);
    const before = await withValue(value);
    await settled(before.env, before.internal.context.overlay.flush());
    const subject = await open(before);
    const { kv } = subject.internal.context;
    let lastByte = "v";
    kv.load = async (keys) => keys.map((key) => Buffer.concat([kv.get(key)!.subarray(0, -1), bytes(lastByte)]));
    assert.ok((await get(subject)) === `${value}@2`);
    lastByte = "w";
    await assert.rejects(get(subject));
    assert.equal(subject.internal.fault?.code, "CORRUPTION");
  });

  it("is listed in the store's statistics while it has load, and not when it is small and idle", async () => {
    const subject = await withValue("v");
    const measure = createPressureMeasure(subject.engine);
    assert.deepEqual(measure(1000).keyspaces, []);
    for (let count = 0; count < 60; count++) await put(subject, await get(subject));
    const { keyspaces, pressure } = measure(1000);
    const { regionId, indexBytes = 0, readLoad, writeLoad = 0 } = keyspaces?.[0] ?? {};
    assert.deepEqual([regionId, indexBytes, readLoad], [REGION, pressure?.indexBytes, 1]);
    assert.ok(indexBytes > 0 && writeLoad > 0);
    assert.deepEqual(measure(600_000).keyspaces, []);
  });

  it("has its values and their history after a restart", async () => {
    const before = await withValue("one");
    await put(before, "two");
    await settled(before.env, before.engine.close());
    const subject = await open(before);
    assert.deepEqual([await get(subject), await get(subject, 2)], ["two@3", "one@2"]);
  });

  it("restarts from its saved index, which goes with a crashed peer, and before a snapshot", async () => {
    const limits = { savedIndexBytes: 0 };
    const before = await open({ limits });
    await manage(before, { action: KeyspaceAction.KEYSPACE_CREATE });
    await put(before, "one");
    await before.env.time.advance(2_000);
    await put(before, "two");
    await settled(before.env, before.engine.close());
    const { env, kv } = before;
    await settled(env, replaceFile(env.disk, "snapshots-indexes", "9-9", bytes("of a removed peer")));
    const [iterate, scanned] = [kv.iterate.bind(kv), [] as string[]];
    kv.iterate = (range) => (scanned.push(range.start), iterate(range));
    const subject = await open(before);
    const files = () => env.time.advance(100).then(() => settled(env, env.disk.list("snapshots-indexes")));
    assert.deepEqual([await get(subject), await get(subject, 2), await files()], ["two@3", "one@2", [`${REGION}-11`]]);
    assert.ok(!scanned.includes(`${KEYSPACES}${start}v`), "it has read all versions");

    const ahead = await withValue("uno");
    for (const value of ["dos", "tres"]) await put(ahead, value);
    const land = await settled(ahead.env, sendSnapshot(ahead.internal, subject));
    await settled(env, land(subject.internal));
    assert.deepEqual([await get(subject, 2), await files()], ["uno@2", []]);
  });

  for (const [state, isUsed] of [
    ["whole", true],
    ["damaged", false],
  ] as const)
    it(`${isUsed ? "loads" : "ignores"} the ${state} saved index that comes with a snapshot`, async () => {
      const ahead = await open({ limits: { savedIndexBytes: 0 } });
      await manage(ahead, { action: KeyspaceAction.KEYSPACE_CREATE });
      await put(ahead, "one");
      await ahead.env.time.advance(2_000);
      await put(ahead, "two");
      const subject = await withValue("uno");
      const { env, kv } = subject;
      const land = await settled(ahead.env, sendSnapshot(ahead.internal, subject));
      if (!isUsed) await settled(env, replaceFile(env.disk, "received", "index", bytes("damaged")));
      const [iterate, scanned] = [kv.iterate.bind(kv), [] as string[]];
      kv.iterate = (range) => (scanned.push(range.start), iterate(range));
      await settled(env, land(subject.internal));
      await env.time.advance(100);
      assert.deepEqual([await get(subject), await get(subject, 2)], ["two@3", "one@2"]);
      assert.equal(scanned.includes(`${KEYSPACES}${start}v`), !isUsed);
    });

  it("removes the saved index that a crash has left with a fenced peer, whose rows a standby's copy changes", async () => {
    const before = await withValue("one");
    const value = toBytes(Fence, { generation: 1, mode: FenceMode.FENCE_MIRROR });
    await execute(before, { kind: CommandKind.CMD_FENCE, key: bytes(start), endKey: bytes(end), value });
    await settled(before.env, before.engine.close());
    const { env } = before;
    await settled(env, env.disk.mkdir("snapshots-indexes"));
    await settled(env, replaceFile(env.disk, "snapshots-indexes", `${REGION}-11`, bytes("from before the fence")));
    await open(before);
    await env.time.advance(100);
    assert.deepEqual(await settled(env, env.disk.list("snapshots-indexes")), []);
  });

  it("raises and compacts its revision once, and makes its watchers list again", async () => {
    const before = await withValue("one");
    await put(before, "two");
    const request = toBytes(WatchRequest, { createRequest: { key: bytes("k"), startRevision: 10 } });
    const watch = () => call(before, "/etcdserverpb.Watch/Watch", request);
    const running = await watch();
    const value = toBytes(Raise, { revision: 1_000, keyspaceMargin: 2 ** 40 });
    const raise = () => execute(before, { kind: CommandKind.CMD_RAISE, key: bytes(start), endKey: bytes(end), value });
    await raise();
    await raise();
    assert.match(running.status?.message ?? "", /has gone/);
    const frames = Buffer.concat((await watch()).pieces);
    assert.equal(WatchResponse.decode(frames.subarray(10 + frames.readUInt32BE(1))).compactRevision, 2 ** 40 + 3);
    await before.env.time.advance(2_000);
    assert.equal(before.internal.size.keys, 2, "the obsolete version is swept");
    await settled(before.env, before.engine.close());
    const subject = await open(before);
    assert.equal(await get(subject), "two@3");
    await put(subject, "three");
    assert.equal(await get(subject), `three@${2 ** 40 + 4}`);
  });

  it("tells its followers of each commit, and then leaves them alone", async () => {
    const subject = await withValue("one");
    const told: number[] = [];
    subject.internal.requireNode().announceCommit = (index) => void told.push(index);
    await put(subject, "two");
    assert.equal(told.splice(0).at(-1), subject.internal.appliedIndex);
    await subject.env.time.advance(1_000);
    assert.deepEqual(told, []);
  });

  it("gives a lease its full TTL after a restart of its only replica, and then ends it", async () => {
    let subject = await withValue("one");
    await ask(subject, "/etcdserverpb.Lease/LeaseGrant", toBytes(LeaseGrantRequest, { id: 7n, ttl: 60 }));
    await subject.env.time.advance(50_000);
    await settled(subject.env, subject.engine.close());
    subject = await open(subject);
    const isAlive: boolean[] = [];
    for (const ms of [59_000, 4_000]) {
      await subject.env.time.advance(ms);
      const answer = await ask(subject, "/etcdserverpb.Lease/LeaseTimeToLive", toBytes(LeaseRequest, { id: 7n }));
      isAlive.push(LeaseTimeToLiveResponse.decode(answer).ttl >= 0);
    }
    assert.deepEqual(isAlive, [true, false]);
  });

  it("keeps it through a deletion of all its users' keys", async () => {
    const before = await withValue("one");
    await execute(before, { kind: CommandKind.CMD_DELETE_RANGE, key: bytes(start), endKey: bytes(end) });
    await settled(before.env, before.engine.close());
    assert.equal(await get(await open(before)), "one@2");
  });

  it("splits only once the keyspace is deleted, which leaves only its revision, no size and no replica", async () => {
    const subject = await withValue("one");
    const { env, kv, engine, region, internal } = subject;
    const split = () => settled(env, region.split(bytes(`${start}n`), 900, [901]));
    assert.match((await refused(split(), "OPERATION_REFUSED")).message, /holds the keyspace a/);
    assert.equal(internal.size.keys, 2);
    await manage(subject, { action: KeyspaceAction.KEYSPACE_DELETE });
    const rows = await settled(env, kv.iterate(namespaceRange(KEYSPACES, start, end)).next(2));
    assert.deepEqual(
      rows.map(({ key }) => key),
      [`${KEYSPACES}${start}f`],
    );
    assert.deepEqual([internal.size.keys, internal.size.bytes], [0, 0]);
    await split();
    assert.equal(engine.keyspaces.all.replicaOf(NAME), undefined);
  });

  it("serves what a snapshot has brought, and ends the watches of what it had before", async () => {
    const [ahead, behind] = [await withValue("one"), await withValue("one")];
    await put(ahead, "two");
    const request = toBytes(WatchRequest, { createRequest: { key: bytes("k") } });
    const watch = await call(behind, "/etcdserverpb.Watch/Watch", request);
    const land = await settled(ahead.env, sendSnapshot(ahead.internal, behind));
    const saidLoading: boolean[] = [];
    behind.internal.node!.setLoading = (isLoading) => void saidLoading.push(isLoading);
    await settled(behind.env, land(behind.internal));
    assert.match(watch.status?.message ?? "", /has gone/);
    assert.equal(await get(behind), "two@3");
    assert.deepEqual([saidLoading[0], saidLoading.at(-1)], [true, false]);
  });

  it("keeps a new keyspace's history for its whole time, however soon it follows a deleted one", async () => {
    const historyMs = 10_000;
    const subject = await withValue("old", historyMs);
    await put(subject, "older");
    await subject.env.time.advance(historyMs - 1_000);
    await manage(subject, { action: KeyspaceAction.KEYSPACE_DELETE });
    await manage(subject, { action: KeyspaceAction.KEYSPACE_CREATE, id: 2, settings: { historyMs } });
    for (const value of ["one", "two", "three"]) await put(subject, value);
    await subject.env.time.advance(historyMs / 2);
    assert.equal(await get(subject, 6), "one@6");
  });
});
