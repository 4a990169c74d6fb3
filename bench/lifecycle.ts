/** `npm run bench -- lifecycle`: loads, repairs, scales, backs up and restores more data than fits in memory. */
import { appendFileSync, cpSync, mkdtempSync, renameSync, writeFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import type { RheaClusterSpec } from "@rhea/operator";
import { until } from "../e2e/harness/process.js";
import { rheactl, start } from "./backup/programs.js";
import { STORES, manifestOf, withCluster, type LocalSubject } from "./kv/subject.js";
import { APPLICATION_KEYS } from "./large/application.js";
import { limitMemory, oomKills } from "./large/limits.js";
import { diskMiB, storesOf } from "./large/monitor.js";
import { BULK_RANGE, MIB } from "./large/rows.js";
import { atMost, attempt, withScenario, type Scenario } from "./large/scenario.js";
import { say, sayMachine, wholeNumber } from "./report.js";

const { values: flags } = parseArgs({
  options: {
    mib: { type: "string", default: "10240" },
    "value-bytes": { type: "string", default: "4096" },
    "memory-mib": { type: "string", default: "2048" },
    "region-mib": { type: "string", default: "96" },
    "wait-minutes": { type: "string", default: "30" },
    "restore-from": { type: "string" },
  },
});
const data = { valueBytes: wholeNumber("value-bytes", flags["value-bytes"]), isAscending: true };
const keys = Math.ceil((wholeNumber("mib", flags.mib) * MIB) / data.valueBytes);
const regions = { maxBytes: wholeNumber("region-mib", flags["region-mib"]) * MIB };
const waitMs = 60_000 * wholeNumber("wait-minutes", flags["wait-minutes"]);
const memory = limitMemory(wholeNumber("memory-mib", flags["memory-mib"]));
const folder = mkdtempSync(join(tmpdir(), "rhea-bench-"));
const file = join(folder, "cluster.json");
const repository = flags["restore-from"] ?? join(folder, "backup");

/** Twice PD's tolerance, so that it is always reached. */
const BALANCED_RATIO = 0.1;

function writeSpec(more: Partial<RheaClusterSpec> = {}): void {
  writeFileSync(file, JSON.stringify(manifestOf({ regions, ...more })));
}

function requireNone(name: string, count: number): void {
  atMost(name, count, "", 0);
  if (count > 0) process.exitCode = 1;
}

async function timed(scenario: Scenario, name: string, work: () => Promise<unknown>): Promise<void> {
  atMost(name, (await scenario.phase(name, work)).seconds, "s");
}

/** A failure is reported, and the command is repeated with a longer timeout, because later phases depend on it. */
async function runCommand(scenario: Scenario, ...args: readonly [string, ...string[]]): Promise<void> {
  const run = (...more: string[]) =>
    timed(scenario, args[0], async () => {
      const { peakMiB } = await start(rheactl(scenario.subject.cluster.status().pd, ...more, ...args)).ended;
      atMost(`${args[0]}: rheactl's peak memory`, peakMiB, "MiB");
    });
  if (!(await attempt(run))) await run("--timeout", "2m");
}

function verify(scenario: Scenario, name: string): Promise<void> {
  return timed(scenario, name, async () => {
    await scenario.bulk.run({ kind: "verify", keys });
    let count = 0;
    for await (const _ of scenario.subject.client.iterator({ end: BULK_RANGE[0] })) count++;
    if (count !== APPLICATION_KEYS) throw new Error(`the application has ${count} of its ${APPLICATION_KEYS} keys`);
  });
}

/** Waits until there are `stores` stores, which hold every region's replicas and about equal amounts of data. */
async function untilBalanced(subject: LocalSubject, stores: number): Promise<void> {
  const isBalanced = async (): Promise<boolean> => {
    await sleep(1_000);
    const { routes, health } = await subject.client.admin.regions({ withHealth: true });
    const sizes = new Map(health.map(({ regionId, approximateSize }) => [regionId, approximateSize]));
    const byStore = new Map<number, number>();
    for (const { region } of routes) {
      for (const { storeId } of region?.peers ?? [])
        byStore.set(storeId, (byStore.get(storeId) ?? 0) + (sizes.get(region?.regionId ?? 0) ?? 0));
    }
    const [least, most] = [Math.min(...byStore.values()), Math.max(...byStore.values())];
    const isEven = byStore.size === stores && most - least <= Math.max(BALANCED_RATIO * most, 2 * regions.maxBytes);
    return isEven && health.every(({ fullyReplicated }) => fullyReplicated);
  };
  await until(`${stores} stores are balanced`, isBalanced, waitMs);
}

async function replaceStore(scenario: Scenario): Promise<void> {
  const { subject } = scenario;
  await scenario.phase("replicas catch up", () => untilBalanced(subject, STORES));
  const [victim] = storesOf(subject).sort((a, b) => (b.leaders ?? 0) - (a.leaders ?? 0));
  if (victim === undefined) throw new Error("no store is running");
  await timed(scenario, "replace a lost store", async () => {
    subject.cluster.kill(victim.name, "SIGKILL");
    // Deleting takes long enough for the operator to restart the store on a part of its files.
    renameSync(victim.dataPath, join(folder, "lost"));
    await rm(join(folder, "lost"), { recursive: true, force: true, maxRetries: 5 });
    await subject.cluster.until(`${victim.name} is replaced`, waitMs, ({ processes }) =>
      processes.every(({ name }) => name !== victim.name),
    );
    await untilBalanced(subject, STORES);
  });
}

async function scaleOut(scenario: Scenario): Promise<void> {
  const { subject, monitor } = scenario;
  // Each of three stores has every region, and each of four would have 75 % of them.
  const targetRegionsPerStore = Math.floor(0.9 * monitor.regionsMiB.length);
  const autoscale = { minReplicas: STORES, maxReplicas: STORES + 1, targetRegionsPerStore };
  writeSpec({ stores: { replicas: STORES, autoscale } });
  const isAdded = (): boolean => storesOf(subject).filter(({ state }) => state === "Up").length > STORES;
  await timed(scenario, "autoscaler adds a store", () => subject.cluster.until("a store is added", waitMs, isAdded));
  await timed(scenario, "balance onto that store", () => untilBalanced(subject, STORES + 1));
}

async function operate(scenario: Scenario): Promise<void> {
  await scenario.addApplication();
  scenario.isSizeKnown = true;
  await timed(scenario, "load", () => scenario.bulk.run({ kind: "load", from: 0, to: keys }));
  await attempt(() => verify(scenario, "read back"));
  if (await attempt(() => replaceStore(scenario))) await attempt(() => scaleOut(scenario));
  await runCommand(scenario, "backup", "run", "--once", "--to", repository);
  atMost("backup: size", await diskMiB(repository), "MiB");
}

async function restore(scenario: Scenario): Promise<void> {
  await runCommand(scenario, "restore", "--from", repository, "--yes");
  await verify(scenario, "read back the restored cluster");
}

/** Runs `use` on a new cluster, in which at most `starts` store processes should start, and saves the logs. */
function withLimitedCluster(name: string, starts: number, use: (scenario: Scenario) => Promise<void>): Promise<void> {
  const [startsBefore, killsBefore] = [memory.size, oomKills(memory)];
  const onEvent = (line: string): void =>
    appendFileSync(join(folder, `${name}-operator.log`), `${new Date().toISOString()} ${line}\n`);
  const run = async (scenario: Scenario): Promise<void> => {
    const { subject, monitor, bulk } = scenario;
    say(`\n${name} cluster in ${subject.cluster.dataDir}, PD at ${subject.cluster.status().pd.join()}`);
    try {
      await subject.client.deleteRange({ all: true });
      await use(scenario);
    } finally {
      cpSync(join(subject.cluster.dataDir, "logs"), join(folder, `${name}-logs`), { recursive: true });
      atMost("largest region", monitor.largestRegionMiB, "MiB", (2 * regions.maxBytes) / MIB);
      requireNone("stores killed for memory", oomKills(memory) - killsBefore);
      requireNone("unexpected starts of stores", Math.max(0, memory.size - startsBefore - starts));
      if (scenario.failures + bulk.latest.failures + monitor.splitTimeouts > 0) process.exitCode = 1;
    }
  };
  const options = { source: { file }, onEvent, onStatus: memory.apply };
  writeSpec();
  return withCluster((subject) => withScenario(subject, data, run), {}, options);
}

sayMachine(`${flags.mib} MiB in ${keys} keys; each store has ${flags["memory-mib"]} MiB; logs and backup in ${folder}`);
await attempt(async () => {
  if (flags["restore-from"] === undefined) await withLimitedCluster("first", STORES + 2, operate);
  await withLimitedCluster("restored", STORES, restore);
});
if (process.exitCode === undefined) await rm(folder, { recursive: true });
say(process.exitCode === undefined ? "passed" : `FAILED; the logs and any backup stay in ${folder}`);
