/** Runs programs as child processes, and measures their time, CPU and peak memory. */
import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { cpuMicroseconds, residentBytes, withCpu } from "../processes.js";
import { number, refuse, row, say } from "../report.js";

export const MEMORY_GOAL_MIB = 300;
const RHEACTL = fileURLToPath(new URL("../../cli/bin/rheactl.mjs", import.meta.url));
const SAMPLE_MS = 20;
const IDLE = { cores: 0.2, windowMs: 500, maxWindows: 40 };

type Command = readonly [program: string, ...args: string[]];
type Servers = ReadonlyMap<string, number>;

interface Outcome {
  readonly stdout: string;
  readonly seconds: number;
  readonly cpuSeconds: number;
  readonly peakMiB: number;
}

export function rheactl(pd: readonly string[], ...args: readonly string[]): Command {
  return [process.execPath, RHEACTL, "--pd", pd.join(), ...args];
}

/** The programs of a built checkout. */
export interface Build {
  readonly programs: { readonly store: string; readonly pd: string };
  readonly rheactl: typeof rheactl;
}

export function buildAt(checkout: string): Build {
  const find = (folder: string, name: string): string => {
    const path = resolve(checkout, folder, `dist/bin/${name}.js`);
    return existsSync(path) ? path : refuse("baseline", checkout, "a built checkout");
  };
  const cli = find("cli", "rheactl");
  return {
    programs: { store: find("store", "rhea-store"), pd: find("pd", "rhea-pd") },
    rheactl: (pd, ...args) => [process.execPath, cli, "--pd", pd.join(), ...args],
  };
}

/** `ended` rejects unless the exit code is 0. */
export function start([program, ...args]: Command): { readonly ended: Promise<Outcome>; readonly stop: () => void } {
  const beginMs = performance.now();
  const running = promisify(execFile)(program, args);
  const { pid = 0 } = running.child;
  let [cpuUs, peakBytes] = [NaN, NaN];
  // Both counters only rise, so sampling misses no more than the process's last moments.
  const timer = setInterval(() => {
    cpuUs = cpuMicroseconds(pid) ?? cpuUs;
    peakBytes = residentBytes(pid, "peak") ?? peakBytes;
  }, SAMPLE_MS);
  const stop = (): void => void running.child.kill("SIGTERM");
  process.once("exit", stop);
  const ended = running
    .then(({ stdout }) => {
      const seconds = (performance.now() - beginMs) / 1000;
      return { stdout, seconds, cpuSeconds: cpuUs / 1e6, peakMiB: peakBytes / 2 ** 20 };
    })
    .finally(() => {
      clearInterval(timer);
      process.off("exit", stop);
    });
  return { ended, stop };
}

const totalSeconds = (used: ReadonlyMap<string, number>): number =>
  [...used.values()].reduce((sum, us) => sum + us, 0) / 1e6;

/** Keeps the compactions and splits that one command causes out of the next one's time. */
export async function waitUntilIdle(servers: Servers): Promise<void> {
  for (let i = 0; i < IDLE.maxWindows; i++) {
    const { used } = await withCpu(servers, () => sleep(IDLE.windowMs));
    if (totalSeconds(used) <= (IDLE.cores * IDLE.windowMs) / 1000) return;
  }
  say("    the servers are still busy as the next command starts");
}

/** Prints what a command takes from its start to its exit, and returns the seconds. */
export async function timeCommand(name: string, command: Command, servers: Servers, goalMiB?: number): Promise<number> {
  await waitUntilIdle(servers);
  const { result, used } = await withCpu(servers, () => start(command).ended);
  row({ name, unit: "s", measured: result.seconds, better: "less" });
  row({ name: "    peak memory", unit: "MiB", measured: result.peakMiB, goal: goalMiB, better: "less" });
  say(`    CPU: ${number(result.cpuSeconds)} s, and ${number(totalSeconds(used))} s in the servers`);
  return result.seconds;
}
