/** Filters for statistics that are sampled at irregular intervals. */

const RATE_TIME_CONSTANT_MS = 60_000;
const MEDIAN_WINDOW_MS = 30_000;

/** The exponential moving average of a counter's growth per second. */
export class MovingRate {
  #total: number | undefined;
  #rate = 0;

  /** The first sample only sets the baseline. */
  sample(total: number, elapsedMs: number): number {
    const growth = Math.max(0, total - (this.#total ?? total));
    const ms = Math.max(1, elapsedMs);
    this.#total = total;
    this.#rate += ((1000 * growth) / ms - this.#rate) * (1 - Math.exp(-ms / RATE_TIME_CONSTANT_MS));
    return Math.round(this.#rate);
  }
}

/** The value that a gauge has reached for half of the last 30 s. Unlike an average, it ignores a single long pause. */
export class MovingMedian {
  #samples: { readonly value: number; readonly elapsedMs: number; readonly atMs: number }[] = [];
  #nowMs = 0;

  sample(value: number, elapsedMs: number): number {
    const atMs = (this.#nowMs += elapsedMs);
    this.#samples = [...this.#samples, { value, elapsedMs, atMs }]
      .filter((sample) => atMs - sample.atMs < MEDIAN_WINDOW_MS)
      .sort((a, b) => b.value - a.value);
    let coveredMs = 0;
    const median = this.#samples.find((sample) => (coveredMs += sample.elapsedMs) >= MEDIAN_WINDOW_MS / 2);
    return Math.round(median?.value ?? 0);
  }
}
