import assert from "node:assert/strict";
import {
  Command,
  CommandKind,
  KeyPolicy,
  Read,
  ReadKind,
  TxnOp,
  isPackOfPuts,
  putsOf,
  type CommandInit,
  type ReadInit,
} from "@rhea/proto";
import * as fc from "fast-check";
import { compileProcedures } from "../procedures/compile.js";
import { decide } from "../region/commands/table.js";
import { mayRead, mayWrite, permissionsOf } from "./grants.js";

const command = (init: CommandInit) => Command.decode(Command.encode(init).finish());
const read = (init: ReadInit) => Read.decode(Read.encode(init).finish());
const text = fc.string({ unit: fc.constantFrom("a", "b", "c"), maxLength: 2 });
const key = text.map((each) => Buffer.from(each));
const grants = fc.array(fc.record({ prefix: text, access: fc.constantFrom("read", "write") }), { maxLength: 4 });

const UNBATCHED: number[] = [CommandKind.CMD_DELETE_RANGE, CommandKind.CMD_SET_POLICY, CommandKind.CMD_PURGE_HISTORY];

describe("grants", () => {
  it("let no command look at or change a key outside of the prefixes to write, whatever fields it has", async () => {
    const kind = fc.constantFrom(...Object.values(CommandKind).filter((each) => !UNBATCHED.includes(each)));
    const lock = fc.constant({ acquirer: Buffer.alloc(16), claim: 1, leaseMs: 100 });
    const procedure = fc.constant({ name: "all", version: 1 });
    const module =
      'export const name = "all", version = 1; export function run(keys) { keys.forEach((k) => k.put("")) }';
    const moment = { timestamp: 1, revision: 1, procedures: compileProcedures([{ file: "all.mjs", text: module }]) };
    const commands = fc
      .record({ kind, key, lock, procedure, entries: fc.array(fc.record({ key }), { maxLength: 3 }) })
      .map(command);
    await fc.assert(
      fc.property(grants, commands, (given, asked) => {
        if (!mayWrite(permissionsOf(given), asked)) return;
        const viewed: string[] = [];
        const calls = isPackOfPuts(asked) ? putsOf(asked) : [asked];
        const changes = calls.flatMap((call) => decide((each) => void viewed.push(each), call, moment).changes);
        for (const touched of [...viewed, ...changes.map((change) => change.key)])
          assert.ok(given.some(({ prefix, access }) => access === "write" && touched.startsWith(prefix, 1)));
      }),
      { numRuns: 3_000 },
    );
  });

  it("refuse a foreign key in a field that the kind ignores, whose region a routing error would name", () => {
    const permissions = permissionsOf([{ prefix: "a", access: "write" }]);
    const own = Buffer.from("a");
    const allowed = (other: Buffer) => [
      mayRead(permissions, read({ kind: ReadKind.READ_MULTI_GET, keys: [own], key: other })),
      mayWrite(permissions, command({ kind: CommandKind.CMD_PUT, key: own, entries: [{ key: other }] })),
      mayWrite(permissions, command({ kind: CommandKind.CMD_PUT_LIST, key: other })),
    ];
    assert.deepEqual([new Set(allowed(own)), new Set(allowed(Buffer.from("b")))], [new Set([true]), new Set([false])]);
  });

  it("let only who may write a RheaData's records change its policy, or name itself its applier", () => {
    const [key, endKey, record] = [Buffer.from("a/"), Buffer.from("a0"), Buffer.from(".rheadata/a/@n")];
    const value = KeyPolicy.encode({ prefix: "a/", name: "n" }).finish();
    const put = (written: Buffer) => ({ key: written, ops: TxnOp.TXN_PUT });
    const commands = [
      { kind: CommandKind.CMD_SET_POLICY, key, endKey, value },
      { kind: CommandKind.CMD_TRANSACTION, applier: "n", entries: [put(key), put(record)] },
      { kind: CommandKind.CMD_TRANSACTION, applier: "n", entries: [put(key), { key: record, ops: TxnOp.TXN_GET }] },
    ];
    const allowed = (access: string) => {
      const permissions = permissionsOf([
        { prefix: "a/", access: "write" },
        { prefix: ".rheadata/a/", access },
      ]);
      return commands.map((each) => mayWrite(permissions, command(each)));
    };
    assert.deepEqual(
      [allowed("write"), allowed("read")],
      [
        [true, true, false],
        [false, false, false],
      ],
    );
  });

  it("need a read grant for history, and a write grant to purge it", () => {
    const permissions = permissionsOf([{ prefix: "a", access: "read" }]);
    const [key, endKey] = [Buffer.from("a"), Buffer.from("c")];
    assert.ok(mayRead(permissions, read({ kind: ReadKind.READ_HISTORY, key })));
    assert.ok(!mayRead(permissions, read({ kind: ReadKind.READ_HISTORY, key: endKey })));
    assert.ok(!mayRead(permissions, read({ kind: ReadKind.READ_SCAN_HISTORY, key, endKey })));
    assert.ok(!mayWrite(permissions, command({ kind: CommandKind.CMD_PURGE_HISTORY, entries: [{ key }] })));
  });

  it("cover a range exactly if they cover each key in it @slow", async () => {
    const letters = ["", "a", "b", "c", "d"];
    const all = letters.flatMap((first) => letters.map((second) => first + second));
    await fc.assert(
      fc.property(grants, text, text, (given, start, end) => {
        fc.pre(end === "" || start < end);
        const inside = all.filter((each) => each >= start && (end === "" || each < end));
        const covers = (some: typeof given) =>
          inside.every((each) => some.some(({ prefix }) => each.startsWith(prefix)));
        const range = { key: Buffer.from(start), endKey: Buffer.from(end) };
        const permissions = permissionsOf(given);
        for (const kind of [ReadKind.READ_SCAN, ReadKind.READ_REVERSE_SCAN, ReadKind.READ_SCAN_SEQUENCES])
          assert.equal(mayRead(permissions, read({ kind, ...range })), covers(given));
        const deletion = command({ kind: CommandKind.CMD_DELETE_RANGE, ...range });
        assert.equal(mayWrite(permissions, deletion), covers(given.filter(({ access }) => access === "write")));
      }),
      { numRuns: 3_000 },
    );
  });

  it("tell the TTL only of keys that may be read", () => {
    const permissions = permissionsOf([{ prefix: "a", access: "read" }]);
    const may = (each: string) => mayRead(permissions, read({ kind: ReadKind.READ_TTL, key: Buffer.from(each) }));
    assert.deepEqual(["a1", "b1"].map(may), [true, false]);
  });

  it("take a prefix as its UTF-8 bytes", () => {
    const permissions = permissionsOf([{ prefix: "ÿ", access: "read" }]);
    const may = (bytes: Buffer) => mayRead(permissions, read({ kind: ReadKind.READ_GET, key: bytes }));
    assert.deepEqual([Buffer.from("ÿx"), Buffer.from([255]), Buffer.from("Ā")].map(may), [true, false, false]);
  });
});

describe("reservations", () => {
  it("need a write grant to make, and a read grant to see", () => {
    const key = Buffer.from("a");
    const reads = [
      { kind: ReadKind.READ_RESERVE, key },
      { kind: ReadKind.READ_RESERVED_KEYS, keys: [key] },
    ].map((read) => Read.decode(Read.encode(read).finish()));
    const verdicts = (prefix: string, access: string) =>
      reads.map((read) => mayRead(permissionsOf([{ prefix, access }]), read));
    assert.deepEqual(verdicts("a", "write"), [true, true]);
    assert.deepEqual(verdicts("a", "read"), [false, true]);
    assert.deepEqual(verdicts("b", "write"), [false, false]);
  });
});

describe("the wait queue of a lock", () => {
  it("is only for who may take the lock", () => {
    const reads = [undefined, { waitMs: 1 }].map((lockWait) =>
      Read.decode(Read.encode({ kind: ReadKind.READ_LOCK, key: Buffer.from("a"), lockWait }).finish()),
    );
    const verdicts = (access: string) => reads.map((read) => mayRead(permissionsOf([{ prefix: "a", access }]), read));
    assert.deepEqual(verdicts("read"), [true, false]);
    assert.deepEqual(verdicts("write"), [true, true]);
  });
});
