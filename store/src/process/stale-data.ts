/**
 * Moves a stale (rolled-back) disk's data into subdirectories when a store reinitializes, and deletes it after a delay.
 * A progress file makes the move resumable after a crash.
 */
import { readWholeFile, replaceFile, lostStore, type Disk, type Logger, type Scheduler } from "@rhea/common";
import { verifyIdentity, type Identity, type IdentityDirectories } from "@rhea/raft";

const PROGRESS_FILE = "begins-anew.json";
/**
 * Startup finds the directories to delete by this prefix alone, so no other name in a store's directories may have it.
 */
const OLDER = "older-";
const POLL_MS = 10_000;

/** Directory suffix for data that must be retained until an operator deletes it. */
const PINNED = "-pinned";
/** A directory that the file system creates in its root, and that is not store data. */
const FOREIGN = "lost+found";

/** Stored as JSON, and possibly read by a later version, so the field names must not change. */
interface Progress {
  /** The ID of the store whose data is being moved. */
  readonly storeId: number;
  /** Some of the data must be retained until an operator deletes it. */
  readonly isPinned: boolean;
  /** Whether the move is complete. Anything else in the directories then belongs to the new store. */
  readonly isAside: boolean;
}

/**
 * Moves everything in a store's directories aside: its next start finds them empty. Nothing may be open there. Throws
 * DISK_LOST where the directories are not those of `identity` any more: another process has taken them.
 */
export async function setAside(directories: IdentityDirectories, identity: Identity, isPinned: boolean): Promise<void> {
  const mismatch = await verifyIdentity(directories, identity);
  if (mismatch !== undefined) throw mismatch;
  await writeProgress(directories, { storeId: identity.storeId, isPinned, isAside: false });
  await finishSettingAside(directories);
}

/**
 * Finishes an interrupted move. Call it at every start, before anything is opened. Returns the ID of the replaced
 * store, until the new store has its own identity.
 */
export async function finishSettingAside(directories: IdentityDirectories): Promise<number | undefined> {
  const { disk, dataDirectory, logDirectory } = directories;
  const path = `${dataDirectory}/${PROGRESS_FILE}`;
  if ((await disk.stat(path)) === undefined) return undefined;
  const { storeId, isPinned, isAside } = parse(path, (await readWholeFile(disk, path)).toString());
  if (isAside) return storeId;
  for (const directory of [logDirectory, dataDirectory]) {
    const target = `${directory}/${OLDER}${storeId}${isPinned ? PINNED : ""}`;
    await disk.mkdir(target);
    for (const name of await disk.list(directory)) {
      const stays = name.startsWith(OLDER) || name.startsWith(PROGRESS_FILE) || name === FOREIGN;
      if (!stays) await disk.rename(`${directory}/${name}`, `${target}/${name}`);
    }
    await disk.syncDir(target);
    await disk.syncDir(directory);
  }
  await writeProgress(directories, { storeId, isPinned, isAside: true });
  return storeId;
}

/** Call it once the new store has its own identity. */
export async function removeProgressFile({ disk, dataDirectory }: IdentityDirectories): Promise<void> {
  await disk.remove(`${dataDirectory}/${PROGRESS_FILE}`);
  await disk.syncDir(dataDirectory);
}

/**
 * Deletes what was set aside once this process has run for `keepMs`, or as soon as the disk is short of space. Closing
 * cancels the timer.
 */
export async function deleteStaleDataLater(options: {
  readonly directories: IdentityDirectories;
  readonly scheduler: Scheduler;
  readonly logger: Logger;
  readonly keepMs: number;
  readonly reserveBytes: number;
}): Promise<{ close(): void }> {
  const { directories, scheduler, logger, keepMs, reserveBytes } = options;
  const { disk, dataDirectory, logDirectory } = directories;
  const found: string[] = [];
  for (const directory of [logDirectory, dataDirectory]) {
    const names = (await disk.list(directory)).filter((name) => name.startsWith(OLDER) && !name.endsWith(PINNED));
    found.push(...names.map((name) => `${directory}/${name}`));
  }
  let waitedMs = 0;
  let isClosed = false;
  let timer = scheduler.setTimer(0, () => undefined);
  const isShort = async (): Promise<boolean> => {
    const spaces = await Promise.all([dataDirectory, logDirectory].map((directory) => disk.space(directory)));
    return spaces.some(({ freeBytes }) => freeBytes < 2 * reserveBytes);
  };
  const poll = async (): Promise<void> => {
    if (waitedMs >= keepMs || (await isShort())) {
      for (const directory of found) await disk.removeTree(directory);
      logger.log("info", "deleted the data of a stale disk", { directories: found.join(", ") });
      return;
    }
    if (isClosed) return;
    const pauseMs = Math.min(POLL_MS, keepMs - waitedMs);
    timer = scheduler.setTimer(pauseMs, () => {
      waitedMs += pauseMs;
      poll().catch((error: unknown) => {
        logger.log("warn", "could not delete the data of a stale disk", { error: String(error) });
      });
    });
  };
  if (found.length > 0) await poll();
  return {
    close() {
      isClosed = true;
      timer.cancel();
    },
  };
}

function parse(path: string, text: string): Progress {
  try {
    return JSON.parse(text) as Progress;
  } catch (cause) {
    throw lostStore("CORRUPTION", `${path}: the file is damaged`, { cause, details: { file: path } });
  }
}

function writeProgress(
  { disk, dataDirectory }: { disk: Disk; dataDirectory: string },
  progress: Progress,
): Promise<void> {
  return replaceFile(disk, dataDirectory, PROGRESS_FILE, Buffer.from(JSON.stringify(progress)));
}
