/** The undo log's rows that do not fit in memory, in temporary databases within the engine's directory. */
import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { ScratchStore } from "../../kv/undo/scratch-store.js";
import { Database } from "./database.js";

/** The subdirectory for them. */
export const SPILL_DIRECTORY = "undo";

const TUNING = { cacheSize: 1 << 20, writeBufferSize: 4 << 20 } as const;

const removeTree = (path: string): Promise<void> => rm(path, { recursive: true, force: true });

/** Removes what an earlier process has left, and returns a function that opens a new store. */
export async function prepareSpills(engineDirectory: string): Promise<() => Promise<ScratchStore>> {
  await removeTree(join(engineDirectory, SPILL_DIRECTORY));
  let count = 0;
  return async () => {
    const directory = join(engineDirectory, SPILL_DIRECTORY, String(++count));
    const database = await Database.open(directory, TUNING);
    return {
      get: (key) => database.get(key),
      iterate: (range) => database.iterate(range),
      write: (writes) => {
        const batch = database.batch();
        for (const [key, value] of writes) {
          if (value === undefined) batch.delete(key);
          else batch.put(key, value);
        }
        return database.write(batch, { sync: false });
      },
      close: async () => {
        await database.close();
        await removeTree(directory);
      },
    };
  };
}
