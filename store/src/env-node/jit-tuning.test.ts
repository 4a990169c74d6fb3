import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";

describe("optimizing sooner", () => {
  it("gets a function optimized within 1,000 calls only while writes go on, and V8 knows the flags (needs Node 20, 22, 24 or 26) @slow", function () {
    this.timeout(60_000);
    if (![20, 22, 24, 26].includes(Number.parseInt(process.versions.node))) this.skip();
    const run = (call: string) => {
      const program = `
        import { optimizeSooner } from ${JSON.stringify(new URL("jit-tuning.ts", import.meta.url))};
        let [writes, look] = [0];
        optimizeSooner({ setTimer: (_, run) => (look = run) }, () => writes);
        ${call};
        new Array(1_000).fill(7).forEach(function round(n) { return (n * 3 + 1) % 5; });`;
      const flags = [
        "--import=tsx",
        "--trace-opt",
        "--no-concurrent-recompilation",
        "--input-type=module",
        "--eval",
        program,
      ];
      const { stdout, stderr } = spawnSync(process.execPath, flags, { encoding: "utf8" });
      return [/JSFunction round .*TURBOFAN/.test(stdout), stderr];
    };
    assert.deepEqual(run("look()"), [false, ""]);
    const [busy, idle] = ["writes++; look();", "look();"];
    assert.deepEqual(run(busy.repeat(4) + idle), [true, ""]);
    assert.deepEqual(run(busy.repeat(4) + idle.repeat(6) + busy.repeat(3)), [false, ""]);
  });
});
