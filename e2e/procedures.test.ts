/** The example procedure, from the cluster file to `rheactl execute`. Runs the built programs. */
import assert from "node:assert/strict";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { suiteCluster } from "./harness/local-cluster.js";
import { killAll, PROGRAMS, run } from "./harness/process.js";

const EXAMPLE = fileURLToPath(new URL("../examples/procedures", import.meta.url));

describe("procedures in real processes", function () {
  this.timeout(120_000);
  const cluster = suiteCluster("procedures", 3, { procedures: { paths: [EXAMPLE] } });
  afterEach(killAll);

  it("are loaded as the cluster file says, and called by rheactl", async () => {
    const kv = await cluster.start();
    await kv.put("ada", "100");
    const flags = ["--pd", cluster.pd, "--timeout", "60s"];
    const move = (args: string) =>
      run(PROGRAMS.rheactl, ["execute", "move@1", "ada", "bob", "--args", args, ...flags], { timeoutMs: 90_000 });
    const [done, failed] = [await move("30"), await move("71")];
    assert.deepEqual([done.code, done.out, done.err], [0, "70\n", ""]);
    assert.deepEqual([failed.code, failed.err], [1, "error PROCEDURE_FAILED: procedure move@1: ada lacks 1\n"]);
    assert.equal(String(await kv.get("bob")), "30");
  });

  it("keep a store from starting if one is bad or missing, before it touches its data", async () => {
    const [file, dataDir] = [join(cluster.folder, "bad.mjs"), join(cluster.folder, "store")];
    writeFileSync(file, "\nconst now = Date.now();");
    for (const [path, why] of [
      [cluster.folder, /bad\.mjs:2: Date is not available/],
      [`${file}.gone`, /bad\.mjs\.gone cannot be read/],
    ] as const) {
      const flags = ["--name", "s", "--data-dir", dataDir, "--procedures", path];
      const { code, err } = await run(PROGRAMS.store, flags, { timeoutMs: 60_000 });
      assert.match(err, why);
      assert.deepEqual([code, existsSync(dataDir)], [2, false]);
      assert.match((await run(PROGRAMS.rheactl, ["offline", "procedures", path], { timeoutMs: 60_000 })).err, why);
    }
    const good = await run(PROGRAMS.rheactl, ["offline", "procedures", EXAMPLE], { timeoutMs: 60_000 });
    assert.match(good.out, /^move +1 +[0-9a-f]{64}$/m);
  });
});
