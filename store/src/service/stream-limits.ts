/**
 * The limits of one client stream, and what its work costs its user. Those that a user's streams share are in
 * `users.ts`, and docs/internals/admission.md lists all.
 *
 * A limit either makes the stream wait, or rejects an operation before it has had any effect.
 */
import { RheaError, type Environment, type Scheduler } from "@rhea/common";
import type { MemoryBudget } from "@rhea/common/admission";
import { StreamWindow } from "./stream-window.js";
import type { User } from "./users.js";

/** A longer message waits for its user's semaphore. */
export const LARGE_BYTES = 1 << 20;
/** A large message for an unavailable region holds the semaphore for at most this long. */
const LARGE_TIMEOUT_MS = 1_000;
/** A stream with this many unanswered operations waits. */
const STREAM_OPEN = 10_000;
/** Estimated memory beside the bytes of the message: for an operation or a message, and for a decoded key. */
export const OPERATION_BYTES = 512;
export const KEY_BYTES = 160;
/** A stream reads ahead only while this much of the budget is left. */
export const READ_AHEAD_HEADROOM_BYTES = 8 << 20;
/** Beside the current message, a user may always have this much open, so that the largest request fits a small heap. */
const GUARANTEED_BYTES = 1 << 20;
/** Renewals and streams with few short operations may exceed the user's limit by this much. */
const LIGHT = { extraBytes: 16 << 20, open: 4, messageBytes: 256 } as const;
/**
 * This part of an operation's timeout does not count as queueing delay. A bulk load would only send it again, and lose
 * its place.
 */
export const TOLERATED_TIMEOUT_RATIO = 1 / 4;
/** Shared, because a stack trace costs more than an operation. */
const OVERLOADED = new RheaError(
  "SERVER_BUSY",
  "this user's operations arrive faster than the store serves them; retry later",
  { details: { retryAfterMs: 250 } },
);
const OUT_OF_MEMORY = new RheaError(
  "SERVER_BUSY",
  "this user's outstanding operations have used up their memory at the store; retry later",
  { details: { retryAfterMs: 100 } },
);
/** Estimated time outside the stream's steps: in raft, apply, the engine and the network. */
export const COST_MS = {
  message: 0.05,
  command: 0.015,
  key: 0.005,
  byteWritten: 10 / 2 ** 20,
  byteRead: 6 / 2 ** 20,
} as const;

export class StreamLimits {
  readonly user: User;
  /** Messages that have arrived but not started. */
  readonly queued: MemoryBudget;
  readonly window: StreamWindow;
  /** Unanswered operations. Invariant: each has OPERATION_BYTES reserved in `user.open`, even once closed. */
  #open = 0;

  constructor(user: User, env: Pick<Environment, "clock" | "scheduler">, onWindowOpen: () => void) {
    this.user = user;
    this.queued = user.queued.child();
    this.window = new StreamWindow(user.tenant, env, onWindowOpen);
  }

  get canStartOperation(): boolean {
    return this.#open < STREAM_OPEN;
  }

  /** Counts operations that begin (positive) or end (negative). */
  readonly count = (change: number): void => {
    this.#open += change;
    this.user.open.reserve(change * OPERATION_BYTES);
  };

  /**
   * Why the user's load does not allow another operation from a message of `length` bytes. `lateSinceMs`: when the
   * tolerated part of its timeout ended, if it has.
   */
  rejection(length: number, lateSinceMs: number | undefined, isUrgent: boolean): RheaError | undefined {
    const { open, tenant } = this.user;
    const isLight = isUrgent || (length <= LIGHT.messageBytes && this.#open <= LIGHT.open);
    const guaranteedBytes = isLight ? open.limitBytes + LIGHT.extraBytes : length + GUARANTEED_BYTES;
    if (open.usedBytes > guaranteedBytes && !open.canReserve(0)) return OUT_OF_MEMORY;
    if (isUrgent || lateSinceMs === undefined) return undefined;
    return tenant.shedder.admitsQueued(lateSinceMs) ? undefined : OVERLOADED;
  }

  /**
   * The returned function releases in a later event-loop iteration, because responses are produced in the middle of
   * applying an entry.
   */
  releaserOfLarge(bytes: number, scheduler: Scheduler): () => void {
    let isHeld = true;
    const release = (): void => {
      if (!isHeld) return;
      isHeld = false;
      timeout.cancel();
      this.user.largeMessages.release(bytes);
    };
    const timeout = scheduler.setTimer(LARGE_TIMEOUT_MS, release);
    return () => scheduler.nextTurn(release);
  }
}
