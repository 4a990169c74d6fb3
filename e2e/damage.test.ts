/**
 * Damaged, lost and old disks under real processes: nothing wrong is served, and the cluster mends itself. Runs the
 * built programs.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { RheaError, type RheaClient } from "@rhea/client";
import { folderPerSuite } from "@rhea/testkit";
import { flushTables, zeroSector } from "./harness/damage.js";
import { suiteCluster, untilAllApplied } from "./harness/local-cluster.js";
import { startLoneStore } from "./harness/members.js";
import { killAll, until } from "./harness/process.js";

describe("a cluster whose disks are hurt", function () {
  this.timeout(240_000);
  const cluster = suiteCluster("hurt");
  const fill = async (kv: RheaClient, prefix: string) => {
    await Promise.all(Array.from({ length: 200 }, (_, i) => kv.put(`${prefix}/${i}`, `value ${prefix} ${i}`)));
  };
  const check = async (kv: RheaClient, prefix: string) => {
    const keys = Array.from({ length: 200 }, (_, i) => `${prefix}/${i}`);
    const values = await kv.multiGet(keys);
    assert.deepEqual(
      values.map(String),
      keys.map((_, i) => `value ${prefix} ${i}`),
    );
  };
  /** Waits until every region has three well peers and says which operations of a kind have succeeded. */
  const mended = (kv: RheaClient, kind: string, origin: string) =>
    until(`${kind} by ${origin}, then three healthy peers everywhere`, async () => {
      const { routes, health } = await kv.admin.regions({ withHealth: true });
      const isWell =
        routes.every(({ region }) => region?.peers.length === 3) && health.every((one) => one.fullyReplicated);
      const operations = await kv.admin.operations({ includeFinished: true });
      const done = operations.filter((one) => one.kind === kind && one.origin === origin && one.state === "succeeded");
      return isWell && done.length > 0 ? done : undefined;
    });
  const logOf = (name: string) => readFileSync(join(cluster.dataDir, "logs", `${name}.log`), "utf8");

  it("starts no group that a flipped bit has hit, names file and offset, and PD builds the peer anew @long", async () => {
    await fill(await cluster.start(), "flip");
    await untilAllApplied(cluster);
    await cluster.stop();
    const directory = join(cluster.dataDir, "stores", "hurt-store-1", "log");
    const name = readdirSync(directory).find((file) => file.endsWith(".wal")) ?? "";
    const bytes = readFileSync(join(directory, name));
    const at = bytes.indexOf("value flip 7");
    assert.ok(at > 0);
    bytes[at] = (bytes[at] ?? 0) ^ 1;
    writeFileSync(join(directory, name), bytes);

    const kv = await cluster.start();
    await mended(kv, "rebuild-peer", "checker");
    const log = logOf("hurt-store-1");
    const [, offset] = /group \d+ is condemned: \S+\.wal offset (\d+): frame \d+ is damaged/.exec(log) ?? [];
    assert.ok(Number(offset) > 0 && Number(offset) < at, log.slice(-2_000));
    await check(kv, "flip");
  });

  it("replaces a store with a zeroed sector in a table, and serves no wrong read meanwhile", async () => {
    await fill(await cluster.start(), "sector");
    await untilAllApplied(cluster);
    const stores = join(cluster.dataDir, "stores");
    const [name = ""] =
      cluster.running?.status().processes.flatMap((one) => (one.role === "store" ? one.name : [])) ?? [];
    await cluster.stop();
    await flushTables(join(stores, name, "data", "leveldb"));
    zeroSector(join(stores, name, "data", "leveldb"));

    const kv = await cluster.start();
    await until("its directory is deleted", async () => {
      await check(kv, "sector");
      return !readdirSync(stores).includes(name);
    });
    await mended(kv, "replace-peer", "operator");
    assert.match(logOf(name), /: a block fails its checksum/);
  });

  it("replaces a store whose older copy was brought back @long", async () => {
    await fill(await cluster.start(), "before");
    await cluster.stop();
    const directory = join(cluster.dataDir, "stores", "hurt-store-0");
    cpSync(directory, join(cluster.folder, "old"), { recursive: true });
    await fill(await cluster.start(), "after");
    await cluster.stop();
    rmSync(directory, { recursive: true });
    cpSync(join(cluster.folder, "old"), directory, { recursive: true });

    const kv = await cluster.start();
    await mended(kv, "replace-peer", "operator");
    assert.match(logOf("hurt-store-0"), /STALE_IDENTITY/);
    await check(kv, "before");
    await check(kv, "after");
  });

  it("replaces a store that has lost one of its two directories @long", async () => {
    await fill(await cluster.start(), "half");
    await cluster.stop();
    rmSync(join(cluster.dataDir, "stores", "hurt-store-2", "log"), { recursive: true });
    const kv = await cluster.start();
    await mended(kv, "replace-peer", "operator");
    assert.match(logOf("hurt-store-2"), /DISK_LOST/);
    await check(kv, "half");
  });
});

describe("a store on a small disk", function () {
  this.timeout(120_000);
  const folder = folderPerSuite();
  let client: RheaClient | undefined;
  let isMounted = false;
  const value = "x".repeat(64 * 1024);

  before(function () {
    mkdirSync(folder("disk"));
    try {
      execFileSync("mount", ["-t", "tmpfs", "-o", "size=24m", "none", folder("disk")], { stdio: "ignore" });
      isMounted = true;
    } catch {
      console.log("      skipped: only root can mount a small disk");
      this.skip();
    }
  });
  afterEach(async () => {
    await client?.close();
    client = undefined;
    await killAll();
  });
  after(() => {
    if (isMounted) execFileSync("umount", [folder("disk")]);
  });

  const start = async (name: string, reserveBytes: number) => {
    const reserve = ["--disk.reserve-bytes", String(reserveBytes)];
    const started = await startLoneStore(folder("disk", name), folder(`${name}.json`), ...reserve);
    client = started.kv;
    return started;
  };

  it("refuses the first write already where less than the reserve is free", async () => {
    const { kv } = await start("reserve", 256 * 2 ** 20);
    assert.equal(await kv.get("a"), undefined); // waits for the election
    // The client retries until its deadline. If that falls during an attempt, it cannot know the outcome.
    const outcome = await until("a definite outcome", () =>
      kv.put("a", value, { timeoutMs: 1_000 }).then(
        () => "written",
        (error: unknown) => {
          const { code } = RheaError.from(error);
          return code !== "DEADLINE_EXCEEDED" && code;
        },
      ),
    );
    assert.equal(outcome, "DISK_FULL");
    assert.equal(await kv.get("a"), undefined);
  });

  it("stops with DISK_FAILED when it is full, and has lost nothing acknowledged once there is room", async () => {
    const { store, kv } = await start("full", 0);
    const stopped = new AbortController();
    void store.ended.then(() => stopped.abort());
    let acknowledged = 0;
    await assert.rejects(async () => {
      for (;;) {
        await kv.put(`f/${acknowledged}`, value, { timeoutMs: 30_000, signal: stopped.signal });
        acknowledged++;
      }
    });
    const { code, err } = await store.ended;
    assert.equal(code, 8, err);
    assert.match(err, /DISK_FAILED: .*ENOSPC|no space left/i);
    await kv.close();
    execFileSync("mount", ["-o", "remount,size=200m", folder("disk")]);
    const again = await start("full", 0);
    const keys = Array.from({ length: acknowledged }, (_, i) => `f/${i}`);
    for (const key of keys) assert.equal((await again.kv.get(key))?.length, value.length, key);
    assert.ok(acknowledged > 10);
  });
});
