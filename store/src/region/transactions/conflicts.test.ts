import assert from "node:assert/strict";
import { fromLatin1, toLatin1 } from "@rhea/common";
import { Command, CommandKind, ReadKind, TxnOp, TxnStepKind, toBytes } from "@rhea/proto";
import type { CommandInit, KeyValueInit } from "@rhea/proto";
import { VirtualStores } from "../../testing/virtual-stores.js";
import { MAX_SHARES } from "./intent-row.js";
import { recordKeyOf } from "./operations.js";

const kind = CommandKind.CMD_TRANSACTION;
const key = fromLatin1("a");
const GET = { key, ops: TxnOp.TXN_GET };
const PUT = { key, ops: TxnOp.TXN_PUT, value: fromLatin1("2") };
const RANGE = { key: fromLatin1("0"), value: fromLatin1("g"), ops: TxnOp.TXN_CHECK_RANGE, revision: 100 };
const BUSY = { code: "SERVER_BUSY" };

describe("shared intents @slow", function () {
  this.timeout(60_000);
  /** Regions 1 [,h), 2 [h,p) and 3 [p,). Region 3 has no quorum, so intents stay until a test resolves them. */
  let stores: VirtualStores;

  beforeEach(async () => {
    stores = await new VirtualStores().begin("h", "p");
    await stores.lead(3, 3);
    await stores.at(3, (leader) => leader.removePeer(31));
    stores.crash(3);
  });

  const execute = async (command: CommandInit) => stores.time.finish((await stores.leader(1)).execute(command));
  const read = async (how: ReadKind) => stores.time.finish((await stores.leader(1)).read({ kind: how, key }));
  const prepare = (id: string, entries: KeyValueInit[] = [GET], sharesReads = true) =>
    execute({ kind, entries, txn: { kind: TxnStepKind.TXN_PREPARE, id, primaryKey: fromLatin1("z"), sharesReads } });
  const resolve = (id: string, ...tokens: number[]) =>
    execute({ kind, entries: [{ key }], txn: { kind: TxnStepKind.TXN_RESOLVE, id, tokens } });
  const lock = (command: CommandKind, acquirer: number) =>
    execute({ kind: command, key, lock: { acquirer: Buffer.alloc(16, acquirer), claim: 1, leaseMs: 1_000 } });

  it("block writes until the last one is resolved, but no check or read", async () => {
    await stores.put(1, "a", "1");
    for (const id of ["t", "u", "t"]) await prepare(id);
    assert.equal((await execute({ kind, entries: [GET, { ...PUT, key: fromLatin1("b") }] })).applied, true);
    assert.equal(String((await read(ReadKind.READ_GET)).value), "1");
    assert.equal((await read(ReadKind.READ_SCAN)).entries.length, 2);
    await resolve("u");
    await assert.rejects(prepare("v", [GET, PUT]), BUSY);
    await assert.rejects(execute({ kind: CommandKind.CMD_DELETE, key }), BUSY);
    await assert.rejects(execute({ kind: CommandKind.CMD_DELETE_RANGE, endKey: fromLatin1("h") }), BUSY);
    await resolve("t");
    assert.equal((await prepare("v", [PUT])).applied, true);
    await assert.rejects(prepare("w"), BUSY);
  });

  it("exclude the gets of a procedure or of a legacy entry, both ways", async () => {
    await prepare("t");
    await assert.rejects(prepare("old", [GET], false), BUSY);
    await resolve("t");
    await prepare("old", [GET], false);
    await assert.rejects(prepare("u"), BUSY);
  });

  it("queue behind a waiting write, so that it does not starve", async () => {
    await prepare("t");
    const write = (await stores.leader(1)).execute({ kind: CommandKind.CMD_PUT, key, value: key });
    const later = (await stores.leader(1)).execute({ kind, entries: [GET], txn: { id: "u", sharesReads: true } });
    await resolve("t");
    const [first, second] = await stores.time.finish(Promise.all([write, later]));
    assert.ok(first.revision < second.revision);
  });

  it("are limited on one key", async () => {
    for (let i = 0; i < MAX_SHARES; i++) await prepare(`t${i}`);
    await assert.rejects(prepare("u"), BUSY);
    await resolve("t0");
    assert.equal((await prepare("u")).applied, true);
  });

  it("let a live key be renewed, which an exclusive intent does not", async () => {
    const renew = () => execute({ kind: CommandKind.CMD_RENEW, key, ttlMs: 90_000 });
    await stores.put(1, "a", "1", { ttlMs: 60_000 });
    await prepare("t", [PUT]);
    await assert.rejects(renew(), BUSY);
    await resolve("t");
    await prepare("u", [RANGE, GET]);
    assert.equal((await renew()).applied, true);
  });

  it("hide the expiry of a value that they saw", async () => {
    await stores.put(1, "a", "1", { ttlMs: 1_000 });
    for (const id of ["t", "u"]) await prepare(id);
    await stores.time.advance(10_000);
    await assert.rejects(read(ReadKind.READ_GET), BUSY);
    await assert.rejects(stores.execute(1, { kind: CommandKind.CMD_RENEW, key, ttlMs: 1 }), BUSY);
    await assert.rejects(prepare("v"), BUSY);
    for (const id of ["t", "u"]) await resolve(id);
    await prepare("v");
    assert.equal((await read(ReadKind.READ_GET)).exists, false);
  });

  it("keep a lock from changing hands, but not from being renewed, nor its name from being written", async () => {
    const { revision } = await lock(CommandKind.CMD_LOCK, 1);
    await prepare("t", [{ key, ops: TxnOp.TXN_CHECK_LOCK, revision }]);
    assert.equal((await lock(CommandKind.CMD_KEEP_LEASE, 1)).applied, true);
    await resolve("u", (await prepare("u", [PUT])).revision);
    assert.equal(String((await read(ReadKind.READ_GET)).value), "2");
    await assert.rejects(lock(CommandKind.CMD_UNLOCK, 1), BUSY);
    await assert.rejects(stores.execute(1, { kind: CommandKind.CMD_BREAK_LOCK, key }), BUSY);
    await stores.time.advance(5_000);
    await assert.rejects(lock(CommandKind.CMD_LOCK, 2), BUSY);
    await resolve("t");
    assert.equal((await lock(CommandKind.CMD_LOCK, 2)).applied, true);
  });

  it("on a range block inserts and range deletions there, and nothing else", async () => {
    for (const id of ["t", "u"]) await prepare(id, [RANGE]);
    await assert.rejects(prepare("v", [PUT]), BUSY);
    await assert.rejects(execute({ kind: CommandKind.CMD_PUT, key, value: key }), BUSY);
    await assert.rejects(execute({ kind: CommandKind.CMD_DELETE_RANGE, key, endKey: fromLatin1("h") }), BUSY);
    await stores.put(1, "g", "1");
    assert.equal((await read(ReadKind.READ_SCAN)).entries.length, 1);
  });

  it("on a range wait for a pending insert, and exclude a procedure", async () => {
    await prepare("t", [PUT]);
    await assert.rejects(prepare("u", [RANGE]), BUSY);
    await resolve("t");
    await prepare("u", [RANGE]);
    await assert.rejects(prepare("procedure", [GET], false), BUSY);
  });

  it("on a range hide the expiry of a value in it", async () => {
    await stores.put(1, "a", "1", { ttlMs: 1_000 });
    await prepare("t", [RANGE]);
    assert.equal((await read(ReadKind.READ_GET)).exists, true);
    await stores.time.advance(10_000);
    for (const how of [ReadKind.READ_GET, ReadKind.READ_SCAN]) await assert.rejects(read(how), BUSY);
    await assert.rejects(prepare("u", [RANGE]), BUSY);
    assert.notEqual(stores.replica(1, 1).context.overlay.get("da"), undefined);
    await execute({ kind, entries: [{ key: RANGE.key }], txn: { kind: TxnStepKind.TXN_RESOLVE, id: "t" } });
    assert.equal((await read(ReadKind.READ_GET)).exists, false);
  });

  it("on a range cover both sides of a split, also after a restart and a merge", async () => {
    const put = async (regionId: number, name: string) =>
      stores.time.finish(
        (await stores.leader(regionId)).execute({ kind: CommandKind.CMD_PUT, key: fromLatin1(name), value: key }),
      );
    await prepare("t", [RANGE]);
    await stores.split(1, "c", 4);
    await stores.restart(1, 2);
    await assert.rejects(put(1, "b"), BUSY);
    await assert.rejects(put(4, "d"), BUSY);
    await stores.start(3);
    await stores.time.until("no intents", () => [1, 4].every((id) => stores.replica(id, 1).intents.isEmpty), 60_000);
    await prepare("u", [RANGE]);
    await stores.merge(4, 1);
    await assert.rejects(put(4, "b"), BUSY);
    await stores.verify(4);
  });

  it("survive a split and a restart, and go once their attempts are known to have ended", async () => {
    for (const id of ["t", "u"]) await prepare(id);
    await stores.split(1, "0", 4);
    const holders = () =>
      stores
        .replica(4, 1)
        .intents.shares.get("a")
        ?.map(({ id }) => id);
    assert.deepEqual(holders(), ["t", "u"]);
    await stores.restart(1);
    assert.deepEqual(holders(), ["t", "u"]);
    await stores.start(3);
    await stores.time.until("no intents", () => stores.replica(4, 1).intents.isEmpty, 60_000);
  });
});

describe("the key of a transaction record", () => {
  const keyOf = (entry: KeyValueInit, end = ""): string =>
    toLatin1(recordKeyOf(Command.decode(toBytes(Command, { kind, entries: [entry] })), "t", { start: "", end }));

  it("is the attempt's own if the highest key is only read, and there is room in its region", () => {
    assert.deepEqual([keyOf(GET), keyOf(PUT), keyOf(GET, "a\0")], ["a\0t", "a", "a"]);
    assert.equal(keyOf({ ...GET, key: Buffer.alloc(4_096) }).length, 4_096);
  });
});
