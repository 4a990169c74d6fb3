import { InvariantError } from "@rhea/common";
import type { SharedLoad } from "./types.js";

/**
 * A window shrinks by this fraction of what other groups have in flight to the same process, so 4 full windows close
 * all others.
 */
const SHARED_LOAD_RATIO = 1 / 4;
/**
 * Scales the byte limit for a message that must be sent although other groups have closed the window. The limit starts
 * at half this fraction of the window, and falls to zero as their inflight bytes double.
 */
const RESERVE_RATIO = 1 / 32;

/**
 * The sliding window of append messages sent to one follower and not yet acknowledged: a ring of (last index, bytes),
 * which grows on demand because most followers never come near the limit.
 */
export class Inflights {
  readonly #maxMsgs: number;
  readonly #maxBytes: number;
  #start = 0;
  #count = 0;
  #bytes = 0;
  #indexes: number[] = [];
  #sizes: number[] = [];
  #isProbing = false;
  readonly #findLoad: (() => SharedLoad) | undefined;
  /** The counter shared with other groups. Invariant: it includes `#bytes`. */
  #load: SharedLoad | undefined;

  /**
   * The window is full at `maxMsgs` messages or `maxBytes` bytes; the last message may overshoot. `findLoad` returns
   * the counter shared with other groups. It is called at each reset, because the follower's store may be unknown at
   * first.
   */
  constructor(maxMsgs: number, maxBytes: number, findLoad?: () => SharedLoad) {
    this.#maxMsgs = maxMsgs;
    this.#maxBytes = maxBytes;
    this.#findLoad = findLoad;
    this.#load = findLoad?.();
  }

  get count(): number {
    return this.#count;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** How many bytes may be in flight right now; 0 or less means none. */
  get windowBytes(): number {
    return this.#maxBytes - this.#othersBytes * SHARED_LOAD_RATIO;
  }

  /** The byte limit of a message sent even though other groups fill the window; 0 or less means a single entry. */
  get reserveBytes(): number {
    return (this.#maxBytes - (this.#othersBytes * SHARED_LOAD_RATIO) / 2) * RESERVE_RATIO;
  }

  /** Whether nothing is in flight, in which case no response will come. */
  get isEmpty(): boolean {
    return this.#count === 0 && !this.#isProbing;
  }

  get isFull(): boolean {
    return this.#isProbing || this.#count === this.#maxMsgs || this.#bytes >= this.windowBytes;
  }

  /** Notes a message whose last entry is `index`. Indexes must not decrease. */
  add(index: number, bytes: number): void {
    if (this.#count === this.#maxMsgs || this.#bytes >= this.#maxBytes)
      throw new InvariantError(`inflight window of ${this.#count} messages is full, cannot add index ${index}`);
    if (this.#count === this.#indexes.length) this.#grow();
    let at = this.#start + this.#count;
    if (at >= this.#indexes.length) at -= this.#indexes.length;
    this.#indexes[at] = index;
    this.#sizes[at] = bytes;
    this.#count++;
    this.#addBytes(bytes);
  }

  /**
   * Counts a probe that carries entries, and keeps the window full until the next reset. Does nothing without a shared
   * counter.
   */
  addProbe(bytes: number): void {
    if (this.#load === undefined) return;
    this.#isProbing = true;
    this.#addBytes(bytes);
  }

  /** Frees all messages up to and including the one that ends at `index`. */
  freeTo(index: number): void {
    while (this.#count > 0 && (this.#indexes[this.#start] as number) <= index) {
      this.#addBytes(-(this.#sizes[this.#start] as number));
      this.#count--;
      this.#start++;
      if (this.#start === this.#indexes.length) this.#start = 0;
    }
    if (this.#count === 0) this.#start = 0;
  }

  /** Must also be called before a window is discarded, or its bytes stay in the shared counter. */
  reset(): void {
    this.#start = 0;
    this.#count = 0;
    this.#isProbing = false;
    this.#addBytes(-this.#bytes);
    this.#load = this.#findLoad?.();
  }

  #addBytes(bytes: number): void {
    this.#bytes += bytes;
    if (this.#load !== undefined) this.#load.bytes += bytes;
  }

  get #othersBytes(): number {
    return this.#load === undefined ? 0 : this.#load.bytes - this.#bytes;
  }

  #grow(): void {
    const size = Math.min(Math.max(1, this.#indexes.length * 2), this.#maxMsgs);
    const indexes = new Array<number>(size).fill(0);
    const sizes = new Array<number>(size).fill(0);
    for (let i = 0; i < this.#count; i++) {
      const from = (this.#start + i) % this.#indexes.length;
      indexes[i] = this.#indexes[from] as number;
      sizes[i] = this.#sizes[from] as number;
    }
    this.#indexes = indexes;
    this.#sizes = sizes;
    this.#start = 0;
  }
}
