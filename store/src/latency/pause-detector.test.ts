import assert from "node:assert/strict";
import { PauseDetector } from "./pause-detector.js";

/** What is reported at `nowMs`, after pauses of `pauseMs` that ended at `endsMs`. */
function reported(pauseMs: number, endsMs: number[], nowMs = endsMs.at(-1)!): number {
  const detector = new PauseDetector(600);
  for (const endMs of endsMs) detector.onTimer(pauseMs, endMs);
  return detector.recurringPauseMs(nowMs);
}

describe("PauseDetector", () => {
  it("ignores a single pause, pauses below the election timeout, and pauses far apart", () => {
    assert.equal(reported(60_000, [70_000]), 0);
    assert.equal(reported(599, [1_000, 2_000, 3_000]), 0);
    assert.equal(reported(2_000, [5_000, 200_000]), 0);
  });

  it("reports recurring pauses until two have failed to come", () => {
    assert.equal(reported(2_000, [5_000, 65_000]), 2_000);
    assert.equal(reported(2_000, [5_000, 65_000], 180_000), 2_000);
    assert.equal(reported(2_000, [5_000, 65_000], 190_000), 0);
  });
});
