import assert from "node:assert/strict";
import { checkWatches, type SeenEvent, type Write } from "./checker.js";

/** One after the other, each for 5 ms. */
const WRITES = (
  [
    ["put", "a"],
    ["merge", "b"],
    ["delete", ""],
    ["put", "c"],
    ["put", "refused"],
    ["put", "unknown"],
  ] as const
).map(([kind, value], at): Write => {
  const outcome = value === "refused" || value === "unknown" ? value : "applied";
  const endedMs = outcome === "applied" ? 10 * at + 15 : Infinity;
  return { kind, value, hasTtl: false, beganMs: 10 * at + 10, endedMs, outcome };
});

/** `a@1` is a put at revision 1, `-@1` a delete, `!@1` an expiry; `b@2<a` has a previous value. */
function eventOf(word: string): SeenEvent {
  const [value = "", revision, previous] = word.split(/[@<]/);
  const kind = value === "-" ? "delete" : value === "!" ? "expire" : "put";
  return { kind, value: kind === "put" ? value : undefined, previous, revision: Number(revision), atMs: 100 };
}

/** A line for each watcher; `|` stands for COMPACTED. */
function check(lines: readonly string[], final = "c"): string | undefined {
  const observations = lines.map((line, i) => ({
    name: `w${i}`,
    covers: () => true,
    withPrevious: line.includes("<"),
    segments: line.split(" | ").map((part, at) => ({
      notBeforeMs: 0,
      sinceMs: at === 0 ? 0 : 100,
      events: new Map([["k", part.split(" ").map(eventOf)]]),
    })),
  }));
  return checkWatches(new Map([["k", WRITES]]), observations, new Map([["k", final]]));
}

describe("the judge of watches", () => {
  it("accepts all changes, with or without a write whose outcome is unknown, and a gap that was told", () => {
    assert.equal(check(["a@1 a,b@2 -@3 c@4", "a@1 a,b@2<a -@3<a,b c@4", "a@1 | c@4"]), undefined);
    assert.equal(check(["a@1 a,b@2 -@3 c@4 unknown@5"], "unknown"), undefined);
  });

  for (const [lines, finding] of [
    [["a,b@2 -@3 c@4"], "put of a .* is missing"],
    [["a@1 a,b@2 c@4"], "delete .* is missing"],
    [["a@1 | a,b@2 c@4"], "delete .* is missing"],
    [["a@1 a@1 a,b@2 -@3 c@4"], "comes twice"],
    [["a@1 a,b@2 -@3 refused@4 c@5"], "was never written"],
    [["c@1 a@2 a,b@3"], "is out of order"],
    [["a@1 -@2 a,b@3 c@4"], "nobody deleted it"],
    [["a@2 a,b@1 -@3 c@4"], "the revision falls"],
    [["a@1 a,b@2 !@3 c@4"], "without a TTL"],
    [["a@1 b@2 -@3 c@4"], "is not what the merge"],
    [["a@1 a,b@2<a -@3<a c@4"], "replaces a,b, not a"],
    [["a@1 a,b@2 -@3 c@4 unknown@5"], "a scan finds c"],
    [["a@1 a,b@2 -@3 c@5", "a@1 a,b@2 -@4 c@5"], "another watcher saw"],
  ] as const) {
    it(`finds what is wrong with ${lines.join(" and ")}`, () => assert.match(check(lines) ?? "", new RegExp(finding)));
  }
});
