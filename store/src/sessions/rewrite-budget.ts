/**
 * A session is one record, so a tiny command has all of its client's unacknowledged results stored again, on every replica. Each user may cause so much of
 * that as its commands earn, and a little more as time passes. Local to a process: it only decides what a leader takes in.
 */
import type { Clock } from "@rhea/common";
import type { CommandIdentity, SessionTable } from "./session-table.js";

/** What a command earns, and each byte of its result: clients that acknowledge as they go never come near it. */
const EARNED = { command: 2 << 10, resultByte: 8 } as const;
const BYTES_PER_MS = 2 << 10;
/** How far a user may be ahead. */
const AHEAD_BYTES = 16 << 20;

export class RewriteBudget {
  readonly #clock: Clock;
  /** Bytes that users have spent beyond what they earned. */
  readonly #users = new Map<number, { readonly spent: number; readonly atMs: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Counts an applied command, wherever it was proposed. */
  count(user: number, resultBytes: number, rewrittenBytes: number): void {
    const gain = EARNED.command + EARNED.resultByte * resultBytes - rewrittenBytes;
    const spent = this.#spentBy(user) - gain;
    if (spent > 0) this.#users.set(user, { spent, atMs: this.#clock.monotonicMs() });
    else this.#users.delete(user);
  }

  /** Whether the command has to wait: its user has spent everything, and it would spend more. */
  refuses(user: number, sessions: Pick<SessionTable, "recordBytes">, command: CommandIdentity): boolean {
    return this.#spentBy(user) > AHEAD_BYTES && sessions.recordBytes(command) > EARNED.command;
  }

  #spentBy(user: number): number {
    const account = this.#users.get(user);
    if (account === undefined) return 0;
    return Math.max(0, account.spent - (this.#clock.monotonicMs() - account.atMs) * BYTES_PER_MS);
  }
}
