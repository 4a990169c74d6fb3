/** How much a region is read and written, and about how large it is: what PD schedules by. */

/** Counts since the last {@link RegionLoad.take}. */
export interface LoadCounts {
  readonly bytesRead: number;
  readonly keysRead: number;
  readonly bytesWritten: number;
  readonly keysWritten: number;
}

/** How much a region holds, or may hold. */
export interface Extent {
  readonly bytes: number;
  readonly keys: number;
}

const NOTHING: Extent = { bytes: 0, keys: 0 };
const MEASURES = ["bytes", "keys"] as const;
/** A region just below its limit is walked again when this share of the limit was written, not for every overwrite. */
const RECHECK_RATIO = 1 / 16;
/** Below this many changed bytes a region is not measured again. */
const MEASURE_MIN_BYTES = 1 << 20;
const UNKNOWN = Infinity;

/** One region's counters and size estimate. */
export class RegionLoad {
  readonly #total = { bytesRead: 0, keysRead: 0, bytesWritten: 0, keysWritten: 0 };
  #taken: LoadCounts = { bytesRead: 0, keysRead: 0, bytesWritten: 0, keysWritten: 0 };
  /** As of the last measurement, plus what was written since (an overwrite counts as new until the next one). */
  #size: number;
  #keys: number;
  #measuredSize: number;
  #changedBytes = 0;
  /** What the last walk in this process found; nothing where the range has changed since. */
  #found = NOTHING;

  constructor(size: number, keys: number) {
    this.#size = size;
    this.#keys = keys;
    this.#measuredSize = size;
  }

  get approximateSize(): number {
    return Math.max(0, this.#size);
  }

  get approximateKeys(): number {
    return Math.max(0, this.#keys);
  }

  /** Whether a walk is needed: much has changed since the last one, or the estimate has passed `limit`. `isOnlyIfUrgent`: writes alone are no reason. */
  isDue(limit: Extent | undefined, isOnlyIfUrgent = false): boolean {
    if (this.#changedBytes === UNKNOWN) return true;
    if (!isOnlyIfUrgent && this.#changedBytes > Math.max(MEASURE_MIN_BYTES, this.#measuredSize / 2)) return true;
    if (limit === undefined) return false;
    const estimate = { bytes: this.#size, keys: this.#keys };
    const found = this.#found;
    return MEASURES.some(
      (by) => found[by] <= limit[by] && estimate[by] > Math.max(limit[by], found[by] + limit[by] * RECHECK_RATIO),
    );
  }

  /** The estimate for PD, which splits what is above `limit`: it is above only where a walk has found it so. A limit that is not known yet may be any. */
  reported(limit = this.#found): { approximateSize: number; approximateKeys: number } {
    const bounded = (estimate: number, by: keyof Extent) =>
      this.#found[by] > limit[by] ? estimate : Math.min(estimate, limit[by]);
    return {
      approximateSize: bounded(this.approximateSize, "bytes"),
      approximateKeys: bounded(this.approximateKeys, "keys"),
    };
  }

  read(keys: number, bytes: number): void {
    this.#total.keysRead += keys;
    this.#total.bytesRead += bytes;
  }

  put(bytes: number): void {
    this.#total.keysWritten++;
    this.#total.bytesWritten += bytes;
    this.#size += bytes;
    this.#keys++;
    this.#changedBytes += bytes;
  }

  delete(keyBytes: number): void {
    this.#total.keysWritten++;
    this.#total.bytesWritten += keyBytes;
    this.#keys--;
    this.#changedBytes += keyBytes;
  }

  /** Counts writes whose effect on the size is found out otherwise. */
  wrote(keys: number, bytes: number): void {
    this.#total.keysWritten += keys;
    this.#total.bytesWritten += bytes;
  }

  /** Takes the bytes of deleted rows, where they are known. */
  freed(bytes: number): void {
    this.#size -= bytes;
    this.#changedBytes += bytes;
  }

  /** Takes the result of a walk over the region that began at the counts `before`: it has not seen what was written since. */
  measured(found: Extent, before: LoadCounts): void {
    const { bytesWritten, keysWritten } = this.#total;
    this.estimate(found.bytes + bytesWritten - before.bytesWritten, found.keys + keysWritten - before.keysWritten);
    this.#found = found;
    this.#changedBytes = 0;
  }

  /** Forgets what is known of the size: the next look measures. */
  invalidate(): void {
    this.#changedBytes = UNKNOWN;
    this.#found = NOTHING;
  }

  /** Takes figures that were not measured here: those of a snapshot, or of half a region that split. */
  estimate(size: number, keys: number): void {
    this.#size = size;
    this.#keys = keys;
    this.#measuredSize = size;
    this.#found = NOTHING;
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

  /** Takes the counts since the last call. */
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
