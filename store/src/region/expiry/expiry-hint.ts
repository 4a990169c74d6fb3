/**
 * A lower bound on the earliest TTL expiry in a region. It schedules the background sweep.
 *
 * It must never be too high: a merge shifts only the TTLs that it finds from the hint on, and snapshot reads use it to
 * tell how long a pinned state is free of expiry. A hint that an earlier release stored may be too high, until the
 * first build of the expiry index lowers it.
 */
import type { Sweep } from "@rhea/proto";

/** Writes lower it; only the end of a scan, which is a sweep pass over the index or the rows, raises it. */
export class ExpiryHint {
  /** The index of the entry that began the last scan whose result was taken. */
  completedScanIndex: number | undefined;
  /** Invariant: no row of the region expires before it. */
  #earliest: number;
  /**
   * The latest sweep scan whose start this replica applied: its log index, and the earliest expiry written since, which
   * the scan may have missed.
   */
  #scan: { readonly index: number; earliest: number } | undefined;

  constructor(earliest = Infinity) {
    this.#earliest = earliest;
  }

  /** Region time; undefined: no row expires. */
  get earliest(): number | undefined {
    return this.#earliest === Infinity ? undefined : this.#earliest;
  }

  /** The index of the entry that began the present scan. */
  get scanIndex(): number | undefined {
    return this.#scan?.index;
  }

  /** Takes the expiry of a written row; Infinity: it has none. */
  note(expiresAt: number): void {
    if (expiresAt < this.#earliest) this.#earliest = expiresAt;
    if (this.#scan !== undefined && expiresAt < this.#scan.earliest) this.#scan.earliest = expiresAt;
  }

  /** Ignores the result of the present scan, because apply has kept a row that the leader counts as deleted. */
  abandonScan(): void {
    this.#scan = undefined;
  }

  /**
   * Applies a step of a sweep scan. A replica that missed the scan's start keeps its lower hint, which costs an extra
   * scan if it becomes leader.
   */
  follow({ begins, ends, earliest }: Pick<Sweep, "begins" | "ends" | "earliest">, index: number): void {
    if (begins) this.#scan = { index, earliest: Infinity };
    if (ends !== this.#scan?.index) return;
    this.#earliest = Math.min(earliest === 0 ? Infinity : earliest, this.#scan.earliest);
    this.completedScanIndex = ends;
    this.#scan = undefined;
  }
}
