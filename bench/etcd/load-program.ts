/** Builds and runs load/main.go, which uses etcd's own Go client. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { say } from "../report.js";
import { withGoProgram } from "./go-program.js";
import type { Subject } from "./subjects.js";

const run = promisify(execFile);

/** A line of the load program. */
interface Cell {
  readonly op?: string;
  readonly outstanding: number;
  readonly opsPerSec: number;
  readonly p50us: number;
  readonly p99us: number;
  readonly cpuUsPerOp: number;
  readonly rssMiB: number;
  readonly errors: number;
}

type LoadProgram = (subject: Subject, flags: Readonly<Record<string, unknown>>) => Promise<Cell[]>;

export function withLoadProgram(use: (load: LoadProgram) => Promise<void>): Promise<void> {
  return withGoProgram(".", (program) =>
    use(async ({ endpoints, pids }, flags) => {
      const all = Object.entries({ ...flags, endpoints, "server-pids": [...pids.values()] });
      const running = run(
        program,
        all.map(([flag, value]) => `-${flag}=${String(value)}`),
      );
      running.child.stderr?.on("data", (text: string) => {
        for (const line of text.match(/^prefill: .*/gm) ?? []) say(`    ${line}`);
      });
      const { stdout } = await running;
      const lines = stdout.trim().split("\n");
      return lines.map((line) => JSON.parse(line) as Cell).filter(({ op }) => op !== undefined);
    }),
  );
}
