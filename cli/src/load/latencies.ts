/** Latencies of many operations in little memory: counts per bucket, buckets half a percent wide. */

const BUCKETS_PER_DOUBLING = 128;
const SMALLEST_MS = 0.001;

/** A histogram of times in ms. */
export class Latencies {
  count = 0;
  readonly #buckets = new Float64Array(40 * BUCKETS_PER_DOUBLING);

  /** Counts an operation that took `ms`. */
  add(ms: number): void {
    const doublings = Math.log2(Math.max(ms, SMALLEST_MS) / SMALLEST_MS);
    const bucket = Math.min(this.#buckets.length - 1, Math.floor(doublings * BUCKETS_PER_DOUBLING));
    this.#buckets[bucket] = (this.#buckets[bucket] ?? 0) + 1;
    this.count++;
  }

  /** Merges histograms. */
  static sum(parts: readonly Latencies[]): Latencies {
    const sum = new Latencies();
    for (const part of parts) {
      sum.count += part.count;
      for (const [bucket, count] of part.#buckets.entries()) sum.#buckets[bucket] = (sum.#buckets[bucket] ?? 0) + count;
    }
    return sum;
  }

  /** The time that a share `q` of 0..1 of the operations did not exceed, to within a bucket; 0 without operations. */
  quantile(q: number): number {
    let left = this.count * q;
    for (let bucket = 0; bucket < this.#buckets.length; bucket++) {
      left -= this.#buckets[bucket] ?? 0;
      if (left <= 0 && this.count > 0) return SMALLEST_MS * 2 ** ((bucket + 1) / BUCKETS_PER_DOUBLING);
    }
    return 0;
  }

  /** Counts in bars, each twice as wide as the one before, from the first that has any to the last. */
  histogram(): { readonly belowMs: number; readonly count: number }[] {
    const bars = Array.from({ length: this.#buckets.length / BUCKETS_PER_DOUBLING }, (_, bar) => {
      const buckets = this.#buckets.subarray(bar * BUCKETS_PER_DOUBLING, (bar + 1) * BUCKETS_PER_DOUBLING);
      return { belowMs: SMALLEST_MS * 2 ** (bar + 1), count: buckets.reduce((sum, count) => sum + count, 0) };
    });
    const isUsed = ({ count }: { count: number }): boolean => count > 0;
    return bars.slice(Math.max(0, bars.findIndex(isUsed)), bars.findLastIndex(isUsed) + 1);
  }
}
