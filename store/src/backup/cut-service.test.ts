import assert from "node:assert/strict";
import { decodeRowBlock, fromLatin1, type RowChange, type RpcMethod } from "@rhea/common";
import { BackupMethods, CommandKind, Raise, toBytes, type ReleaseCutResponse } from "@rhea/proto";
import { encodeEnvelope } from "../format/value-envelope.js";
import { VirtualStores } from "../testing/virtual-stores.js";

const { Probe, Hold, Release, Read, Close } = BackupMethods;
const ID = { clusterId: 1, storeId: 1, cutId: "first" };

function show(row: RowChange): string {
  if (row.kind === "deleteRange") return `-[${row.start},${row.end})`;
  return row.kind === "put" ? `${row.key}=${row.value.toString("latin1", 0, 3)}` : `-${row.key}`;
}

describe("a store's cuts", () => {
  let stores: VirtualStores;
  let readerId = 0;
  beforeEach(async () => {
    stores = await new VirtualStores().begin();
    await stores.put(1, "a", "1");
  });

  function call<Init, Req, ResInit, Res>(
    method: RpcMethod<Init, Req, ResInit, Res>,
    request: NoInfer<Init>,
  ): Promise<Res> {
    return stores.time.finish(stores.net.of("agent").connect("store-1:1").unary(method, request, { timeoutMs: 5_000 }));
  }

  async function cut(cutId = ID.cutId): Promise<ReleaseCutResponse> {
    await call(Hold, { ...ID, cutId, holdMs: 200 });
    return call(Release, { ...ID, cutId });
  }

  /** A line for each block. */
  async function read(regionId: number, sinceRevision?: number, cutId = ID.cutId): Promise<string[]> {
    const blocks: string[] = [];
    for (readerId++; ;) {
      const { block, last } = await call(Read, { cutId, regionId, sinceRevision, readerId, blockIndex: blocks.length });
      blocks.push([...decodeRowBlock(block)].map(show).join(" "));
      if (last) return blocks;
    }
  }

  async function beginPut(): Promise<void> {
    const leader = await stores.leader(1);
    leader.execute({ kind: CommandKind.CMD_PUT, key: fromLatin1("b"), value: fromLatin1("2") }).catch(() => undefined);
  }

  it("queue writes from the hold to the release", async () => {
    await call(Hold, { ...ID, holdMs: 200 });
    await beginPut();
    await stores.time.advance(100);
    const { leaders, needsLongerHold } = await call(Release, ID);
    assert.deepEqual([leaders[0]?.drained, leaders[0]?.unchanged, needsLongerHold], [true, true, false]);
    await stores.time.advance(50);
    assert.equal(await stores.get(1, "b"), "2");
    assert.deepEqual(await read(1), ["da=1"]);
  });

  it("wait for the writes that are in the log", async () => {
    await beginPut();
    const { leaders } = await cut();
    assert.deepEqual([leaders[0]?.drained, leaders[0]?.unchanged, leaders[0]?.revision], [true, true, 2]);
  });

  it("resume writes without a release, and report the change", async () => {
    await call(Hold, { ...ID, holdMs: 200 });
    await beginPut();
    await stores.time.advance(250);
    const { leaders, needsLongerHold } = await call(Release, ID);
    assert.deepEqual([leaders[0]?.unchanged, needsLongerHold], [false, true]);
  });

  it("report a leader that cannot apply its log", async () => {
    stores.isolate(1);
    await beginPut();
    assert.equal((await cut()).leaders[0]?.drained, false);
  });

  it("leave quiesced groups asleep", async () => {
    const isQuiet = (): boolean => stores.replica(1, 1).node?.isAllQuiet === true;
    await stores.time.until("the group quiesces", isQuiet, 120_000);
    await cut();
    assert.deepEqual([await read(1), isQuiet()], [["da=1"], true]);
  });

  it("send a renewed key again, although it keeps its revision", async () => {
    await stores.put(1, "b", "2", { ttlMs: 60_000 });
    await cut();
    const { revision } = await stores.execute(1, { kind: CommandKind.CMD_RENEW, key: fromLatin1("b"), ttlMs: 90_000 });
    await cut("second");
    assert.deepEqual(await read(1, revision - 1, "second"), ["db=2"]);
  });

  it("each keep their own state, and send each changed key once", async () => {
    await cut();
    for (const value of ["2", "3"]) await stores.put(1, "b", value);
    await stores.execute(1, { kind: CommandKind.CMD_DELETE, key: fromLatin1("a") });
    await cut("second");
    assert.deepEqual(await read(1, 0), ["da=1"]);
    assert.deepEqual(await read(1, 1, "second"), ["db=3 -da"]);
  });

  it("divide the changes between the halves of a split", async () => {
    const entries = Array.from({ length: 600 }, (_, i) => ({ key: fromLatin1(`c${i}`), value: fromLatin1("") }));
    const { revision } = await stores.execute(1, { kind: CommandKind.CMD_PUT_LIST, entries });
    await stores.execute(1, { kind: CommandKind.CMD_DELETE_RANGE, key: fromLatin1("b"), endKey: fromLatin1("p") });
    await stores.put(1, "x", "2");
    await stores.split(1, "m", 2);
    await stores.lead(2, 1);
    await cut();
    assert.deepEqual(await read(1, revision), ["-[db,dm)"]);
    assert.deepEqual(await read(2, revision), ["-[dm,dp) dx=2"]);
  });

  it("send the whole range of a delete that a loaded state already reflected", async () => {
    const region = stores.replica(1, 1);
    region.context.overlay.put("da", undefined);
    region.changedKeys.clear(region.revision);
    await stores.execute(1, { kind: CommandKind.CMD_DELETE_RANGE, key: fromLatin1("a"), endKey: fromLatin1("b") });
    await cut();
    assert.deepEqual(await read(1, 1), ["-[da,db)"]);
  });

  it("refuse changes from before a merge", async () => {
    await stores.split(1, "m", 2);
    await stores.merge(1, 2);
    const { leaders } = await cut();
    assert.deepEqual([leaders[0]?.revision, leaders[0]?.trackedFromRevision], [2, 2]);
    await assert.rejects(read(1, 1), { code: "INVALID_ARGUMENT", message: /read all rows/ });
  });

  it("report raised counters", async () => {
    await stores.execute(1, {
      kind: CommandKind.CMD_RAISE,
      value: toBytes(Raise, { revision: 500, sequenceFloor: 70 }),
    });
    const { leaders } = await cut();
    assert.deepEqual([leaders[0]?.trackedFromRevision, leaders[0]?.sequenceFloor], [500, 70]);
  });

  it("replace the whole region if its changes are evicted after the cut", async () => {
    await cut();
    for (const chunk of stores.replica(1, 1).changedKeys.history(1).chunks) chunk.evict();
    assert.deepEqual(await read(1, 0), ["-[d,e) da=1 -[e,f) -[h,i) -[k,l) -[p,q) -[s,t) -[t,u) -[v,w) -[x,y)"]);
  });

  it("send large regions in several blocks, and never skip one", async () => {
    for (const key of "bcd") await stores.put(1, key, "x".repeat(600_000));
    await cut();
    for (const since of [undefined, 0]) assert.deepEqual(await read(1, since), ["da=1 db=xxx dc=xxx", "dd=xxx"]);
    const first = { cutId: ID.cutId, regionId: 1, readerId: ++readerId };
    await call(Read, first);
    await assert.rejects(call(Read, first), { code: "NOT_FOUND" });
    await call(Close, ID);
    await assert.rejects(call(Read, { ...first, blockIndex: 1 }), { code: "NOT_FOUND" });
  });

  it("refuse a damaged row, and have the replica replaced", async () => {
    stores.replica(1, 1).context.overlay.put("da", encodeEnvelope("dother", fromLatin1("1"), 1));
    await cut();
    await assert.rejects(read(1), { code: "CORRUPTION" });
    assert.equal(stores.replica(1, 1).fault?.code, "CORRUPTION");
  });

  it("expire after a minute unless they are kept alive", async () => {
    await cut();
    await cut("second");
    await stores.time.advance(40_000);
    await call(Probe, ID);
    await stores.time.advance(25_000);
    assert.deepEqual(await read(1), ["da=1"]);
    await assert.rejects(read(1, undefined, "second"), /no longer has the cut/);
  });

  it("refuse a hold that is too long or meant for another store", async () => {
    await assert.rejects(call(Hold, { ...ID, holdMs: 60_000 }), { code: "INVALID_ARGUMENT" });
    await assert.rejects(call(Hold, { ...ID, storeId: 2 }), { code: "NOT_FOUND" });
    await assert.rejects(call(Hold, { ...ID, clusterId: 2 }), { code: "CLUSTER_MISMATCH" });
  });
});
