/** A local cluster fills a small filesystem, and recovers when its data is deleted. Runs the built programs. */
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdirSync } from "node:fs";
import { OperatedCluster, resource, storesOf } from "./harness/local-cluster.js";
import { PROGRAMS, run, until } from "./harness/process.js";

const WAIT_MS = 120_000;
const VALUE_BYTES = 1 << 20;
const VALUES_PER_IMPORT = 24;

describe("a store on a volume of 600 MiB (needs root, to mount it) @long", function () {
  this.timeout(3 * WAIT_MS);
  const spec = { pd: { replicas: 1 }, stores: { replicas: 1 }, regions: { replicas: 1 } } as const;
  const cluster = new OperatedCluster({ source: { cluster: resource("RheaCluster", "small", spec) } });
  let isMounted = false;
  before(function () {
    mkdirSync(cluster.dataDir);
    isMounted = spawnSync("mount", ["-t", "tmpfs", "-o", "size=600m", "none", cluster.dataDir]).status === 0;
    if (!isMounted) this.skip();
  });
  after(async () => {
    await cluster.stop();
    if (isMounted) execFileSync("umount", [cluster.dataDir]);
    await cluster.close();
  });

  const problems = () => cluster.operator.status().problems.join("\n");
  const readyReason = () => cluster.operator.status().cluster.conditions.find(({ type }) => type === "Ready")?.reason;
  const pids = () => storesOf(cluster.operator.status()).map(({ pid }) => pid);
  let imports = 0;

  /** Kills an import that waits for space as long as it would for an election, which is five minutes. */
  function importMore() {
    const prefix = `data/${imports++}`;
    const lines = Array.from({ length: VALUES_PER_IMPORT }, (_, index) =>
      JSON.stringify({ key: `${prefix}/${index}`, value: randomBytes((VALUE_BYTES * 3) / 4).toString("base64") }),
    );
    return run(PROGRAMS.rheactl, ["--pd", cluster.pd, "import", "-"], { input: lines.join("\n"), timeoutMs: WAIT_MS });
  }

  it("warns, then fails an import, and accepts writes after a deletion without a restart", async () => {
    const kv = await cluster.start();
    const pidsBefore = pids();
    assert.equal(problems(), "");

    for (let count = 0; count < 5; count++) assert.partialDeepStrictEqual(await importMore(), { code: 0 });
    await until("a warning", async () => problems().includes("is nearly full"), WAIT_MS);
    assert.ok(cluster.operator.status().isReady);

    let ended = await importMore();
    while (ended.code === 0) ended = await importMore();
    assert.match(ended.err, /DISK_FULL/);
    assert.notEqual(ended.code, "SIGKILL");
    await until("Ready names the cause", async () => readyReason() === "DiskFull", WAIT_MS);
    assert.equal((await kv.get("data/0/0"))?.length, VALUE_BYTES);

    await cluster.rheactl(["del", "--prefix", "data/"]);
    await until("the cluster is Ready", async () => cluster.operator.status().isReady, WAIT_MS);
    assert.partialDeepStrictEqual(await importMore(), { code: 0 });
    assert.deepEqual(pids(), pidsBefore);
  });
});
