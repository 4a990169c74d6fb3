/**
 * Bounds the memory of the changes that feeds have read and watchers have yet to write.
 *
 * A feed that is refused drops what it has read, and waits for its turn to read it again, so no feed holds memory
 * while it waits for more. One feed at a time has the turn and is never refused, so any batch fits eventually.
 */
import { SMALL_BYTES } from "../http/exchange.js";

/** A turn ends when its feed has read nothing for this long, as when its region is down. */
const TURN_IDLE_MS = 2_000;

export interface Reader {
  readonly user: string;
}

export class WatchBudget {
  readonly #maxBytes: number;
  readonly #count: (user: string, bytes: number) => void;
  /** Invariant: the sum of `#bytesByUser`. */
  #bytes = 0;
  readonly #bytesByUser = new Map<string, number>();
  /** Oldest first, each with the function that starts its turn. */
  readonly #waiting = new Map<Reader, () => void>();
  #turn: { readonly reader: Reader; activeAtMs: number } | undefined;

  /** One user may have half of `maxBytes`. `count` is told of every change in a user's bytes. */
  constructor(maxBytes: number, count: (user: string, bytes: number) => void) {
    this.#maxBytes = maxBytes;
    this.#count = count;
  }

  isFull(user: string, moreBytes = 0): boolean {
    const own = this.#bytesByUser.get(user) ?? 0;
    return own + moreBytes >= this.#maxBytes / 2 || this.#bytes + moreBytes >= this.#maxBytes;
  }

  /** Whether a feed waits for memory that this user's watchers hold. */
  isContended(user: string): boolean {
    if (this.#bytes >= this.#maxBytes) return this.#waiting.size > 0;
    return this.isFull(user) && [...this.#waiting.keys()].some((reader) => reader.user === user);
  }

  /** Changes what a feed holds, unless it must wait for its turn. */
  resize(reader: Reader, fromBytes: number, toBytes: number): boolean {
    const bytes = toBytes - fromBytes;
    if (this.#turn?.reader === reader) this.#turn.activeAtMs = performance.now();
    else if (bytes > 0 && toBytes > SMALL_BYTES && this.isFull(reader.user, bytes)) return false;
    this.count(reader.user, bytes);
    return true;
  }

  /** Never refuses. Negative: gives bytes back. */
  count(user: string, bytes: number): void {
    if (bytes === 0) return;
    const own = (this.#bytesByUser.get(user) ?? 0) + bytes;
    if (own === 0) this.#bytesByUser.delete(user);
    else this.#bytesByUser.set(user, own);
    this.#bytes += bytes;
    this.#count(user, bytes);
    if (bytes < 0) this.#passTurn();
  }

  /** Resolves when the reader has the turn, or has called {@link WatchBudget.leave}. */
  waitForTurn(reader: Reader): Promise<void> {
    return new Promise((resolve) => {
      this.#waiting.set(reader, resolve);
      this.#passTurn();
    });
  }

  /** Ends the reader's turn, or its wait for one. */
  leave(reader: Reader): void {
    this.#waiting.get(reader)?.();
    this.#waiting.delete(reader);
    if (this.#turn?.reader !== reader) return;
    this.#turn = undefined;
    this.#passTurn();
  }

  /** Call it regularly. */
  endIdleTurn(nowMs: number): void {
    if (this.#turn !== undefined && nowMs - this.#turn.activeAtMs > TURN_IDLE_MS) this.leave(this.#turn.reader);
  }

  #passTurn(): void {
    if (this.#turn !== undefined) return;
    for (const [reader, start] of this.#waiting) {
      if (this.isFull(reader.user)) continue;
      this.#waiting.delete(reader);
      this.#turn = { reader, activeAtMs: performance.now() };
      start();
      return;
    }
  }
}
