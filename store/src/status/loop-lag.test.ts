import assert from "node:assert/strict";
import { AggregatorRegistry } from "prom-client";
import { histogramFamily } from "@rhea/common";
import { createVirtualEnv } from "../testing/virtual-env.js";
import { watchLoopLag } from "./loop-lag.js";

describe("the lag of the event loop", () => {
  it("counts every sample that fell into a stop, in cumulative buckets of seconds", async () => {
    const { time, clock, scheduler } = createVirtualEnv();
    let stoppedMs = 0;
    const lag = watchLoopLag({ scheduler, clock: { ...clock, monotonicMs: () => clock.monotonicMs() + stoppedMs } });
    await time.advance(600);
    stoppedMs = 550;
    await time.advance(250);
    lag.close();
    await time.advance(1_000);
    const lines = (
      await AggregatorRegistry.aggregate([[histogramFamily("lag", "Lag", [[{ a: "b" }, lag.times]])]]).metrics()
    ).split("\n");
    const buckets = ["0.025", "0.05", "0.1", "0.25", "+Inf"].map((le) =>
      lines.find((line) => line.startsWith(`lag_bucket{a="b",le="${le}"} `))?.at(-1),
    );
    assert.deepEqual(buckets, ["2", "3", "3", "3", "5"]);
    assert.deepEqual(lines.slice(-3), ['lag_sum{a="b"} 0.9', 'lag_count{a="b"} 5', ""]);
  });
});
