/**
 * Ensures one writer per folder. The socket of `lockDirectory` would stop programs that open everything in a folder,
 * such as Prometheus' reloader. SQLite is Node's only way to lock a plain file, which stays empty.
 */
import { accessSync, closeSync, constants, existsSync, openSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { RheaError } from "@rhea/common";

const SQLITE_BUSY = 5;
/** Two processes that start together would otherwise both give up. */
const WAIT_MS = 100;

/** Holds `file` until it is disposed of or the process ends. Throws LOCKED, DISK_FAILED, or the file system's error. */
export function lockFolder(folder: string, file: string): Disposable {
  // Only if it is missing, because closing a file drops this process's locks on it.
  if (!existsSync(file)) closeSync(openSync(file, "a"));
  // SQLite would open a file that it cannot write as read-only.
  accessSync(file, constants.W_OK);
  const database = new DatabaseSync(file, { timeout: WAIT_MS });
  try {
    database.exec("PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE");
    return database;
  } catch (cause) {
    database.close();
    const { errcode, message } = cause as Error & { readonly errcode?: number };
    if (errcode === SQLITE_BUSY)
      throw new RheaError("LOCKED", `${folder} is in use by another process: stop it, or use another folder`);
    throw new RheaError("DISK_FAILED", `${file} cannot be locked: ${message}`, { cause });
  }
}
