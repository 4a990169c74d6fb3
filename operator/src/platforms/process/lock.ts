import { linkSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { RheaError, writeError } from "@rhea/common";
import { startCommand } from "./command-names.js";
import type { Layout } from "./layout.js";
import { identityOfFile, isRunning, startTokenOf, type ProcessIdentity } from "./process-identity.js";

/** What a lock says. */
interface Holder extends ProcessIdentity {
  /** The directory that it is about: in a copy it holds nothing. Absent: an earlier version did not say. */
  readonly directory?: string | undefined;
}

/** The operator's hold on a data directory. */
export interface DataDirLock {
  /**
   * Checks that the directory is still there. What is missing below one that was moved or deleted as a whole is no lost disk of a store.
   *
   * @throws {RheaError} DISK_LOST
   */
  requireHeld(): void;
  /** Gives the directory free; idempotent. */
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
    return undefined; // no lock, or it went away while we looked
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
 * Renaming first: of two processes that find the same stale lock only one gets it out of the way. What was renamed is looked at again: where
 * the other one has replaced the stale lock by its own meanwhile, it is put back.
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
