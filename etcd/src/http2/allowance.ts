interface Claim {
  readonly bytes: number;
  readonly onGranted: () => void;
  giveBackAbove: (() => void) | undefined;
}

/** A FIFO semaphore of bytes, which bounds the large requests being received. Each acquisition is all or nothing, so waiters cannot deadlock. */
export class Allowance {
  readonly #totalBytes: number;
  #freeBytes: number;
  readonly #above: Allowance | undefined;
  readonly #waiting = new Set<Claim>();

  /** Each acquisition must also be granted by `parent`. */
  constructor(bytes: number, above?: Allowance) {
    this.#totalBytes = this.#freeBytes = bytes;
    this.#above = above;
  }

  /** `onGranted` may run synchronously, and must not use the semaphore. Call the result once, to release the bytes or stop waiting. */
  claim(bytes: number, onGranted: () => void): () => void {
    const claim: Claim = { bytes, onGranted, giveBackAbove: undefined };
    this.#waiting.add(claim);
    this.#grant();
    return () => {
      if (!this.#waiting.delete(claim)) this.#freeBytes += bytes;
      claim.giveBackAbove?.();
      this.#grant();
    };
  }

  #grant(): void {
    for (const claim of this.#waiting) {
      // A claim above the total is granted when nothing else is.
      if (Math.min(claim.bytes, this.#totalBytes) > this.#freeBytes) return;
      this.#waiting.delete(claim);
      this.#freeBytes -= claim.bytes;
      if (this.#above === undefined) claim.onGranted();
      else claim.giveBackAbove = this.#above.claim(claim.bytes, claim.onGranted);
    }
  }
}
