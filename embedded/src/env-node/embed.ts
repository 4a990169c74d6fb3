/**
 * The entry point of `@rhea/embedded`: starts a store in the caller's process, and returns a client that is connected
 * to it.
 */
import { isUint8Array } from "node:util/types";
import { createClient, type ConnectOptions, type RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { RheaError, type Disk, type Logger, type LogLevel, type Net } from "@rhea/common";
import {
  adaptLogger,
  createLogger,
  expandHome,
  keepAliveScheduler,
  nodeClock,
  nodeDisk,
  nodeRng,
  nodeScheduler,
  readUserFile,
  onCollected,
  requireNode,
} from "@rhea/common/env-node";
import { grpcNet } from "@rhea/rpc";
import { HandlerQueue } from "../handlers.js";
import { parseOptions, settingsOf, type EmbedOptions, type NodeClient } from "../options.js";
import { planNode, type NodePlan } from "../plan.js";
import { lockFolders, markNew } from "./folders.js";
import type { NodeHealth } from "./node-status.js";
import { startNode } from "./start-node.js";

/** A client whose process is a node of the cluster. It keeps the process alive until it is closed. */
export interface EmbeddedRhea extends NodeClient {
  /** `host:port` of this node; undefined if it has no port. */
  readonly address: string | undefined;
  /** The id of this node's store, as `kv.admin` and `rheactl` take it. */
  readonly storeId: number;
  /** This node's `rhea_store_*` metrics in Prometheus' text format. Empty while its store is not running. */
  metrics(): Promise<string>;
  /** The state of this node's store. It does no I/O, and also works after a failure or `close`. */
  health(): NodeHealth;
  /**
   * Rejects outstanding calls with SHUTTING_DOWN, transfers leadership to other nodes (3 s at most) and stops the
   * store. Resolves when its port and folders are free. Idempotent.
   */
  close(): Promise<void>;
}

/**
 * Reads options from a YAML file.
 *
 * @throws RheaError INVALID_CONFIG, with file, line and column for an unknown key or a wrong value.
 */
export function readOptions(file: string): EmbedOptions {
  return parseOptions(file, readUserFile(file), expandHome);
}

/**
 * Prepares the empty folders of one node of a new cluster that has several nodes and no PD. {@link embed} refuses empty
 * folders otherwise, because an unmounted volume looks the same. Call it once for each node, and never at each start.
 *
 * @throws RheaError ALREADY_EXISTS if the node has run before; INVALID_CONFIG, also under PD; LOCKED; DISK_FAILED.
 */
export async function initNode(options: EmbedOptions): Promise<void> {
  const plan = planNode(settingsOf(options, expandHome));
  if (plan.kind === "pd")
    throw new RheaError("INVALID_CONFIG", "initNode: a node under PD needs no preparation: run rheactl init once");
  const folders = await lockFolders(plan);
  await markNew(folders).finally(() => folders.release());
}

/**
 * Starts a node in this process. It does not wait for the other nodes; calls do, until a majority runs. Under PD,
 * a node needs PD for its first start, and waits for it as long as for a call. PD then has 30 s to accept it.
 *
 * @throws RheaError INVALID_CONFIG; LOCKED if the folders are in use; UNAVAILABLE if the port is, or PD is down;
 *   CLUSTER_MISMATCH, PERMISSION_DENIED or ALREADY_EXISTS if PD refuses the node; CLUSTER_MISMATCH, CORRUPTION,
 *   DISK_LOST, STALE_IDENTITY or DISK_FAILED for folders that cannot be used. Nothing stays open then.
 */
export function embed(options: EmbedOptions): Promise<EmbeddedRhea> {
  return embedOn(nodeDisk, options);
}

/** The cluster's log level applies only to the default logger; the application's own does its own filtering. */
function loggingOf(
  { clusterName, folder }: NodePlan,
  { logger, logLevel: given }: EmbedOptions,
): { logger: Logger; onLogLevel: (level: string) => void } {
  if (logger !== undefined) return { logger: adaptLogger(logger, given), onLogLevel: () => undefined };
  const logLevel = given ?? "warn";
  const own = createLogger({ name: `${clusterName} ${folder}`, level: logLevel });
  return { logger: own, onLogLevel: (level) => own.setLevel(level === "" ? logLevel : (level as LogLevel)) };
}

function keyBytes(key: unknown): Uint8Array {
  if (typeof key === "string") return Buffer.from(key);
  if (isUint8Array(key)) return key;
  throw new RheaError("INVALID_ARGUMENT", `hasReplica: the key must be a string or bytes, not ${typeof key}`);
}

/** {@link embed} with the log and snapshots on a disk of the caller's choice. */
export async function embedOn(disk: Disk, options: EmbedOptions): Promise<EmbeddedRhea> {
  requireNode();
  const planned = planNode(settingsOf(options, expandHome));
  const plan = { ...planned, client: { ...planned.client, ...options.client } };
  const { security } = plan;
  const { logger, onLogLevel } = loggingOf(plan, options);
  const remote = grpcNet({ tls: security.kind === "tls" ? security.client : undefined, logger });
  const warn = ({ message, code }: RheaError): void => logger.log("warn", message, { code });
  const clientOn = async (net: Net, more: ConnectOptions, localStoreId?: () => number): Promise<RheaClient> =>
    createClient(
      { ...plan.client, ...more },
      { clock: nodeClock, scheduler: keepAliveScheduler, rng: nodeRng, net, warn, onCollected, localStoreId },
    );
  // Wrong client options must fail before the store registers with PD.
  if (plan.kind === "pd") await (await clientOn(remote, { pd: plan.store.pd })).close();
  const handlers = new HandlerQueue<NodeClient>(options, { clock: nodeClock, scheduler: nodeScheduler, logger });
  const node = await startNode(plan, { disk, logger, onLogLevel, clientNet: remote, invocations: handlers });
  // Each attempt picks its store again, so a retry goes from local to remote and back by itself.
  const net: Net = {
    ...remote,
    connect: (address) => (address === node.address ? node.local : remote).connect(address),
  };
  const stores = [...new Set([node.address, ...(planned.client.stores ?? [])])];
  // Under PD, the client does not wait for a first route: a restore or recovery needs the store before there is one.
  const connecting =
    plan.kind === "pd"
      ? clientOn(net, { stores, pd: plan.store.pd, clusterId: node.clusterId }, node.storeId)
      : connect({ ...plan.client, stores }, { net, warn, localStoreId: node.storeId });
  let client: RheaClient;
  try {
    client = await Promise.race([connecting, node.failed]);
  } catch (error) {
    // The client may still connect through another node, and must be closed then. If it fails, it closes itself.
    connecting.then((late) => late.close()).catch(() => undefined);
    await node.close();
    throw error;
  }
  node.failed.catch((thrown: unknown) => {
    const error = RheaError.from(thrown);
    logger.log("error", `the store has stopped: ${error.message}`, { code: error.code });
    // Deferred, so that `embed` has returned the client before the callback runs.
    setImmediate(() => options.onFatal?.(error));
  });
  let closing: Promise<void> | undefined;
  const embedded: EmbeddedRhea = {
    ...client,
    address: security.kind === "closed" ? undefined : node.address,
    get storeId() {
      return node.storeId();
    },
    metrics: () => node.status.metrics(),
    health: () => node.status.health(),
    hasReplica: (key) => node.status.hasReplica(keyBytes(key)),
    close() {
      handlers.close();
      node.status.onStopped();
      return (closing ??= client.close().finally(() => node.close()));
    },
  };
  handlers.start(embedded);
  return embedded;
}
