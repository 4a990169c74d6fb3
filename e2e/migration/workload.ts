/** Runs ../etcd-programs/etcd-workload, which checks what etcd's Go client sees. */
import { execFile } from "node:child_process";
import { once } from "node:events";
import { promisify } from "node:util";

export interface Workload {
  /** Rejects if a write or an event was lost or repeated, or the lock was lost. */
  finish(): Promise<{ writes: number; failed: number; longestGapMs: number }>;
}

/** Resolves once it holds its lock. `signal` kills it. */
export async function startWorkload(args: readonly string[], signal: AbortSignal): Promise<Workload> {
  const ended = promisify(execFile)("etcd-workload", args, { signal });
  const { stdin, stdout } = ended.child;
  await Promise.race([ended, stdout && once(stdout, "data")]);
  return {
    async finish() {
      stdin?.on("error", () => undefined).end();
      return JSON.parse((await ended).stdout.replace("ready", "")) as Awaited<ReturnType<Workload["finish"]>>;
    },
  };
}
