/** The files in LevelDB's directory, where LevelDB itself does not check or sync them. */
import { statSync } from "node:fs";
import { readFile, readdir, rm, stat, truncate } from "node:fs/promises";
import { dirname, join } from "node:path";
import { nodeDisk } from "@rhea/common/env-node";
import { isDamage } from "./damage.js";
import { damagedError } from "./errors.js";
import { Manifest } from "./manifest.js";

/** The manifest with which LevelDB creates a database. It is not synced, and the first open replaces it. */
const FIRST_MANIFEST = "MANIFEST-000001\n";
const MAX_INFO_LOG_BYTES = 8 << 20;

/** Returns the name that ends in `extension` and was created last. LevelDB numbers its files in order of creation. */
export function newestFile(names: readonly string[], extension: string): string | undefined {
  let found: string | undefined;
  for (const name of names)
    if (name.endsWith(extension) && Number.parseInt(name) > Number.parseInt(found ?? "0")) found = name;
  return found;
}

/** Whether the directory still has tables that a compaction has replaced. `current` has the others' numbers. */
export async function hasObsoleteTables(directory: string, current: ReadonlySet<number>): Promise<boolean> {
  const names = await readdir(directory);
  // Files that are newer than all tables and the log may be the output of a running compaction.
  const newest = [...current].reduce((a, b) => Math.max(a, b), Number.parseInt(newestFile(names, ".log") ?? "0"));
  const numbers = names.filter((name) => name.endsWith(".ldb")).map((name) => Number.parseInt(name));
  return numbers.some((number) => number < newest && !current.has(number));
}

/**
 * LevelDB describes every compaction in the file LOG, and rotates it only when it opens. It keeps its write offset, so
 * a truncated file becomes sparse.
 */
export async function truncateInfoLog(directory: string): Promise<void> {
  const path = join(directory, "LOG");
  if (512 * (statSync(path, { throwIfNoEntry: false })?.blocks ?? 0) > MAX_INFO_LOG_BYTES) await truncate(path);
}

/** Returns the text of a file, or undefined if there is none. */
export async function readIfPresent(directory: string, name: string): Promise<string | undefined> {
  try {
    return await readFile(join(directory, name), "latin1");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
}

/**
 * Creates the directory durably, and undoes an interrupted creation of the database. Throws CORRUPTION for tables
 * without CURRENT, which LevelDB would take for a new database and delete, and for a damaged manifest.
 */
export async function prepareDirectory(directory: string): Promise<void> {
  await nodeDisk.mkdir(directory);
  const current = await readIfPresent(directory, "CURRENT");
  if (current !== undefined && current !== FIRST_MANIFEST) {
    verifyManifest(directory);
    return;
  }
  const file = join(directory, "CURRENT");
  if ((await readdir(directory)).some((name) => /\.(ldb|sst)$/.test(name)))
    throw damagedError(file, "it is missing or outdated, but tables are there");
  await rm(file, { force: true });
  await nodeDisk.syncDir(dirname(directory));
}

function verifyManifest(directory: string): void {
  const manifest = Manifest.find(directory);
  try {
    manifest?.readWhole();
  } catch (error) {
    throw isDamage(error) ? damagedError(manifest?.path ?? directory, error.message, error) : error;
  }
}

/**
 * Syncs the directory whenever LevelDB has started a new log, which it does with every memtable. LevelDB syncs only the
 * log's contents, so a power cut could otherwise lose the file with batches that were reported as durable.
 */
export class LogTracker {
  readonly #directory: string;
  #path: string | undefined;
  #bytes = 0;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** The size of the current log. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Call it after each batch. If the known log has grown, the batch went there. */
  async afterWrite(): Promise<void> {
    const bytes = this.#path === undefined ? 0 : (statSync(this.#path, { throwIfNoEntry: false })?.size ?? 0);
    if (bytes > this.#bytes) this.#bytes = bytes;
    else await this.findNewLog();
  }

  /** Returns whether there is a log that was not known before. Its name is then durable. No batch may be in flight. */
  async findNewLog(): Promise<boolean> {
    const path = join(this.#directory, newestFile(await readdir(this.#directory), ".log") ?? "");
    if (path === this.#path) return false;
    await nodeDisk.syncDir(this.#directory);
    this.#bytes = (await stat(path)).size;
    this.#path = path;
    return true;
  }
}
