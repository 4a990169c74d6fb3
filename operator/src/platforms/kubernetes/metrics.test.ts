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
    metrics.recordColocation(cluster, { node: [], zone: ["a", "a"], pd: { node: ["n"], zone: [] } });
    metrics.recordColocation(cluster, undefined);
    assert.deepEqual(await read(), [
      '{namespace="kv",name="demo",level="node"} 0',
      '{namespace="kv",name="demo",level="zone"} 2',
    ]);
    assert.match(await registry.metrics(), /^rhea_operator_pd_majority_colocated.*level="node"\} 1$/m);
    metrics.forget("kv", "demo");
    assert.doesNotMatch(await registry.metrics(), /demo/);
  });
});

describe("the gauge of an unreachable PD", () => {
  const rows = [
    ["answers", { view: { ageMs: 100 } }, false, "0"],
    ["has stopped answering", { view: { ageMs: 60_000 } }, false, "1"],
    ["has never answered", {}, false, "1"],
    ["is suspended", {}, true, "0"],
    ["is needed by guests of a suspended cluster", { guests: {} }, true, "1"],
    ["belongs to another cluster", { pds: [] }, false, "0"],
  ] as const;
  for (const [what, observed, isSuspended, expected] of rows) {
    it(`is ${expected} if PD ${what}, and goes with the cluster`, async () => {
      const registry = new Registry();
      const metrics = createPlatformMetrics(registry);
      const value = async () => /^rhea_cluster_pd_unreachable\S+ (\d)/m.exec(await registry.metrics())?.[1];
      metrics.recordPd({ namespace: "kv", name: "demo" }, { pds: [{}], ...observed }, isSuspended);
      assert.equal(await value(), expected);
      metrics.forget("kv", "demo");
      assert.equal(await value(), undefined);
    });
  }
});
