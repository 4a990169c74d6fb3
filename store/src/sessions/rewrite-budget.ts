/**
 * Rate-limits the write amplification of client sessions, per user. A session is one record, so each command rewrites
 * all of its client's unacknowledged results. Rewrites beyond the session's own credit are charged here. Process-local:
 * it only affects what a leader accepts.
 */
import { TokenBucket, type Clock } from "@rhea/common";

/** A token is one byte. */
const LIMIT = { burst: 16 << 20, msPerToken: 1 / 2_048 } as const;

export class RewriteBudget {
  readonly #clock: Clock;
  readonly #users = new Map<number, TokenBucket>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** For an applied command, wherever it was proposed. */
  spend(user: number, bytes: number): void {
    this.#users.getOrInsertComputed(user, () => new TokenBucket(LIMIT)).take(bytes, this.#clock.monotonicMs());
  }

  isUsedUp(user: number): boolean {
    return (this.#users.get(user)?.balance(this.#clock.monotonicMs()) ?? 0) < 0;
  }
}
