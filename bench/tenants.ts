/**
 * `npm run bench -- tenants [SCENARIO...]`: many working tenants, floods and overload. README.md lists the scenarios
 * and flags.
 */
import { spawnSync } from "node:child_process";
import { parseArgs } from "node:util";
import { hasGo } from "../e2e/harness/go.js";
import { withGoProgram } from "./etcd/go-program.js";
import { etcdOf } from "./etcd/subjects.js";
import { refuse, row, say, sayMachine, wholeNumber } from "./report.js";
import { withEtcdClusters, withKeyspaces, type Servers } from "./tenants/clusters.js";
import { runLoader, type Result, type Settings } from "./tenants/loader.js";
import { mixed } from "./tenants/mixed.js";
import { overload } from "./tenants/overload.js";
import { watchStealTime } from "./tenants/steal-time.js";
import { ratios, summarize } from "./tenants/summary.js";

const DEFAULTS = ["rhea:50", "rhea:1:burst", "rhea:5:burst", "overload", "mixed"];
const SCENARIO = /^((rhea|etcd):[1-9]\d*(:burst)?|overload(:[1-9]\d*)?|mixed)$/;

const text = (value: string) => ({ type: "string", default: value }) as const;
const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    etcd: text("etcd"),
    rounds: text("3"),
    warmup: text("15"),
    seconds: text("15"),
    rate: text("5"),
    "quiet-rate": text("50"),
    "store-cores": { type: "string" },
    "no-pin": { type: "boolean", default: false },
  },
});
const read = (flag: Exclude<keyof typeof flags, "etcd" | "no-pin" | "store-cores">) => wholeNumber(flag, flags[flag]);
const times = { warmup: read("warmup"), seconds: read("seconds") };
const [rounds, rate, quietRate] = [read("rounds"), read("rate"), read("quiet-rate")];
const storeCores = flags["store-cores"] === undefined ? undefined : Number(flags["store-cores"]);
const scenarios = positionals.length > 0 ? positionals : DEFAULTS;
const runs = new Map<string, Result[]>();
const stealPercent = watchStealTime();

function exitWith(message: string): never {
  process.stderr.write(`tenants: ${message}\n`);
  process.exit(2);
}

function record(name: string, measured: Result): void {
  const result = { ...measured, stealPercent: stealPercent() };
  runs.getOrInsert(name, []).push(result);
  const rounded = (_: string, value: unknown) => (typeof value === "number" ? Number(value.toFixed(2)) : value);
  say(JSON.stringify({ name, ...result }, rounded));
}

async function run(name: string, settings: Settings): Promise<void> {
  const [kind, size = "100"] = name.split(":");
  const count = Number(size);
  const steady = (servers: Servers) =>
    runLoader({ ...settings, ...servers, flags: [`-rate=${rate}`, ...(name.endsWith(":burst") ? ["-burst"] : [])] });
  if (kind === "rhea") record(name, await withKeyspaces(count, storeCores, steady));
  else if (kind === "etcd") record(name, await withEtcdClusters(etcdOf(flags.etcd), count, steady));
  else if (kind === "overload") record(name, await overload(count, settings, !flags["no-pin"]));
  else await mixed(settings, quietRate, record);
}

const unknown = scenarios.find((name) => !SCENARIO.test(name));
if (unknown !== undefined)
  exitWith(`no scenario ${unknown}: there are rhea:N[:burst], etcd:N[:burst], overload[:N] and mixed`);
if (storeCores !== undefined && !(Number.isFinite(storeCores) && storeCores >= 0.01))
  refuse("store-cores", flags["store-cores"] ?? "", "a number of cores from 0.01, such as 0.4");
if (!hasGo()) exitWith("the load generator needs Go on the PATH");
if (scenarios.some((name) => name.startsWith("etcd:")) && spawnSync(flags.etcd, ["--version"]).status !== 0)
  refuse("etcd", flags.etcd, "an installed etcd program, which the scenarios etcd:N need");

// Each etcd cluster has its own signal handlers.
process.setMaxListeners(0);
sayMachine("tenants: PD and 3 stores, or 3 members of etcd per tenant");
await withGoProgram("./tenants", async (loader) => {
  for (let round = 0; round < rounds; round++) {
    for (const name of scenarios) {
      await run(name, { ...times, storeCores, loader }).catch((error: unknown) => {
        say(JSON.stringify({ name, error: String(error) }));
        process.exitCode = 1;
      });
    }
  }
});
for (const [name, results] of runs) {
  say(`\n${name}, ${results.length} of ${rounds} rounds`);
  for (const figure of summarize(name, results)) row({ ...figure, name: `  ${figure.name}` });
}
say("");
for (const figure of ratios(runs)) row(figure);
