import assert from "node:assert/strict";
import { Cached } from "./cached.js";

describe("a cached call", () => {
  it("is shared by all callers within its interval, and goes stale without them", async () => {
    let [nowMs, calls] = [0, 0];
    const cached = new Cached(
      async () => ++calls,
      () => nowMs,
    );
    await Promise.all([cached.refresh(1_000), cached.refresh(1_000)]);
    await cached.refresh(1_000);
    assert.deepEqual([cached.value, cached.isFresh], [1, true]);
    nowMs = 60_000;
    assert.deepEqual([calls, cached.isFresh], [1, false]);
    await cached.refresh(1_000);
    assert.deepEqual([cached.value, cached.isFresh], [2, true]);
  });

  it("retains its value after a failure, as stale", async () => {
    let nowMs = 0;
    const cached = new Cached(
      async () => (nowMs === 0 ? "first" : assert.fail("refused")),
      () => nowMs,
    );
    await cached.refresh(1_000);
    nowMs = 1_000;
    await cached.refresh(1_000);
    assert.deepEqual([cached.value, cached.isFresh, cached.ageMs], ["first", false, 1_000]);
  });
});
