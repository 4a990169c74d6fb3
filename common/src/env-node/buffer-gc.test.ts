import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { growingPercent } from "./buffer-gc.js";

/** Runs `body` in a new process, and returns the number that it prints. */
function measure(body: string): number {
  const script = `
    import { freeBuffersEarly } from ${JSON.stringify(new URL("buffer-gc.ts", import.meta.url).href)};
    import { mock } from "node:test";
    mock.timers.enable({ apis: ["setTimeout"] });
    freeBuffersEarly();
    gc();
    ${body}`;
  const flags = ["--expose-gc", "--import=tsx", "--input-type=module", "--eval", script];
  const { status, stdout, stderr } = spawnSync(process.execPath, flags, { encoding: "utf8" });
  assert.equal(status, 0, stderr);
  assert.doesNotMatch(stderr, /flag/);
  return parseInt(stdout);
}

describe("the heap's growth between full collections", () => {
  it("is the wanted number of bytes, within 30% and 150% of the heap", () => {
    const percents = [50, 96, 160, 320, 2_000].map((mib) => growingPercent(mib << 20, 96 << 20));
    assert.deepEqual(percents, [150, 100, 60, 30, 30]);
  });
});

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

  it("holds a few of 512 MiB of short-lived buffers at a time", () => {
    const heldBytes = measure(`
      let most = 0;
      for (let row = 0; row < 2_048; row++) {
        Buffer.allocUnsafeSlow(256 << 10);
        if (row % 8 === 0) mock.timers.tick(128);
        most = Math.max(most, process.memoryUsage().arrayBuffers);
      }
      console.log(String(most));`);
    assert.ok(heldBytes < 32 << 20, `${heldBytes} bytes were held`);
  });

  it("frees the buffers of a large heap without forcing a collection", () => {
    const heldBytes = measure(`
      globalThis.index = Array.from({ length: 2_000_000 }, (_, revision) => ({ versions: [revision] }));
      gc();
      const beganMs = performance.now();
      const entries = new Promise((resolve) =>
        new PerformanceObserver((list) => resolve(list.getEntries())).observe({ type: "gc" }));
      let most = 0;
      for (let row = 0; row < 2_048; row++) {
        Buffer.allocUnsafeSlow(256 << 10);
        if (row % 8 === 0) mock.timers.tick(128);
        most = Math.max(most, process.memoryUsage().arrayBuffers);
      }
      await new Promise(setImmediate);
      const { NODE_PERFORMANCE_GC_FLAGS_FORCED } = process.getBuiltinModule("perf_hooks").constants;
      const flags = (await entries).filter(({ startTime }) => startTime > beganMs).map(({ detail }) => detail.flags);
      const isUnforced = flags.length > 0 && flags.every((each) => (each & NODE_PERFORMANCE_GC_FLAGS_FORCED) === 0);
      console.log(String(isUnforced ? most : NaN));`);
    assert.ok(heldBytes < 32 << 20, `${heldBytes} bytes were held`);
  });
});
