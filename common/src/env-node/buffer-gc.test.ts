import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";

/** Runs `body` in a new process, and returns the number that it prints. */
function measure(body: string): number {
  const script = `
    import { GCProfiler } from "node:v8";
    import { freeBuffersEarly } from ${JSON.stringify(new URL("buffer-gc.ts", import.meta.url).href)};
    freeBuffersEarly();
    gc();
    ${body}`;
  const flags = ["--expose-gc", "--import=tsx", "--input-type=module", "--eval", script];
  const { status, stdout, stderr } = spawnSync(process.execPath, flags, { encoding: "utf8" });
  assert.equal(status, 0, stderr);
  assert.doesNotMatch(stderr, /flag/);
  return parseInt(stdout);
}

describe("freeBuffersEarly @slow", function () {
  this.timeout(60_000);

  it("has V8 free dead buffers before a minor collection returns", () => {
    const keptBytes = measure(`
      const before = process.memoryUsage().arrayBuffers;
      let most = 0;
      for (let round = 0; round < 20; round++) {
        for (let row = 0; row < 2_000; row++) Buffer.allocUnsafeSlow(4_096);
        gc({ type: "minor" });
        most = Math.max(most, process.memoryUsage().arrayBuffers - before);
      }
      console.log(String(most));`);
    assert.ok(keptBytes < 2 ** 20, `${keptBytes} bytes were kept`);
  });

  if (parseInt(process.versions.node) <= 24)
    it("needs few full collections for 2 GiB of short-lived buffers beside a large heap", () => {
      const count = measure(`
        globalThis.index = Array.from({ length: 1_000_000 }, (_, revision) => ({ versions: [revision] }));
        gc();
        const profiler = new GCProfiler();
        profiler.start();
        for (let row = 0; row < 32_768; row++) Buffer.allocUnsafeSlow(65_536);
        console.log(String(profiler.stop().statistics.filter(({ gcType }) => gcType === "MarkSweepCompact").length));`);
      assert.ok(count <= 2, `${count} full collections`);
    });
});
