/** How much room a store's disk has: what follows from it, and when that changes. */
import type { Disk, Logger } from "@rhea/common";
import type { DiskSpace } from "@rhea/raft";

/** Of the reserve: below this part of it next to nothing is left. */
const NONE_RATIO = 1 / 8;
/** A store is well again only with so much more than what made it short, so that it does not change its mind with every file that comes and goes. */
const BACK_RATIO = 1.25;

/** With less than this part of it free, PD gives a disk no more for balance: space that a compaction would free must not count against it. */
const FILLING_RATIO = 0.3;

/** What work that could wait, or be done elsewhere, leaves free in any case. */
export const leastFreeBytes = (reserveBytes: number): number => reserveBytes * NONE_RATIO;

/** Judges a store's free space, given what it was judged before. `reserveBytes` 0: there is always enough. */
export function judgeSpace(before: DiskSpace, freeBytes: number, reserveBytes: number): DiskSpace {
  const bounds = { low: reserveBytes, none: reserveBytes * NONE_RATIO };
  if (freeBytes < bounds.none * (before === "none" ? BACK_RATIO : 1)) return "none";
  return freeBytes < bounds.low * (before === "enough" ? 1 : BACK_RATIO) ? "low" : "enough";
}

export interface SpaceWatchOptions {
  readonly env: { readonly disk: Disk; readonly logger: Logger };
  readonly directories: readonly string[];
  readonly reserveBytes: number;
  /** Hears of every measurement, before anything follows from it. */
  readonly onMeasured: (freeBytes: number, isFilling: boolean) => void;
  readonly onChanged: (space: DiskSpace) => void;
}

/** Measures the free space of a store's directories, and remembers what it means. */
export class SpaceWatch {
  readonly #options: SpaceWatchOptions;
  #space: DiskSpace = "enough";

  constructor(options: SpaceWatchOptions) {
    this.#options = options;
  }

  get space(): DiskSpace {
    return this.#space;
  }

  /** Measures now. */
  async check(): Promise<void> {
    const { env, directories, reserveBytes, onMeasured, onChanged } = this.#options;
    const spaces = await Promise.all(directories.map((directory) => env.disk.space(directory)));
    const freeBytes = Math.min(...spaces.map((space) => space.freeBytes));
    onMeasured(
      freeBytes,
      spaces.some((one) => one.freeBytes < one.totalBytes * FILLING_RATIO),
    );
    const space = judgeSpace(this.#space, freeBytes, reserveBytes);
    if (space === this.#space) return;
    this.#space = space;
    if (space === "enough") env.logger.log("info", "disk space has recovered", { freeBytes });
    else
      env.logger.log("error", "short of disk space: accepting only deletes and transferring leadership away", {
        freeBytes,
      });
    onChanged(space);
  }
}
