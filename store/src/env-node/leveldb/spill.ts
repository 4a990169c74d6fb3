/** The undo log's rows that do not fit in memory, in temporary databases within the engine's directory. */
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { RheaError } from "@rhea/common";
import { nodeDisk } from "@rhea/common/env-node";
import type { ScratchStore } from "../../kv/undo/scratch-store.js";
import { Database } from "./database.js";

/** The subdirectory for them. */
export const SPILL_DIRECTORY = "undo";

const TUNING = { cacheSize: 1 << 20, writeBufferSize: 4 << 20 } as const;

/** Free space is measured after this many bytes. */
const CHECK_BYTES = 1 << 20;

async function requireSpace(directory: string, minFreeBytes: number): Promise<void> {
  const { freeBytes } = await nodeDisk.space(directory);
  if (freeBytes < minFreeBytes)
    throw new RheaError("DISK_FAILED", `its disk has ${freeBytes} bytes free, and must keep ${minFreeBytes}`);
}

const removeTree = (path: string): Promise<void> => rm(path, { recursive: true, force: true });

/**
 * Removes what an earlier process has left, and returns a function that opens a new store. Its writes fail while the
 * disk has less than `minFreeBytes` free.
 */
export async function prepareSpills(
  engineDirectory: string,
  minFreeBytes: number,
): Promise<() => Promise<ScratchStore>> {
  await removeTree(join(engineDirectory, SPILL_DIRECTORY));
  let count = 0;
  return async () => {
    const directory = join(engineDirectory, SPILL_DIRECTORY, String(++count));
    const database = await Database.open(directory, TUNING);
    let bytesUntilCheck = 0;
    return {
      get: (key) => database.get(key),
      iterate: (range) => database.iterate(range),
      write: async (writes) => {
        if (bytesUntilCheck <= 0) {
          await requireSpace(directory, minFreeBytes);
          bytesUntilCheck = CHECK_BYTES;
        }
        const batch = database.batch();
        for (const [key, value] of writes) {
          bytesUntilCheck -= key.length + (value?.length ?? 0);
          if (value === undefined) batch.delete(key);
          else batch.put(key, value);
        }
        await database.write(batch, { sync: false });
      },
      close: async () => {
        await database.close();
        await removeTree(directory);
      },
    };
  };
}
