/**
 * Bounds the TLS output buffers retained for one caller ("owner"). Node keeps two per connection until it closes, sized
 * by its largest writes, so idle connections that each received one large response could hold gigabytes. Over the
 * limit, the least recently used connections are closed, and clients reconnect.
 */
import type { Clock, Scheduler, TimerHandle } from "@rhea/common";

/** Smaller writes are not counted: every connection has about that much anyway. */
const COUNTED_BYTES = 64 << 10;
/** Limits per owner: for idle buffers, and while they are in use. */
const MAX_RETAINED_BYTES = { unused: 32 << 20, used: 256 << 20 } as const;
const UNUSED_MS = 20_000;

interface Connection {
  destroy(): void;
}

/** The buffers of one owner's connections. */
export class RetainedBuffers {
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  readonly #onEnded: (why: string) => void;
  /** In LRU order, oldest first. */
  readonly #buffers = new Map<
    Connection,
    { readonly largest: number; readonly bytes: number; readonly usedMs: number }
  >();
  #bytes = 0;
  #timer: TimerHandle | undefined;

  constructor(clock: Clock, scheduler: Scheduler, onEnded: (why: string) => void) {
    this.#onEnded = onEnded;
    this.#clock = clock;
    this.#scheduler = scheduler;
  }

  /** Records a write. It counts as a use of the buffer if it fills at least half. */
  onWrite(connection: Connection, bytes: number): void {
    if (bytes < COUNTED_BYTES) return;
    const before = this.#buffers.get(connection) ?? { largest: 0, bytes: 0 };
    if (2 * bytes < before.largest) return;
    // Estimate the two buffers as the largest write and the largest one before it.
    const retained = bytes > before.largest ? { largest: bytes, bytes: bytes + before.largest } : before;
    this.forget(connection);
    this.#buffers.set(connection, { ...retained, usedMs: this.#clock.monotonicMs() });
    this.#bytes += retained.bytes;
    this.#trim();
  }

  /** Call when a connection closes. */
  forget(connection: Connection): void {
    this.#bytes -= this.#buffers.get(connection)?.bytes ?? 0;
    this.#buffers.delete(connection);
    if (this.#bytes === 0) this.#timer?.cancel();
  }

  #trim(): void {
    this.#timer?.cancel();
    for (const [connection, { usedMs }] of this.#buffers) {
      if (this.#bytes <= MAX_RETAINED_BYTES.unused) return;
      const leftMs = usedMs + UNUSED_MS - this.#clock.monotonicMs();
      if (leftMs > 0 && this.#bytes <= MAX_RETAINED_BYTES.used) {
        this.#timer = this.#scheduler.setTimer(leftMs, () => this.#trim());
        return;
      }
      this.#onEnded(`its connections keep ${this.#bytes >> 20} MiB of buffers after large answers`);
      this.forget(connection);
      connection.destroy();
    }
  }
}
