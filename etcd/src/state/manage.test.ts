import assert from "node:assert/strict";
import {
  KeyspaceAction,
  KeyspaceCommand,
  KeyspaceState,
  ManageKeyspaceRequest,
  toBytes,
  FEATURE_LEVEL,
  type ManageKeyspaceRequestInit,
} from "@rhea/proto";
import { KeyValue, LeaseGrantRequest, LeaseRequest, type KeyValueInit } from "@rhea/proto/etcd";
import { rejection } from "@rhea/testkit";
import { encodeRequest } from "../testing/api.js";
import { eventsOf } from "../testing/caller.js";
import { ALL, Rig, keysUpTo } from "../testing/test-cluster.js";
import { numberOf, type Action } from "./commands.js";

const { KEYSPACE_CREATE: CREATE, KEYSPACE_DELETE: DELETE, KEYSPACE_LOAD: LOAD, KEYSPACE_OPEN: OPEN } = KeyspaceAction;
const ABSENT = /^5 rhea: this keyspace does not exist/;

describe("a keyspace's owner", () => {
  it("changes only when one is given", async () => {
    const rig = await Rig.start();
    const owners = [];
    for (const owner of ["ada", undefined, ""])
      owners.push((await rig.manage({ action: KeyspaceAction.KEYSPACE_CONFIGURE, owner })).owner);
    assert.deepEqual(owners, ["ada", "ada", ""]);
  });
});

describe("a keyspace's weight", () => {
  const action = KeyspaceAction.KEYSPACE_CONFIGURE;
  const weights = async (rig: Rig) => {
    await rig.rest();
    return [1, 2, 3].map((storeId) => rig.peer(storeId).replica.tenant.weight);
  };

  it("reaches every replica's tenant, survives other changes and a reload, and ends with the keyspace", async () => {
    const rig = await Rig.start({ weight: 5 });
    assert.deepEqual(await weights(rig), [5, 5, 5]);
    await rig.manage({ action, settings: { weight: 100 } });
    assert.equal((await rig.manage({ action, settings: { historyMs: 0 } })).settings?.weight, 100);
    await rig.rest();
    rig.rebuild(2);
    assert.deepEqual(await weights(rig), [100, 100, 100]);
    await rig.manage({ action: DELETE });
    await rig.time.until("it is gone", () => rig.peer(1).replica.state.record.id === 0);
    assert.deepEqual(await weights(rig), [1, 1, 1]);
  });

  it("is reported but not stored while it is the default", async () => {
    const rig = await Rig.start({ weight: 5 });
    assert.equal((await rig.manage({ action, settings: { weight: 1 } })).settings?.weight, 1);
    assert.equal(rig.peer(1).replica.state.record.settings?.weight, null);
    assert.deepEqual(await weights(rig), [1, 1, 1]);
  });

  it("is refused out of range", async () => {
    const rig = await Rig.start();
    const set = (weight: number) => rig.manage({ action, settings: { weight } });
    for (const weight of [0, 101]) await assert.rejects(set(weight), { code: "INVALID_ARGUMENT", message: /1 to 100/ });
  });
});

describe("a keyspace that is deleted", () => {
  it("ends its calls, leaves only its revision, and shows nothing in the next of its name @slow", async () => {
    const rig = await Rig.start();
    const caller = rig.at(2);
    await caller.fill(keysUpTo(1_200));
    await caller.must("LeaseGrant", { id: 1n, ttl: 5 });
    await caller.must("Put", { key: "leased", lease: 1n });
    await caller.must("RoleAdd", { name: "role" });
    await caller.must("UserAdd", { name: "user" });
    await caller.must("Compact", { revision: 5 });
    const unread = { readMs: Infinity };
    const calls = [
      await rig.at(4).watch(ALL),
      caller.begin("Range", ALL, unread),
      caller.begin("Snapshot", {}, unread),
    ];
    await rig.time.advance(10);
    await rig.manage({ action: DELETE });
    for (const call of calls) assert.match((await call.answer()).error ?? "", /^14 rhea: access/);
    rig.rebuild(3);
    for (const name of ["Put", "Range", "Watch"] as const)
      assert.match(
        (await caller.ask(name, name === "Watch" ? { createRequest: ALL } : { key: "k" })).error ?? "",
        ABSENT,
      );
    await rig.time.advance(100);
    assert.deepEqual(
      [1, 2, 3].map((storeId) => [...rig.peer(storeId).published.keys()].join()),
      ["f", "f", "f"],
    );

    const first = rig.peer(1).replica.state.formerRevision + 2;
    const made = await rig.manage({ action: CREATE, id: 2 });
    assert.deepEqual(
      [made.revision, made.compactedRevision, made.keys, made.leases, made.bytes],
      [first, first, 0, 0, 200],
    );
    assert.equal((await rig.manage({ action: DELETE })).state, KeyspaceState.KEYSPACE_SERVING);
    const watch = await caller.watch({ ...ALL, startRevision: first });
    await caller.must("LeaseGrant", { id: 1n, ttl: 60 });
    await caller.must("Put", { key: "new", lease: 1n });
    await rig.time.advance(10_000);
    assert.deepEqual(
      eventsOf(watch).map(({ kv }) => kv?.key),
      ["new"],
    );
    for (const name of ["UserList", "RoleList"] as const) assert.equal((await caller.must(name, {})).names, undefined);
    assert.deepEqual((await caller.must("LeaseTimeToLive", { id: 1n, keys: true })).keys, ["new"]);
  });

  it("hands its last changes to no watcher of the next, though one entry ends it and makes that", async () => {
    const rig = await Rig.start();
    const logged = (action: Action, request: Uint8Array = new Uint8Array()) => {
      return {
        command: toBytes(KeyspaceCommand, { action: numberOf(action), request }),
        featureLevel: FEATURE_LEVEL,
        proposer: undefined,
      };
    };
    const managing = (request: ManageKeyspaceRequestInit) => logged("manage", toBytes(ManageKeyspaceRequest, request));
    rig.log.proposed.push(
      logged("put", encodeRequest("Put", { key: "old" })),
      managing({ action: DELETE, id: 1 }),
      logged("sweep"),
    );
    rig.log.proposed.push(managing({ action: CREATE, id: 2 }), ...Array.from({ length: 50 }, () => logged("sweep")));
    rig.tickMs = 1;
    rig.log.commit();
    const { state } = rig.peer(1).replica;
    await rig.time.until("the next keyspace", () => state.record.id === 2);
    const watch = await rig.at(1).watch(ALL);
    assert.ok(rig.peer(1).replica.isApplying);
    await rig.at(1).must("Put", { key: "new" });
    await rig.time.advance(500);
    assert.deepEqual([watch.status, eventsOf(watch).map(({ kv }) => kv?.key)], [undefined, ["new"]]);
  });
});

describe("a keyspace that does not exist", () => {
  it("is not made by a call, unless it is the default", async () => {
    const rig = await Rig.start();
    assert.match((await rig.at(4, "other").ask("Put", { key: "k" })).error ?? "", ABSENT);
    const puts = [2, 3, 4].map((storeId) => rig.at(storeId, "default").begin("Put", { key: "k" }));
    const revisions = [];
    for (const put of puts) revisions.push((await put.answer()).header?.revision);
    assert.deepEqual(revisions.sort(), [2, 3, 4]);
  });
});

describe("a keyspace that is loaded", () => {
  const key = (name: string, more: KeyValueInit = {}) =>
    toBytes(KeyValue, { key: Buffer.from(name), createRevision: 5, modRevision: 9, version: 2, ...more });
  const leases = [toBytes(LeaseGrantRequest, { id: 3n, ttl: 10 })];

  async function loading(): Promise<Rig> {
    const rig = await Rig.start();
    await rig.manage({ action: DELETE });
    await rig.time.advance(10);
    await rig.manage({ action: CREATE, forLoading: true, settings: { quotaBytes: 1 << 20 } });
    return rig;
  }

  it("serves nobody until it is opened, then its keys as they were, with leases that start again", async () => {
    const rig = await loading();
    const keys = [key("b", { lease: 3n }), key("a"), key("c", { modRevision: 6 })];
    for (let times = 0; times < 2; times++) await rig.manage({ action: LOAD, leases, keys });
    assert.match((await rig.at(2).ask("Range", ALL)).error ?? "", /still being imported/);
    await rig.time.advance(60_000);
    rig.rebuild(2);
    await rig.manage({ action: LOAD, keys: [key("d")] });
    assert.equal((await rejection(rig.manage({ action: OPEN, revision: 9 }))).code, "INVALID_ARGUMENT");
    for (let times = 0; times < 2; times++) await rig.manage({ action: OPEN, revision: 100 });
    await rig.rest();
    assert.deepEqual(rig.peer(2).published, rig.peer(1).published);
    rig.rebuild(3);
    await rig.time.advance(9_000);
    const { header, kvs = [] } = await rig.at(3).must("Range", ALL);
    assert.deepEqual(
      [header?.revision, kvs.length, kvs[1]],
      [100, 4, { key: "b", createRevision: 5, modRevision: 9, version: 2, lease: 3n }],
    );
    assert.match((await rig.at(3).ask("Range", { ...ALL, revision: 99 })).error ?? "", /has been compacted/);
    const watch = await rig.at(3).watch({ ...ALL, startRevision: 100, prevKv: true });
    await rig.time.advance(2_000);
    assert.deepEqual(eventsOf(watch), [{ type: 1, kv: { key: "b", modRevision: 101 }, prevKv: kvs[1] }]);
    assert.equal((await rejection(rig.manage({ action: LOAD, keys: [key("e")] }))).code, "OPERATION_REFUSED");
  });

  it("drops an ended lease with its keys, also when asked twice", async () => {
    const rig = await loading();
    await rig.manage({ action: LOAD, leases, keys: [key("a"), key("b", { lease: 3n })] });
    const endedLeases = [toBytes(LeaseRequest, { id: 3n })];
    for (let times = 0; times < 2; times++) await rig.manage({ action: LOAD, endedLeases });
    await rig.manage({ action: OPEN, revision: 11 });
    await rig.rest();
    rig.rebuild(2);
    assert.equal((await rig.at(2).must("Range", ALL)).count, 1);
    assert.equal((await rig.at(2).must("LeaseLeases", {})).leases, undefined);
  });

  it("replaces another without being absent, and keeps its revision through a second replacement @slow", async () => {
    const rig = await Rig.start();
    const caller = rig.at(2);
    await caller.fill(keysUpTo(1_200));
    await caller.must("LeaseGrant", { id: 3n, ttl: 600 });
    const watch = await caller.watch(ALL);
    const replace = (id: number, replacesId: number) =>
      rig.manage({ action: CREATE, forLoading: true, id, replacesId });
    await assert.rejects(replace(2, 7), { code: "ALREADY_EXISTS" });
    await replace(2, 1);
    assert.match((await caller.ask("Range", ALL)).error ?? "", /^14 .* is being restored/);
    assert.equal(watch.status?.code, 14);
    rig.rebuild(2);
    for (let times = 0; times < 2; times++) await replace(3, 2);
    await assert.rejects(replace(2, 1), { code: "ALREADY_EXISTS" });
    await assert.rejects(rig.manage({ action: LOAD, id: 2, keys: [key("stale")] }), { code: "NOT_FOUND" });
    await rig.time.until("it is cleared", () => rig.peer(1).replica.state.record.replaced?.hasRows === false);
    await rig.manage({ action: LOAD, id: 3, keys: [key("a")] });
    await assert.rejects(rig.manage({ action: OPEN, id: 3, revision: 13 }), /cannot begin at revision 13/);
    await rig.manage({ action: OPEN, id: 3, revision: 15 });
    const resumed = await caller.watch({ ...ALL, startRevision: 14 });
    await rig.rest();
    assert.equal(resumed.responses.at(-1)?.compactRevision, 15);
    assert.equal(rig.peer(1).published.size, 2);
    assert.deepEqual(rig.peer(2).published, rig.peer(1).published);
  });

  it("replaces none without forLoading", async () => {
    const rig = await Rig.start();
    const request = { action: CREATE, id: 2, replacesId: 1 };
    await assert.rejects(rig.manage(request), /need forLoading/);
  });

  it("takes nothing of a batch with a bad row, or one over the quota", async () => {
    const rig = await loading();
    const large = key("x", { value: Buffer.alloc(1 << 20) });
    for (const bad of [
      key(""),
      key("x", { version: 0 }),
      key("x", { createRevision: 10 }),
      key("x", { lease: 4n }),
      Uint8Array.of(255),
      large,
    ])
      await rejection(rig.manage({ action: LOAD, leases, keys: [key("a"), bad] }));
    assert.equal(rig.peer(1).published.size, 1);
  });
});
