/**
 * Runs a store until shutdown. It restarts the store within the process when its disk is rejected as stale
 * (STALE_IDENTITY) or is damaged, and when it enters or leaves recovery mode. The old instance has released its
 * directories and ports, and finished its recovery calls, before the next one starts.
 */
import { RheaError } from "@rhea/common";
import { openRecoveryPort } from "./recovery-port.js";
import { reinitialize } from "./reinitialize.js";
import { isEngineDamage, replaceDamaged } from "./replace-damaged.js";
import { dataDirectoryOf, type StoreConfig } from "./config.js";
import { startStore, type RunningStore, type StoreDependencies } from "./start-store.js";

interface SupervisorDependencies extends Omit<StoreDependencies, "onRestart"> {
  /** Resolves with the reason when the process is asked to stop. */
  readonly shutdown: Promise<string>;
  /** Whether the closed store's damaged engine may have retained data that must outlast it. Default true. */
  readonly hasPinnedData?: () => Promise<boolean>;
  /** Called after each start, and with undefined when that store is abandoned. */
  readonly onRunning: (store: RunningStore | undefined) => void;
}

/**
 * Resolves after an orderly shutdown. Throws what `startStore` throws, and STALE_IDENTITY or DISK_LOST if somebody else
 * must replace the store.
 */
export async function superviseStore(initial: StoreConfig, dependencies: SupervisorDependencies): Promise<void> {
  const { env, shutdown, fakePd, onRunning, onFatal, onPhase = () => undefined } = dependencies;
  const signal = { isStopped: false };
  void shutdown.then(() => (signal.isStopped = true));
  const isStopped = (): boolean => signal.isStopped;
  const engineDirectory = `${dataDirectoryOf(initial.dataDir)}/${initial.engine}`;
  const isDamage = (error: RheaError): boolean => fakePd === undefined && isEngineDamage(error, engineDirectory);
  const replace = async (damage: RheaError, config: StoreConfig): Promise<void> => {
    const isPinned = (await dependencies.hasPinnedData?.()) ?? true;
    await replaceDamaged(damage, config, { env, isStopped, onPhase, isPinned });
  };
  for (let config = initial; !signal.isStopped;) {
    const { promise: ended, resolve: finish } = Promise.withResolvers<RheaError | undefined>();
    const starting = startStore(config, {
      ...dependencies,
      ...(fakePd === undefined && {
        onRestart: () => finish(undefined),
        onFatal: (error: RheaError) =>
          error.code === "STALE_IDENTITY" || isDamage(error) ? finish(error) : onFatal(error),
      }),
    }).catch((error: unknown) => {
      if (error instanceof RheaError && isDamage(error)) return error;
      throw error;
    });
    const store = await Promise.race([starting, shutdown.then(() => undefined)]);
    // Stopped while it waited for PD at its first start: there is nothing yet that would have to be closed in order.
    if (store === undefined) return;
    if (store instanceof RheaError) {
      await replace(store, config);
      continue;
    }
    onRunning(store);
    const end = await Promise.race([shutdown, ended]);
    if (typeof end === "string") {
      env.logger.log("info", "stopping", { reason: end });
      return store.close();
    }
    onRunning(undefined);
    config = withBoundPorts(config, store);
    if (end === undefined) await store.abandon();
    else if (isDamage(end)) {
      // The last flush fails if a compaction has met the damage.
      await store.abandon().catch((error: unknown) => env.logger.log("warn", `while stopping: ${String(error)}`));
      await replace(end, config);
    } else await waitAsRejected(config, dependencies, store, end, isStopped);
    await store.recovery.idle();
  }
}

/** Waits until the store has set its data aside, enters recovery mode or is stopped. */
async function waitAsRejected(
  config: StoreConfig,
  { env, onPhase = () => undefined }: SupervisorDependencies,
  store: RunningStore,
  refusal: RheaError,
  isStopped: () => boolean,
): Promise<void> {
  const { engine, recovery, registered, identity, directories } = store;
  const isPinned = engine.retained.list().some(({ leftMs }) => leftMs === null || leftMs > config["kept.ms"]);
  recovery.onRejected();
  await store.abandon();
  const port = await openRecoveryPort(config, env, store, "has a stale disk");
  try {
    const who = { pd: config.pd, directories, identity, isPinned, store: registered, refusal };
    await reinitialize({ env, ...who, disk: "stale", isStopped: () => isStopped() || recovery.isRestarting, onPhase });
  } catch (error) {
    // A recovery that began meanwhile overrides the refusal.
    if (!recovery.isRestarting) throw error;
  } finally {
    await port.close();
  }
}

/** Keeps ports that the kernel chose, so that callers find the store after its restart. */
function withBoundPorts(config: StoreConfig, { address, registered: { etcdUrl } }: RunningStore): StoreConfig {
  const pin = (wanted: string, bound = ""): string => wanted.replace(/:0$/, /:\d+$/.exec(bound)?.[0] ?? ":0");
  const etcd = config["etcd.address"];
  return { ...config, address: pin(config.address, address), "etcd.address": etcd && pin(etcd, etcdUrl) };
}
