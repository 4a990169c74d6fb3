import assert from "node:assert/strict";
import { Latencies } from "./latencies.js";

describe("latencies", () => {
  it("give quantiles to within a percent", () => {
    const latencies = new Latencies();
    for (let ms = 1; ms <= 1_000; ms++) latencies.add(ms);
    for (const share of [0.5, 0.99, 1]) assert.ok(Math.abs(latencies.quantile(share) / (share * 1_000) - 1) < 0.01);
  });

  it("give a histogram without empty bars at its ends", () => {
    const latencies = new Latencies();
    assert.deepEqual(latencies.histogram(), []);
    for (const ms of [0.6, 1, 3]) latencies.add(ms);
    assert.deepEqual(latencies.histogram(), [
      { belowMs: 1.024, count: 2 },
      { belowMs: 2.048, count: 0 },
      { belowMs: 4.096, count: 1 },
    ]);
  });
});
