/**
 * `npm run bench -- age [--mib N] [--value-bytes N] [--checkout DIR]`: whether disk, memory and CPU follow the live
 * data while it is replaced 20 times. Ends with exit code 1 if a bound is exceeded, or if a read is wrong.
 */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { programsIn } from "@rhea/operator/env-node";
import { AgeingCluster, WORKLOADS } from "../e2e/age/ageing-cluster.js";
import { diskUsage, type DiskUsage } from "../e2e/age/disk-usage.js";
import { residentBytes, withCpu } from "./processes.js";
import { compareWithGoal, number, refuse, row, say, sayMachine, wholeNumber } from "./report.js";

const MIB = 2 ** 20;
const GENERATIONS_PER_QUARTER = 5;
const DISK_SLACK_MIB = 512;
const MAX_GROWTH = 1.25;
/** Makes the TTL about as long as a replacement takes. */
const TTL_MS_PER_MIB = 80;
const SAMPLE_MS = 500;

const { values: flags } = parseArgs({
  options: {
    mib: { type: "string", default: "96" },
    "value-bytes": { type: "string", default: "4096" },
    checkout: { type: "string", default: fileURLToPath(new URL("..", import.meta.url)) },
  },
});
const valueBytes = wholeNumber("value-bytes", flags["value-bytes"]);
if (valueBytes > MIB) refuse("value-bytes", flags["value-bytes"], `at most ${MIB}`);
const mib = wholeNumber("mib", flags.mib);
const keys = Math.ceil((mib * MIB) / WORKLOADS / valueBytes);
const programs = programsIn(resolve(flags.checkout));
if (!existsSync(programs.store)) refuse("checkout", flags.checkout, "a built checkout of Rhea");

const cluster = new AgeingCluster({ keys, valueBytes }, TTL_MS_PER_MIB * mib, { programs, gateway: true });
const peaks = new Map<string, DiskUsage>();
const memorySamples: number[] = [];
const sum = (values: Iterable<number>): number => [...values].reduce((total, each) => total + each, 0);

function sample(): void {
  memorySamples.push(sum(cluster.stores.map(({ pid = 0 }) => residentBytes(pid, "anonymous") ?? NaN)));
  for (const { name, dataPath } of cluster.stores) {
    const usage = diskUsage(dataPath);
    if (usage.bytes > (peaks.get(name)?.bytes ?? 0)) peaks.set(name, usage);
  }
}

async function runQuarter(quarter: number): Promise<void> {
  for (let count = 1; count <= GENERATIONS_PER_QUARTER; count++) {
    const beganMs = performance.now();
    await cluster.replaceData();
    sample();
    const seconds = number((performance.now() - beganMs) / 1_000);
    const sizes = cluster.stores.map(({ dataPath }) => number(diskUsage(dataPath).bytes / MIB)).join(" / ");
    say(`    replacement ${(quarter - 1) * GENERATIONS_PER_QUARTER + count}: ${seconds} s, ${sizes} MiB on disk`);
  }
}

/**
 * Runs a quarter with a rolling restart, and measures the next. So the two measured quarters have processes of the
 * same age, make the same calls, and pay for no start-up.
 */
async function runHalf(firstQuarter: number): Promise<{ memoryMiB: number; cpuUs: number }> {
  await Promise.all([runQuarter(firstQuarter), cluster.rollingRestart()]);
  memorySamples.length = 0;
  const pids = new Map(cluster.stores.map(({ name, pid = 0 }) => [name, pid]));
  const { used } = await withCpu(pids, () => runQuarter(firstQuarter + 1));
  if (cluster.stores.some(({ name, pid }) => pids.get(name) !== pid)) throw new Error("a store has crashed");
  return {
    memoryMiB: sum(memorySamples) / memorySamples.length / MIB,
    cpuUs: sum(used.values()) / (GENERATIONS_PER_QUARTER * WORKLOADS * keys),
  };
}

function judge(name: string, unit: string, measured: number, goal: number): void {
  const figure = { name, unit, measured, goal, better: "less" } as const;
  row(figure);
  if (compareWithGoal(figure) !== "met") process.exitCode = 1;
}

function judgeDisks(): void {
  for (const [name, { bytes, byFolder }] of peaks) {
    judge(`peak directory of ${name}`, "MiB", bytes / MIB, (2 * cluster.liveBytes) / MIB + DISK_SLACK_MIB);
    const parts = [...byFolder].filter(([, size]) => size >= MIB).sort(([, a], [, b]) => b - a);
    say(`    ${parts.map(([path, size]) => `${path}/ ${number(size / MIB)}`).join(", ")}`);
  }
}

sayMachine(`age: ${number(cluster.liveBytes / MIB)} MiB of live data in ${number(WORKLOADS * keys)} keys`);
try {
  await cluster.start();
  const sampler = setInterval(sample, SAMPLE_MS).unref();
  const [second, last] = [await runHalf(1), await runHalf(3)];
  clearInterval(sampler);
  judgeDisks();
  judge("memory, last quarter over second", "x", last.memoryMiB / second.memoryMiB, MAX_GROWTH);
  say(`    mean anonymous memory of the stores: ${number(second.memoryMiB)}, then ${number(last.memoryMiB)} MiB`);
  judge("CPU per call, last quarter over second", "x", last.cpuUs / second.cpuUs, MAX_GROWTH);
  say(`    CPU of the stores per replaced key: ${number(second.cpuUs)}, then ${number(last.cpuUs)} us`);
  await cluster.verifyRestore();
  say("every read was right, and so is the restored backup");
} finally {
  await cluster.close();
}
