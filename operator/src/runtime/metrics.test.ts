import assert from "node:assert/strict";
import { RESOURCES } from "../kube/index.js";
import { createRuntimeMetrics } from "./metrics.js";

describe("the operator's runtime metrics", () => {
  it("add up the informers of one kind in several namespaces", async () => {
    const metrics = createRuntimeMetrics();
    for (const lists of [2, 3])
      metrics.informer({ resource: RESOURCES.pods, counters: { lists, watches: 0, events: 0, failures: 0 } });
    for (let scrape = 0; scrape < 2; scrape++)
      assert.match(
        await metrics.registry.metrics(),
        /^rhea_informer_operations{resource="pods",operation="lists"} 5$/m,
      );
  });
});
