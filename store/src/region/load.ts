/** How much a region is read and written: what PD balances load by. */

/** Counts since the last {@link RegionLoad.take}. */
export interface LoadCounts {
  readonly bytesRead: number;
  readonly keysRead: number;
  readonly bytesWritten: number;
  readonly keysWritten: number;
}

export class RegionLoad {
  readonly #total = { bytesRead: 0, keysRead: 0, bytesWritten: 0, keysWritten: 0 };
  #taken: LoadCounts = { bytesRead: 0, keysRead: 0, bytesWritten: 0, keysWritten: 0 };

  read(keys: number, bytes: number): void {
    this.#total.keysRead += keys;
    this.#total.bytesRead += bytes;
  }

  wrote(keys: number, bytes: number): void {
    this.#total.keysWritten += keys;
    this.#total.bytesWritten += bytes;
  }

  /** Counts since the region was opened here. */
  get total(): LoadCounts {
    return this.#total;
  }

  /** Whether anything was read or written since the last {@link RegionLoad.take}. */
  get hasTraffic(): boolean {
    const { keysRead, keysWritten } = this.#total;
    return keysRead > this.#taken.keysRead || keysWritten > this.#taken.keysWritten;
  }

  /**
   * Takes the counts since the last call. Only the region heartbeat may call it, or PD would miss load. Other readers
   * use `total`.
   */
  take(): LoadCounts {
    const total = this.#total;
    const counts = {
      bytesRead: total.bytesRead - this.#taken.bytesRead,
      keysRead: total.keysRead - this.#taken.keysRead,
      bytesWritten: total.bytesWritten - this.#taken.bytesWritten,
      keysWritten: total.keysWritten - this.#taken.keysWritten,
    };
    this.#taken = { ...total };
    return counts;
  }
}
