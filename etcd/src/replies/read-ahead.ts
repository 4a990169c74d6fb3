/**
 * Loads the rows of a long response in batches, several at once and while the first is sent. It holds them itself,
 * because the store's cache would copy each row twice more, and evict the hot rows of all tenants.
 */
import type { LoadedRows } from "../host.js";
import type { Version } from "../state/key-index.js";
import { prefetchBatches, weightOfRows, type VersionPrefetcher } from "../state/version-prefetcher.js";

/** No further batch is begun while this much is held. */
const READ_AHEAD_WEIGHT = 1 << 20;

export interface Batch {
  readonly versions: readonly Version[];
  /** Its reserved memory. 0 if memory was short, so that the rows go through the store's cache. */
  readonly weight: number;
  rows?: LoadedRows | undefined;
  /** Undefined once the rows are loaded. */
  loading?: Promise<void> | undefined;
}

interface Dependencies {
  readonly prefetcher: VersionPrefetcher;
  /** Returns false if the memory cannot be spared. */
  reserve(weight: number): boolean;
  release(weight: number): void;
}

export class ReadAhead {
  readonly #deps: Dependencies;
  readonly #source: Iterator<Version[], void>;
  /** The next batch of `#source`; undefined at its end. */
  #upcoming: Version[] | undefined;
  /** The first is being sent. */
  readonly #begun: Batch[] = [];
  #weight = 0;
  /** How many rows of the first batch were taken. */
  #taken = 0;

  constructor(versions: Iterable<Version>, deps: Dependencies) {
    this.#deps = deps;
    this.#source = prefetchBatches(versions);
    this.#upcoming = this.#source.next().value ?? undefined;
  }

  /** Whether the batch that is being sent has reserved memory. */
  get isHolding(): boolean {
    return (this.#begun[0]?.weight ?? 0) > 0;
  }

  /** The row of the next version to send, if it is held. Throws CORRUPTION. */
  take(version: Version): Uint8Array | undefined {
    const batch = this.#begun[0];
    return batch?.versions[this.#taken] === version ? batch.rows?.(this.#taken++) : undefined;
  }

  /** Releases the current batch, and returns the next; undefined after the last. */
  advance(): Batch | undefined {
    const sentWeight = this.#begun.shift()?.weight ?? 0;
    this.#taken = 0;
    this.#weight -= sentWeight;
    this.#deps.release(sentWeight);
    while (this.#upcoming !== undefined && this.#weight < READ_AHEAD_WEIGHT) {
      const weight = weightOfRows(this.#upcoming);
      const isHeld = this.#deps.reserve(weight);
      if (isHeld || this.#begun.length === 0) this.#begin(this.#upcoming, isHeld ? weight : 0);
      if (!isHeld) break;
    }
    return this.#begun[0];
  }

  #begin(versions: readonly Version[], weight: number): void {
    const batch: Batch = { versions, weight };
    const { prefetcher } = this.#deps;
    const loading =
      weight > 0 ? prefetcher.hold(versions)?.then((rows) => void (batch.rows = rows)) : prefetcher.load(versions);
    batch.loading = loading?.then(() => void (batch.loading = undefined));
    this.#begun.push(batch);
    this.#weight += weight;
    this.#upcoming = this.#source.next().value ?? undefined;
  }
}
