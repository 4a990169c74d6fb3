/** Puts and gets through etcd's own Go client. */
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { hasGo } from "../../e2e/harness/go.js";
import { number, row, say } from "../report.js";
import { RHEA, type Subject, type System } from "./subjects.js";

const SOURCE = new URL("load", import.meta.url);
const run = promisify(execFile);

interface Settings {
  readonly seconds: number;
  readonly warmup: number;
  readonly keys: number;
  /** The numbers of concurrent calls to measure. */
  readonly outstanding: readonly number[];
}

/** A line of the load program. */
interface Cell {
  readonly op?: string;
  readonly outstanding: number;
  readonly opsPerSec: number;
  readonly p50us: number;
  readonly p99us: number;
  readonly cpuUsPerOp: number;
  readonly serverCpuUsPerOp: number;
  readonly rssMiB: number;
  readonly errors: number;
  readonly otherCores: number;
}

async function load(program: string, { endpoints, pids }: Subject, settings: Settings): Promise<Cell[]> {
  const flags = { ...settings, endpoints, "server-pids": [...pids.values()], ops: "put,get" };
  const { stdout } = await run(
    program,
    Object.entries(flags).map(([flag, value]) => `-${flag}=${String(value)}`),
  );
  const lines = stdout.trim().split("\n");
  return lines.map((line) => JSON.parse(line) as Cell).filter(({ op }) => op !== undefined);
}

async function measure(program: string, system: System, settings: Settings): Promise<Cell[]> {
  const cells = await system.use((subject) => load(program, subject, settings));
  for (const cell of cells) {
    const name = `${system.name}: ${cell.op ?? ""}, ${cell.outstanding} at a time`;
    if (cell.errors > 0) throw new Error(`${name}: ${cell.errors} calls failed`);
    row({ name, unit: "/s", measured: cell.opsPerSec, better: "more" });
    const latency = `p50 ${number(cell.p50us / 1000)} ms, p99 ${number(cell.p99us / 1000)} ms`;
    const cpu = `${number(cell.cpuUsPerOp)} us of CPU each, ${number(cell.serverCpuUsPerOp)} in the servers`;
    say(`    ${latency}; ${cpu}; ${number(cell.rssMiB)} MiB; other programs took ${number(cell.otherCores)} cores`);
  }
  return cells;
}

function compare(ours: readonly Cell[], theirs: readonly Cell[]): void {
  const ratio = (op: string, outstanding: number, field: Exclude<keyof Cell, "op">) => {
    const of = (cells: readonly Cell[]) => cells.find((c) => c.op === op && c.outstanding === outstanding)?.[field];
    return { unit: "x etcd", measured: (of(ours) ?? NaN) / (of(theirs) ?? NaN) };
  };
  for (const { op = "", outstanding } of ours) {
    if (outstanding > 1) {
      const calls = `${outstanding} at a time`;
      row({ name: `${op}s per second, ${calls}`, ...ratio(op, outstanding, "opsPerSec"), goal: 1, better: "more" });
      row({ name: `CPU per ${op}, ${calls}`, ...ratio(op, outstanding, "cpuUsPerOp"), goal: 1.2, better: "less" });
    } else if (op === "put") {
      row({ name: "median latency of one put at a time", ...ratio(op, 1, "p50us"), goal: 1.3, better: "less" });
    }
  }
}

export async function speed(etcd: System | undefined, settings: Settings): Promise<void> {
  if (!hasGo()) {
    say("speed is skipped: it needs Go");
    return;
  }
  const folder = mkdtempSync(join(tmpdir(), "rhea-bench-"));
  try {
    const program = join(folder, "load");
    await run("go", ["build", "-o", program, "."], { cwd: SOURCE });
    const ours = await measure(program, RHEA, settings);
    if (etcd !== undefined) compare(ours, await measure(program, etcd, settings));
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
