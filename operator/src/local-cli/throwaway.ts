/** The first start on a machine without a compiler: the usual cluster, on the memory engine and for this run only. */
import { existsSync, globSync, mkdirSync, mkdtempSync, rmSync, rmdirSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { RheaError } from "@rhea/common";
import { startWatchdog } from "../platforms/process/index.js";
import type { Installation, Options } from "./command.js";
import { runCluster } from "./run.js";

const CLUSTER_FILE = "cluster.json";

/**
 * `problem` says why LevelDB's binding is missing.
 *
 * @throws {RheaError} INVALID_CONFIG if there is data, or the options ask for a cluster that lasts
 */
export async function runThrowaway(
  options: Options,
  installation: Installation,
  shutdown: Promise<string>,
  problem: string,
): Promise<void> {
  const { dataDir: wanted, once, json, moved, copied } = options;
  if ((once ?? json ?? moved ?? copied) === true || wanted !== installation.defaultDataDir || existsSync(wanted))
    throw new RheaError("INVALID_CONFIG", `${wanted} cannot be opened without verified reads: ${problem}`);
  const dataDir = mkdtempSync(join(tmpdir(), "rhea-"));
  const watchdog = startWatchdog(({ message }) => console.error(`a kill would leave ${dataDir}: ${message}`), dataDir);
  const notice = ["", "This is a THROWAWAY cluster: its data is deleted when it stops.", ...problem.split("\n")];
  try {
    // So that rheactl finds it without a flag.
    mkdirSync(wanted, { mode: 0o700 });
    symlinkSync(join(dataDir, CLUSTER_FILE), join(wanted, CLUSTER_FILE));
    await runCluster({ ...options, dataDir }, installation, shutdown, notice);
  } finally {
    rmSync(dataDir, { recursive: true, force: true, maxRetries: 5 });
    watchdog.close();
    removeDeadLink(wanted);
  }
}

/** Removes a directory that has nothing but the link to a throwaway cluster that has ended. */
export function removeDeadLink(directory: string): void {
  const link = join(directory, CLUSTER_FILE);
  if (existsSync(link) || globSync(["*", ".*"], { cwd: directory }).join() !== CLUSTER_FILE) return;
  rmSync(link);
  rmdirSync(directory);
}
