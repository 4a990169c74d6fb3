import assert from "node:assert/strict";
import * as fc from "fast-check";
import { fromLatin1, isInRange } from "@rhea/common";
import { Command, CommandKind, type CommandInit } from "@rhea/proto";
import { keyOutOfRange } from "./command-range.js";

/** Few letters, the extremes among them, so that keys and bounds are often equal or prefixes. */
const text = fc.array(fc.constantFrom("\0", "a", "b", "\xff"), { maxLength: 3 }).map((letters) => letters.join(""));
const make = (init: CommandInit): Command => Command.decode(Command.encode(init).finish());
const stray = (init: CommandInit, start: string, end: string) => {
  const key = keyOutOfRange(make(init), { start, end });
  return key === undefined ? undefined : Buffer.from(key).toString("latin1");
};

describe("the keys that a region does not own", () => {
  it("are told as the order of strings tells them", async () => {
    await fc.assert(
      fc.property(text, text, text, (key, start, end) => {
        const isOwned = stray({ kind: CommandKind.CMD_PUT, key: fromLatin1(key) }, start, end) === undefined;
        assert.equal(isOwned, isInRange(key, start, end));
      }),
      { numRuns: 2_000 },
    );
  });

  it("are looked for in the whole list", () => {
    const entries = ["b", "c", "x"].map((key) => ({ key: fromLatin1(key) }));
    for (const kind of [
      CommandKind.CMD_PUT_LIST,
      CommandKind.CMD_DELETE_LIST,
      CommandKind.CMD_COMPARE_AND_PUT_ALL,
    ] as const) {
      assert.equal(stray({ kind, entries }, "a", "m"), "x");
      assert.equal(stray({ kind, entries }, "c", ""), "b");
      assert.equal(stray({ kind, entries }, "b", ""), undefined);
    }
  });

  it("are both bounds of a range that is to be deleted, the end itself excepted", () => {
    const clear = (from: string, to: string) =>
      stray({ kind: CommandKind.CMD_DELETE_RANGE, key: fromLatin1(from), endKey: fromLatin1(to) }, "b", "m");
    assert.equal(clear("b", "m"), undefined);
    assert.equal(clear("a", "m"), "a");
    assert.equal(clear("c", "m\0"), "m\0");
    assert.equal(clear("c", ""), "", "the end of the keyspace");
    const last = { kind: CommandKind.CMD_DELETE_RANGE, key: fromLatin1("c") };
    assert.equal(stray(last, "b", ""), undefined);
  });
});
