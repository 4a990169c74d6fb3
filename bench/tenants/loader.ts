/** Runs the Go load generator in etcd/load/tenants. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";

const run = promisify(execFile);

/** The figures of one run, by their names in its JSON line. */
export type Result = Readonly<Record<string, unknown>>;

export interface Settings {
  /** The path of the built load generator. */
  readonly loader: string;
  readonly warmup: number;
  readonly seconds: number;
  /** The CPU quota of each store. */
  readonly storeCores: number | undefined;
}

export interface LoaderOptions extends Settings {
  /** Each is `ENDPOINT[,ENDPOINT...][/KEYSPACE]`. */
  readonly tenants: readonly string[];
  readonly pids: readonly number[];
  readonly flags: readonly string[];
  /** A CPU list for taskset. */
  readonly cpus?: string | undefined;
}

export function loaderArguments({ warmup, seconds, pids, flags, tenants }: LoaderOptions): string[] {
  return [`-warmup=${warmup}s`, `-for=${seconds}s`, `-pids=${pids.join()}`, ...flags, ...tenants];
}

export async function runLoader(options: LoaderOptions): Promise<Result> {
  const { loader, cpus } = options;
  const args = loaderArguments(options);
  const running = cpus === undefined ? run(loader, args) : run("taskset", ["-c", cpus, loader, ...args]);
  const kill = () => void running.child.kill();
  process.once("exit", kill);
  const { stdout } = await running.finally(() => process.off("exit", kill));
  return JSON.parse(stdout) as Result;
}
