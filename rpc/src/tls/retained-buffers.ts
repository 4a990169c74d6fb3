/**
 * Node's TLS keeps two output buffers for a connection, as large as its largest write and the largest before that, until the connection ends.
 * So idle connections that each took one large answer would hold gigabytes.
 * This counts those buffers for one owner, and ends the connections that used theirs longest ago. Clients connect again.
 */
import type { Clock, Scheduler, TimerHandle } from "@rhea/common";

/** Smaller writes are not counted: every connection has about that much anyway. */
const COUNTED_BYTES = 64 << 10;
/** What an owner may keep for good, and what it may keep while it uses the buffers. */
const KEPT_BYTES = { unused: 32 << 20, used: 256 << 20 } as const;
const UNUSED_MS = 20_000;

interface Connection {
  destroy(): void;
}

/** The buffers of one owner's connections. */
export class KeptBuffers {
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  readonly #onEnded: (why: string) => void;
  /** The one that was used longest ago comes first. */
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

  /** A connection writes so many bytes at once. It uses its buffer if that fills half of it. */
  onWrite(connection: Connection, bytes: number): void {
    if (bytes < COUNTED_BYTES) return;
    const before = this.#buffers.get(connection) ?? { largest: 0, bytes: 0 };
    if (2 * bytes < before.largest) return;
    const kept = bytes > before.largest ? { largest: bytes, bytes: bytes + before.largest } : before;
    this.forget(connection);
    this.#buffers.set(connection, { ...kept, usedMs: this.#clock.monotonicMs() });
    this.#bytes += kept.bytes;
    this.#trim();
  }

  /** A connection has ended. */
  forget(connection: Connection): void {
    this.#bytes -= this.#buffers.get(connection)?.bytes ?? 0;
    this.#buffers.delete(connection);
    if (this.#bytes === 0) this.#timer?.cancel();
  }

  #trim(): void {
    this.#timer?.cancel();
    for (const [connection, { usedMs }] of this.#buffers) {
      if (this.#bytes <= KEPT_BYTES.unused) return;
      const leftMs = usedMs + UNUSED_MS - this.#clock.monotonicMs();
      if (leftMs > 0 && this.#bytes <= KEPT_BYTES.used) {
        this.#timer = this.#scheduler.setTimer(leftMs, () => this.#trim());
        return;
      }
      this.#onEnded(`its connections keep ${this.#bytes >> 20} MiB of buffers after large answers`);
      this.forget(connection);
      connection.destroy();
    }
  }
}
