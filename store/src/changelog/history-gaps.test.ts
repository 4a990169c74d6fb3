import assert from "node:assert/strict";
import { coversRange } from "@rhea/common";
import type { HistoryGap } from "../format/region-record.js";
import { withGap } from "./history-gaps.js";
import { joinRecordings, type Side } from "./range-history.js";

describe("gaps in a watch history", () => {
  it("are bounded in number, and never forgotten", () => {
    const added = Array.from({ length: 100 }, (_, step) => {
      const start = `k${(step * 37) % 100}/`;
      return { start, end: step === 5 ? "" : `${start}z`, step };
    });
    const gaps = added.reduce<HistoryGap[]>(withGap, []);
    assert.equal(gaps.length, 64);
    for (const { start, end, step } of added)
      assert.ok(gaps.some((gap) => gap.step >= step && coversRange(gap, start, end)));
  });

  it("survive a merge, each for the keys of its own side", () => {
    const side = (start: string, end: string, step: number): Side => ({
      range: { start, end },
      shiftMs: 0,
      recording: { since: 1, until: 2, segments: [], gaps: [{ start: "c", end: "x", step }] },
    });
    assert.deepEqual(joinRecordings([side("", "m", 9), side("m", "", 5)], 11)?.gaps, [
      { start: "m", end: "x", step: 5 },
      { start: "c", end: "m", step: 9 },
    ]);
  });
});
