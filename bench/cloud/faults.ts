/** Makes local processes behave as on cloud hardware: slow syncs, network delay, and CPU quotas. Linux only. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, rmdirSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { DELAY_LINE_SOURCE, setRoundTrip } from "../../e2e/harness/delay-line.js";

const CGROUPS = "/sys/fs/cgroup";

/** Adds `ms` to every fsync and fdatasync of a process that the benchmark has started. 0 also ends a wait. */
export type DelaySyncs = (pid: number, ms: number) => void;

/**
 * Call this before starting any server. It runs the benchmark `name` again under slow-sync.c and exits with its status,
 * so it returns only in that second run. Needs `cc`.
 */
export async function interceptSyncs(name: string): Promise<DelaySyncs> {
  const delays = process.env["BENCH_SYNC_DELAYS"];
  if (delays !== undefined) {
    return (pid, ms) => {
      writeFileSync(join(delays, String(pid)), String(ms));
    };
  }
  return rerunUnder(fileURLToPath(new URL("slow-sync.c", import.meta.url)), name, "BENCH_SYNC_DELAYS");
}

/**
 * As {@link interceptSyncs}, under delay-line.c. The returned function sets the round-trip time of all TCP connections
 * to 127.0.0.1. Needs root, `cc` and `ip`.
 */
export async function interceptPackets(name: string): Promise<(roundTripMs: number) => void> {
  const folder = process.env["BENCH_PACKET_DELAY"];
  if (folder === undefined) return rerunUnder(DELAY_LINE_SOURCE, name, "BENCH_PACKET_DELAY");
  return (roundTripMs) => setRoundTrip(folder, roundTripMs);
}

/** Compiles a wrapper and runs the benchmark under it. Both get a shared folder, the benchmark in `variable`. */
async function rerunUnder(source: string, name: string, variable: string): Promise<never> {
  const folder = mkdtempSync(join(tmpdir(), "rhea-bench-"));
  const program = join(folder, "wrapper");
  execFileSync("cc", ["-O2", "-pthread", "-o", program, source]);
  const [, script = "", ...flags] = process.argv;
  const child = spawn(program, [folder, process.execPath, ...process.execArgv, script, name, ...flags], {
    // A sync through io_uring would bypass seccomp.
    env: { ...process.env, [variable]: folder, UV_USE_IO_URING: "0" },
    stdio: "inherit",
  });
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => child.kill(signal));
  await once(child, "exit");
  rmSync(folder, { recursive: true });
  return process.exit(child.exitCode ?? 1);
}

/**
 * Gives a process a CPU quota, as a container's limit does, and returns a function that lifts it. Kubernetes uses a
 * period of 100 ms. Needs root.
 */
export function limitCpu(pid: number, cores: number, periodMs = 20): () => void {
  const [periodUs, quotaUs] = [1000 * periodMs, Math.round(1000 * periodMs * cores)];
  const isV2 = existsSync(join(CGROUPS, "cgroup.controllers"));
  const path = (isV2 ? /^0::(.*)/m : /:cpu(?:,cpuacct)?:(.*)/).exec(readFileSync(`/proc/${pid}/cgroup`, "utf8"))?.[1];
  const original = join(CGROUPS, isV2 ? "" : "cpu", path ?? "");
  // In cgroup v2, only the root can have both processes and children with a quota.
  const group = join(isV2 ? CGROUPS : original, `rhea-bench-${pid}`);
  const limits = isV2
    ? { "cpu.max": `${quotaUs} ${periodUs}` }
    : { "cpu.cfs_period_us": periodUs, "cpu.cfs_quota_us": quotaUs };
  mkdirSync(group);
  for (const [file, value] of Object.entries({ ...limits, "cgroup.procs": pid }))
    writeFileSync(join(group, file), String(value));
  return () => {
    if (existsSync(`/proc/${pid}`)) writeFileSync(join(original, "cgroup.procs"), String(pid));
    rmdirSync(group);
  };
}
