/**
 * Picks the ports of a local cluster's processes, writes their config files and starts them. A process keeps its ports
 * across restarts if it can, because others know it by its address. The ports of stopped processes are therefore not
 * given to others.
 */
import { randomBytes } from "node:crypto";
import { mkdirSync, statSync, writeFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { dirname } from "node:path";
import { RAFT_PORT_OFFSET, memberEnvironmentOn } from "@rhea/common";
import { nodeClock } from "@rhea/common/env-node";
import { buildIdOf } from "./build-id.js";
import type { Layout } from "./layout.js";
import type { PlatformOptions } from "./platform-options.js";
import { isPortBase } from "./port-base.js";
import { isFree, pickPort } from "./ports.js";
import type { OperatorState, ProcessEntry } from "./state-file.js";
import type { Supervisor } from "./supervisor.js";

/**
 * Assigns free ports to a process, its previous ones if possible. `first` is the default client port, and `etcd` the
 * default etcd port, if it needs one.
 */
export async function withPorts(
  { ports, onEvent }: PlatformOptions,
  state: OperatorState,
  entry: ProcessEntry,
  first: number,
  etcd?: number,
): Promise<ProcessEntry> {
  const others = [...state.pds, ...state.stores, ...(state.gateway ? [state.gateway] : [])].filter(
    ({ name }) => name !== entry.name,
  );
  const taken = new Set(others.flatMap(({ port, statusPort, etcdPort = 0 }) => [port, statusPort, etcdPort]));
  const pick = async (before: number, usual: number, what: string) => {
    const wanted = before !== 0 ? before : ports === "default" || state.portBase !== undefined ? usual : 0;
    const port = await pickPort(wanted === 0 ? [] : [wanted], taken);
    if (wanted !== 0 && port !== wanted)
      onEvent(`port ${wanted} is in use: ${entry.name} takes ${port} for its ${what}${await raftAdvice(wanted)}`);
    taken.add(port);
    return port;
  };
  const port = await pick(entry.port, first, "clients");
  const statusPort = await pick(entry.statusPort, first + 1, "status");
  if (etcd !== undefined)
    return { ...entry, port, statusPort, etcdPort: await pick(entry.etcdPort ?? 0, etcd, "etcd clients") };
  return { ...entry, port, statusPort, ...(entry.etcdPort === undefined ? {} : { etcdPort: 0 }) };
}

/** No table shows the raft ports, so a collision with one is hard to explain. */
async function raftAdvice(busyPort: number): Promise<string> {
  const below = busyPort - RAFT_PORT_OFFSET;
  if (!isPortBase(below) || (await isFree(below))) return "";
  return `; a cluster on port ${below} uses ${busyPort} for raft, so keep port bases ${2 * RAFT_PORT_OFFSET} apart`;
}

/**
 * Starts a process of this name with these settings. `--config FILE` must be its only arguments, because a later
 * operator finds the process by that command line.
 */
export async function launch(layout: Layout, supervisor: Supervisor, name: string, script: string, config: string) {
  const configFile = layout.configFile(name);
  mkdirSync(dirname(configFile), { recursive: true });
  makeKey(layout.keyFile);
  writeFileSync(configFile, config);
  const command = {
    script,
    args: ["--config", configFile],
    env: childEnvironment(process.env),
    logFile: layout.logFile(name),
  };
  const buildId = buildIdOf(script);
  return { ...(await supervisor.start(name, command)), startedAt: nodeClock.wallMs(), buildId };
}

const KEY_BYTES = 32;

/** Creates the cluster key, or replaces one that a crash truncated. Running processes reread it. */
function makeKey(file: string): void {
  if ((statSync(file, { throwIfNoEntry: false })?.size ?? 0) < KEY_BYTES)
    writeFileSync(file, randomBytes(KEY_BYTES), { mode: 0o600 });
}

/** The environment of this process, without settings of Rhea's own: a process gets those from its file alone. */
export function childEnvironment(
  own: NodeJS.ProcessEnv,
  cores = availableParallelism(),
): Record<string, string | undefined> {
  const inherited = Object.entries(own).filter(([key]) => !key.startsWith("RHEA_"));
  const needed = memberEnvironmentOn(cores);
  const NODE_OPTIONS = `${needed.NODE_OPTIONS} ${own["NODE_OPTIONS"] ?? ""}`.trim();
  return { ...Object.fromEntries(inherited), ...needed, NODE_OPTIONS };
}
