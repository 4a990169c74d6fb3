import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";

describe("a process that is stopping", function () {
  this.timeout(30_000);
  for (const [afterMs, code] of [
    [0, 0],
    [1_000, 130],
  ]) {
    it(`ends with ${code} at a second signal after ${afterMs} ms`, () => {
      const program = `
        import { runMain } from "${new URL("run-main.ts", import.meta.url).href}";
        runMain("test", async () => {
          for (const nowMs of [5, ${afterMs} + 5]) {
            performance.now = () => nowMs;
            process.emit("SIGINT", "SIGINT");
          }
        });`;
      assert.equal(spawnSync(process.execPath, ["--import=tsx", "--input-type=module", "-e", program]).status, code);
    });
  }
});
