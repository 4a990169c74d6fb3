/**
 * Enables changed-key tracking for incremental backups while a backup agent is active, and bounds its memory.
 *
 * Eviction is always safe: a backup that needs an evicted chunk copies the whole region instead. Chunks must go oldest
 * first, because `ChangedKeys` assumes that a region's evicted chunks are a prefix of its list.
 */

/** A store tracks from its start, so that a rolling restart forces no full copy. */
const AFTER_START = { seconds: 60, maxBytes: 8 << 20 } as const;
const AFTER_PROBE = { seconds: 600, maxBytes: 64 << 20 } as const;

interface Evictable {
  readonly memoryBytes: number;
  evict(): void;
}

export class TrackingBudget {
  /** Oldest first. */
  readonly #chunks: Evictable[] = [];
  #bytes = 0;
  #maxBytes: number;
  #secondsLeft: number = AFTER_START.seconds;

  constructor(maxBytes: number = AFTER_START.maxBytes) {
    this.#maxBytes = maxBytes;
  }

  get isTracking(): boolean {
    return this.#secondsLeft > 0;
  }

  /** Call it when an agent has been seen. */
  renew(): void {
    this.#secondsLeft = AFTER_PROBE.seconds;
    this.#maxBytes = AFTER_PROBE.maxBytes;
  }

  /** Counts a finished chunk, and evicts the oldest chunks of any region to make space for it. */
  add(chunk: Evictable): void {
    this.#chunks.push(chunk);
    this.#bytes += chunk.memoryBytes;
    this.#shrinkTo(this.#maxBytes);
  }

  /** Call it once a second. */
  tick(): void {
    if (--this.#secondsLeft <= 0) this.#shrinkTo(0);
  }

  #shrinkTo(maxBytes: number): void {
    while (this.#bytes > maxBytes) {
      const oldest = this.#chunks.shift();
      if (oldest === undefined) return;
      this.#bytes -= oldest.memoryBytes;
      oldest.evict();
    }
  }
}
