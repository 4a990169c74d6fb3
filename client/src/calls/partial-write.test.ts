import assert from "node:assert/strict";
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
    assert.throws(() => record.end([failure]), /200000 written; 1 not written/);
  });
});

describe("PartialWriteError", () => {
  it("can be made from the number of keys", () => {
    const cause = new RheaError("DEADLINE_EXCEEDED", "late", { details: { maybeApplied: true } });
    const error = new PartialWriteError("putAll", 5, [{ regionId: 2, count: 3, error: cause }], cause);
    assert.equal(error.message, "putAll: 3 of 5 not confirmed (region 2: DEADLINE_EXCEEDED): late");
    assert.deepEqual([error.details.maybeApplied, error.failures[0]?.maybeApplied], [true, true]);
  });
});
