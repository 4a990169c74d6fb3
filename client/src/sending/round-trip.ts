/** How long a store takes to answer a hello, which waits for neither disks nor other stores. Keeps the figures; the connection sends. */

/** A measurement is repeated this often while reads ask for it. */
const EVERY_MS = 2_000;

export class RoundTrip {
  /** The shorter of the last two, so that one pause, or the making of the connection, does not count. Infinity: none yet. */
  ms = Infinity;
  #lastMs = Infinity;
  #dueMs = -Infinity;
  /** When the hello left that has no answer yet. */
  #beganMs: number | undefined;

  /** Begins a measurement if one is due; then the caller sends a hello. */
  begin(now: number): boolean {
    if (now < this.#dueMs) return false;
    if (this.#beganMs !== undefined) this.#note(Infinity);
    this.#beganMs = now;
    this.#dueMs = now + EVERY_MS;
    return true;
  }

  /** A hello was answered. */
  end(now: number): void {
    if (this.#beganMs === undefined) return;
    // One figure alone may be mostly the making of the connection: the second follows at once.
    if (this.ms === Infinity) this.#dueMs = now;
    this.#note(now - this.#beganMs);
    this.#beganMs = undefined;
  }

  #note(ms: number): void {
    this.ms = Math.min(ms, this.#lastMs);
    this.#lastMs = ms;
  }
}
