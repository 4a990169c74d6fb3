/** Node has no file locks, but LevelDB takes one on its directory. */
import { anyLevel } from "./binding.js";
import { openError } from "./errors.js";
import { prepareDirectory } from "./files.js";

/** Opens an empty database for its lock. Throws LOCKED if another process has it, or DISK_FAILED. */
export async function lockDirectory(directory: string): Promise<{ close(): Promise<void> }> {
  try {
    const Level = await anyLevel();
    await prepareDirectory(directory);
    const level = new Level(directory, { cacheSize: 0, writeBufferSize: 65_536 });
    await level.open();
    return level;
  } catch (error) {
    throw openError(directory, error);
  }
}
