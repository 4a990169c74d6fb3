/**
 * Starts the store of an embedded node, and stops it: gracefully on close, or through its kill switch after a fatal
 * error.
 */
import { resolve } from "node:path";
import type { Admin } from "@rhea/client";
import { connectAdmin } from "@rhea/client/env-node";
import { deferred, loadConfig, writeError, type Disk, type Logger, type Net, type RheaError } from "@rhea/common";
import { nodeClock, nodeRng, nodeScheduler } from "@rhea/common/env-node";
import { ClusterKey, grpcNet } from "@rhea/rpc";
import { STORE_CONFIG, superviseStore, type Procedure, type RunningStore, type StoreConfig } from "@rhea/store";
import { hasPinnedData, openStoreKv, readProcedures } from "@rhea/store/env-node";
import { ALL_KEYS, type HandlerQueue } from "../handlers.js";
import { joinHooks } from "../join.js";
import { KillSwitch } from "../kill-switch.js";
import { killableDisk, killableNet, openKillableKv } from "../killable-env.js";
import { LocalServer, alsoOnPort } from "../local-server.js";
import type { NodePlan } from "../plan.js";
import { defaultKeyFile, isMarkedNew, lockFolders, storeName, unmarkNew, type Folders } from "./folders.js";
import { recordedStoreId, withNodeAdvice } from "./lost-data.js";
import { NodeStatus } from "./node-status.js";

const FOR_EVER_MS = 2 ** 31 - 1;

/** A store that has started. */
export interface RunningNode {
  /** As other nodes and clients know it. */
  readonly address: string;
  readonly clusterId: number;
  /** It changes if the store starts over after PD rejected its disk as stale. */
  readonly storeId: () => number;
  readonly local: LocalServer;
  readonly status: NodeStatus;
  /** Rejects with a RheaError if the store stops by itself. */
  readonly failed: Promise<never>;
  /**
   * Resolves when port and folders are free. Rejects if the store could not stop in order, unless it had failed before.
   */
  close(): Promise<void>;
}

export interface NodeDependencies {
  readonly disk: Disk;
  readonly logger: Logger;
  /** Called with the cluster's log level, or "" for the node's own. */
  readonly onLogLevel: (level: string) => void;
  /** The network with the client's credentials. */
  readonly clientNet: Net;
  readonly invocations: Pick<HandlerQueue<never>, "onInvoked" | "onMissed" | "counts">;
}

/** If it fails, nothing stays open. */
export async function startNode(plan: NodePlan, dependencies: NodeDependencies): Promise<RunningNode> {
  const { disk, logger, invocations } = dependencies;
  const procedures = readProcedures(plan.procedures);
  const folders = await lockFolders(plan);
  const recordedId = await recordedStoreId(disk, folders);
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
  const onFatal = (cause: RheaError): void => {
    if (killSwitch.isKilled) return;
    const error = withNodeAdvice(cause, plan, folders, current.storeId || recordedId);
    status.onStopped(error);
    invocations.onMissed(ALL_KEYS);
    local.abort(`${error.code}: ${error.message}`);
    releasing = release();
    failure.reject(error);
  };
  const killSwitch = new KillSwitch(nodeScheduler, onFatal);
  const status = new NodeStatus(disk, killSwitch.scheduler, invocations.counts, plan.kind === "pd");
  /** The promises of a killed store never settle. */
  const unlessFailed = <T>(work: Promise<T>): Promise<T> => Promise.race([work, failed]);

  const [started, stopping] = [deferred(), deferred()];
  const current = { address: "", clusterId: 0, storeId: 0 };
  const hasStarted = (): boolean => current.storeId !== 0;
  const onRunning = (store: RunningStore | undefined): void => {
    status.onRunning(store);
    if (store === undefined) {
      if (hasStarted()) invocations.onMissed(ALL_KEYS);
      return;
    }
    const { clusterId, storeId } = store.identity;
    Object.assign(current, { address: store.registered.address, clusterId, storeId });
    unmarkNew(folders).then(() => started.resolve(), onFatal);
  };
  const shutdown = stopping.promise.then(() => "close()");
  const parts = { ...dependencies, procedures, folders, local, status, killSwitch };
  const running = runStore(plan, { ...parts, shutdown, hasStarted, onRunning, onFatal });
  // Once it is being closed, `close` reports the error instead.
  Promise.race([running, stopping.promise]).catch((thrown: unknown) => onFatal(writeError("starting", thrown)));
  await unlessFailed(started.promise).catch(async (error: unknown) => {
    await releasing;
    throw writeError("starting", error);
  });
  const close = async (): Promise<void> => {
    try {
      if (killSwitch.isKilled) return;
      stopping.resolve();
      await unlessFailed(running);
    } catch (thrown) {
      throw writeError("closing", thrown);
    } finally {
      // Also after a graceful close, so that leftover background work cannot touch folders that another node may own by
      // then.
      await (releasing ??= release());
    }
  };
  return { ...current, storeId: () => current.storeId, local, status, failed, close };
}

interface StoreRun extends NodeDependencies {
  readonly procedures: readonly Procedure[];
  readonly folders: Folders;
  readonly local: LocalServer;
  readonly status: NodeStatus;
  readonly killSwitch: KillSwitch;
  readonly shutdown: Promise<string>;
  readonly hasStarted: () => boolean;
  readonly onRunning: (store: RunningStore | undefined) => void;
  readonly onFatal: (error: RheaError) => void;
}

/** Runs the store until `shutdown`, as `rhea-store` does, but with all its I/O behind the kill switch. */
async function runStore(plan: NodePlan, run: StoreRun): Promise<void> {
  const { folders, local, status, killSwitch, disk, logger, clientNet, hasStarted, ...passedOn } = run;
  const name = await storeName(plan, folders);
  const config = configOf(plan, folders, name);
  const { net, pdNet } = await netsOf(plan, name, { folders, local, status, logger });
  const adminOn = (via: Net) => (): Admin =>
    connectAdmin({ ...plan.client, pd: config.pd, clusterId: config.clusterId }, { net: via });
  const admins = { asStore: adminOn(pdNet), asClient: adminOn(clientNet) };
  const joining = { name, ...admins, scheduler: killSwitch.scheduler, hasStarted, onFatal: run.onFatal };
  const isNew = isMarkedNew(folders);
  await superviseStore(config, {
    ...passedOn,
    ...(plan.kind === "pd"
      ? { fakePd: undefined, ...joinHooks(plan, joining) }
      : { fakePd: isNew ? { ...plan.fakePd, initialState: "new" } : plan.fakePd }),
    statusAddress: "",
    hasOnePort: true,
    avoidsLeaders: plan.avoidsLeaders,
    env: {
      clock: nodeClock,
      scheduler: killSwitch.scheduler,
      rng: nodeRng,
      disk: killableDisk(killSwitch, disk),
      net: killableNet(killSwitch, net),
      pdNet: killableNet(killSwitch, pdNet),
      logger,
    },
    hasPinnedData: () => hasPinnedData(config.dataDir, config["kept.ms"]),
    openKv: (directory) => openKillableKv(killSwitch, () => openStoreKv(config, directory, logger)),
  });
}

function configOf(plan: NodePlan, { dataDir, logDir }: Folders, name: string): StoreConfig {
  const { address, engine, changelog, security } = plan;
  // The defaults of rhea-store, but not its environment variables: those of this process are the application's.
  // Flags would load commander, an ES module, which Jest cannot require.
  const defaults = loadConfig(STORE_CONFIG, { argv: [], env: { RHEA_NAME: name, RHEA_DATA_DIR: dataDir } });
  // The heap limit is the application's too, so the cache does not follow it.
  const cache = { "leveldb.cacheBytes": 32 << 20 };
  const config = {
    ...defaults,
    ...cache,
    ...changelog,
    address,
    engine,
    logDir,
    "raft.electionTicks": plan.electionTicks,
  };
  if (plan.kind === "fixed") return { ...config, clusterId: plan.fakePd.clusterId };
  // With a certificate or key, a new store requires roles even before PD has told it the feature level.
  if (security.kind === "key") return { ...config, ...plan.store, clusterKeyFile: security.file };
  return { ...config, ...plan.store, "tls.certFile": security.kind === "tls" ? security.store.certFile : undefined };
}

async function netsOf(
  plan: NodePlan,
  name: string,
  { folders, local, status, logger }: Pick<StoreRun, "folders" | "local" | "status" | "logger">,
): Promise<{ net: Net; pdNet: Net }> {
  const { security } = plan;
  if (security.kind === "closed") {
    const net: Net = { connect: (address) => local.connect(address), createServer: () => local };
    return { net, pdNet: net };
  }
  const keyFile = security.kind === "key" ? (security.file ?? (await defaultKeyFile(plan, folders))) : undefined;
  const key = keyFile === undefined ? undefined : new ClusterKey(resolve(keyFile), "store", name);
  const onRefused = (path: string): void => status.onRefused(path);
  const net = grpcNet({ tls: security.kind === "tls" ? security.store : undefined, key, logger, onRefused });
  const hasPdCa = security.kind === "tls" && security.pdCaFile !== undefined;
  return {
    net: {
      connect: (address) => net.connect(address),
      createServer: (rules) => alsoOnPort(local.reset(), net.createServer(rules)),
    },
    pdNet: hasPdCa ? grpcNet({ tls: { ...security.store, caFile: security.pdCaFile }, logger }) : net,
  };
}
