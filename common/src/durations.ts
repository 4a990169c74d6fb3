/** A histogram of times that costs no allocation to add to. */
import type { Clock } from "./env.js";

/** Upper bounds of the buckets, inclusive. Alerts and panels name some of them: add bounds, never change one. */
export const DURATION_BOUNDS_MS = [0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 10_000] as const;

export class Durations {
  /** By bucket, not cumulative; the last has what is above all bounds. */
  readonly counts = new Float64Array(DURATION_BOUNDS_MS.length + 1);
  sumMs = 0;

  /** Returns a function that records the time since this call. */
  startTimer(clock: Clock): () => void {
    const beganMs = clock.monotonicMs();
    return () => this.add(clock.monotonicMs() - beganMs);
  }

  /** Counts `count` things that took `ms` each. */
  add(ms: number, count = 1): void {
    let bucket = 0;
    while (ms > (DURATION_BOUNDS_MS[bucket] ?? Infinity)) bucket++;
    this.counts[bucket] = (this.counts[bucket] ?? 0) + count;
    this.sumMs += ms * count;
  }
}

/**
 * A histogram in seconds, as prom-client's `AggregatorRegistry` takes it. Its `Histogram` class would hash the labels
 * on every request.
 */
export function histogramFamily(
  name: string,
  help: string,
  series: readonly (readonly [labels: Readonly<Record<string, string>>, times: Durations])[],
): object {
  const values = series.flatMap(([labels, { counts, sumMs }]) => {
    let count = 0;
    const buckets = [...DURATION_BOUNDS_MS.map((ms) => ms / 1_000), "+Inf"].map((le, bucket) => {
      // `le` must be the last label: the dashboard parses these series with a pattern that depends on it.
      return { metricName: `${name}_bucket`, labels: { ...labels, le }, value: (count += counts[bucket] ?? 0) };
    });
    return [
      ...buckets,
      { metricName: `${name}_sum`, labels, value: sumMs / 1_000 },
      { metricName: `${name}_count`, labels, value: count },
    ];
  });
  return { name, help, type: "histogram", aggregator: "sum", values };
}
