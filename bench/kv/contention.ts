/** Many callers with four keys each: their rate with the keys in four regions, relative to that in one. */
import { randomInt } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import type { RheaClient } from "@rhea/client";
import { number, row, say } from "../report.js";
import { median, spread } from "./results.js";

const CALLERS = 128;
const PAIRS = 3;
const RATIO_GOAL = 0.3;
const PUT_INTERVAL_MS = 50;
const INDEPENDENT = { callers: 256, ratioGoal: 0.25, scanIntervalMs: 500 } as const;

type Call = (keys: readonly string[]) => Promise<unknown>;

export interface ContendedLoad {
  readonly name: string;
  readonly callers: readonly Call[];
  /** Runs beside the callers, with a pause after each call. It does not count for the rate. */
  readonly background?: { readonly name: string; readonly call: Call; readonly pauseMs: number };
  readonly ratioGoal?: number;
}

interface Run {
  readonly perSecond: number;
  readonly errors: number;
  readonly fewestCalls: number;
  readonly slowestMs: number;
  readonly slowestBackgroundMs: number;
}

export function readers(client: RheaClient): ContendedLoad {
  const read: Call = (keys) => keys.reduce((txn, key) => txn.get(key), client.atomic()).commit();
  return {
    name: `${CALLERS} readers beside a put`,
    callers: Array.from({ length: CALLERS }, () => read),
    background: { name: "put", call: ([key = ""]) => client.put(key, "0"), pauseMs: PUT_INTERVAL_MS },
  };
}

/** Each writer moves 1 between two random keys. */
export function writers(clients: readonly RheaClient[]): ContendedLoad {
  const transfer =
    (client: RheaClient): Call =>
    (keys) => {
      const rest = [...keys];
      const [from = "", to = ""] = [0, 1].flatMap(() => rest.splice(randomInt(rest.length), 1));
      return client.transaction(async (tx) => {
        const [source, target] = await tx.multiGet([from, to]);
        tx.put(from, String(Number(source ?? 0) - 1));
        tx.put(to, String(Number(target ?? 0) + 1));
      });
    };
  return {
    name: `${CALLERS} writers on ${clients.length === 1 ? "one client" : `${clients.length} clients`}`,
    callers: clients.flatMap((client) => Array.from({ length: CALLERS / clients.length }, () => transfer(client))),
  };
}

/** Each writer puts four keys of its own. The scan's range has a key of every writer. */
export function independentWriters(client: RheaClient, scanner: RheaClient): ContendedLoad {
  const write =
    (n: number): Call =>
    (keys) =>
      keys.reduce((txn, key) => txn.put(`${key}/${n}`, "v"), client.atomic()).commit();
  const scan: Call = ([key = ""]) => scanner.scan({ prefix: `${key}/`, limit: 1 });
  return {
    name: `${INDEPENDENT.callers} independent writers beside a scan`,
    callers: Array.from({ length: INDEPENDENT.callers }, (_, n) => write(n)),
    background: { name: "scan", call: scan, pauseMs: INDEPENDENT.scanIntervalMs },
    ratioGoal: INDEPENDENT.ratioGoal,
  };
}

/** Starts calls for `seconds`. The rate includes the time that the last of them take. */
async function run({ callers, background }: ContendedLoad, keys: readonly string[], seconds: number): Promise<Run> {
  const beginMs = performance.now();
  let [errors, slowestMs, slowestBackgroundMs] = [0, 0, 0];
  const repeat = async (call: Call): Promise<number> => {
    let count = 0;
    for (let startMs = beginMs; startMs < beginMs + seconds * 1_000; startMs = performance.now()) {
      await call(keys).then(
        () => count++,
        () => errors++,
      );
      const tookMs = performance.now() - startMs;
      if (call === background?.call) {
        slowestBackgroundMs = Math.max(slowestBackgroundMs, tookMs);
        await sleep(background.pauseMs);
      } else slowestMs = Math.max(slowestMs, tookMs);
    }
    return count;
  };
  const beside = background && repeat(background.call);
  const counts = await Promise.all(callers.map(repeat));
  const perSecond = (1_000 * counts.reduce((sum, count) => sum + count)) / (performance.now() - beginMs);
  await beside;
  return { perSecond, errors, slowestMs, slowestBackgroundMs, fewestCalls: Math.min(...counts) };
}

/**
 * Runs interleaved pairs in alternating order, and prints medians with their ranges. `prefixes`: one in each region.
 */
export async function compareLayouts(
  load: ContendedLoad,
  prefixes: readonly string[],
  totalSeconds: number,
): Promise<void> {
  const seconds = totalSeconds / (2 * PAIRS);
  const together = {
    name: "1 region",
    keys: prefixes.map((_, i) => `${prefixes[0] ?? ""}/hot${i}`),
    runs: [] as Run[],
  };
  const apart = {
    name: `${prefixes.length} regions`,
    keys: prefixes.map((prefix) => `${prefix}/hot`),
    runs: [] as Run[],
  };
  await run(load, apart.keys, seconds / 2); // warm-up
  for (let pair = 0; pair < PAIRS; pair++)
    for (const { keys, runs } of pair % 2 === 0 ? [together, apart] : [apart, together])
      runs.push(await run(load, keys, seconds));
  say(`${load.name}, ${PAIRS} pairs of runs:`);
  for (const { name, runs } of [together, apart]) {
    const rates = runs.map(({ perSecond }) => perSecond);
    const slowestMs = Math.max(...runs.map((each) => each.slowestMs));
    say(`    ${name}: ${number(median(rates))} calls/s (${spread(rates)}), slowest call ${number(slowestMs)} ms`);
    const backgroundMs = Math.max(...runs.map((each) => each.slowestBackgroundMs));
    if (load.background) say(`        slowest ${load.background.name} ${number(backgroundMs)} ms`);
  }
  const ratios = apart.runs.map(({ perSecond }, pair) => perSecond / (together.runs[pair]?.perSecond ?? NaN));
  const all = [...together.runs, ...apart.runs];
  const errors = all.reduce((sum, each) => sum + each.errors, 0);
  const fewest = Math.min(...all.map(({ fewestCalls }) => fewestCalls));
  row({
    name: `    relative rate (${spread(ratios)})`,
    unit: "x",
    measured: median(ratios),
    goal: load.ratioGoal ?? RATIO_GOAL,
    better: "more",
  });
  row({ name: "    errors", unit: "calls", measured: errors, goal: 0, better: "less" });
  row({ name: "    fewest successes of a caller in a run", unit: "calls", measured: fewest, goal: 1, better: "more" });
}
