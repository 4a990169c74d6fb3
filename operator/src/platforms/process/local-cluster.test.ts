import assert from "node:assert/strict";
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { InvariantError } from "@rhea/common";
import { plan } from "../../plan/index.js";
import { layoutOf } from "./layout.js";
import { startLocalCluster } from "./local-cluster.js";

describe("local cluster", () => {
  let folder: string;
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "rhea-local-"));
  });
  afterEach(() => rmSync(folder, { recursive: true, force: true }));

  it("ends with the error of a bug in the plan, and gives the directory free", async () => {
    let looks = 0;
    const cluster = await startLocalCluster({
      dataDir: join(folder, "data"),
      source: { cluster: { metadata: { name: "demo" }, spec: { stores: { replicas: 3 } } } },
      ports: "free",
      decide: (observed, desired, now) => {
        if (++looks > 1) throw new InvariantError("two and two are five");
        return { ...plan(observed, desired, now), actions: [] };
      },
    });
    await assert.rejects(cluster.failure, /two and two are five/);
    await assert.rejects(cluster.stop(), InvariantError);
    const again = await startLocalCluster({
      dataDir: join(folder, "data"),
      source: { cluster: { metadata: { name: "demo" }, spec: { stores: { replicas: 3 }, mode: "Paused" } } },
    });
    await again.stop();
  });

  (existsSync("/dev/full") ? it : it.skip)("names a full disk as that (needs /dev/full)", async () => {
    const dataDir = join(folder, "data");
    const settings = layoutOf(dataDir).configFile("demo-pd-0");
    mkdirSync(dirname(settings), { recursive: true });
    symlinkSync("/dev/full", settings);
    const cluster = await startLocalCluster({
      dataDir,
      source: { cluster: { metadata: { name: "demo" }, spec: { stores: { replicas: 3 } } } },
      ports: "free",
      decide: (observed, desired, now) => {
        const decided = plan(observed, desired, now);
        return { ...decided, actions: decided.actions.slice(0, 1) };
      },
    });
    assert.match(cluster.status().problems.join(), /demo-pd-0: DISK_FULL: /);
    await cluster.stop();
  });

  it("takes no store for lost when the whole data directory is moved while it runs", async () => {
    const dataDir = join(folder, "data");
    let looks = 0;
    const cluster = await startLocalCluster({
      dataDir,
      source: { cluster: { metadata: { name: "demo" }, spec: { stores: { replicas: 3 } } } },
      decide: (observed, desired, now) => {
        looks++;
        return { ...plan(observed, desired, now), actions: [] };
      },
    });
    renameSync(dataDir, join(folder, "moved"));
    const before = looks;
    await assert.rejects(cluster.failure, { code: "DISK_LOST", message: /--moved resumes it in its new place/ });
    assert.ok(looks <= before + 1);
    await assert.rejects(cluster.stop(), { code: "DISK_LOST" });
    assert.equal(existsSync(dataDir), false);
  });
});
