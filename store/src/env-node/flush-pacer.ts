/**
 * Spreads out the disk work of LevelDB's memtable flushes, like RocksDB's `bytes_per_sync` and delete scheduler.
 * LevelDB syncs the new table in one go and then deletes its former log, and each can block the raft log's fsync for
 * 100 ms. Only latency depends on this, so errors are ignored: Linux reports a failed write to LevelDB's own descriptor
 * too.
 */
import { fstatSync } from "node:fs";
import { open, readdir, type FileHandle } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { freeGradually } from "@rhea/common/env-node";
import { newestFile } from "./leveldb/files.js";

/**
 * The raft log's fsync waits for whatever LevelDB has written since the last step. Listing a large store's tables costs
 * too much for every step.
 */
const SYNC = { stepMs: 2, stepsPerListing: 8, namesPerStep: 64 } as const;
/** A flush that has failed never deletes its log. */
const MAX_LISTINGS = 500;

interface Log {
  readonly name: string;
  /** Keeps the file's blocks allocated when LevelDB deletes it. */
  readonly file: FileHandle;
  bytes: number;
}

async function syncInSteps(table: FileHandle, steps: number): Promise<void> {
  for (let step = 0, syncedBytes = 0; step < steps; step++) {
    const { size } = fstatSync(table.fd);
    if (size > syncedBytes) await table.datasync();
    syncedBytes = size;
    await sleep(SYNC.stepMs);
  }
}

export class FlushPacer {
  readonly #directory: string;
  #log: Log | undefined;
  #running: Promise<void> | undefined;
  #isEnabled = process.platform === "linux";

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Call it after each write. Never rejects. */
  check(): Promise<void> {
    return (this.#running ??= this.#run()
      .catch(() => this.#closeLog())
      .finally(() => (this.#running = undefined)));
  }

  /** Stops holding the disk space of the log, until the next check. */
  async release(): Promise<void> {
    await this.#running;
    await this.#closeLog();
  }

  async close(): Promise<void> {
    this.#isEnabled = false;
    await this.release();
  }

  async #run(): Promise<void> {
    const log = this.#log;
    if (!this.#isEnabled) return;
    if (log !== undefined) {
      const { size, nlink } = fstatSync(log.file.fd);
      const isCurrent = size > log.bytes && nlink > 0;
      log.bytes = size;
      if (isCurrent) return;
    }
    const name = newestFile(await readdir(this.#directory), ".log");
    if (name === undefined || name === log?.name) return;
    if (log === undefined) {
      const file = await open(join(this.#directory, name), "r+");
      this.#log = { name, file, bytes: fstatSync(file.fd).size };
      return;
    }
    await this.#syncTableUntilDeleted(log);
    // LevelDB deletes a log after its manifest has durably dropped it, so no recovery reads it.
    await freeGradually(log.file);
    await this.#closeLog();
  }

  async #syncTableUntilDeleted(log: Log): Promise<void> {
    for (let listing = 0; listing < MAX_LISTINGS && this.#isEnabled; listing++) {
      const names = await readdir(this.#directory);
      const name = newestFile(names, ".ldb");
      if (!names.includes(log.name)) return;
      const steps = Math.max(SYNC.stepsPerListing, names.length / SYNC.namesPerStep);
      const table = name === undefined ? undefined : await open(join(this.#directory, name), "r");
      if (table === undefined) await sleep(SYNC.stepMs * steps);
      else await syncInSteps(table, steps).finally(() => table.close());
    }
  }

  async #closeLog(): Promise<void> {
    const log = this.#log;
    this.#log = undefined;
    await log?.file.close().catch(() => undefined);
  }
}
