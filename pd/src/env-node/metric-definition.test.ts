import assert from "node:assert/strict";
import { Registry } from "prom-client";
import { collectMetrics, counter, countStates, gauge } from "./metric-definition.js";

describe("PD's metrics as text", () => {
  it("keep the samples of the host and its guests under one header", async () => {
    const stores = gauge("stores", "Stores.", countStates, ["state"]);
    const registry = new Registry();
    collectMetrics(registry, [stores], ["up", "up"], [[9, ["down"]]]);
    assert.equal(
      await registry.metrics(),
      '# HELP stores Stores.\n# TYPE stores gauge\nstores{state="up"} 2\nstores{guest="9",state="down"} 1\n',
    );
  });

  it("include a counter that is still zero", async () => {
    const registry = new Registry();
    collectMetrics(registry, [counter("calls_total", "Calls.", (calls: number) => calls)], 0, [[9, 3]]);
    assert.match(await registry.metrics(), / counter\ncalls_total 0\ncalls_total\{guest="9"\} 3\n$/);
  });
});
