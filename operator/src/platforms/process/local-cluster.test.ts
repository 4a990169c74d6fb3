import assert from "node:assert/strict";
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { dirname } from "node:path";
import { InvariantError } from "@rhea/common";
import { folderPerTest } from "@rhea/testkit";
import { plan } from "../../plan/index.js";
import { layoutOf } from "./layout.js";
import { startLocalCluster } from "./local-cluster.js";
import type { LocalClusterOptions } from "./local-options.js";
import { inspectLocalCluster } from "./maintenance.js";
import { renderStatus } from "./status-table.js";

const DEMO = { metadata: { name: "demo" }, spec: { stores: { replicas: 3 } } };

describe("local cluster", () => {
  const at = folderPerTest();
  const start = (options: Partial<LocalClusterOptions>) =>
    startLocalCluster({ dataDir: at("data"), source: { cluster: DEMO }, ...options });

  it("ends with the error of a bug in the plan, and gives the directory free", async () => {
    let reconciles = 0;
    const cluster = await start({
      ports: "free",
      decide: (observed, desired, now) => {
        if (++reconciles > 1) throw new InvariantError("two and two are five");
        return { ...plan(observed, desired, now), actions: [] };
      },
    });
    await assert.rejects(cluster.failure, /two and two are five/);
    await assert.rejects(cluster.stop(), InvariantError);
    const again = await start({ source: { cluster: { ...DEMO, spec: { ...DEMO.spec, mode: "Paused" } } } });
    await again.stop();
  });

  it("rotates a log that a process has open, but no audit log, and warns once if it cannot @slow", async () => {
    const lines: string[] = [];
    const cluster = await start({
      onEvent: (line) => lines.push(line),
      decide: (observed, desired, now) => ({ ...plan(observed, desired, now), actions: [] }),
    });
    const reconcile = () => cluster.until("a reconcile", 60_000, () => true);
    const layout = layoutOf(at("data"));
    const [log, audit, large] = [
      layout.logFile("demo-store-9"),
      layout.auditFile("demo-store-9"),
      Buffer.alloc(17 << 20, "line\n"),
    ];
    mkdirSync(`${log}.1`, { recursive: true });
    writeFileSync(audit, large);
    const file = openSync(log, "a");
    try {
      writeSync(file, large);
      await reconcile().then(reconcile);
      assert.equal(lines.filter((line) => line.includes("cannot be rotated")).length, 1);
      assert.equal(statSync(log).size, 0, "a full disk gets the space all the same");
      rmSync(`${log}.1`, { recursive: true });
      writeSync(file, large);
      await reconcile();
      writeSync(file, "later\n");
      await reconcile();
      assert.ok(readFileSync(`${log}.1`).equals(large));
      assert.deepEqual([readFileSync(log, "utf8"), statSync(audit).size], ["later\n", large.length]);
    } finally {
      closeSync(file);
      await cluster.stop();
    }
  });

  it("shows --status the problems that only its operator knows, while that runs", async () => {
    const backup = { destination: { directory: { path: at("backups") } } };
    const keyspaces =
      "apiVersion: rheakv.io/v1alpha1\nkind: RheaKeyspace\nmetadata: { name: orders }\nspec: { clusterName: demo }";
    const object = { apiVersion: "rheakv.io/v1alpha1", kind: "RheaCluster", ...DEMO, spec: { ...DEMO.spec, backup } };
    writeFileSync(at("cluster.yaml"), `${JSON.stringify(object)}\n---\n${keyspaces}`);
    const shown = async () => renderStatus((await inspectLocalCluster(at("data")))!.status, "/").join("\n");
    const cluster = await start({
      source: { file: at("cluster.yaml") },
      decide: (observed, desired, now) => ({ ...plan(observed, desired, now), actions: [] }),
    });
    try {
      assert.match(await shown(), /! .*orders/);
      const { conditions } = (await inspectLocalCluster(at("data")))!.status.cluster;
      assert.ok(conditions.some(({ type }) => type === "BackupHealthy"));
    } finally {
      await cluster.stop();
    }
    assert.match(await shown(), /! backup: none are taken without an operator/);
  });

  it("logs what blocks it once, when that ends, and again when it returns @slow", async () => {
    const lines: string[] = [];
    const reasons = ["no quorum for 1 s", "no quorum for 2.5 s", undefined, "no quorum for 3 s"];
    const cluster = await start({
      onEvent: (line) => lines.push(line),
      decide: (observed, desired, now) => {
        const reason = reasons.shift();
        const blocked = [{ object: "regions", reason: reason ?? "catching up", isWaiting: reason === undefined }];
        return { ...plan(observed, desired, now), actions: [], blocked };
      },
    });
    await cluster.until("all is logged", 60_000, () => lines.length >= 4).finally(() => cluster.stop());
    assert.deepEqual(lines, [
      "Blocked: regions: no quorum for 1 s",
      "No longer blocked",
      "Blocked: regions: no quorum for 3 s",
      "No longer blocked",
    ]);
  });

  it("sets no isolation level, which stores without labels could never meet, and says so", async () => {
    const [levels, lines] = [new Set<string>(), [] as string[]];
    const cluster = await start({
      source: { cluster: { ...DEMO, spec: { ...DEMO.spec, regions: { isolationLevel: "host" } } } },
      onEvent: (line) => lines.push(line),
      decide: (observed, desired, now) => {
        levels.add(desired.isolationLevel);
        return { ...plan(observed, desired, now), actions: [] };
      },
    });
    await cluster.stop();
    assert.deepEqual([...levels], [""]);
    assert.match(lines.join(), /only on Kubernetes: regions.isolationLevel/);
  });

  (existsSync("/dev/full") ? it : it.skip)("names a full disk as that (needs /dev/full)", async () => {
    const settings = layoutOf(at("data")).configFile("demo-pd-0");
    mkdirSync(dirname(settings), { recursive: true });
    symlinkSync("/dev/full", settings);
    const cluster = await start({
      ports: "free",
      decide: (observed, desired, now) => {
        const decided = plan(observed, desired, now);
        return { ...decided, actions: decided.actions.slice(0, 1) };
      },
    });
    assert.match(cluster.status().problems.join(), /demo-pd-0: DISK_FULL: /);
    await cluster.stop();
  });

  it("applies an edit of the file even if saving the state fails just then", async () => {
    const write = (replicas: number) => {
      const object = { apiVersion: "rheakv.io/v1alpha1", kind: "RheaCluster", ...DEMO, spec: { stores: { replicas } } };
      writeFileSync(at("cluster.yaml"), JSON.stringify(object));
    };
    const stateFile = `${layoutOf(at("data")).operatorDir}/state.json`;
    let [hasFailed, generation] = [false, 0];
    write(3);
    const cluster = await start({
      source: { file: at("cluster.yaml") },
      onEvent: (line) => (hasFailed ||= line.startsWith("reconcile failed")),
      decide: (observed, desired, now) => {
        generation = desired.generation;
        return { ...plan(observed, desired, now), actions: [] };
      },
    });
    rmSync(stateFile);
    mkdirSync(stateFile);
    write(4);
    await cluster.until("a reconcile follows the failure", 60_000, () => hasFailed).finally(() => cluster.stop());
    assert.equal(generation, 2);
  });

  it("takes no store for lost when the whole data directory is moved while it runs", async () => {
    let reconciles = 0;
    const cluster = await start({
      decide: (observed, desired, now) => {
        reconciles++;
        return { ...plan(observed, desired, now), actions: [] };
      },
    });
    renameSync(at("data"), at("moved"));
    const before = reconciles;
    await assert.rejects(cluster.failure, { code: "DISK_LOST", message: /--moved resumes it in its new place/ });
    assert.ok(reconciles <= before + 1);
    await assert.rejects(cluster.stop(), { code: "DISK_LOST" });
    assert.equal(existsSync(at("data")), false);
  });
});
