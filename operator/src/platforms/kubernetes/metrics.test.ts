import assert from "node:assert/strict";
import { Registry } from "prom-client";
import { createPlatformMetrics } from "./metrics.js";

describe("the gauge of colocated majorities", () => {
  it("has both levels, outlasts a PD outage, and goes with its cluster", async () => {
    const registry = new Registry();
    const metrics = createPlatformMetrics(registry);
    const cluster = { namespace: "kv", name: "demo" };
    const read = async () =>
      (await registry.metrics()).match(/(?<=^rhea_operator_regions_with_colocated_majority).*/gm);
    metrics.showColocation(cluster, { node: [], zone: ["a", "a"] });
    metrics.showColocation(cluster, undefined);
    assert.deepEqual(await read(), [
      '{namespace="kv",name="demo",level="node"} 0',
      '{namespace="kv",name="demo",level="zone"} 2',
    ]);
    metrics.forget("kv", "demo");
    assert.equal(await read(), null);
  });
});
