/**
 * Starts the store of an embedded node, and stops it: gracefully on close, or through its kill switch after a fatal
 * error.
 */
import { resolve } from "node:path";
import { deferred, loadConfig, writeError, type Disk, type Logger, type Net, type RheaError } from "@rhea/common";
import { nodeClock, nodeRng, nodeScheduler } from "@rhea/common/env-node";
import { ClusterKey, grpcNet } from "@rhea/rpc";
import { STORE_CONFIG, startStore, type RunningStore, type StoreConfig } from "@rhea/store";
import { logRepair, openStoreKv, readProcedures } from "@rhea/store/env-node";
import { KillSwitch } from "../kill-switch.js";
import { killableDisk, killableNet, openKillableKv } from "../killable-env.js";
import { LocalServer, alsoOnPort } from "../local-server.js";
import type { NodePlan } from "../plan.js";
import { defaultKeyFile, lockFolders, type Folders } from "./folders.js";

const FOR_EVER_MS = 2 ** 31 - 1;

/** A store that has started. */
export interface RunningNode {
  readonly address: string;
  readonly local: LocalServer;
  /** Rejects with a RheaError if the store stops by itself. */
  readonly failed: Promise<never>;
  /**
   * Resolves when port and folders are free. Rejects if the store could not stop in order, unless it had failed before.
   */
  close(): Promise<void>;
}

/** If it fails, nothing stays open. */
export async function startNode(plan: NodePlan, disk: Disk, logger: Logger): Promise<RunningNode> {
  const procedures = readProcedures(plan.procedures);
  const folders = await lockFolders(plan);
  const local = new LocalServer(nodeScheduler);
  const failure = deferred();
  const failed = failure.promise as Promise<never>;
  // A store's own timers do not keep the process alive, and without a port nothing else would.
  const keepAlive = setInterval(() => undefined, FOR_EVER_MS);
  let releasing: Promise<void> | undefined;
  // Runs once. The folders are unlocked only after all I/O has ended, because another node may then take them.
  const release = async (): Promise<void> => {
    for (const { code, message } of await killSwitch.kill()) logger.log("warn", `while stopping: ${message}`, { code });
    await folders.release().catch((error: unknown) => logger.log("warn", `while stopping: ${String(error)}`));
    clearInterval(keepAlive);
  };
  const onFatal = (error: RheaError): void => {
    if (killSwitch.isKilled) return;
    local.abort(`${error.code}: ${error.message}`);
    releasing = release();
    failure.reject(error);
  };
  const killSwitch = new KillSwitch(nodeScheduler, onFatal);
  /** The promises of a killed store never settle. */
  const unlessFailed = <T>(work: Promise<T>): Promise<T> => Promise.race([work, failed]);

  let store: RunningStore;
  try {
    const config = configOf(plan, folders);
    const net = killableNet(killSwitch, await netOf(plan, folders, local, logger));
    const env = {
      clock: nodeClock,
      scheduler: killSwitch.scheduler,
      rng: nodeRng,
      disk: killableDisk(killSwitch, disk),
      net,
      logger,
    };
    const openKv = (directory: string) =>
      openKillableKv(killSwitch, () => openStoreKv(config, directory, logRepair(logger)));
    store = await unlessFailed(
      startStore(config, { env, openKv, procedures, fakePd: plan.fakePd, statusAddress: "", onFatal }),
    );
  } catch (thrown) {
    await (releasing ??= release());
    throw writeError("starting", thrown);
  }
  const close = async (): Promise<void> => {
    try {
      if (!killSwitch.isKilled) await unlessFailed(store.close());
    } catch (thrown) {
      throw writeError("closing", thrown);
    } finally {
      // Also after a graceful close, so that leftover background work cannot touch folders that another node may own by
      // then.
      await (releasing ??= release());
    }
  };
  return { address: store.address, local, failed, close };
}

function configOf({ name, address, engine, fakePd, changelog }: NodePlan, { dataDir, logDir }: Folders): StoreConfig {
  // The defaults of rhea-store, but not its environment variables: those of this process are the application's.
  const defaults = loadConfig(STORE_CONFIG, { argv: ["--name", name, "--data-dir", dataDir], env: {} });
  // The heap limit is the application's too, so the cache does not follow it.
  const cache = { "leveldb.cacheBytes": 32 << 20 };
  return { ...defaults, ...cache, ...changelog, clusterId: fakePd.clusterId, address, engine, logDir };
}

async function netOf(plan: NodePlan, folders: Folders, local: LocalServer, logger: Logger): Promise<Net> {
  const { security, name } = plan;
  if (security.kind === "closed") return { connect: (address) => local.connect(address), createServer: () => local };
  const keyFile = security.kind === "key" ? (security.file ?? (await defaultKeyFile(plan, folders))) : undefined;
  const key = keyFile === undefined ? undefined : new ClusterKey(resolve(keyFile), "store", name);
  const net = grpcNet({ tls: security.kind === "tls" ? security.store : undefined, key, logger });
  return {
    connect: (address) => net.connect(address),
    createServer: (rules) => alsoOnPort(local, net.createServer(rules)),
  };
}
