import assert from "node:assert/strict";
import { countStates, formatMetrics, gauge } from "./metrics-text.js";

describe("PD's metrics as text", () => {
  it("keep the samples of the host and its guests under one header", () => {
    const stores = gauge("stores", "Stores.", countStates, ["state"]);
    assert.deepEqual(formatMetrics([stores], ["up", "up"], [[9, ["down"]]]), [
      '# HELP stores Stores.\n# TYPE stores gauge\nstores{state="up"} 2\nstores{guest="9",state="down"} 1\n',
    ]);
  });
});
