/**
 * The entry point of `@rhea/embedded`: starts a store in the caller's process, and returns a client that is connected
 * to it.
 */
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { RheaError, type Disk, type Net } from "@rhea/common";
import { createLogger, expandHome, nodeDisk, readUserFile } from "@rhea/common/env-node";
import { grpcNet } from "@rhea/rpc";
import { parseOptions, settingsOf, type EmbedOptions } from "../options.js";
import { planNode } from "../plan.js";
import { startNode } from "./start-node.js";

/** A client whose process is a node of the cluster. It keeps the process alive until it is closed. */
export interface EmbeddedRhea extends RheaClient {
  /** `host:port` of this node; undefined if it has no port. */
  readonly address: string | undefined;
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
 * Starts a node in this process. It does not wait for the other nodes; calls do, until a majority runs.
 *
 * @throws RheaError INVALID_CONFIG; LOCKED if the folders are in use; UNAVAILABLE if the port is; CLUSTER_MISMATCH,
 *   CORRUPTION, DISK_LOST, STALE_IDENTITY or DISK_FAILED for folders that cannot be used. Nothing stays open then.
 */
export function embed(options: EmbedOptions): Promise<EmbeddedRhea> {
  return embedOn(nodeDisk, options);
}

/** {@link embed} with the log and snapshots on a disk of the caller's choice. */
export async function embedOn(disk: Disk, options: EmbedOptions): Promise<EmbeddedRhea> {
  const plan = planNode(settingsOf(options, expandHome));
  const { security, layout, name } = plan;
  const logger =
    options.logger ?? createLogger({ name: `${layout.clusterName} ${name}`, level: options.logLevel ?? "warn" });
  const remote = grpcNet({ tls: security.kind === "tls" ? security.client : undefined, logger });
  const node = await startNode(plan, disk, logger);
  // Each attempt picks its store again, so a retry goes from local to remote and back by itself.
  const net: Net = {
    ...remote,
    connect: (address) => (address === node.address ? node.local : remote).connect(address),
  };
  const stores = [...new Set([node.address, ...layout.initialServerList])];
  const connecting = connect(
    { ...plan.client, ...options.client, stores },
    { net, warn: ({ message, code }) => logger.log("warn", message, { code }) },
  );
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
  return {
    ...client,
    address: security.kind === "closed" ? undefined : node.address,
    close: () => (closing ??= client.close().finally(() => node.close())),
  };
}
