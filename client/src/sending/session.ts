/**
 * Client sessions (raft thesis, section 6.3): the client id and sequence number by which stores deduplicate a retried
 * write. Pure.
 */
import type { Rng } from "@rhea/common";
import { LIMITS } from "@rhea/proto";

/** Seqs between the lowest outstanding and the newest that a store remembers per client. */
export const SESSION_WINDOW: number = LIMITS.sessionWindow;
/**
 * A write that is a session's oldest for this long is stuck. Stores rewrite all later results with every write, and
 * limit their size.
 */
const STUCK_MS = 1_000;

/**
 * One client id, which stores accept only with 16 bytes, and its sequence numbers. A seq stays outstanding until its
 * write has an answer or was given up; stores forget the results below the lowest outstanding one.
 *
 * Invariant: lowest <= every outstanding seq < next, and next - lowest <= {@link SESSION_WINDOW}.
 */
export class Session {
  readonly clientId: Buffer;
  #next = 1;
  #lowest = 1;
  /** The lowest seq as {@link Session.hasCapacity} saw it last, and since when. */
  #seenLowest = 0;
  #seenSinceMs = 0;
  /** How many commands carry a seq (parts of a divided list share one), by seq modulo the window. */
  readonly #refCounts = new Uint16Array(SESSION_WINDOW);

  constructor(clientId: Buffer) {
    this.clientId = clientId;
  }

  /** The least seq whose answer is still awaited; the next one to be used if there is none. */
  get lowestOutstanding(): number {
    return this.#lowest;
  }

  /** False while its window has no space for `writes`, or a write hangs. */
  hasCapacity(nowMs: number, writes = 1): boolean {
    if (this.#seenLowest !== this.#lowest || this.#lowest === this.#next) {
      this.#seenLowest = this.#lowest;
      this.#seenSinceMs = nowMs;
    }
    return this.#next + writes - this.#lowest <= SESSION_WINDOW && nowMs - this.#seenSinceMs < STUCK_MS;
  }

  /** Allocates the next seq. Requires {@link Session.hasCapacity}. */
  begin(): number {
    const seq = this.#next++;
    this.#refCounts[seq % SESSION_WINDOW] = 1;
    return seq;
  }

  /** Says that one more command carries `seq`, which is outstanding. */
  share(seq: number): void {
    const slot = seq % SESSION_WINDOW;
    this.#refCounts[slot] = (this.#refCounts[slot] ?? 0) + 1;
  }

  /**
   * Releases one command's reference to `seq`. Call it exactly once for each `begin` and `share`: an extra call lets
   * stores forget a write that may still be retried, and a missing one blocks the session for good.
   */
  end(seq: number): void {
    const slot = seq % SESSION_WINDOW;
    this.#refCounts[slot] = (this.#refCounts[slot] ?? 1) - 1;
    while (this.#lowest < this.#next && this.#refCounts[this.#lowest % SESSION_WINDOW] === 0) this.#lowest++;
  }
}

/**
 * The sessions of one client. A stuck write blocks its session's window, so further writes use another session, and an
 * unavailable region does not block the others. Stores retain a session's last results until a later write of that
 * session acknowledges them, so sessions are used round robin, and a new one is created only if none has capacity.
 */
export class Sessions {
  /** Offset added to the wall clock for `issuedAt`. It is set when a store rejects a write because of clock skew. */
  clockErrorMs = 0;
  readonly #rng: Rng;
  #current: Session;
  /** All, in the order in which they were used last. */
  #sessions: readonly Session[];
  /** Writes left before rotating to the next session. */
  #left = SESSION_WINDOW;

  constructor(rng: Rng) {
    this.#rng = rng;
    this.#current = new Session(rng.bytes(16));
    this.#sessions = [this.#current];
  }

  /** Sessions begun so far. */
  get count(): number {
    return this.#sessions.length;
  }

  /** A session with capacity for `writes` at monotonic `nowMs`. */
  current(nowMs: number, writes = 1): Session {
    if (!this.#current.hasCapacity(nowMs, writes) || (this.#left -= writes) < 0) {
      const next =
        this.#sessions.find((session) => session.hasCapacity(nowMs, writes)) ?? new Session(this.#rng.bytes(16));
      this.#sessions = [...this.#sessions.filter((session) => session !== next), next];
      this.#current = next;
      this.#left = SESSION_WINDOW - writes;
    }
    return this.#current;
  }
}
