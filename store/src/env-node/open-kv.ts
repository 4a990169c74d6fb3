import { getHeapStatistics } from "node:v8";
import type { Logger } from "@rhea/common";
import { nodeDisk, nodeRng } from "@rhea/common/env-node";
import type { KvEngine } from "../kv/engine.js";
import { openMemoryKv } from "../kv/memory-engine.js";
import type { StoreConfig } from "../process/config.js";
import { openLevelKv } from "./leveldb-engine.js";
import { lockDirectory } from "./leveldb/directory-lock.js";
import { logRepair } from "./leveldb/repair-log.js";
import { memoryLockOf } from "./stopped-store.js";

/** Like the other memory budgets it follows the heap limit, which the operator derives from the pod's memory. */
const defaultCacheBytes = (): number => Math.max(32 << 20, Math.floor(getHeapStatistics().heap_size_limit / 16));

/**
 * Up to a quarter less. Replicas get the same writes, and with equal buffers they would all flush and compact at the
 * same moment.
 */
const withJitter = (bytes: number): number => bytes - nodeRng.int(Math.floor(bytes / 4));

/** Opens the engine that a store's configuration names, and locks its directory. */
export async function openStoreKv(
  config: StoreConfig,
  directory: string,
  logger: Logger,
  onPhase?: (phase: string) => void,
): Promise<KvEngine> {
  if (config.engine === "leveldb") {
    const { totalBytes } = await nodeDisk.space(config.dataDir);
    return openLevelKv({
      directory,
      cacheBytes: config["leveldb.cacheBytes"] ?? defaultCacheBytes(),
      // At startup LevelDB flushes up to two write buffers before it deletes anything, so they must fit in the
      // ballast's space.
      writeBufferBytes: withJitter(
        Math.min(config["leveldb.writeBufferBytes"], Math.max(Math.floor(totalBytes / 64), 65_536)),
      ),
      compression: config["leveldb.compression"],
      // Snapshots give way before the store refuses writes.
      undoMinFreeBytes: 1.25 * config["disk.reserveBytes"],
      onRepair: logRepair(logger, onPhase),
      scrub: { bytesPerSecond: config["leveldb.scrubRateBytes"], logger, onPhase },
    });
  }
  return openLockedMemoryKv(directory);
}

/** Opens the `memory` engine. Throws LOCKED if another process has its journal. */
export async function openLockedMemoryKv(directory: string): Promise<KvEngine> {
  return openMemoryKv({ disk: nodeDisk, directory, lock: await lockDirectory(memoryLockOf(directory)) });
}
