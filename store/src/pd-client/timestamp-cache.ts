/**
 * Caches the high-water mark of PD's timestamp oracle on disk. The store does not use it: it returns it to a PD whose
 * metadata is lost or stale.
 */
import type { Disk, Logger } from "@rhea/common";
import { CacheFile } from "./cache-file.js";

export class TimestampCache {
  readonly #file: CacheFile;
  #endMs = 0;

  constructor(disk: Disk, directory: string, logger: Logger) {
    this.#file = new CacheFile(disk, directory, "timestamps.json", logger);
  }

  /** The high-water mark. It never decreases, and is 0 until PD has sent one. */
  get endMs(): number {
    return this.#endMs;
  }

  /** Loads the persisted value. */
  load(): Promise<void> {
    return this.#file.load((saved) => {
      if (!Number.isSafeInteger(saved) || (saved as number) < 0) throw new RangeError("it holds no time");
      this.#endMs = saved as number;
    });
  }

  update(endMs: number): void {
    if (endMs <= this.#endMs) return;
    this.#endMs = endMs;
    this.#file.save(endMs);
  }
}
