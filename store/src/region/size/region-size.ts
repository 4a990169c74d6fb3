/** A region's approximate size, by which PD splits, merges and balances (docs/internals/regions.md). */
import type { KeyRange } from "@rhea/common";
import type { Extent } from "@rhea/proto";
import type { ApplyState, SizeState } from "../../format/region-record.js";
import { MIN_SAMPLES, expectedSamples, sampledRanges, totalOf, type KeySample } from "../../overlay/key-sample.js";
import type { PrefixUsage } from "./prefix-usage.js";

const isSmall = (extent: Extent): boolean => expectedSamples(extent) < MIN_SAMPLES;

/** `urgent`: a split or merge may wait for the scan. `sampling`: it adds a large region to the sample. */
export type ScanKind = "urgent" | "routine" | "sampling";

type Stored = Pick<ApplyState, "approximateSize" | "approximateKeys" | "sizeState" | "revision">;

/**
 * The size is the estimate of the store's sample, which follows every write. A region that is too small for that, or
 * that an earlier release wrote, has the result of its last scan instead.
 */
export class RegionSize implements Extent {
  /** Set on the leader while users have prefixes to measure. */
  usage: PrefixUsage | undefined;
  readonly #sample: KeySample;
  readonly #range: () => KeyRange;
  /** Whether the sample covers all rows of the region. */
  #isSampled: boolean;
  /** Invariant: the total of the sample in the region's range. */
  #estimate: Extent;
  /** The estimate at the last scan, in samples. */
  #scannedSamples: number;
  #size: Extent;
  #state: SizeState;
  #writes = 0;
  /** Incremented whenever a running scan's result becomes invalid. */
  #generation = 0;

  constructor(sample: KeySample, range: () => KeyRange, stored: Stored) {
    this.#sample = sample;
    this.#range = range;
    this.#isSampled = stored.sizeState !== undefined || stored.revision === 0;
    this.#size = { bytes: stored.approximateSize, keys: stored.approximateKeys };
    this.#state = stored.sizeState ?? (this.#isSampled ? "exact" : "guess");
    this.#estimate = this.#totalOfSample();
    this.#scannedSamples = expectedSamples(this.#estimate);
    // The range of a peer without rows may hold retained data.
    if (stored.revision > 0 && this.isEstimated) this.#size = this.#estimate;
  }

  get bytes(): number {
    return Math.max(0, Math.round(this.#size.bytes));
  }

  get keys(): number {
    return Math.max(0, Math.round(this.#size.keys));
  }

  get isSampled(): boolean {
    return this.#isSampled;
  }

  /** Whether the size comes from the sample, and needs no scan. */
  get isEstimated(): boolean {
    return this.#isSampled && !isSmall(this.#estimate);
  }

  /** Whether the size may be far off until the next scan. */
  get isGuess(): boolean {
    return this.#state === "guess" && !this.isEstimated;
  }

  /** See {@link ApplyState.sizeState}. */
  get storedState(): SizeState | undefined {
    return this.#isSampled ? this.#state : undefined;
  }

  get dueScan(): ScanKind | undefined {
    if (this.#state === "exact" || this.isEstimated) return undefined;
    if (!this.#isSampled && !isSmall(this.#size)) return "sampling";
    const hasMoved = Math.abs(expectedSamples(this.#estimate) - this.#scannedSamples) > this.#scannedSamples / 8;
    return this.#state === "guess" || this.bytes === 0 || hasMoved ? "urgent" : "routine";
  }

  /** Call it with every write or deletion of a row. */
  onWrite(key: string, envelope: Buffer | undefined): void {
    this.#writes++;
    if (this.#state === "exact") this.#state = "changed";
    const change = this.#sample.update(key, envelope);
    if (change !== undefined) this.#setEstimate(totalOf([this.#estimate, change]));
    this.usage?.onWrite(key, key.length + (envelope?.length ?? 0), change);
  }

  /** Call it when all rows of an engine range are deleted. */
  onRangeDeleted(range: KeyRange): void {
    this.#sample.clear([range]);
    this.usage?.onRangeDeleted(range);
    this.reset(this.#size, this.#isSampled);
  }

  /** Call it once the region's range or rows have been replaced. `guess` stands only if the sample is of no use. */
  reset(guess: Extent, isSampled: boolean): void {
    this.#generation++;
    this.#isSampled = isSampled;
    this.#state = "guess";
    this.#size = guess;
    this.#setEstimate(this.#totalOfSample());
  }

  /** Takes the size of one of `count` parts of a split. `whole` may be this object. */
  inherit(whole: RegionSize, count: number): void {
    if (whole.bytes === 0 && whole.#state === "exact") this.setExact(whole.#size);
    else this.reset({ bytes: whole.bytes / count, keys: whole.keys / count }, whole.#isSampled);
  }

  /** For an etcd keyspace, which counts its own rows. */
  setExact({ bytes, keys }: Extent): void {
    this.#generation++;
    this.#isSampled = true;
    this.#size = { bytes, keys };
    this.#state = "exact";
  }

  /**
   * Call it before a scan, which must also complete the sample. The returned function stores the result, or returns
   * false if it is outdated.
   */
  beginScan(): (found: Extent) => boolean {
    const [generation, writes] = [this.#generation, this.#writes];
    const samples = expectedSamples(this.#estimate);
    return (found) => {
      if (generation !== this.#generation) return false;
      this.setExact(found);
      if (writes !== this.#writes) this.#state = "changed";
      this.#scannedSamples = samples;
      this.#setEstimate(this.#totalOfSample());
      return true;
    };
  }

  #setEstimate(estimate: Extent): void {
    const staysSmall = isSmall(this.#estimate) && isSmall(estimate);
    this.#estimate = estimate;
    if (staysSmall || !this.#isSampled) return;
    this.#size = estimate;
    this.#state = "guess";
  }

  #totalOfSample(): Extent {
    return totalOf(this.#sample.keysIn(sampledRanges(this.#range())));
  }
}
