/**
 * Right answers on more data than LevelDB's buffers hold, with default settings. `RHEA_LARGE_MB` sets the size of the
 * first test. The second needs the repository's history.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { createInterface } from "node:readline";
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { forEachConcurrently } from "@rhea/common";
import { startLocalCluster } from "@rhea/operator/env-node";
import { closersPerTest, folderPerTest } from "@rhea/testkit";
import { inClone } from "./harness/page.js";
import { PROGRAMS, killAll, launch, until, rheactlOutput } from "./harness/process.js";

const LONG_MS = 1_800_000;
const VALUE_BYTES = 16 << 10;
const CONCURRENCY = 64;
const NOISE = randomBytes(1 << 20);

/** Spreads consecutive numbers over the key space. */
const keyOf = (index: number): string => `doc/${(Math.imul(index, 0x9e3779b1) >>> 0).toString(16).padStart(8, "0")}`;

/** Incompressible, and different for each key and version. */
function valueOf(key: string, version: number): Buffer {
  const at = createHash("md5").update(`${key} ${version}`).digest().readUInt32LE() % (NOISE.length - VALUE_BYTES);
  return Buffer.concat([Buffer.from(`${key} ${version} `), NOISE.subarray(at, at + VALUE_BYTES)]);
}

const forEach = <T>(items: readonly T[], work: (item: T, at: number) => Promise<unknown>) =>
  forEachConcurrently(items, CONCURRENCY, work);

/** The version of each key. */
type Versions = Map<string, number>;

function assertValue(key: string, value: Uint8Array | undefined, versions: Versions): void {
  const version = versions.get(key);
  const isRight = version === undefined ? value === undefined : value && valueOf(key, version).equals(value);
  assert.ok(
    isRight,
    `${key} should have version ${version}, but is ${value && Buffer.from(value).subarray(0, 15).toString()}`,
  );
}

const assertGets = (kv: RheaClient, keys: readonly string[], versions: Versions) =>
  forEach(keys, async (key) => assertValue(key, await kv.get(key), versions));

describe("large data", function () {
  this.timeout(2 * LONG_MS);
  afterEach(killAll);
  const closers = closersPerTest();
  const at = folderPerTest();

  async function startCluster(name: string, start = startLocalCluster) {
    const source = { file: inClone("examples/rheacluster.yaml") };
    const cluster = await start({ dataDir: at(name), source, ports: "free" });
    closers.add(() => cluster.stop());
    const { pd } = await cluster.ready(180_000);
    const kv = await connect({ pd, timeoutMs: 120_000 });
    closers.add(() => kv.close());
    const flags = ["--pd", pd.join(), "--timeout", "10m"];
    const rheactl = (...args: string[]) => rheactlOutput([...flags, ...args], { timeoutMs: LONG_MS });
    return { cluster, kv, flags, rheactl };
  }

  /** Starts an export that keeps its snapshot until the returned function reads and checks its output. */
  async function startExport(flags: readonly string[], versions: Versions): Promise<() => Promise<void>> {
    const expected = new Map(versions);
    const child = spawn(process.execPath, [PROGRAMS.rheactl, ...flags, "export"], {
      stdio: ["ignore", "pipe", "inherit"],
      env: { ...process.env, RHEA_CACHE_DIR: "" },
    });
    closers.add(() => child.kill("SIGKILL"));
    const ended = once(child, "exit");
    await once(child.stdout, "readable");
    return async () => {
      for await (const line of createInterface(child.stdout)) {
        const { key, valueBase64 } = JSON.parse(line) as { key?: string; valueBase64?: string };
        if (key === undefined) continue;
        assertValue(key, Buffer.from(valueBase64 ?? "", "base64"), expected);
        expected.delete(key);
      }
      assert.deepEqual([(await ended)[0], expected.size], [0, 0]);
    };
  }

  it("reads every key right beside continuous backup and exports, and restores the same @long", async () => {
    const count = Math.ceil((Number(process.env["RHEA_LARGE_MB"] ?? 1_024) * 2 ** 20) / VALUE_BYTES);
    const keys = Array.from({ length: count }, (_, index) => keyOf(index));
    const { cluster, kv, flags, rheactl } = await startCluster("source");
    const backups = at("backups");
    const agent = launch(PROGRAMS.rheactl, [...flags, "backup", "run", "--to", backups]);
    const versions: Versions = new Map();
    /** Also reads a key that the same pass wrote a while ago. */
    const write = (some: readonly string[], version: number | undefined) =>
      forEach(some, async (key, at) => {
        await (version === undefined ? kv.delete(key) : kv.put(key, valueOf(key, version)));
        if (version === undefined) versions.delete(key);
        else versions.set(key, version);
        const earlier = some[at >> 1] ?? key;
        if (versions.get(earlier) === version) assertValue(earlier, await kv.get(earlier), versions);
      });

    await write(keys.slice(0, count >> 3), 1);
    const checkEarlyExport = await startExport(flags, versions);
    await write(keys, 2);
    await assertGets(kv, keys, versions);
    const checkFullExport = await startExport(flags, versions);
    await write(keys.slice(0, count >> 1), 3);
    await write(keys.slice(count >> 2, 3 * (count >> 2)), undefined);
    await assertGets(kv, keys, versions);
    await checkEarlyExport();
    await checkFullExport();
    await assertGets(kv, keys, versions);
    await rheactl("verify");

    const writtenMs = Date.now();
    const hasLastPoint = async () => {
      const chains = JSON.parse(await rheactl("-o", "json", "backup", "list", "--from", backups)) as {
        latestTime: string;
      }[];
      return chains.some(({ latestTime }) => Date.parse(latestTime) > writtenMs);
    };
    await kv.put("~end", "");
    await until("the backup has every write", hasLastPoint, LONG_MS);
    await agent.stop("SIGTERM");
    await cluster.stop();
    const target = await startCluster("target");
    await target.rheactl("restore", "--from", backups, "--yes");
    await assertGets(target.kv, keys, versions);
    assert.equal((await target.kv.scan({ prefix: "doc/", returnValue: false })).length, versions.size);
  });
});
