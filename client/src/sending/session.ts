/** Exactly-once identities: which client id and sequence number a write carries. Pure. */
import type { Rng } from "@rhea/common";
import { LIMITS } from "@rhea/proto";

/** Seqs between the lowest outstanding and the newest that a store remembers per client. */
export const SESSION_WINDOW: number = LIMITS.sessionWindow;
/** A write that has been a session's oldest for so long hangs. Stores store all results behind it again with every write, and limit that. */
const STUCK_MS = 1_000;

/**
 * One client id with its sequence numbers. A seq stays outstanding until its write has an answer or was given up; stores forget the
 * results below the lowest outstanding one.
 * Invariant: lowest <= every outstanding seq < next, and next - lowest <= {@link SESSION_WINDOW}.
 */
export class Session {
  readonly clientId: Buffer;
  #next = 1;
  #lowest = 1;
  /** The lowest seq as {@link Session.takesMore} saw it last, and since when. */
  #seenLowest = 0;
  #seenSinceMs = 0;
  /** How many commands carry a seq (parts of a divided list share one), by seq modulo the window. */
  readonly #holders = new Uint16Array(SESSION_WINDOW);

  constructor(clientId: Buffer) {
    this.clientId = clientId;
  }

  /** The least seq whose answer is still awaited; the next one to be used if there is none. */
  get lowestOutstanding(): number {
    return this.#lowest;
  }

  /** False while its window is full, or a write hangs. */
  takesMore(nowMs: number): boolean {
    if (this.#seenLowest !== this.#lowest || this.#lowest === this.#next) {
      this.#seenLowest = this.#lowest;
      this.#seenSinceMs = nowMs;
    }
    return this.#next - this.#lowest < SESSION_WINDOW && nowMs - this.#seenSinceMs < STUCK_MS;
  }

  /** Takes the next seq. Only while it takes more. */
  begin(): number {
    const seq = this.#next++;
    this.#holders[seq % SESSION_WINDOW] = 1;
    return seq;
  }

  /** Says that one more command carries `seq`, which is outstanding. */
  share(seq: number): void {
    const slot = seq % SESSION_WINDOW;
    this.#holders[slot] = (this.#holders[slot] ?? 0) + 1;
  }

  /** Says that one command with `seq` needs no answer any more. */
  end(seq: number): void {
    const slot = seq % SESSION_WINDOW;
    this.#holders[slot] = (this.#holders[slot] ?? 1) - 1;
    while (this.#lowest < this.#next && this.#holders[this.#lowest % SESSION_WINDOW] === 0) this.#lowest++;
  }
}

/**
 * The sessions of one client. One write that hangs keeps its session's window from moving; further writes then go to another session, so that
 * a region in trouble does not hold up the others. Stores keep a session's last results until a later write of the same session tells them
 * that these have arrived. So no session is left behind: all take turns, and a new one is begun only when none takes more.
 */
export class Sessions {
  /** What is added to the wall clock for the time of issue: stores say so when they cannot take the clock's own. */
  clockErrorMs = 0;
  readonly #rng: Rng;
  #current: Session;
  /** All, in the order in which they were used last. */
  #sessions: readonly Session[];
  /** Writes that the current one still gets before it is another's turn. */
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

  /** The session for a write at monotonic `nowMs`; it has room. */
  current(nowMs: number): Session {
    if (!this.#current.takesMore(nowMs) || this.#left-- === 0) {
      const next = this.#sessions.find((session) => session.takesMore(nowMs)) ?? new Session(this.#rng.bytes(16));
      this.#sessions = [...this.#sessions.filter((session) => session !== next), next];
      this.#current = next;
      this.#left = SESSION_WINDOW - 1;
    }
    return this.#current;
  }
}
