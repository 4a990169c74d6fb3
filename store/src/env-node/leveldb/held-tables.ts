/**
 * Frees the disk space of flushed tables outside LevelDB's mutex. LevelDB deletes up to twelve of them at once while it
 * holds that mutex, which every read and batch takes on the main thread, and a volume mounted with `discard` needs most
 * of a second for that. Deleting a file that is still open is quick. Only latency depends on this, so errors are
 * ignored.
 */
import { fstatSync } from "node:fs";
import { open, type FileHandle } from "node:fs/promises";

/** More than level 0 can have. Older tables have moved down, where they are deleted one at a time. */
const MAX_TABLES = 32;
const POLL_MS = 500;

export class HeldTables {
  /** By path, oldest first. */
  readonly #files = new Map<string, FileHandle>();
  #timer: NodeJS.Timeout | undefined;

  /** Keeps a table open until LevelDB has deleted it. Calls must not overlap. */
  async hold(path: string): Promise<FileHandle> {
    const file = this.#files.get(path) ?? (await open(path, "r"));
    this.#files.set(path, file);
    this.#timer ??= setInterval(() => void this.releaseDeleted(), POLL_MS).unref();
    return file;
  }

  async releaseDeleted(): Promise<void> {
    for (const [path, file] of this.#files)
      if (this.#files.size > MAX_TABLES || isDeleted(file)) await this.#release(path, file);
  }

  async close(): Promise<void> {
    for (const [path, file] of this.#files) await this.#release(path, file);
  }

  async #release(path: string, file: FileHandle): Promise<void> {
    this.#files.delete(path);
    if (this.#files.size === 0) {
      clearInterval(this.#timer);
      this.#timer = undefined;
    }
    await file.close().catch(() => undefined);
  }
}

function isDeleted({ fd }: FileHandle): boolean {
  try {
    return fstatSync(fd).nlink === 0;
  } catch {
    return true;
  }
}
