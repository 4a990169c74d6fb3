/** The store process on Node: configuration, status pages, signals. */
import { getHeapStatistics } from "node:v8";
import { SLAB_BYTES, tlsFiles, type LogLevel, type Logger } from "@rhea/common";
import {
  createLogger,
  nodeClock,
  nodeDisk,
  nodeRng,
  nodeScheduler,
  readProcessConfig,
  readTextFile,
  type MainContext,
  openAuditLog,
  type ProcessAuditLog,
} from "@rhea/common/env-node";
import { certificateExpiries, memberNet, startStatusServer } from "@rhea/rpc";
import { bcryptInWorker, openEtcdPort } from "@rhea/etcd/env-node";
import { auditedNet } from "../audit/audited-net.js";
import type { Procedure } from "../base/api.js";
import { Ballast } from "../process/ballast.js";
import { STORE_CONFIG, type StoreConfig } from "../process/config.js";
import type { OpenEtcdPort } from "../process/etcd-port.js";
import { parseFakePd } from "../process/fake-pd.js";
import type { RunningStore } from "../process/start-store.js";
import { superviseStore } from "../process/supervise.js";
import { watchLoopLag } from "../status/loop-lag.js";
import { createPages } from "../status/pages.js";
import { keepHeapSmall } from "./gc-tuning.js";
import { openStoreKv } from "./open-kv.js";
import { watchLiveMemory } from "./live-memory.js";
import { processUsage } from "./process-usage.js";
import { hasPinnedData } from "./stopped-data.js";
import { readProcedures } from "./read-procedures.js";

const AUDIT_MARGIN_BYTES = 256 << 20;

/** Runs a store until a signal; throws what stops it. Prints one line on standard output when it serves. */
export async function storeMain(context: MainContext): Promise<void> {
  const config = await readProcessConfig(STORE_CONFIG, context);
  if (config !== undefined) await runStore(config, readProcedures(config.procedures), context);
}

function tuneV8(config: StoreConfig, storeNow: () => RunningStore | undefined): void {
  keepHeapSmall({ servesKeyspaces: config["etcd.address"] !== undefined });
  Buffer.poolSize = SLAB_BYTES;
  watchLiveMemory((live) => storeNow()?.engine.keyspaces.all.onMeasured(live));
}

async function runStore(config: StoreConfig, procedures: readonly Procedure[], context: MainContext): Promise<void> {
  const logger = createLogger({ name: `rhea-store ${config.name}`, level: config.logLevel as "error" });
  const audit = auditLogOf(config, logger);
  const { net: unaudited, pdNet, refusals, statusAccess } = memberNet(config, "store", logger, audit);
  const net = auditedNet(unaudited, audit);
  const env = { clock: nodeClock, scheduler: nodeScheduler, rng: nodeRng, disk: nodeDisk, net, pdNet, logger, audit };
  const ballast = new Ballast({ env, directory: config.dataDir, reserveBytes: config["disk.reserveBytes"] });
  const served: { store?: RunningStore | undefined } = {};
  let phase = "begins";
  const lag = watchLoopLag(env);
  const processStats = { refusals, certificateExpiries, loopLag: lag.times, ...processUsage };
  const [storeNow, phaseNow] = [() => served.store, () => phase];
  const routes = createPages(storeNow, env, phaseNow, { ...processStats, audit: audit?.counts });
  const status = await startStatusServer({ address: config.statusAddress, ...statusAccess, routes });
  tuneV8(config, storeNow);
  const onPhase = (next: string): void => void (phase = next);
  // Dumps the raft state for debugging, without stopping the process.
  process.on("SIGUSR2", () => process.stdout.write(served.store?.engine.host.describe() ?? `${phase}\n`));

  await superviseStore(config, {
    env,
    procedures,
    heapLimitBytes: getHeapStatistics().heap_size_limit,
    activeMs: () => performance.eventLoopUtilization().active,
    bcrypt: bcryptInWorker(),
    fakePd: config.fakePd === undefined ? undefined : parseFakePd(config.fakePd, readTextFile(config.fakePd)),
    statusAddress: status.address,
    openKv: (directory) => ballast.during(() => openStoreKv(config, directory, logger, onPhase)),
    hasPinnedData: () => hasPinnedData(config.dataDir, config["kept.ms"]),
    openEtcdPort: etcdPortOf(config, logger, audit),
    onLogLevel: (level) => logger.setLevel((level === "" ? config.logLevel : level) as LogLevel),
    onPhase,
    onFatal: (error) => {
      logger.log("error", error.message, { code: error.code });
      context.fail(error);
    },
    shutdown: context.shutdown,
    onRunning: (store) => {
      served.store = store;
      if (store !== undefined) printReady(config, store, status.address);
    },
  }).finally(() => audit?.flush());
  await ballast.close();
  await status.close();
  lag.close();
}

function auditLogOf(config: StoreConfig, logger: Logger): ProcessAuditLog | undefined {
  const { name, dataDir, logDir = dataDir } = config;
  // The audit log stops well before the store would refuse writes.
  const reserve = { directories: [dataDir, logDir], bytes: config["disk.reserveBytes"] + AUDIT_MARGIN_BYTES };
  return openAuditLog(config, { server: name, logger, reserve });
}

/** The end-to-end harness waits for this line, and parses the ID and the addresses from it. */
function printReady({ name }: StoreConfig, { storeId, address }: RunningStore, status: string): void {
  process.stdout.write(`rhea-store ${name} ready: store ${storeId}, address ${address}, status ${status}\n`);
}

function etcdPortOf(config: StoreConfig, logger: Logger, audit: ProcessAuditLog | undefined): OpenEtcdPort {
  const [caFile, certFile, keyFile] = [config["tls.caFile"], config["tls.certFile"], config["tls.keyFile"]];
  return (address, authenticator, routes) =>
    openEtcdPort({ address, authenticator, routes, logger, audit, tls: tlsFiles({ caFile, certFile, keyFile }) });
}
