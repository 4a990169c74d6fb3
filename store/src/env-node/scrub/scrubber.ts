/**
 * Verifies the files of one database: all tables before it opens, and then its manifest and tables in turn.
 *
 * It keeps the tables open, so that their blocks are freed on this thread. LevelDB deletes files while it holds the
 * mutex that every read takes, which costs about 10 ms for a table on a busy machine, and 0.2 ms for one that is still
 * open.
 *
 * Everything here blocks, and throws DamageFound or the errors of the file system.
 */
import { closeSync, existsSync, openSync } from "node:fs";
import { join } from "node:path";
import { isDamage } from "../leveldb/damage.js";
import { Manifest } from "../leveldb/manifest.js";
import { tableName } from "../leveldb/table-format.js";
import { damagedBlocks } from "./verify-table.js";

export interface Damage {
  readonly file: string;
  readonly problem: string;
  /** The disk reported an error, which may pass. LevelDB gets it too, so no wrong bytes were read. */
  readonly isIoError: boolean;
}

export class DamageFound extends Error {
  readonly damage: Damage;

  constructor(file: string, cause: Error, where = "") {
    super(cause.message, { cause });
    this.damage = { file, problem: cause.message + where, isIoError: "syscall" in cause };
  }
}

interface OpenTable {
  readonly path: string;
  readonly fd: number;
  readonly bytes: number;
}

/** Verifies a database before it is opened. It changes nothing, because another process may have it open. */
export function verifyDatabase(directory: string, onProgress: (doneBytes: number, totalBytes: number) => void): void {
  const manifest = Manifest.find(directory);
  if (manifest === undefined) return;
  readOn(manifest);
  const totalBytes = [...manifest.tables.values()].reduce((sum, bytes) => sum + bytes, 0);
  let doneBytes = 0;
  for (const [fileNumber, bytes] of manifest.tables) {
    verifyAndClose(openTable(directory, fileNumber, bytes));
    onProgress((doneBytes += bytes), totalBytes);
  }
}

/** Follows a database while it is open. */
export class Scrubber {
  readonly #directory: string;
  readonly #manifest: Manifest;
  readonly #maxHeld: number;
  /** By number. */
  readonly #held = new Map<number, OpenTable>();
  /** Whether `#held` reflects all edits that were read. */
  #isCurrent = false;
  /** The numbers of the tables that the current pass has yet to verify, the oldest last. */
  #pass: number[] = [];

  /** Beyond `maxHeld` tables it keeps the newest open, which are the next to be compacted. */
  constructor(directory: string, maxHeld: number) {
    const manifest = Manifest.find(directory);
    if (manifest === undefined) throw new Error(`${directory} has no manifest`);
    this.#directory = directory;
    this.#manifest = manifest;
    this.#maxHeld = maxHeld;
  }

  /** Closes the tables that compactions have replaced, and opens the new ones. */
  releaseCompacted(): void {
    if (!readOn(this.#manifest) && this.#isCurrent) return;
    this.#isCurrent = false;
    const wanted = new Map([...this.#manifest.tables].sort(([a], [b]) => b - a).slice(0, this.#maxHeld));
    const released = [...this.#held].filter(([fileNumber]) => !wanted.has(fileNumber));
    for (const [fileNumber, table] of released) {
      this.#held.delete(fileNumber);
      closeSync(table.fd);
    }
    for (const [fileNumber, bytes] of wanted) {
      const table = this.#held.get(fileNumber) ?? openTable(this.#directory, fileNumber, bytes);
      if (table !== undefined) this.#held.set(fileNumber, table);
    }
    this.#isCurrent = true;
  }

  get isBetweenPasses(): boolean {
    return this.#pass.length === 0;
  }

  /** Verifies the next table of the pass, or the manifest to begin a new one. Returns the bytes that it has read. */
  verifyNext(): number {
    const { tables } = this.#manifest;
    if (this.isBetweenPasses) {
      this.#pass = [...tables.keys()].sort((a, b) => b - a);
      return this.#verifyManifest();
    }
    const fileNumber = this.#pass.pop() ?? 0;
    const bytes = tables.get(fileNumber);
    if (bytes !== undefined) verifyAndClose(openTable(this.#directory, fileNumber, bytes));
    return bytes ?? 0;
  }

  /** LevelDB reads it only when it opens, by when other replicas may be damaged too. */
  #verifyManifest(): number {
    const again = new Manifest(this.#manifest.path);
    readOn(again);
    if (again.bytes < this.#manifest.bytes && existsSync(again.path))
      throw new DamageFound(again.path, new RangeError(`its edits from byte ${again.bytes} on are lost`));
    return again.bytes;
  }
}

const isMissing = (error: unknown): boolean => (error as NodeJS.ErrnoException).code === "ENOENT";

function readOn(manifest: Manifest): boolean {
  try {
    return manifest.readOn();
  } catch (error) {
    if (isMissing(error)) return false; // a store notices the loss of its directory by itself
    throw isDamage(error) ? new DamageFound(manifest.path, error) : error;
  }
}

/** Undefined if it is missing. Either a compaction has just replaced it, or LevelDB reports it. */
function openTable(directory: string, fileNumber: number, bytes: number): OpenTable | undefined {
  const path = join(directory, tableName(fileNumber));
  try {
    return { path, bytes, fd: openSync(path, "r") };
  } catch (error) {
    if (isMissing(error)) return undefined;
    throw error;
  }
}

function verifyAndClose(table: OpenTable | undefined): void {
  if (table === undefined) return;
  try {
    const [first] = damagedBlocks(table.fd, table.bytes);
    if (first !== undefined) throw new DamageFound(table.path, first.error, ` at byte ${first.offset}`);
  } finally {
    closeSync(table.fd);
  }
}
