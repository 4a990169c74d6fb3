/** Puts and gets through etcd's own Go client. */
import { hasGo } from "../../e2e/harness/go.js";
import { number, row, say } from "../report.js";
import { withLoadProgram, type Cell, type LoadProgram } from "./load-program.js";
import { RHEA, type System } from "./subjects.js";

interface Settings {
  readonly seconds: number;
  readonly warmup: number;
  readonly keys: number;
  /** The numbers of concurrent calls to measure. */
  readonly outstanding: readonly number[];
}

async function measure(load: LoadProgram, system: System, settings: Settings): Promise<Cell[]> {
  const cells = await system.use((subject) => load(subject, { ...settings, ops: "put,get" }));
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
  await withLoadProgram(async (load) => {
    const ours = await measure(load, RHEA, settings);
    if (etcd !== undefined) compare(ours, await measure(load, etcd, settings));
  });
}
