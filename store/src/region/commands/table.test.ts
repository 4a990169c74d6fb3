import assert from "node:assert/strict";
import * as fc from "fast-check";
import { Command, CommandKind, MIN_LEVEL, isPackOfPuts, encodeLock, type CommandInit } from "@rhea/proto";
import { DATA, LOCKS } from "../../format/keys.js";
import { checkCommand, decide, isKeyspaceCommand, ruleOf, needsOwnEntry } from "./table.js";

const MOMENT = { timestamp: 1_000, revision: 7 };
const bytes = (text: string): Buffer => Buffer.from(text, "latin1");

/** Runs a command over a state and shows result and state after it. */
function run(
  state: Record<string, string>,
  init: CommandInit,
): { applied: boolean; value: string | undefined; after: Record<string, string> } {
  const view = (key: string): Buffer | undefined => (state[key] === undefined ? undefined : bytes(state[key]));
  const { result, changes } = decide(view, Command.decode(Command.encode(init).finish()), MOMENT);
  const map = new Map(Object.entries(state));
  for (const { key, value } of changes) {
    if (value === undefined) map.delete(key);
    else map.set(key, Buffer.from(value).toString("latin1"));
  }
  const after = Object.fromEntries(map);
  const value =
    result.value === null || result.value === undefined ? undefined : Buffer.from(result.value).toString("latin1");
  return { applied: result.applied ?? false, value, after };
}

describe("commands", () => {
  const key = bytes("k");
  const cases: [string, Record<string, string>, CommandInit, boolean, string | undefined, Record<string, string>][] = [
    [
      "put writes an empty value as a value",
      {},
      { kind: CommandKind.CMD_PUT, key, value: bytes("") },
      true,
      undefined,
      { dk: "" },
    ],
    [
      "invoke changes nothing",
      { dk: "0" },
      { kind: CommandKind.CMD_INVOKE, key, handler: "h", value: bytes("1") },
      true,
      undefined,
      { dk: "0" },
    ],
    [
      "putIfAbsent writes where nothing is",
      {},
      { kind: CommandKind.CMD_PUT_IF_ABSENT, key, value: bytes("1") },
      true,
      undefined,
      { dk: "1" },
    ],
    [
      "putIfAbsent gives what is there",
      { dk: "0" },
      { kind: CommandKind.CMD_PUT_IF_ABSENT, key, value: bytes("1") },
      false,
      "0",
      { dk: "0" },
    ],
    [
      "getAndPut gives the previous value",
      { dk: "0" },
      { kind: CommandKind.CMD_GET_AND_PUT, key, value: bytes("1") },
      true,
      "0",
      { dk: "1" },
    ],
    [
      "compareAndPut without an expectation needs the key absent",
      { dk: "" },
      { kind: CommandKind.CMD_COMPARE_AND_PUT, key, value: bytes("1") },
      false,
      undefined,
      { dk: "" },
    ],
    [
      "compareAndPut tells empty from absent",
      { dk: "" },
      { kind: CommandKind.CMD_COMPARE_AND_PUT, key, expect: bytes(""), value: bytes("1") },
      true,
      undefined,
      { dk: "1" },
    ],
    [
      "compareAndPut without a value deletes",
      { dk: "0" },
      { kind: CommandKind.CMD_COMPARE_AND_PUT, key, expect: bytes("0") },
      true,
      undefined,
      {},
    ],
    [
      "compareAndPutAll is all or nothing",
      { da: "1", db: "2" },
      {
        kind: CommandKind.CMD_COMPARE_AND_PUT_ALL,
        entries: [
          { key: bytes("a"), expect: bytes("1"), value: bytes("x") },
          { key: bytes("b"), expect: bytes("1"), value: bytes("x") },
        ],
      },
      false,
      undefined,
      { da: "1", db: "2" },
    ],
    [
      "putList lets the last of a key win",
      {},
      {
        kind: CommandKind.CMD_PUT_LIST,
        entries: [
          { key, value: bytes("1") },
          { key, value: bytes("2") },
        ],
      },
      true,
      undefined,
      { dk: "2" },
    ],
    [
      "deleteList deletes what is there",
      { da: "1", db: "2" },
      { kind: CommandKind.CMD_DELETE_LIST, entries: [{ key: bytes("a") }, { key: bytes("z") }] },
      true,
      undefined,
      { db: "2" },
    ],
    [
      "a sequence lives beside a value of the same key",
      { dk: "v" },
      { kind: CommandKind.CMD_RESET_SEQUENCE, key },
      true,
      undefined,
      { dk: "v" },
    ],
  ];
  for (const [name, state, command, applied, value, after] of cases) {
    it(name, () => assert.deepEqual(run(state, command), { applied, value, after }));
  }

  it("a sequence that has run out fails, or in an older entry saturates", () => {
    const state: Record<string, string> = {};
    const take = (step: number, featureLevel = MIN_LEVEL) => {
      const view = (at: string): Buffer | undefined => (state[at] === undefined ? undefined : bytes(state[at]));
      const init = { kind: CommandKind.CMD_GET_SEQUENCE, key, step };
      const { result, changes } = decide(view, Command.decode(Command.encode(init).finish()), {
        ...MOMENT,
        featureLevel,
      });
      for (const change of changes) state[change.key] = Buffer.from(change.value ?? []).toString("latin1");
      return result.error?.code ?? [result.sequenceStart, result.sequenceEnd];
    };
    assert.deepEqual(take(Number.MAX_SAFE_INTEGER - 1), [0, Number.MAX_SAFE_INTEGER - 1]);
    assert.equal(take(2), "SEQUENCE_EXHAUSTED");
    assert.deepEqual(take(10, 13), [Number.MAX_SAFE_INTEGER - 1, Number.MAX_SAFE_INTEGER]);
    assert.deepEqual(take(10, 13), [Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER]);
    assert.equal(take(1), "SEQUENCE_EXHAUSTED");
  });

  it("an unknown kind is never guessed at", () => {
    assert.throws(() => run({}, { kind: CommandKind.CMD_MERGE_COMMIT }), { code: "VERSION_UNSUPPORTED" });
  });

  it("one with fields of another kind, or of a later version, is refused before the log", () => {
    const check = (init: CommandInit) => checkCommand(Command.decode(Command.encode(init).finish()), 0);
    check({ kind: CommandKind.CMD_DELETE, key });
    for (const foreign of [{ entries: [{ key }] }, { split: {} }, { verify: {} }, { quarantine: {} }, { lock: {} }])
      assert.throws(() => check({ kind: CommandKind.CMD_DELETE, key, ...foreign }), { code: "INVALID_ARGUMENT" });
    // An ignored condition would leave the write unconditional.
    for (const stray of [
      { kind: CommandKind.CMD_DELETE, key, expect: key },
      { kind: CommandKind.CMD_PUT, key, value: key, expect: key },
      { kind: CommandKind.CMD_DELETE_LIST, entries: [{ key, expect: key }] },
      { kind: CommandKind.CMD_DELETE, key, openEnd: true },
    ])
      assert.throws(() => check(stray), { code: "INVALID_ARGUMENT" });
    assert.throws(() => check({ kind: CommandKind.CMD_PUT, key, value: key, extension: key }), {
      code: "VERSION_UNSUPPORTED",
    });
  });

  it("each row says truly which keys it reads and writes, and whether it grows", async () => {
    const small = fc.constantFrom("a", "b").map(bytes);
    const fields = { key: small, value: small, expect: fc.option(small) };
    const lock = encodeLock({ acquirer: Buffer.alloc(16), claim: 1, fencingToken: 1, endsAt: 1, context: bytes("") });
    const kind = fc.constantFrom(...Object.values(CommandKind));
    const commands = fc.record({ kind, ...fields, entries: fc.array(fc.record(fields), { maxLength: 2 }) });
    await fc.assert(
      fc.property(commands, fc.constantFrom(undefined, Buffer.alloc(8)), (init, stored) => {
        const command = Command.decode(Command.encode(init).finish());
        if (command.kind === CommandKind.CMD_RAISE_SEQUENCES)
          for (const entry of command.entries) entry.value = Buffer.alloc(8);
        const { from, readSet, grows, writes } = ruleOf(command);
        if (from === "nobody" || needsOwnEntry(command) || isKeyspaceCommand(command) || isPackOfPuts(command)) return;
        const view = (read: string): Buffer | undefined => {
          assert.ok(readSet(command).includes(read), `kind ${command.kind} reads ${read}`);
          return stored && (read.startsWith(LOCKS) ? lock : stored);
        };
        const { changes } = decide(view, command, MOMENT);
        assert.ok(grows || changes.every(({ value }) => value === undefined), `kind ${command.kind} writes`);
        for (const { key, value } of changes.filter((change) => change.key.startsWith(DATA))) {
          const declared = writes(command).filter((write) => DATA + Buffer.from(write.key).toString("latin1") === key);
          const isDeclared = declared.some((write) =>
            write.kind === "put"
              ? value !== undefined && Buffer.compare(write.value, value) === 0
              : write.kind === (value === undefined ? "delete" : "compute") || write.kind === "renew",
          );
          assert.ok(isDeclared, `kind ${command.kind} does not declare its write of ${key}`);
        }
      }),
      { numRuns: 1_000 },
    );
  });
});
