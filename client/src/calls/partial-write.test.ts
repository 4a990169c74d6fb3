import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import { WriteRecord } from "./partial-write.js";

describe("the record of a write", () => {
  it("counts a part as written that has more keys than a call can have arguments", () => {
    const record = new WriteRecord("deleteAll");
    record.answer(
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
