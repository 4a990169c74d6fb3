import assert from "node:assert/strict";
import * as fc from "fast-check";
import { valueDifference } from "./value-difference.js";

type Value = string | Buffer | undefined;
const compare = (from: Value, to: Value) =>
  valueDifference(from === undefined ? from : Buffer.from(from), to === undefined ? to : Buffer.from(to));
const linesOf = (from: Value, to: Value) => compare(from, to).lines.map(({ sign, text }) => sign + text);

describe("the difference between two values", () => {
  it("gives a changed field of JSON its own line", () => {
    assert.deepEqual(linesOf('{"a":1,"b":2}', '{"a":1,"b":3}'), [" {", '   "a": 1,', '-  "b": 2', '+  "b": 3', " }"]);
  });

  it("names the one of several similar objects that has changed", () => {
    const servers = (changed: string) =>
      JSON.stringify({ servers: [0, ...["a", "b", "c"].map((name) => ({ on: name === changed, ports: [1], name }))] });
    const places = linesOf(servers("b"), servers("c")).filter((line) => line.startsWith("@ in"));
    assert.deepEqual(places, ['@ in servers[2] (name "b")', '@ in servers[3] (name "c")']);
  });

  it("marks the changed characters of a long line, and leaves out what is far from them", () => {
    const [removed, added] = compare(
      `${"a".repeat(5_000)}😀${"b".repeat(5_000)}`,
      `${"a".repeat(5_000)}😁${"b".repeat(5_000)}`,
    ).lines;
    assert.equal(removed?.text, `…${"a".repeat(80)}😀${"b".repeat(80)}…`);
    assert.equal(added?.text.slice(...added.changed!), "😁");
  });

  it("shows changes of whitespace and of bytes, and tells an empty value from an absent key", () => {
    assert.deepEqual(linesOf("[1,2]", "[1, 2]"), ["-[1,2]", "+[1, 2]"]);
    assert.deepEqual(linesOf("a", "a\n"), [" a", "+"]);
    assert.deepEqual(linesOf("", undefined), ["-"]);
    assert.match(linesOf("a", Buffer.of(255)).join(), /^-0000 {2}61 .*\+0000 {2}ff /);
  });

  it("shows a changed line whenever two values differ", async () => {
    const value = fc.oneof(
      fc.json(),
      fc.string({ unit: fc.constantFrom("a", "\n", "\r", "{", "\\") }),
      fc.uint8Array(),
    );
    const property = fc.property(value, value, (from, to) => {
      const [before, after] = [Buffer.from(from), Buffer.from(to)];
      assert.equal(/^[-+]/m.test(linesOf(before, after).join("\n")), !before.equals(after));
    });
    await fc.assert(property, { numRuns: 200 });
  });

  it("cuts a long difference, and gives only the sizes of huge values", () => {
    const { lines, note = "" } = compare(undefined, "a".repeat(200_000));
    assert.ok(lines[0]!.text.length < 66_000);
    assert.match(note, /only its beginning/);
    assert.match(compare("a", "a".repeat(2 << 20)).note ?? "", /from 1 to 2097152 bytes/);
  });

  it("gives up on values that would take minutes @slow", () => {
    const lines = Array.from({ length: 35_000 }, (_, at) => at);
    assert.match(compare(lines.join("\n"), lines.toReversed().join("\n")).note ?? "", /too many lines/);
  });
});
