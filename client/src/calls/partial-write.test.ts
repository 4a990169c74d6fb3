import assert from "node:assert/strict";
import { inspect } from "node:util";
import { RheaError } from "@rhea/common";
import { PartialWriteError, WriteRecord } from "./partial-write.js";

describe("the record of a write", () => {
  it("counts a part as written that has more keys than a call can have arguments @slow", () => {
    const record = new WriteRecord("deleteAll");
    record.add(
      Array.from({ length: 200_000 }, (_, index) => ({ index, start: "a" })),
      true,
    );
    const failure = {
      regionId: 2,
      pieces: [{ start: "b" }],
      maybeApplied: false,
      error: new RheaError("DISK_FULL", "full"),
    };
    assert.throws(() => record.end([failure]), /was deleted: .* and 199995 more; 1 not deleted/);
  });
});

describe("PartialWriteError", () => {
  it("prints briefly when it is uncaught, and keeps its lists", () => {
    const cause = new RheaError("DISK_FULL", "full");
    const keys = Array.from({ length: 200 }, (_, index) => ({ index, key: Buffer.from(`key/${index}`) }));
    const failures = keys.map(({ index }) => ({ regionId: index, count: 1, error: cause }));
    const error = new PartialWriteError("putAll", { applied: keys, notApplied: keys, unknown: [] }, failures, cause);
    error.stack = cause.stack = "";
    assert.ok(inspect(error, { customInspect: false, depth: 5 }).split("\n").length < 30);
    assert.match(error.message, /region 4: DISK_FULL and 195 more\): full$/);
    assert.deepEqual([error.outcome.applied, error.failures.length], [keys, 200]);
    assert.ok(Object.keys(error).includes("outcome"));
  });

  it("can be made from the number of keys", () => {
    const cause = new RheaError("DEADLINE_EXCEEDED", "late", { details: { maybeApplied: true } });
    const error = new PartialWriteError("putAll", 5, [{ regionId: 2, count: 3, error: cause }], cause);
    assert.equal(error.message, "putAll: 3 of 5 not confirmed (region 2: DEADLINE_EXCEEDED): late");
    assert.deepEqual([error.details.maybeApplied, error.failures[0]?.maybeApplied], [true, true]);
  });
});
