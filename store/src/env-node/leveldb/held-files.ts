/**
 * Keeps LevelDB's tables and logs open, so that their pages and blocks are freed outside its mutex. LevelDB deletes
 * obsolete files while it holds that mutex, which every read and batch takes on the main thread. A table takes about
 * 10 ms on a busy machine, and hundreds go at once after a long scan. Deleting a file that is still open takes 0.2 ms.
 * Only latency depends on this, so errors are ignored.
 */
import { statSync } from "node:fs";
import { open, readdir, type FileHandle } from "node:fs/promises";
import { join } from "node:path";
import { TaskQueue } from "@rhea/common";

/** A large directory is listed less often. */
const POLL = { minMs: 250, msPerFile: 0.25 } as const;
/** A change within this time may leave the directory's modification time as it is. */
const MTIME_RESOLUTION_MS = 1_000;

const ignore = (): undefined => undefined;

export class HeldFiles {
  readonly #directory: string;
  readonly #queue = new TaskQueue();
  /** By name. */
  readonly #files = new Map<string, FileHandle>();
  #maxFiles: number;
  /** The directory's modification time, if the last listing has all changes of that time. */
  #listedMtimeMs: number | undefined;
  #timer: NodeJS.Timeout | undefined;

  /** Beyond `maxFiles` it keeps the newest, which are the next to be compacted. */
  constructor(directory: string, maxFiles: number) {
    this.#directory = directory;
    this.#maxFiles = maxFiles;
    this.#schedulePoll();
  }

  /** Opens the new files and frees the deleted ones, without waiting for the next poll. Never rejects. */
  refresh(): Promise<void> {
    return this.#queue.run(() => this.#refresh()).catch(ignore);
  }

  async close(): Promise<void> {
    this.#maxFiles = 0;
    clearTimeout(this.#timer);
    await this.#queue.run(() => this.#holdOnly(new Set()));
  }

  #schedulePoll(): void {
    if (this.#maxFiles === 0) return;
    const poll = (): void => void this.refresh().then(() => this.#schedulePoll());
    this.#timer = setTimeout(poll, Math.max(POLL.minMs, POLL.msPerFile * this.#files.size)).unref();
  }

  async #refresh(): Promise<void> {
    const { mtimeMs } = statSync(this.#directory);
    if (mtimeMs === this.#listedMtimeMs) return;
    const isSettled = Math.abs(Date.now() - mtimeMs) > MTIME_RESOLUTION_MS;
    const names = (await readdir(this.#directory)).filter((name) => /\.(ldb|log)$/.test(name));
    names.sort((a, b) => Number.parseInt(b) - Number.parseInt(a));
    await this.#holdOnly(new Set(names.slice(0, this.#maxFiles)));
    this.#listedMtimeMs = isSettled ? mtimeMs : undefined;
  }

  /** One file at a time, because the raft log's fsync shares the thread pool and the disk. */
  async #holdOnly(names: ReadonlySet<string>): Promise<void> {
    for (const [name, file] of this.#files) {
      if (names.has(name)) continue;
      this.#files.delete(name);
      await file.close().catch(ignore);
    }
    for (const name of names) {
      if (this.#files.has(name) || this.#files.size >= this.#maxFiles) continue;
      const file = await open(join(this.#directory, name), "r").catch(ignore);
      if (file !== undefined) this.#files.set(name, file);
    }
  }
}
