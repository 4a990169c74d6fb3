/**
 * Estimates a store's round-trip time from pings (hello messages), which involve neither disks nor other stores. The
 * connection sends them.
 */

/** A measurement is repeated this often while reads ask for it. */
const EVERY_MS = 2_000;

export class RoundTrip {
  /**
   * The smaller of the last two samples, which filters out a pause or the connection setup. Infinity before the first.
   */
  ms = Infinity;
  #lastMs = Infinity;
  #dueMs = -Infinity;
  /** When the pending ping was sent. */
  #beganMs: number | undefined;

  /** Begins a measurement if one is due; then the caller sends a hello. */
  begin(now: number): boolean {
    if (now < this.#dueMs) return false;
    if (this.#beganMs !== undefined) this.#addSample(Infinity);
    this.#beganMs = now;
    this.#dueMs = now + EVERY_MS;
    return true;
  }

  /** A hello was answered. */
  end(now: number): void {
    if (this.#beganMs === undefined) return;
    // The first sample includes the connection setup, so take another at once.
    if (this.ms === Infinity) this.#dueMs = now;
    this.#addSample(now - this.#beganMs);
    this.#beganMs = undefined;
  }

  #addSample(ms: number): void {
    this.ms = Math.min(ms, this.#lastMs);
    this.#lastMs = ms;
  }
}
