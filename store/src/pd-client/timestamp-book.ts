/** The end of PD's newest window of timestamps. The store makes no use of it: it is kept on disk for a PD whose records are lost or old. */
import type { Disk, Logger } from "@rhea/common";
import { SavedWord } from "./saved-word.js";

export class TimestampBook {
  readonly #file: SavedWord;
  #endMs = 0;

  constructor(disk: Disk, directory: string, logger: Logger) {
    this.#file = new SavedWord(disk, directory, "timestamps.json", logger);
  }

  /** Never falls; 0: none was heard of. */
  get endMs(): number {
    return this.#endMs;
  }

  /** Reads what an earlier process kept. */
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
