/**
 * A cluster that began to serve while no operator ran: the next operator must not take it for a new one. Runs the built
 * programs.
 */
import assert from "node:assert/strict";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { startLocalCluster } from "@rhea/operator/env-node";
import { suiteCluster } from "./harness/local-cluster.js";

describe("a cluster that no operator has seen serve", function () {
  this.timeout(120_000);
  const cluster = suiteCluster("unseen");
  const source = { cluster: { metadata: { name: "unseen" }, spec: { stores: { replicas: 3 } } } };

  /** Makes the operator forget who has served, starts it, and returns what PD is told that an empty directory means. */
  async function initialStateOfPd(): Promise<string | undefined> {
    const at = (...names: string[]): string => join(cluster.dataDir, "operator", ...names);
    const state = readFileSync(at("state.json"), "utf8");
    writeFileSync(at("state.json"), state.replace(/("initialised": ?)true/g, "$1false"));
    const running = await startLocalCluster({ dataDir: cluster.dataDir, source, ports: "free" });
    await running.stop();
    return /^initialState: (\w+)/m.exec(readFileSync(at("config", "unseen-pd-0.yaml"), "utf8"))?.[1];
  }

  it("is known by its directories, so that a PD that has lost its own does not begin a second cluster", async () => {
    await cluster.start();
    await cluster.stop();
    assert.equal(await initialStateOfPd(), "existing");
    rmSync(join(cluster.dataDir, "pd"), { recursive: true });
    assert.equal(await initialStateOfPd(), "lost");
  });
});
