/** `rheactl export` and `import` on real processes. Runs the built programs. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { suiteCluster, untilAllApplied } from "./harness/local-cluster.js";
import { killAll, PROGRAMS, run } from "./harness/process.js";

const HOUR_MS = 3_600_000;

describe("rheactl export and import", function () {
  this.timeout(180_000);
  const cluster = suiteCluster("export");
  const flags = () => ["--pd", cluster.pd, "--timeout", "60s"];
  const rheactl = (...args: string[]) => cluster.rheactl(args);
  afterEach(killAll);

  it("restore keys, TTLs and sequences across regions and pages", async () => {
    const kv = await cluster.start();
    await rheactl("split", "--key", "b", "--key", "n/2200");
    const entries = ["a", "b\r\n\0", "\xef\xbb\xbfbom", "\xff\xfe"].map((text, at) => ({
      key: Buffer.from(text, "latin1"),
      value: Buffer.from(text.repeat(at), "latin1"),
    }));
    const sequences = [
      { key: Buffer.from("a"), next: 3 },
      ...Array.from({ length: 1_500 }, (_, i) => ({ key: Buffer.from(`n/${1_000 + i}`), next: i + 1 })),
      { key: Buffer.of(0xff), next: Number.MAX_SAFE_INTEGER },
    ];
    await kv.putAll(entries);
    await kv.put("0", "expires", { ttlMs: HOUR_MS });
    await Promise.all(sequences.map(({ key, next }) => kv.getSequence(key, next, { timeoutMs: 60_000 })));
    assert.deepEqual(await Array.fromAsync(kv.sequences({ prefix: "n/21" })), sequences.slice(1_101, 1_201));
    assert.equal(
      await rheactl("export", "--prefix", "a", "--no-counters"),
      '{"key":"a","value":""}\n{"sequence":"a","next":3}\n',
    );

    const file = join(cluster.folder, "export.jsonl");
    for (const encoding of [[], ["--base64"]]) {
      assert.match(await rheactl("export", file, ...encoding), /^exported 5 keys and 1502 sequences/);
      await kv.deleteAll(["0", ...entries.map(({ key }) => key)]);
      await Promise.all(sequences.map(({ key }) => kv.resetSequence(key, { timeoutMs: 60_000 })));
      assert.equal(await rheactl("export"), "");
      await rheactl("import", file);
      assert.deepEqual(await kv.scan({ start: "a" }), entries);
      assert.deepEqual(await Array.fromAsync(kv.sequences()), sequences);
      const ttlMs = (await kv.ttl("0")) ?? 0;
      assert.ok(ttlMs > HOUR_MS / 2 && ttlMs <= HOUR_MS, String(ttlMs));
    }
  });

  it("fail when the output is cut short, and for the region of a keyspace @long", async () => {
    const kv = await cluster.start();
    await kv.put("a", "x".repeat(20_000));
    await rheactl("keyspace", "create", "tenant");
    // A file size limit cuts the only write short, as a disk does that fills up.
    for (const target of ["out.jsonl", "> out.jsonl"]) {
      const args = [
        "-c",
        `ulimit -f 8; exec "$@" export ${target}`,
        "sh",
        process.execPath,
        PROGRAMS.rheactl,
        ...flags(),
      ];
      await assert.rejects(promisify(execFile)("sh", args, { cwd: cluster.folder }), { stderr: /^error DISK_FULL: / });
    }

    const regions = JSON.parse(await rheactl("regions", "-o", "json")) as { regionId: number; keyspace?: string }[];
    const regionId = String(regions.find(({ keyspace }) => keyspace === "tenant")?.regionId);
    await untilAllApplied(cluster);
    await cluster.stop();
    const stores = join(cluster.dataDir, "stores");
    const store = join(stores, readdirSync(stores)[0] ?? "");
    const { code, err } = await run(PROGRAMS.rheactl, ["offline", "data", "export", store, "region", regionId]);
    assert.match(err, /OPERATION_REFUSED: region \d+ holds the etcd keyspace tenant/);
    assert.equal(code, 1);
  });
});
