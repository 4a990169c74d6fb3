export interface TokenBucketOptions {
  /** The most tokens that the bucket holds. It starts full. */
  readonly burst: number;
  /** 0: the bucket is always full. */
  readonly msPerToken: number;
}

/** A token bucket whose balance may become negative, for costs that cannot be refused. Times are monotonic. */
export class TokenBucket {
  /** A change applies to all the time since the last `take`. */
  options: TokenBucketOptions;
  #tokens = 0;
  #updatedAtMs = -Infinity;

  constructor(options: TokenBucketOptions) {
    this.options = options;
  }

  balance(nowMs: number): number {
    const { burst, msPerToken } = this.options;
    return msPerToken === 0 ? burst : Math.min(burst, this.#tokens + (nowMs - this.#updatedAtMs) / msPerToken);
  }

  /** Takes tokens even if there are too few, and returns the new balance. */
  take(tokens: number, nowMs: number): number {
    this.#tokens = this.balance(nowMs) - tokens;
    this.#updatedAtMs = nowMs;
    return this.#tokens;
  }
}
