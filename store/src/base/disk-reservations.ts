/**
 * Reserves disk space for bulk writes such as snapshots. The raft log shares the disk, and running out of space stops
 * the whole process.
 */
import { RheaError, type Disk } from "@rhea/common";

/** Bytes written between two checks of free space. */
const STEP_BYTES = 8 << 20;

/** All calls reject with DISK_FULL if there is too little space. */
export class DiskReservations {
  readonly #disk: Disk;
  #claimedBytes = 0;

  constructor(disk: Disk) {
    this.#disk = disk;
  }

  /** Runs `work`, which writes up to `bytes` to the volume of `path`, if they fit beside all that is in progress. */
  async use<T>(path: string, bytes: number, work: () => Promise<T>): Promise<T> {
    // Reserve before checking, so that the first of two competing writers succeeds.
    const claimed = (this.#claimedBytes += bytes);
    try {
      await this.#require(path, claimed);
      return await work();
    } finally {
      this.#claimedBytes -= bytes;
    }
  }

  /** For writes of unknown size. Call the returned function before each chunk, to keep `spareBytes` free. */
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
