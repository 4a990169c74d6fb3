import assert from "node:assert/strict";
import { Command, CommandKind } from "../../gen/rhea.js";
import { decodeLoggedCommand } from "./logged-command.js";

describe("a command in the log", () => {
  const key = Buffer.from("k");

  it("of level 3 may hold anything in fields that came later", () => {
    const overlong = [...Array<number>(11).fill(0x80), 0];
    const entry = [10, 1, ...key, 32, ...overlong, 40, ...overlong];
    const field17 = [0x8a, 1, 1, 0xff];
    const group18 = [0x93, 1, 8, 1, 0x94, 1];
    const bytes = Buffer.from([8, CommandKind.CMD_PUT_LIST, 82, entry.length, ...entry, ...field17, ...group18, 88, 7]);
    const meant = Command.encode({ kind: CommandKind.CMD_PUT_LIST, entries: [{ key }], step: 7 }).finish();
    assert.deepEqual(decodeLoggedCommand(bytes, 3), Command.decode(meant));
    assert.throws(() => decodeLoggedCommand(bytes, 4));
  });

  it("of level 4 may hold anything in the field that names a procedure", () => {
    const meant = Command.encode({ key, lock: { context: key }, entries: [{ remove: true, ttlMs: 1 }] }).finish();
    const bytes = Buffer.from([...meant, 0x92, 1, 1, 0xff]);
    assert.deepEqual(decodeLoggedCommand(bytes, 4), Command.decode(meant));
    assert.throws(() => decodeLoggedCommand(bytes, 5));
  });

  it("of level 8 has the fields of a transaction step, but none that came later", () => {
    const [entry, txn] = [{ key, ops: 1 }, { term: 7, failure: 1 } as const];
    const bytes = Command.encode({ entries: [{ ...entry, revision: 5 }], txn: { ...txn, failedEntry: 1 } }).finish();
    assert.deepEqual(decodeLoggedCommand(bytes, 8), Command.decode(Command.encode({ entries: [entry], txn }).finish()));
    assert.deepEqual(decodeLoggedCommand(bytes, 9), Command.decode(bytes));
  });

  it("of level 9 may hold anything in the fields for revisions", () => {
    const meant = Command.encode({ key }).finish();
    const bytes = Buffer.from([...meant, 0xc0, 1, ...Array<number>(11).fill(0x80), 0]);
    assert.deepEqual(decodeLoggedCommand(bytes, 9), Command.decode(meant));
    assert.throws(() => decodeLoggedCommand(bytes, 10));
  });

  it("of level 3 keeps every field of that level", () => {
    const bytes = Command.encode({
      entries: [{ key, value: key, expect: key }],
      split: { splitKey: key, childRegionId: 2, childPeerIds: [3, 4] },
      verify: { comparisonId: 5 },
      quarantine: { agreeingPeerIds: [6], odd: [{ peerId: 7, reason: "r" }] },
    }).finish();
    assert.deepEqual(decodeLoggedCommand(bytes, 3), Command.decode(bytes));
  });
});
