/** A histogram of times that costs no allocation to add to. */

/** Upper bounds of the buckets, inclusive. Alerts and panels name some of them: add bounds, never change one. */
export const DURATION_BOUNDS_MS = [0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 10_000] as const;

export class Durations {
  /** By bucket, not cumulative; the last has what is above all bounds. */
  readonly counts = new Float64Array(DURATION_BOUNDS_MS.length + 1);
  sumMs = 0;

  /** Counts `count` things that took `ms` each. */
  add(ms: number, count = 1): void {
    let bucket = 0;
    while (ms > (DURATION_BOUNDS_MS[bucket] ?? Infinity)) bucket++;
    this.counts[bucket] = (this.counts[bucket] ?? 0) + count;
    this.sumMs += ms * count;
  }
}
