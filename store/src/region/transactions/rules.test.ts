import assert from "node:assert/strict";
import { FEATURE_LEVEL, Command, CommandKind, TxnOp, TxnStepKind, toBytes, type CommandInit } from "@rhea/proto";
import { mayWrite, permissionsOf } from "../../service/grants.js";
import { bytes, execute, openAtLevel, sendSnapshot, settled } from "../../testing/test-engine.js";
import { checkCommand, needsSpace } from "../commands/table.js";

const kind = CommandKind.CMD_TRANSACTION;
const key = bytes("a");
const entries = [{ key, ops: TxnOp.TXN_PUT, value: bytes("1") }];
const command = (init: CommandInit) => Command.decode(toBytes(Command, { kind, entries, ...init }));
const OPS = [TxnOp.TXN_CHECK, TxnOp.TXN_GET, TxnOp.TXN_PUT, TxnOp.TXN_DELETE];
const eachOp = OPS.map((ops) => command({ entries: [{ key, ops }] }));
const eachStep = Object.values(TxnStepKind).map((step) => command({ txn: { kind: step } }));
const PREPARE = { kind, entries, txn: { kind: TxnStepKind.TXN_PREPARE, id: "t", primaryKey: bytes("z") } };

describe("transaction commands", () => {
  it("refuse fields that would be ignored", () => {
    const invalid: CommandInit[] = [
      { entries: [] },
      ...[0, 12, 17, 64, 66, 128].map((ops) => ({ entries: [{ key, ops }] })),
      ...[{ value: key }, { expect: key }, { ttlMs: 1 }, { remove: true }, { revision: 1 }].map((field) => ({
        entries: [{ key, ops: TxnOp.TXN_GET, ...field }],
      })),
      { ttlMs: 1 },
      { kind: CommandKind.CMD_PUT_LIST },
      { kind: CommandKind.CMD_PUT_LIST, entries: [{ key }], crossRegion: true },
    ];
    for (const init of invalid) assert.throws(() => checkCommand(command(init), 1), { code: "INVALID_ARGUMENT" });
  });

  it("need a read grant for checks and gets, and a write grant for writes", () => {
    const allowed = (prefix: string, access: string, commands: Command[]) =>
      commands.filter((each) => mayWrite(permissionsOf([{ prefix, access }]), each));
    assert.deepEqual(allowed("a", "read", eachOp), eachOp.slice(0, 2));
    assert.deepEqual(allowed("a", "write", [...eachOp, ...eachStep]), eachOp);
    assert.deepEqual(allowed("b", "write", eachOp), []);
  });

  it("check a range only with a grant for all of it, and within the limits", async () => {
    const range = (end: string, revision = 0): CommandInit => ({
      kind,
      entries: [{ key, value: bytes(end), ops: TxnOp.TXN_CHECK_RANGE, expect: Buffer.alloc(16), revision }],
    });
    const reader = permissionsOf([{ prefix: "a", access: "read" }]);
    assert.deepEqual(
      ["b", "c", ""].map((end) => mayWrite(reader, command(range(end)))),
      [true, false, false],
    );
    assert.throws(() => checkCommand(command(range("b", 16_385)), 1), { code: "BATCH_TOO_LARGE" });
    assert.equal((await execute(await openAtLevel(FEATURE_LEVEL), range("b"))).applied, true);
  });

  it("need disk space only for a put, and never after the prepare", () => {
    assert.deepEqual(eachOp.map(needsSpace), [false, false, true, false]);
    assert.deepEqual(eachStep.map(needsSpace), [true, false, false, false, false]);
  });

  it("defer a write that follows a proposed prepare until the resolve", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    const prepared = subject.region.execute(PREPARE);
    const write = subject.region.execute({ kind: CommandKind.CMD_GET_AND_PUT, key, value: bytes("2") });
    const tokens = [(await settled(subject.env, prepared)).revision];
    await execute(subject, { kind, entries: [{ key }], txn: { kind: TxnStepKind.TXN_RESOLVE, id: "t", tokens } });
    assert.equal(String((await settled(subject.env, write)).value), "1");
  });

  it("propose a write again if it meets an intent only at apply", async () => {
    const subject = await openAtLevel(FEATURE_LEVEL);
    const prepared = subject.region.execute(PREPARE);
    subject.internal.proposals.runBatch();
    subject.internal.intentWaits.forgetProposals();
    const write = subject.region.execute({ kind: CommandKind.CMD_GET_AND_PUT, key, value: bytes("2") });
    const tokens = [(await settled(subject.env, prepared)).revision];
    await execute(subject, { kind, entries: [{ key }], txn: { kind: TxnStepKind.TXN_RESOLVE, id: "t", tokens } });
    assert.equal(String((await settled(subject.env, write)).value), "1");
  });

  it("leave intents that a snapshot carries and replaces", async () => {
    const [from, to] = [await openAtLevel(FEATURE_LEVEL), await openAtLevel(FEATURE_LEVEL)];
    await execute(from, PREPARE);
    await execute(to, { ...PREPARE, entries: [{ key: bytes("b"), ops: TxnOp.TXN_GET }] });
    const install = await settled(from.env, sendSnapshot(from.internal, to));
    await settled(to.env, install(to.internal));
    assert.deepEqual([...to.internal.intents.holders], [["a", "t"]]);
    assert.deepEqual(
      ["ta", "tb"].filter((row) => to.kv.get(row)),
      ["ta"],
    );
  });
});
