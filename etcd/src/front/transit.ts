/**
 * Limits each keyspace's response bytes in flight on one relay stream, to bound head-of-line blocking. Per-call windows cannot: there are thousands of
 * calls, and a cancelled call's bytes stay queued. The sender inserts marks, which the receiver echoes to acknowledge all earlier bytes.
 */
import { Queue } from "@rhea/common/admission";

const KEYSPACE_BYTES = 1 << 20;
/** A mark is sent after this many bytes in total, so a blocked keyspace always has a mark in flight. */
const MARK_BYTES = KEYSPACE_BYTES / 4;

export class Transit {
  readonly #sendMark: () => void;
  /** By keyspace. Invariant: the sum of `#marked` and `#unmarked`. */
  readonly #bytes = new Map<string, number>();
  readonly #marked = new Queue<Map<string, number>>();
  #unmarked = new Map<string, number>();
  #unmarkedBytes = 0;
  readonly #waiting = new Map<string, Set<() => void>>();

  constructor(sendMark: () => void) {
    this.#sendMark = sendMark;
  }

  /** Whether the keyspace may send. If not, the callback is invoked when it may. */
  admits(keyspace: string, onCapacity: () => void): boolean {
    if (this.#hasCapacity(keyspace)) return true;
    this.#waiting.set(keyspace, (this.#waiting.get(keyspace) ?? new Set<() => void>()).add(onCapacity));
    return false;
  }

  onSent(keyspace: string, bytes: number): void {
    add(this.#bytes, keyspace, bytes);
    add(this.#unmarked, keyspace, bytes);
    if ((this.#unmarkedBytes += bytes) < MARK_BYTES) return;
    this.#marked.push(this.#unmarked);
    [this.#unmarked, this.#unmarkedBytes] = [new Map<string, number>(), 0];
    this.#sendMark();
  }

  /** The oldest mark has come back. */
  onMark(): void {
    for (const [keyspace, bytes] of this.#marked.shift() ?? []) {
      add(this.#bytes, keyspace, -bytes);
      const waiting = this.#waiting.get(keyspace) ?? new Set();
      for (const onCapacity of waiting) {
        if (!this.#hasCapacity(keyspace)) break;
        waiting.delete(onCapacity);
        onCapacity();
      }
      if (waiting.size === 0) this.#waiting.delete(keyspace);
    }
  }

  #hasCapacity(keyspace: string): boolean {
    return (this.#bytes.get(keyspace) ?? 0) < KEYSPACE_BYTES;
  }
}

function add(sums: Map<string, number>, keyspace: string, bytes: number): void {
  const sum = (sums.get(keyspace) ?? 0) + bytes;
  if (sum === 0) sums.delete(keyspace);
  else sums.set(keyspace, sum);
}
