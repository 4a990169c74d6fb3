/** Caches PD's learner placement settings on disk. The store does not use them: it returns them to a PD that has lost its metadata. */
import type { Disk, Logger } from "@rhea/common";
import { StoreLearners } from "@rhea/proto";
import { CacheFile } from "./cache-file.js";

export class LearnerCache {
  readonly #file: CacheFile;
  #told: StoreLearners | undefined;
  /** What the file holds, in base64. Without learners, now or before, there is no file. */
  #saved: string | undefined;

  constructor(disk: Disk, directory: string, logger: Logger) {
    this.#file = new CacheFile(disk, directory, "learners.json", logger);
  }

  get told(): StoreLearners | undefined {
    return this.#told;
  }

  /** Loads the persisted value. */
  load(): Promise<void> {
    return this.#file.load((saved) => {
      this.#told = StoreLearners.decode(Buffer.from(saved as string, "base64"));
      this.#saved = saved as string;
    });
  }

  update(told: StoreLearners): void {
    this.#told = told;
    if (this.#saved === undefined && told.perRegion === 0 && told.pinned.length === 0) return;
    this.#saved = Buffer.from(StoreLearners.encode(told).finish()).toString("base64");
    this.#file.save(this.#saved);
  }
}
