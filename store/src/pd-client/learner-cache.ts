/**
 * Caches PD's learner placement settings on disk. The store does not use them: it returns them to a PD that has lost
 * its metadata.
 */
import type { Disk, Logger } from "@rhea/common";
import { StoreLearners } from "@rhea/proto";
import { CacheFile } from "./cache-file.js";

export class LearnerCache {
  readonly #file: CacheFile;
  #settings: StoreLearners | undefined;
  /** What the file holds, in base64. Without learners, now or before, there is no file. */
  #saved: string | undefined;

  constructor(disk: Disk, directory: string, logger: Logger) {
    this.#file = new CacheFile(disk, directory, "learners.json", logger);
  }

  get settings(): StoreLearners | undefined {
    return this.#settings;
  }

  /** Loads the persisted value. */
  load(): Promise<void> {
    return this.#file.load((saved) => {
      this.#settings = StoreLearners.decode(Buffer.from(saved as string, "base64"));
      this.#saved = saved as string;
    });
  }

  update(settings: StoreLearners): void {
    this.#settings = settings;
    if (this.#saved === undefined && settings.perRegion === 0 && settings.pinned.length === 0) return;
    this.#saved = Buffer.from(StoreLearners.encode(settings).finish()).toString("base64");
    this.#file.save(this.#saved);
  }
}
