/**
 * `npm run bench -- dashboard [--regions N] [--keyspaces N] [--seconds N] [--data DIR]`: how soon the dashboard
 * appears, and what it costs the cluster.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { gzipSync } from "node:zlib";
import type { Admin } from "@rhea/client";
import { RheaError, forEachConcurrently } from "@rhea/common";
import { build } from "esbuild";
import { launchBrowser } from "../e2e/harness/browser.js";
import { launchDashboard } from "../e2e/harness/dashboard.js";
import { inClone } from "../e2e/harness/page.js";
import { PROGRAMS, until } from "../e2e/harness/process.js";
import { untilReplicated } from "../e2e/harness/tls-cluster.js";
import { allRoutes } from "./kv/regions.js";
import { withHandCluster } from "./kv/subject.js";
import { withCpu } from "./processes.js";
import { number, row, say, sayMachine, wholeNumber } from "./report.js";

const LIMIT_MS = 600_000;
const MAX_SPLIT_KEYS = 16;
/** More new raft groups at once overload a small machine with elections. */
const CONCURRENCY = 8;
/** For new raft groups to quiesce. */
const SETTLE_MS = 10_000;

const { values: flags } = parseArgs({
  options: {
    regions: { type: "string", default: "10000" },
    keyspaces: { type: "string", default: "1000" },
    seconds: { type: "string", default: "25" },
    data: { type: "string" },
  },
});
const regions = wholeNumber("regions", flags.regions);
const keyspaces = wholeNumber("keyspaces", flags.keyspaces);
const seconds = wholeNumber("seconds", flags.seconds);

async function measureBundle(): Promise<void> {
  const beginMs = performance.now();
  const entryPoints = ["main.tsx", "main.css"].map((name) => inClone(`dashboard/src/web/${name}`));
  const { outputFiles } = await build({ entryPoints, bundle: true, minify: true, write: false, outdir: "unused" });
  row({
    name: "bundling the page",
    unit: "s",
    measured: (performance.now() - beginMs) / 1_000,
    goal: 2,
    better: "less",
  });
  const measured = outputFiles.reduce((sum, { contents }) => sum + gzipSync(contents).length, 0) / 1_000;
  row({ name: "script and styles, gzipped", unit: "KB", measured, goal: 300, better: "less" });
}

/**
 * Splits each region at up to 16 of the sorted `keys` that it holds. Returns whether all keys were boundaries already.
 */
async function splitRound(admin: Admin, keys: readonly string[]): Promise<boolean> {
  const ranges = (await allRoutes(admin)).flatMap(({ region }) => region ?? []);
  const positions = new Map(keys.map((key, index) => [key, index]));
  const positionOf = (bound: Uint8Array) => positions.get(Buffer.from(bound).toString());
  const splits = ranges.flatMap(({ regionId, startKey, endKey }) => {
    const first = startKey.length === 0 ? 0 : (positionOf(startKey) ?? keys.length) + 1;
    const inside = keys.slice(first, positionOf(endKey));
    // Full splits in the last round need the fewest operations.
    let step = 1;
    while (step * (MAX_SPLIT_KEYS + 1) <= inside.length) step *= MAX_SPLIT_KEYS + 1;
    const splitKey = inside.filter((_, index) => (index + 1) % step === 0);
    return splitKey.length === 0 ? [] : ({ kind: "split", regionId, splitKey } as const);
  });
  const retryInNextRound = (error: unknown) => {
    if (RheaError.from(error).code !== "OPERATION_REFUSED") throw error;
  };
  while (splits.length > 0) {
    await Promise.all(splits.splice(0, CONCURRENCY).map((split) => admin.addOperation(split).catch(retryInNextRound)));
    await until("the splits are done", async () => (await admin.operations({ limit: 1 })).length === 0, LIMIT_MS);
  }
  return ranges.filter(({ startKey }) => positionOf(startKey) !== undefined).length === keys.length;
}

async function populate(admin: Admin): Promise<void> {
  // Balancing and merging would outlast the benchmark and hide the page's cost.
  await admin.setClusterConfig({ schedulingPaused: true });
  const names = Array.from({ length: keyspaces }, (_, index) => `tenant-${index}`);
  const existing = new Set(await admin.keyspaces.names());
  await forEachConcurrently(
    names.filter((name) => !existing.has(name)),
    CONCURRENCY,
    (name) => admin.keyspaces.create(name, {}, { timeoutMs: LIMIT_MS }),
  );
  say(`    the keyspaces were created after ${number(process.uptime())} s`);
  // An empty region follows each keyspace.
  const missing = regions - 2 * keyspaces - 1;
  const keys = Array.from({ length: missing }, (_, index) => `key/${index}`).sort();
  await until(`there are ${regions} regions`, () => splitRound(admin, keys), LIMIT_MS);
}

async function measurePage(pd: string, pids: ReadonlyMap<string, number>): Promise<void> {
  const cpuPercent = async () => {
    const { used } = await withCpu(pids, () => sleep(seconds * 1_000));
    return [...used.values()].reduce((sum, us) => sum + us, 0) / seconds / 1e4;
  };
  const browser = await launchBrowser();
  const dashboard = await launchDashboard(PROGRAMS.rheactl, ["--pd", pd, "dashboard"]);
  try {
    const [page] = await Promise.all([browser.newPage(), sleep(SETTLE_MS)]);
    const measuring = cpuPercent();
    const beginMs = performance.now();
    await page.goto(dashboard.url);
    await page.getByText("Stores up").waitFor();
    row({ name: "first view", unit: "s", measured: (performance.now() - beginMs) / 1_000, goal: 2, better: "less" });
    const open = await measuring;
    await page.close();
    const idle = await cpuPercent();
    row({ name: "PD and stores without a page", unit: "% of a core", measured: idle, better: "less" });
    const name = `added by a page in its first ${seconds} s`;
    if (open < idle) say(`${name}: inconclusive, the cluster used more without it; raise --seconds`);
    else row({ name, unit: "% of a core", measured: open - idle, goal: 2, better: "less" });
  } finally {
    await Promise.all([browser.close(), dashboard.stop("SIGTERM")]);
  }
}

sayMachine(`dashboard: ${number(regions)} regions and ${number(keyspaces)} keyspaces on 3 stores`);
await measureBundle();
await withHandCluster(async (cluster, addresses) => {
  await cluster.start(cluster.members, addresses);
  const client = await cluster.client();
  await untilReplicated(client, LIMIT_MS);
  await populate(client.admin);
  say(`    the regions were split after ${number(process.uptime())} s`);
  await measurePage(
    addresses["pd-0"] ?? "",
    new Map(cluster.members.map((member) => [member, cluster.process(member).pid])),
  );
  await cluster.stop(cluster.members, "SIGKILL"); // a graceful stop would transfer every leader
}, flags.data);
