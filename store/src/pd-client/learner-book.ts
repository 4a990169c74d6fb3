/** What PD wants of learners, as it said last. The store makes no use of it: it is kept on disk for a PD that has lost its records. */
import type { Disk, Logger } from "@rhea/common";
import { StoreLearners } from "@rhea/proto";
import { SavedWord } from "./saved-word.js";

export class LearnerBook {
  readonly #file: SavedWord;
  #told: StoreLearners | undefined;
  /** What the file holds, in base64. Without learners, now or before, there is no file. */
  #saved: string | undefined;

  constructor(disk: Disk, directory: string, logger: Logger) {
    this.#file = new SavedWord(disk, directory, "learners.json", logger);
  }

  get told(): StoreLearners | undefined {
    return this.#told;
  }

  /** Reads what an earlier process kept. */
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
