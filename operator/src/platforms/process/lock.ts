/** A pid file that allows only one operator per local data directory. */
import { linkSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { RheaError, writeError } from "@rhea/common";
import { startCommand } from "./command-names.js";
import type { Layout } from "./layout.js";
import { identityOfFile, isRunning, startTokenOf, type ProcessIdentity } from "./process-identity.js";

/** The content of the lock file. */
interface Holder extends ProcessIdentity {
  /** Device and inode of the locked directory, so that a copied lock has no effect. Earlier versions omit it. */
  readonly directory?: string | undefined;
}

/** The operator's hold on a data directory. */
export interface DataDirLock {
  /**
   * Checks that the directory is still there, so that moving or deleting it is not mistaken for the loss of every
   * store's disk. The reconcile loop ends on this error's code, and would retry on another.
   *
   * @throws {RheaError} DISK_LOST
   */
  requireHeld(): void;
  /** Idempotent. */
  release(): void;
}

/**
 * Takes a data directory for this process. A lock whose process is gone is taken over.
 *
 * @throws {RheaError} LOCKED naming the process that runs on it, DISK_FULL
 */
export function lockDataDir(layout: Layout): DataDirLock {
  mkdirSync(layout.operatorDir, { recursive: true });
  const own: Holder = {
    pid: process.pid,
    startToken: startTokenOf(process.pid) ?? "",
    directory: identityOfFile(layout.operatorDir),
  };
  const tempFile = `${layout.lockFile}.${process.pid}`;
  try {
    writeTempFile(tempFile, own);
    for (;;) {
      if (tryLink(tempFile, layout.lockFile)) break;
      const holder = lockHolder(layout);
      if (holder !== undefined) {
        throw new RheaError(
          "LOCKED",
          `${layout.root} is in use by process ${holder.pid}: stop it (${startCommand(layout.commands, "--stop", "--data-dir", layout.root)}), or choose another --data-dir`,
        );
      }
      removeStale(layout.lockFile);
    }
  } finally {
    rmSync(tempFile, { force: true });
  }
  let isHeld = true;
  return {
    requireHeld: () => {
      if (lockHolder(layout)?.pid === process.pid) return;
      throw new RheaError(
        "DISK_LOST",
        `${layout.root} was moved or deleted while its cluster was running: ${startCommand(layout.commands, "--moved")} resumes it in its new place`,
      );
    },
    release: () => {
      if (!isHeld) return;
      isHeld = false;
      rmSync(layout.lockFile, { force: true });
    },
  };
}

/** The process that holds the directory now, if one does. */
export function lockHolder(layout: Layout): Holder | undefined {
  return readHolder(layout.lockFile);
}

function readHolder(path: string): Holder | undefined {
  try {
    const holder = JSON.parse(readFileSync(path, "utf8")) as Holder;
    const isHere = holder.directory === undefined || holder.directory === identityOfFile(dirname(path));
    return isHere && isRunning(holder) ? holder : undefined;
  } catch {
    return undefined; // no lock, or it was just released
  }
}

function writeTempFile(tempFile: string, own: Holder): void {
  try {
    writeFileSync(tempFile, JSON.stringify(own));
  } catch (error) {
    throw writeError(tempFile, error);
  }
}

/** A hard link makes the lock appear with its content in one step; it fails if there is one. */
function tryLink(from: string, to: string): boolean {
  try {
    linkSync(from, to);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EEXIST") return false;
    throw error;
  }
}

/**
 * Removes a stale lock by renaming it, which only one of two racing processes can do. If the renamed file turns out to
 * be the other's new lock, it is put back.
 */
function removeStale(path: string): void {
  const aside = `${path}.stale.${process.pid}`;
  try {
    renameSync(path, aside);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
  }
  if (readHolder(aside) !== undefined) tryLink(aside, path);
  rmSync(aside, { force: true });
}
