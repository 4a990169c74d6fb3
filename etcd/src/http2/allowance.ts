interface Claim {
  readonly bytes: number;
  readonly onGranted: () => void;
  giveBackAbove: (() => void) | undefined;
}

/** So many bytes, lent in the order in which they are asked for. A claim is granted whole or not at all, so claims never wait for each other in a circle. */
export class Allowance {
  readonly #totalBytes: number;
  #freeBytes: number;
  readonly #above: Allowance | undefined;
  readonly #waiting = new Set<Claim>();

  /** What this one lends must be granted by `above` too. */
  constructor(bytes: number, above?: Allowance) {
    this.#totalBytes = this.#freeBytes = bytes;
    this.#above = above;
  }

  /** `onGranted` may be called at once, and must not use the allowance. Call the result once, to give the bytes back or to stop waiting. */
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
