import { existsSync } from "node:fs";
import { mkdtemp, rm, symlink } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { isError, RheaError } from "@rhea/common";
import { dataDirectoryOf } from "../process/config.js";
import { anyLevel } from "./leveldb/binding.js";

/** Where the memory engine in `directory` keeps its lock. */
export const memoryLockOf = (directory: string): string => `${directory}-lock`;
const LOCKS = ["leveldb", memoryLockOf("memory")];

export interface HeldLock {
  release(): Promise<void>;
}

/**
 * Takes the lock that a running store holds on its directory, so that none starts meanwhile; changes nothing in it.
 * Undefined where there is no lock file: no store was ever started there.
 * @throws RheaError LOCKED while a store process holds it.
 */
export async function lockStoppedStore(storeDirectory: string): Promise<HeldLock | undefined> {
  const lock = LOCKS.map((name) => resolve(dataDirectoryOf(storeDirectory), name, "LOCK")).find((path) =>
    existsSync(path),
  );
  if (lock === undefined) return undefined;
  // Only LevelDB can take this lock, and opening a database writes to it. So open an empty scratch database that shares
  // the store's lock file.
  const scratch = await mkdtemp(join(tmpdir(), "rhea-offline-"));
  const release = (): Promise<void> => rm(scratch, { recursive: true, force: true });
  await symlink(lock, join(scratch, "LOCK"));
  const level = new (await anyLevel())(scratch);
  try {
    await level.open();
  } catch (cause) {
    await release();
    if (isLocked(cause)) {
      throw new RheaError("LOCKED", `${storeDirectory}: a store process is using it: stop it first`, { cause });
    }
    throw new RheaError("DISK_FAILED", `${lock}: the lock cannot be taken: it must be writable`, { cause });
  }
  return {
    release: async () => {
      await level.close();
      await release();
    },
  };
}

function isLocked(error: unknown): boolean {
  const cause = isError(error) ? error.cause : undefined;
  return isError(cause) && "code" in cause && cause.code === "LEVEL_LOCKED";
}
