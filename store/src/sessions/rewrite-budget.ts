/**
 * Rate-limits the write amplification of client sessions, per user. A session is one record, so each command rewrites all of its client's unacknowledged
 * results. Rewrites beyond the session's own credit are charged here. Process-local: it only affects what a leader accepts.
 */
import type { Clock } from "@rhea/common";

const BYTES_PER_MS = 2 << 10;
const AHEAD_BYTES = 16 << 20;

export class RewriteBudget {
  readonly #clock: Clock;
  readonly #users = new Map<number, { readonly spent: number; readonly atMs: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** For an applied command, wherever it was proposed. */
  spend(user: number, bytes: number): void {
    this.#users.set(user, { spent: this.#spentBy(user) + bytes, atMs: this.#clock.monotonicMs() });
  }

  isUsedUp(user: number): boolean {
    return this.#spentBy(user) > AHEAD_BYTES;
  }

  #spentBy(user: number): number {
    const account = this.#users.get(user);
    if (account === undefined) return 0;
    return Math.max(0, account.spent - (this.#clock.monotonicMs() - account.atMs) * BYTES_PER_MS);
  }
}
