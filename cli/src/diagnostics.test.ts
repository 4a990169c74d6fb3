import assert from "node:assert/strict";
import { PassThrough } from "node:stream";
import { progressBar } from "./diagnostics.js";

/** The lines for updates given as seconds, amount and total. */
function linesOf(isTerminal: boolean, ...updates: (readonly [number, number, number?])[]): string[] {
  let nowMs = 0;
  const lines: string[] = [];
  const cli = { stdout: new PassThrough(), stderr: new PassThrough(), isTerminal, now: () => nowMs };
  const update = progressBar({ cli, output: "table" }, { show: (line) => void lines.push(line) }, "copying");
  for (const [seconds, done, total] of updates) {
    nowMs = seconds * 1_000;
    update(done, total);
  }
  return lines;
}

describe("progressBar", () => {
  it("estimates the time left, and stops at 100% when the total was too low", () => {
    assert.deepEqual(linesOf(true, [3, 30, 120], [3, 150, 120]), [
      "copying [==        ] 25% 30 of 120, 10/s, 9 s left",
      "copying [==========] 100% 150 of 150, 50/s",
    ]);
  });

  it("gives no time left without a total, and no rate at first", () => {
    assert.deepEqual(linesOf(true, [1, 10], [4, 40]), ["copying 10", "copying 40, 10/s"]);
  });

  it("estimates from the recent rate", () => {
    const lines = linesOf(false, [30, 3_000, 4_000], [60, 3_300, 4_000]);
    assert.equal(lines[1], "copying 82% 3300 of 4000, 10/s, 70 s left");
  });
});
