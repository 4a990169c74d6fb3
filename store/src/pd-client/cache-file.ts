/** A best-effort JSON file that caches data from PD across restarts. It is written in the background. */
import { readWholeFile, replaceFile, type Disk, type Logger } from "@rhea/common";

export class CacheFile {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #file: string;
  readonly #logger: Logger;
  #unsaved: string | undefined;
  #isSaving = false;
  #written: Promise<void> = Promise.resolve();

  constructor(disk: Disk, directory: string, file: string, logger: Logger) {
    this.#disk = disk;
    this.#directory = directory;
    this.#file = file;
    this.#logger = logger;
  }

  /**
   * Hands the file's JSON to `take`. A missing file, or one at which `take` throws, only means that PD has to send the
   * content again.
   */
  async load(take: (content: unknown) => void): Promise<void> {
    const path = `${this.#directory}/${this.#file}`;
    if ((await this.#disk.stat(path)) === undefined) return;
    try {
      take(JSON.parse((await readWholeFile(this.#disk, path)).toString()));
    } catch (error) {
      this.#logger.log("warn", `${this.#file} is unreadable; waiting for PD`, { error: String(error) });
    }
  }

  /** Writes in the background. If several saves are waiting, only the newest is written. */
  save(content: unknown): void {
    this.#unsaved = JSON.stringify(content);
    if (!this.#isSaving) this.#written = this.#write();
  }

  /** Resolves when no write is in progress. */
  flush(): Promise<void> {
    return this.#written;
  }

  async #write(): Promise<void> {
    this.#isSaving = true;
    while (this.#unsaved !== undefined) {
      const bytes = Buffer.from(this.#unsaved);
      this.#unsaved = undefined;
      try {
        await replaceFile(this.#disk, this.#directory, this.#file, bytes);
      } catch (error) {
        this.#logger.log("warn", `could not write ${this.#file}`, { error: String(error) });
      }
    }
    this.#isSaving = false;
  }
}
