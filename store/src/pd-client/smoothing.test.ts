import assert from "node:assert/strict";
import { MovingMedian, MovingRate } from "./smoothing.js";

describe("smoothing", () => {
  it("finds a counter's rate at any interval, and returns to zero", () => {
    for (const intervalMs of [1000, 10_000]) {
      const rate = new MovingRate();
      let total = 1e9;
      assert.equal(rate.sample(total, 0), 0);
      const rates = Array.from({ length: 600 }, () => rate.sample((total += intervalMs / 10), intervalMs));
      assert.equal(rates.at(-1), 100);
      assert.equal(rate.sample(total, 600_000), 0);
    }
  });

  it("ignores a gauge's spikes, and follows a lasting change", () => {
    const median = new MovingMedian();
    const hold = (value: number, length: number) => Array.from({ length }, () => median.sample(value, 1000)).at(-1);
    assert.deepEqual([hold(5000, 5), hold(1, 30), hold(80, 14), hold(80, 1), hold(0, 16)], [0, 1, 1, 80, 0]);
  });
});
