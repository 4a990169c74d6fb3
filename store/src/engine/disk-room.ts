/** Room on the store's disk for work that writes much at once: log and engine share it, and a full one ends the process with all its regions. */
import { RheaError, type Disk } from "@rhea/common";

/** Between two looks at the disk. */
const STEP_BYTES = 8 << 20;

/** Keeps account of what such work may still write. All its calls reject with DISK_FULL. */
export class DiskRoom {
  readonly #disk: Disk;
  #claimedBytes = 0;

  constructor(disk: Disk) {
    this.#disk = disk;
  }

  /** Runs `work`, which writes up to `bytes` to the volume of `path`, if they fit beside all that is under way. */
  async use<T>(path: string, bytes: number, work: () => Promise<T>): Promise<T> {
    // Who came first has the first claim: of two that do not fit together one does.
    const claimed = (this.#claimedBytes += bytes);
    try {
      await this.#require(path, claimed);
      return await work();
    } finally {
      this.#claimedBytes -= bytes;
    }
  }

  /** For work whose size nobody knows before: makes a function to call before each piece that is written, so that `spareBytes` stay free. */
  watch(path: string, spareBytes: number): (bytes: number) => Promise<void> {
    let unseenBytes = STEP_BYTES;
    return async (bytes) => {
      unseenBytes += bytes;
      if (unseenBytes < STEP_BYTES) return;
      unseenBytes = 0;
      await this.#require(path, this.#claimedBytes + spareBytes);
    };
  }

  async #require(path: string, bytes: number): Promise<void> {
    const { freeBytes } = await this.#disk.space(path);
    if (freeBytes >= bytes) return;
    const what = `${freeBytes} bytes are free, ${bytes} are needed for the log, the engine and writes in flight`;
    throw new RheaError("DISK_FULL", `${path}: ${what}`);
  }
}
