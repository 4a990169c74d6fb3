/**
 * Runs simulations in a process of their own, with or without a mutant (an injected bug), so that a campaign (a run of
 * many seeds) uses more than one core.
 */
import { execFile, spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import {
  MUTANTS,
  OPERATOR_MUTANTS,
  STORE_MUTANTS,
  TESTED_MUTANTS,
  TRANSACTION_MUTANTS,
  type Mutant,
  type TestedMutant,
} from "../mutants/index.js";
import type { RaftSimulationReport } from "../raft/raft-simulation.js";
import type { SimulationReport } from "../world/store-simulation.js";
import { oneOf } from "./campaign-program.js";

/** Only ends a campaign that hangs. In CI the campaigns get only the CPU time that other tests leave. */
export const CAMPAIGN_TIMEOUT_MS = 45 * 60_000;

/** Which simulations one process runs: seeds `from`, `from + step`, ... */
export interface CampaignPart {
  readonly from: number;
  readonly count: number;
  readonly step: number;
  /** The profile, focus or scenario to run. By default the seed chooses. */
  readonly profile?: string | undefined;
  /** Default: none. */
  readonly mutant?: Mutant;
}

/** The kinds of simulations, and what they report. */
export interface Reports {
  readonly raft: RaftSimulationReport;
  readonly store: SimulationReport;
  readonly cluster: SimulationReport;
  readonly transaction: SimulationReport;
}

const PROGRAMS = {
  raft: "raft-campaign",
  store: "campaign",
  cluster: "cluster-campaign",
  transaction: "transaction-campaign",
};
const ROOT = fileURLToPath(new URL("../../../", import.meta.url));
const LOADER = new URL("../../scripts/mutant-loader.mjs", import.meta.url).href;

/** Node's arguments. What is built runs a fifth faster than the sources, and `npm test` says when it is up to date. */
function programOf(kind: keyof Reports, mutant: Mutant | undefined): readonly string[] {
  if (mutant === undefined && process.env["RHEA_TEST_BUILT"] === "true") return [`sim/dist/bin/${PROGRAMS[kind]}.js`];
  const loader = mutant === undefined ? [] : ["--import", LOADER];
  return ["--conditions=rhea-source", ...loader, "--import=tsx", `sim/src/bin/${PROGRAMS[kind]}.ts`];
}

/**
 * Runs simulations. `onReport` is called for each as it ends and may return "stop".
 * @throws Error when the process ends badly, with what it wrote.
 */
export async function runPart<Kind extends keyof Reports>(
  kind: Kind,
  { from, count, step, profile, mutant }: CampaignPart,
  signal: AbortSignal,
  onReport: (report: Reports[Kind]) => "stop" | undefined,
): Promise<void> {
  const args = [String(from), String(count), String(step), ...(profile === undefined ? [] : [profile])];
  const child = spawn(process.execPath, [...programOf(kind, mutant), ...args], {
    cwd: ROOT,
    // The loader must come before tsx, which the caller's options may name.
    env: { ...process.env, NODE_OPTIONS: "", ...(mutant === undefined ? {} : { RHEA_MUTANT: JSON.stringify(mutant) }) },
    stdio: ["ignore", "pipe", "pipe"],
  });
  const kill = (): void => void child.kill("SIGKILL");
  signal.addEventListener("abort", kill);
  let stderr = "";
  child.stderr.setEncoding("utf8").on("data", (text: string) => {
    stderr += text;
  });
  const ended = new Promise<number | null>((resolve, reject) => {
    child.on("error", reject);
    child.on("close", resolve);
  });
  let isStopped = false;
  for await (const line of createInterface({ input: child.stdout })) {
    if (isStopped || onReport(JSON.parse(line) as Reports[Kind]) !== "stop") continue;
    isStopped = true;
    kill();
  }
  const code = await ended;
  signal.removeEventListener("abort", kill);
  if (!isStopped && code !== 0)
    throw new Error(`${PROGRAMS[kind]} ${args.join(" ")} ended with ${String(code)}\n${stderr}`);
}

/** Picks mutants by `RHEA_MUTANTS`: "all" (the default), or names with commas between. */
export function chosenMutants<T extends { readonly name: string }>(all: readonly T[]): readonly T[] {
  const wanted = process.env["RHEA_MUTANTS"] ?? "all";
  const known = [...MUTANTS, ...TESTED_MUTANTS].map(({ name }) => name);
  const names = wanted === "all" ? known : wanted.split(",").map((name) => oneOf(known, name));
  return all.filter(({ name }) => names.includes(name));
}

/**
 * By name of a mutant, the seed that caught it in the last recorded run. One that is out of date only costs a
 * simulation.
 */
const LAST_CAUGHT = JSON.parse(readFileSync(`${ROOT}sim/src/mutants/last-caught.json`, "utf8")) as Record<
  string,
  number
>;

function simulationOf(mutant: Mutant): keyof Reports {
  if (STORE_MUTANTS.includes(mutant)) return "store";
  if (TRANSACTION_MUTANTS.includes(mutant)) return "transaction";
  return OPERATOR_MUTANTS.includes(mutant) ? "cluster" : "raft";
}

/**
 * Looks for a mutant in its own kind of simulations; undefined if none of the promised seeds catches it. Pass the
 * object from its list, not a copy: the kind is found by identity, and defaults to raft.
 */
export async function catchMutant(
  mutant: Mutant,
  signal: AbortSignal,
): Promise<RaftSimulationReport | SimulationReport | undefined> {
  let caught: RaftSimulationReport | SimulationReport | undefined;
  const { profile, caughtWithin: count } = mutant;
  const kind = simulationOf(mutant);
  const runSeeds = (from: number, seeds: number) =>
    runPart(kind, { from, count: seeds, step: 1, profile, mutant }, signal, (report) => {
      if (report.failure === undefined) return undefined;
      caught = report;
      return "stop";
    });
  const last = LAST_CAUGHT[mutant.name] ?? Infinity;
  if (last <= count) await runSeeds(last, 1);
  if (caught === undefined) await runSeeds(1, count);
  return caught;
}

/** Runs the test of a mutant with that bug in the product; returns mocha's output, in TAP. */
export function runTestWith(mutant: TestedMutant): Promise<string> {
  const [file, title] = mutant.test;
  // Mocha must import the test: what it requires does not pass the loader.
  const node = ["--no-require-module", "--conditions=rhea-source", "--import", LOADER, "--import=tsx"];
  const mocha = ["node_modules/mocha/bin/mocha.js", "--no-config", "--exit", "--timeout=20000", "--reporter=tap"];
  const env = { ...process.env, NODE_OPTIONS: "", RHEA_MUTANT: JSON.stringify(mutant) };
  return new Promise((resolve) => {
    execFile(process.execPath, [...node, ...mocha, "--fgrep", title, file], { cwd: ROOT, env }, (_failed, out, err) =>
      resolve(out + err),
    );
  });
}
