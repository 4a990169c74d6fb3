/** How much a region is read and written, and how large it is: what PD schedules by (docs/internals/regions.md). */
import type { Extent } from "@rhea/proto";
import type { ApplyState, SizeError } from "../format/region-record.js";

/** Counts since the last {@link RegionLoad.take}. */
export interface LoadCounts {
  readonly bytesRead: number;
  readonly keysRead: number;
  readonly bytesWritten: number;
  readonly keysWritten: number;
}

/** What a scan over all rows of a region found. */
export interface Measurement extends Extent {
  /** Bytes of the largest row. */
  readonly rowBytes: number;
}

/** Relative error in size or key count that triggers a new scan. */
const TOLERANCE = 1 / 16;
/** Up to this size a scan is cheap, and the figures are made exact. */
const EXACT_BYTES = 1 << 20;
/** A scan of a region near its limit is not urgent until it may have grown by this fraction of the limit. */
const GROWTH_RATIO = 1 / 4;
/** From this many keys on, a scan takes a noticeable part of a second. */
const LARGE_KEYS = 50_000;
/** A large region looks up the replaced row for one in this many writes. */
const SAMPLE_EVERY = 64;
/**
 * Samples are used only while no row exceeds this fraction of the region, since they would miss or exaggerate such a
 * row.
 */
const MAX_SAMPLED_ROW_RATIO = 1 / 2048;
/** Sampling errors add up, so a large region is scanned anyway after this many writes per key. */
const MAX_WRITES_PER_KEY = 8;
/** Its multiples are spread evenly modulo 1, so samples cannot lock onto a repeating pattern of writes. */
const GOLDEN_RATIO = (1 + Math.sqrt(5)) / 2;

/**
 * One region's traffic counters and approximate size. The size comes from the last scan. A write does not know what it
 * replaces, so it only widens the error bound. A large region also samples what its writes replace, so that overwrites
 * cause few scans.
 * Invariant, unless the size is a guess: the key count is off by at most `sizeError.rows`, and the bytes by at most
 * that times `sizeError.rowBytes`.
 */
export class RegionLoad {
  readonly #total = { bytesRead: 0, keysRead: 0, bytesWritten: 0, keysWritten: 0 };
  #taken: LoadCounts = { bytesRead: 0, keysRead: 0, bytesWritten: 0, keysWritten: 0 };
  #bytes: number;
  #keys: number;
  #isGuess: boolean;
  /** No row that the last scan saw, or that was written since, is larger. */
  #rowBytes: number;
  // What was written since the last scan began.
  #puts: number;
  #putBytes = 0;
  #deletes = 0;
  // What those writes replaced or deleted, estimated from samples.
  #replacedKeys = 0;
  #replacedBytes = 0;
  /** Changed rows that the samples do not cover. */
  #unsampled: number;
  /** Incremented whenever a running scan's result becomes invalid. */
  #generation = 0;

  constructor(stored: Pick<ApplyState, "approximateSize" | "approximateKeys" | "sizeDoubt" | "revision">) {
    this.#bytes = stored.approximateSize;
    this.#keys = stored.approximateKeys;
    this.#isGuess = stored.sizeDoubt === undefined && stored.revision > 0;
    this.#rowBytes = stored.sizeDoubt?.rowBytes ?? 0;
    this.#puts = this.#unsampled = stored.sizeDoubt?.rows ?? 0;
    // Samples are not stored. Counting these rows as growth would make every restart's scan urgent.
    if (this.#isSampled) this.#replacedKeys = this.#puts;
  }

  get approximateSize(): number {
    return this.#bytes;
  }

  get approximateKeys(): number {
    return this.#keys;
  }

  /** How far off the size can be; undefined: it is a guess. */
  get sizeError(): SizeError | undefined {
    return this.#isGuess ? undefined : { rows: this.#puts + this.#deletes, rowBytes: this.#rowBytes };
  }

  /** Whether it has so many keys that scans are worth avoiding. */
  get isLarge(): boolean {
    return this.#keys >= LARGE_KEYS;
  }

  /**
   * Whether the size may be off by more than the tolerance. For the error bound, checking bytes is enough, because no
   * row exceeds `rowBytes`.
   */
  get isDue(): boolean {
    if (this.#isGuess) return true;
    const rows = this.#puts + this.#deletes;
    if (!this.#isSampled)
      return rows > 0 && (this.#bytes <= EXACT_BYTES || rows * this.#rowBytes > this.#bytes * TOLERANCE);
    return (
      rows > MAX_WRITES_PER_KEY * this.#keys ||
      Math.abs(this.#addedKeys) > this.#keys * TOLERANCE ||
      Math.abs(this.#addedBytes) + this.#unsampled * this.#rowBytes > this.#bytes * TOLERANCE
    );
  }

  get #isSampled(): boolean {
    return this.isLarge && this.#rowBytes <= this.#bytes * MAX_SAMPLED_ROW_RATIO;
  }

  get #addedKeys(): number {
    return this.#puts - this.#replacedKeys;
  }

  get #addedBytes(): number {
    return this.#putBytes - this.#replacedBytes;
  }

  /**
   * Whether a split or a merge may be waiting for the scan: the size is a guess, the region may have been emptied or be
   * empty no longer, or `limit` may be passed.
   */
  isUrgent(limit: Extent): boolean {
    const mayHavePassed = (found: number, added: number, max: number): boolean =>
      found <= max && added > Math.max(max - found, max * GROWTH_RATIO);
    return (
      this.#isGuess ||
      this.#deletes > this.#keys / 2 ||
      this.#keys === 0 ||
      mayHavePassed(this.#bytes, this.#addedBytes, limit.bytes) ||
      mayHavePassed(this.#keys, this.#addedKeys, limit.keys)
    );
  }

  read(keys: number, bytes: number): void {
    this.#total.keysRead += keys;
    this.#total.bytesRead += bytes;
  }

  /**
   * Whether the row that the next put or delete replaces should be passed to {@link RegionLoad.sampleReplaced}, if
   * there is one.
   */
  get wantsSample(): boolean {
    return this.#isSampled && (this.#total.keysWritten * GOLDEN_RATIO) % 1 < 1 / SAMPLE_EVERY;
  }

  sampleReplaced(bytes: number): void {
    this.#replacedKeys += SAMPLE_EVERY;
    this.#replacedBytes += bytes * SAMPLE_EVERY;
  }

  put(bytes: number): void {
    if (!this.#isSampled) this.#unsampled++;
    this.#total.keysWritten++;
    this.#total.bytesWritten += bytes;
    this.#puts++;
    this.#putBytes += bytes;
    if (bytes > this.#rowBytes) this.#rowBytes = bytes;
  }

  delete(keyBytes: number): void {
    if (!this.#isSampled) this.#unsampled++;
    this.#total.keysWritten++;
    this.#total.bytesWritten += keyBytes;
    this.#deletes++;
  }

  /** Counts writes whose effect on the size is found out otherwise. */
  wrote(keys: number, bytes: number): void {
    this.#total.keysWritten += keys;
    this.#total.bytesWritten += bytes;
  }

  /** Records a deletion of an unknown number of rows, possibly all. */
  deleteUncounted(): void {
    this.#deletes += this.#keys + this.#puts;
    this.#unsampled += this.#keys + this.#puts;
  }

  /**
   * Call it synchronously with opening the scan's iterators. The returned function stores the result, or returns false
   * if it is outdated.
   */
  beginScan(): (found: Measurement) => boolean {
    const [generation, puts, putBytes, deletes] = [this.#generation, this.#puts, this.#putBytes, this.#deletes];
    const [replacedKeys, replacedBytes, unsampled] = [this.#replacedKeys, this.#replacedBytes, this.#unsampled];
    return (found) => {
      if (generation !== this.#generation) return false;
      this.#generation++;
      this.#puts -= puts;
      this.#putBytes -= putBytes;
      this.#deletes -= deletes;
      this.#replacedKeys -= replacedKeys;
      this.#replacedBytes -= replacedBytes;
      this.#unsampled -= unsampled;
      this.#bytes = found.bytes;
      this.#keys = found.keys;
      this.#rowBytes = Math.max(found.rowBytes, Math.min(this.#rowBytes, this.#putBytes));
      this.#isGuess = false;
      return true;
    };
  }

  /** Sets an exact size. An etcd keyspace counts its own rows and needs no scan. */
  setExactSize(size: Measurement): void {
    this.beginScan()(size);
  }

  /** Records that the range or all its rows were replaced: the size is a guess until the next scan. */
  invalidate(): void {
    this.#isGuess = true;
    this.#generation++;
  }

  /** Takes the size of one of `count` parts of a split. That is a guess, unless the whole is known to be empty. */
  divide(count: number): void {
    if (this.#keys > 0 || this.sizeError?.rows !== 0) this.estimate(this.#bytes / count, this.#keys / count);
  }

  /** Takes a guess: the figures of a snapshot or a merge, or a share of those of a region that split. */
  estimate(size: number, keys: number): void {
    this.#bytes = size;
    this.#keys = keys;
    this.invalidate();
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
