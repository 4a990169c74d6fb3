import { join, resolve } from "node:path";
import { CHECKOUT_COMMANDS, type CommandNames } from "./command-names.js";

/**
 * The paths in a local cluster's data directory. The operator's files are outside the stores' directories. Existing
 * data directories depend on these names.
 */
export interface Layout {
  readonly root: string;
  /** The commands that messages about this directory suggest. */
  readonly commands: CommandNames;
  /** The RheaCluster that `rhea` follows when the user names no file. */
  readonly specFile: string;
  /** Names the operator process that owns the directory. */
  readonly lockFile: string;
  readonly stateFile: string;
  /** The shared key with which stores and PD members authenticate each other. */
  readonly keyFile: string;
  /** For `rheactl`: cluster id and PD's addresses. */
  readonly clusterFile: string;
  readonly operatorDir: string;
  /**
   * The settings file of a process. A later operator recognizes the running process by this file, so the path must stay
   * the same across versions.
   */
  configFile(name: string): string;
  /** A store's data directory. */
  storeDir(name: string): string;
  pdDir(name: string): string;
  /** A process's output. Survives the deletion of a store. */
  logFile(name: string): string;
  /** A process's audit log, which survives too. */
  auditFile(name: string): string;
  readonly logsDir: string;
}

/** Computes the paths without creating anything. */
export function layoutOf(dataDir: string, commands = CHECKOUT_COMMANDS): Layout {
  const root = resolve(dataDir);
  const operatorDir = join(root, "operator");
  return {
    root,
    commands,
    specFile: join(root, "rheacluster.yaml"),
    operatorDir,
    lockFile: join(operatorDir, "lock"),
    stateFile: join(operatorDir, "state.json"),
    keyFile: join(operatorDir, "cluster.key"),
    clusterFile: join(root, "cluster.json"),
    configFile: (name) => join(operatorDir, "config", `${name}.yaml`),
    storeDir: (name) => join(root, "stores", name),
    pdDir: (name) => join(root, "pd", name),
    logsDir: join(root, "logs"),
    logFile: (name) => join(root, "logs", `${name}.log`),
    auditFile: (name) => join(root, "logs", `${name}.audit.jsonl`),
  };
}
