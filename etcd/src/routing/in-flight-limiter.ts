/**
 * Limits each keyspace's response bytes in flight on one relay stream, to bound head-of-line blocking. Per-call windows
 * cannot: there are thousands of calls, and a cancelled call's bytes stay queued. The sender inserts pings (`isMark` on
 * the wire), which the receiver echoes to acknowledge all earlier bytes.
 */
import { Queue } from "@rhea/common/admission";

const KEYSPACE_BYTES = 1 << 20;
/** A ping is sent after this many bytes in total, so a blocked keyspace always has a ping in flight. */
const PING_BYTES = KEYSPACE_BYTES / 4;

export class InFlightLimiter {
  readonly #sendPing: () => void;
  /** By keyspace. Invariant: the sum of `#awaitingAck` and `#sincePing`. */
  readonly #bytes = new Map<string, number>();
  readonly #awaitingAck = new Queue<Map<string, number>>();
  #sincePing = new Map<string, number>();
  #bytesSincePing = 0;
  readonly #waiting = new Map<string, Set<() => void>>();

  constructor(sendPing: () => void) {
    this.#sendPing = sendPing;
  }

  /** Whether the keyspace may send. If not, the callback is invoked when it may. */
  admits(keyspace: string, onCapacity: () => void): boolean {
    if (this.#hasCapacity(keyspace)) return true;
    this.#waiting.set(keyspace, (this.#waiting.get(keyspace) ?? new Set<() => void>()).add(onCapacity));
    return false;
  }

  onSent(keyspace: string, bytes: number): void {
    add(this.#bytes, keyspace, bytes);
    add(this.#sincePing, keyspace, bytes);
    if ((this.#bytesSincePing += bytes) < PING_BYTES) return;
    this.#awaitingAck.push(this.#sincePing);
    [this.#sincePing, this.#bytesSincePing] = [new Map<string, number>(), 0];
    this.#sendPing();
  }

  /** The oldest ping has come back. */
  onPingAck(): void {
    for (const [keyspace, bytes] of this.#awaitingAck.shift() ?? []) {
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
