/** The operator of `npm start` before and after a forced recovery. */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { suiteCluster } from "./harness/local-cluster.js";
import { until, rheactlOutput } from "./harness/process.js";

describe("a local cluster that lost two of three data directories @long", function () {
  this.timeout(180_000);
  const cluster = suiteCluster("recovery");

  it("names rheactl recover, and becomes Ready after it", async () => {
    const client = await cluster.start();
    const { running } = cluster;
    assert.ok(running);
    await client.put("key", "value");
    const stores = () => running.status().processes.filter(({ role }) => role === "store");
    const lost = stores().slice(1);
    for (const { pid, dataPath } of lost) {
      process.kill(pid ?? assert.fail("not running"), "SIGKILL");
      rmSync(dataPath, { recursive: true, maxRetries: 5 });
    }
    await until("the status names the command", () =>
      Promise.resolve(running.status().problems.join().includes("rheactl recover")),
    );
    const flags = ["--yes", "--lost", lost.map(({ name }) => name).join()];
    await rheactlOutput(["--data-dir", cluster.dataDir, "recover", ...flags]);
    await until("it is Ready", () => Promise.resolve(running.status().isReady), 60_000);
    assert.deepEqual(
      stores().map(({ name }) => name),
      [0, 3, 4].map((ordinal) => `recovery-store-${ordinal}`),
    );
    assert.equal(String(await client.get("key")), "value");
  });
});
