/** The calls for applications: a process of raft groups on Node. */
import { RheaError, isLoopbackAddress, silentLogger, type Logger, type Net, type TlsFiles } from "@rhea/common";
import {
  adaptLogger,
  lockDirectory,
  nodeClock,
  nodeDisk,
  nodeRng,
  nodeScheduler,
  type LevelLogger,
  requireNode,
} from "@rhea/common/env-node";
import { grpcNet } from "@rhea/rpc";
import type { RaftServer, RaftServerGroup, RaftServerOptions } from "../standalone/server/api.js";
import { initGroups, openRaftServer } from "../standalone/server/open-raft-server.js";
import { resolveSettings } from "../standalone/server/settings.js";

/** {@link RaftServerOptions}, and what concerns Node. */
export interface NodeRaftServerOptions extends RaftServerOptions {
  /** `console` for warnings and errors, or a logger of winston or pino at its own level. Default: silence. */
  readonly logger?: Logger | LevelLogger;
  /** Mutual TLS for all connections, of the server made here too. Default: plain text, on loopback only. */
  readonly tls?: TlsFiles;
  /** Serves without TLS on any address. Whoever reaches the port can then change the log and remove members. */
  readonly insecure?: boolean;
  /** The application's own network, if it has one. It brings its own TLS, so it cannot be combined with `tls`. */
  readonly net?: Net;
}

const SERVER_OPTIONS: Record<keyof NodeRaftServerOptions, true> = {
  dataDirectory: true,
  logDirectory: true,
  address: true,
  listen: true,
  peers: true,
  join: true,
  groups: true,
  clusterId: true,
  limits: true,
  readOnly: true,
  disableCli: true,
  sync: true,
  segmentBytes: true,
  cacheBytes: true,
  addServices: true,
  server: true,
  onReplicatorStateChange: true,
  onFatal: true,
  logger: true,
  tls: true,
  insecure: true,
  net: true,
};

const GROUP_OPTIONS: Record<keyof RaftServerGroup, true> = {
  groupId: true,
  stateMachine: true,
  peers: true,
  snapshots: true,
  priority: true,
  onRemoved: true,
};

/**
 * Prepares this process as a first member of new groups, which its next {@link startRaftServer} begins. Run it once on
 * each first member, with the same options, and keep it out of the application's start: there it would take an
 * unmounted volume for a new group. Groups that have run in the directory are left alone.
 *
 * @throws RheaError ALREADY_EXISTS if all its groups have run here; otherwise as {@link startRaftServer}.
 */
export async function initRaftServer(options: NodeRaftServerOptions): Promise<void> {
  const { settings, env, lock } = await prepare(options, "initRaftServer");
  await initGroups(settings, options, env).finally(() => lock.release());
}

/**
 * Starts raft in this process: locks the directory, opens the log, begins the groups that {@link initRaftServer} has
 * prepared or continues from what the directory holds, and serves them. A process that was killed calls it again with
 * the same options, and no acknowledged entry is lost. Resolves once it serves; leaders are elected afterwards.
 *
 * An unknown option causes a process warning.
 *
 * @throws RheaError INVALID_CONFIG for options that make no sense or do not fit the directory; LOCKED if another
 *   process uses it; DISK_LOST if it is empty without `join`, or a part is missing or older than the rest; CORRUPTION,
 *   DISK_FAILED; UNAVAILABLE if the address is taken.
 */
export async function startRaftServer(options: NodeRaftServerOptions): Promise<RaftServer> {
  const { settings, env, lock } = await prepare(options, "startRaftServer");
  return openRaftServer(settings, options, env, () => lock.release());
}

/** Checks the options, and then makes and locks the directory. */
async function prepare(options: NodeRaftServerOptions, call: string) {
  requireNode();
  const { tls } = options;
  const logger = adaptLogger(options.logger ?? silentLogger);
  warnOfUnknown(options, SERVER_OPTIONS, call);
  const settings = resolveSettings(options);
  for (const group of options.groups) warnOfUnknown(group, GROUP_OPTIONS, `${call}: group ${group.groupId}`);
  // Load the certificates first, so that invalid ones leave no files behind.
  const net = options.net ?? grpcNet({ tls, logger });
  requireTlsOrLoopback(options, net, options.server === undefined ? settings.listen : settings.address);
  await nodeDisk.mkdir(settings.dataDirectory);
  await nodeDisk.mkdir(settings.logDirectory);
  const lock = await lockDirectory(settings.dataDirectory);
  const env = { clock: nodeClock, scheduler: nodeScheduler, rng: nodeRng, disk: nodeDisk, net, logger };
  return { settings, env, lock };
}

function requireTlsOrLoopback(options: NodeRaftServerOptions, net: Net, listen: string): void {
  const refuse = (why: string) => new RheaError("INVALID_CONFIG", `raft server: ${why}`);
  const { isPlainText } = options.server ?? net;
  if (options.tls !== undefined && (options.net !== undefined || isPlainText === true))
    throw refuse("tls does not apply to your own net or server: make them with grpcNet({ tls })");
  if (isPlainText === true && options.insecure !== true && !isLoopbackAddress(listen))
    throw refuse(
      `without TLS anybody who reaches ${listen} could remove members and their data: set tls, or insecure: true`,
    );
}

/** Warns rather than throws, because an application may pass an object that holds its own settings too. */
function warnOfUnknown(options: object, known: object, where: string): void {
  const unknown = Object.keys(options).filter((name) => !Object.hasOwn(known, name));
  if (unknown.length === 0) return;
  const message = `${where} ignores ${unknown.join(", ")}: its options are ${Object.keys(known).join(", ")}`;
  process.emitWarning(message, { type: "RheaWarning", code: "INVALID_CONFIG" });
}
