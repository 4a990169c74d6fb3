/**
 * What continuous archiving costs puts. Stores keep tracking changed keys for minutes after an agent stops, so the runs
 * without an agent use a second cluster, which has never seen one.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { runLoad, type Operation } from "@rhea/cli/load";
import { freeAddresses } from "../../e2e/harness/hand-cluster.js";
import { until } from "../../e2e/harness/process.js";
import { median } from "../kv/results.js";
import { measure, withCluster, type LocalSubject } from "../kv/subject.js";
import { prepareWorkload } from "../kv/workload.js";
import { number, row, say } from "../report.js";
import { checkRows, digestOf } from "./data.js";
import { MEMORY_GOAL_MIB, rheactl, start } from "./programs.js";

const OUTSTANDING = 256;
const WARM_UP_SECONDS = 8;
const LEAD_IN_SECONDS = 1;
/** Every store tracks changed keys for its first minute (store/src/key-tracking/tracking-budget.ts). */
const STARTUP_TRACKING_MS = 61_000;
const CATCH_UP_MS = 90_000;

interface Settings {
  readonly pairs: number;
  readonly seconds: number;
  readonly keys: number;
}

interface Target extends LocalSubject {
  readonly put: Operation;
}

interface Run {
  readonly perSecond: number;
  readonly p99Ms: number;
  /** Wall-clock times, like those of restore points. */
  readonly fromMs: number;
  readonly toMs: number;
}

interface Pair {
  readonly baseline: Run;
  readonly archived: Run;
}

/** Measures the peak, and then latency at a quarter of the baseline's peak. */
async function measureRun(target: Target, seconds: number, baseline?: Run): Promise<Run> {
  const fromMs = Date.now();
  await runLoad({ outstanding: OUTSTANDING, seconds: LEAD_IN_SECONDS }, target.put);
  const { perSecond, cpuUs } = await measure(target, { outstanding: OUTSTANDING, seconds }, target.put);
  const rate = (baseline?.perSecond ?? perSecond) / 4;
  const { p99Ms, longestPauseMs } = await runLoad({ perSecond: rate, seconds }, target.put);
  const peak = `${number(perSecond)} puts/s, ${number(cpuUs)} us of CPU each`;
  const latency = `at ${number(rate)}/s p99 ${number(p99Ms)} ms, longest pause ${number(longestPauseMs)} ms`;
  say(`    ${baseline === undefined ? "no agent: " : "archiving:"} ${peak}; ${latency}`);
  return { perSecond, p99Ms, fromMs, toMs: Date.now() };
}

/**
 * Waits for a restore point with all earlier writes. It rewrites one key meanwhile, because an idle cluster gets a
 * point only once a minute.
 */
async function catchUp({ client }: Target, statusAddress: string): Promise<void> {
  const touch = () => client.put("bench/catch-up", "1");
  await touch();
  const sinceMs = Date.now();
  const hasPoint = async (): Promise<boolean> => {
    await touch();
    const response = await fetch(`http://${statusAddress}/status`).catch(() => undefined); // it may not listen yet
    const status = (await response?.json()) as { latestRestorableTime?: string } | undefined;
    return Date.parse(status?.latestRestorableTime ?? "") > sinceMs;
  };
  await until("the agent has archived every write", hasPoint, CATCH_UP_MS);
}

/** The longest part of a run, or of the wait after it, without a complete restore point. */
function largestGapMs(pointsMs: readonly number[], { fromMs, toMs }: Run): number {
  const starts = [fromMs, ...pointsMs.filter((ms) => ms > fromMs && ms < toMs)];
  return Math.max(...starts.map((startMs) => (pointsMs.find((ms) => ms > startMs) ?? Infinity) - startMs));
}

async function report(pd: readonly string[], repository: string, pairs: readonly Pair[]): Promise<void> {
  const ratio = (name: string, field: "perSecond" | "p99Ms", goal: number, better: "more" | "less"): void => {
    const ratios = pairs.map(({ baseline, archived }) => archived[field] / baseline[field]);
    row({ name: `archiving: ${name}`, unit: "x", measured: median(ratios), goal, better });
    say(`    by pair: ${ratios.map(number).join(", ")}`);
  };
  ratio("peak puts", "perSecond", 0.85, "more");
  ratio("p99 at a quarter of the peak", "p99Ms", 1.5, "less");
  const { stdout } = await start(rheactl(pd, "backup", "list", "--from", repository, "--points", "-o", "json")).ended;
  const points = JSON.parse(stdout) as { time: string; isComplete: boolean }[];
  const pointsMs = points.filter(({ isComplete }) => isComplete).map(({ time }) => Date.parse(time));
  const measured = Math.max(...pairs.map(({ archived }) => largestGapMs(pointsMs, archived))) / 1000;
  row({ name: "archiving: largest gap between restore points", unit: "s", measured, goal: 15, better: "less" });
}

async function compare(
  control: Target,
  source: Target,
  repository: string,
  settings: Settings & { readonly notBeforeMs: number },
): Promise<void> {
  const { pd } = source.cluster.status();
  const [statusAddress = ""] = await freeAddresses(1);
  const agent = start(rheactl(pd, "backup", "run", "--to", repository, "--status-listen", statusAddress));
  const pairs: Pair[] = [];
  const alternate = async (): Promise<void> => {
    for (const { put } of [source, control]) await runLoad({ outstanding: OUTSTANDING, seconds: WARM_UP_SECONDS }, put);
    await catchUp(source, statusAddress);
    await sleep(Math.max(0, settings.notBeforeMs - performance.now()));
    while (pairs.length < settings.pairs) {
      const baseline = await measureRun(control, settings.seconds);
      pairs.push({ baseline, archived: await measureRun(source, settings.seconds, baseline) });
      await catchUp(source, statusAddress);
    }
  };
  const [{ peakMiB, cpuSeconds, seconds }] = await Promise.all([agent.ended, alternate().finally(agent.stop)]);
  await report(pd, repository, pairs);
  row({
    name: "archiving: the agent's peak memory",
    unit: "MiB",
    measured: peakMiB,
    goal: MEMORY_GOAL_MIB,
    better: "less",
  });
  say(`    CPU: ${number(cpuSeconds)} s in ${number(seconds)} s`);
}

export async function archiving(repository: string, settings: Settings): Promise<void> {
  const prepare = async (subject: LocalSubject): Promise<Target> => ({
    ...subject,
    put: (await prepareWorkload(subject.client, { keys: settings.keys })).put,
  });
  say(`archiving: puts of 100 bytes to ${number(settings.keys)} keys; the first pair starts in a minute`);
  await withCluster(async (control) => {
    const notBeforeMs = performance.now() + STARTUP_TRACKING_MS;
    await withCluster(async (source) => {
      await compare(await prepare(control), await prepare(source), repository, { ...settings, notBeforeMs });
      await control.client.deleteRange({ all: true });
      await start(rheactl(control.cluster.status().pd, "restore", "--from", repository, "--yes")).ended;
      await checkRows("the newest restore point", control.client.iterator(), await digestOf(source.client.iterator()));
    });
  });
}
