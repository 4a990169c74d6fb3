import assert from "node:assert/strict";
import { PassThrough } from "node:stream";
import { progressBar } from "./diagnostics.js";

describe("progressBar", () => {
  it("estimates the time left, and stops at 100% when the total was too low", () => {
    let nowMs = 0;
    const lines: string[] = [];
    const cli = { stdout: new PassThrough(), stderr: new PassThrough(), isTerminal: true, now: () => nowMs };
    const update = progressBar({ cli, output: "table" }, { show: (line) => void lines.push(line) }, "copying");
    nowMs = 3_000;
    update(1, 4);
    update(5, 4);
    assert.deepEqual(lines, [
      "copying [=====               ] 25% 1 of 4, 9 s left",
      "copying [====================] 100% 5 of 5",
    ]);
  });
});
