export interface TokenBucketOptions {
  /** The most tokens that the bucket holds. It starts full. */
  readonly burst: number;
  readonly msPerToken: number;
}

/** A token bucket whose balance may become negative, for costs that cannot be refused. Times are monotonic. */
export class TokenBucket {
  readonly #options: TokenBucketOptions;
  #tokens = 0;
  #updatedAtMs = -Infinity;

  constructor(options: TokenBucketOptions) {
    this.#options = options;
  }

  balance(nowMs: number): number {
    const { burst, msPerToken } = this.#options;
    return Math.min(burst, this.#tokens + (nowMs - this.#updatedAtMs) / msPerToken);
  }

  /** Takes tokens even if there are too few, and returns the new balance. */
  take(tokens: number, nowMs: number): number {
    this.#tokens = this.balance(nowMs) - tokens;
    this.#updatedAtMs = nowMs;
    return this.#tokens;
  }
}
