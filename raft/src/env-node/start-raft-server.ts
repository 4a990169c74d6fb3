/** The one call for applications: a process of raft groups on Node. */
import { silentLogger, type Logger, type Net, type TlsFiles } from "@rhea/common";
import {
  adaptLogger,
  lockDirectory,
  nodeClock,
  nodeDisk,
  nodeRng,
  nodeScheduler,
  type LevelLogger,
} from "@rhea/common/env-node";
import { grpcNet } from "@rhea/rpc";
import type { RaftServer, RaftServerOptions } from "../standalone/server/api.js";
import { openRaftServer } from "../standalone/server/open-raft-server.js";
import { resolveSettings } from "../standalone/server/settings.js";

/** {@link RaftServerOptions}, and what concerns Node. */
export interface NodeRaftServerOptions extends RaftServerOptions {
  /** `console` for warnings and errors, or a logger of winston or pino at its own level. Default: silence. */
  readonly logger?: Logger | LevelLogger;
  /** Mutual TLS for all connections, of the server made here too. Default: plain text. */
  readonly tls?: TlsFiles;
  /** The application's own network, if it has one. The `tls` option does not apply to it. */
  readonly net?: Net;
}

/**
 * Starts raft in this process: makes and locks the directory, opens the log, bootstraps its groups or continues from
 * what the directory holds, and serves them. A process that was killed calls it again with the same options, and no
 * acknowledged entry is lost. Resolves once it serves; leaders are elected afterwards.
 *
 * @throws RheaError INVALID_CONFIG for options that make no sense or do not fit the directory; LOCKED if another
 *   process uses it; DISK_LOST if a part of it is missing or older than the rest; CORRUPTION, DISK_FAILED; UNAVAILABLE
 *   if the address is taken.
 */
export async function startRaftServer(options: NodeRaftServerOptions): Promise<RaftServer> {
  const { tls } = options;
  const logger = adaptLogger(options.logger ?? silentLogger);
  const settings = resolveSettings(options);
  await nodeDisk.mkdir(settings.dataDirectory);
  await nodeDisk.mkdir(settings.logDirectory);
  // Load the certificates before taking the lock, so that invalid ones leave no files behind.
  const net = options.net ?? grpcNet({ tls, logger });
  const lock = await lockDirectory(settings.dataDirectory);
  const env = { clock: nodeClock, scheduler: nodeScheduler, rng: nodeRng, disk: nodeDisk, net, logger };
  return openRaftServer(settings, options, env, () => lock.release());
}
