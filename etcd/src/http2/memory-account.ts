/** Memory accounting for the etcd port's connections, per keyspace and in total. */
import { Semaphore } from "@rhea/common";
import type { PortMemory } from "../call.js";
import { PER_KEYSPACE } from "./limits.js";

/**
 * A group of connections, or a single one, which must report 0 bytes before `destroy` returns, or `shrinkTo` would loop
 * forever.
 */
type Holder = MemoryAccount | { destroy(why: string): void };

/** A memory total with a limit. Above it, the largest connection of the largest group is closed. */
export class MemoryAccount implements PortMemory {
  readonly #label: string;
  readonly #maxBytes: number;
  readonly #parent: MemoryAccount | undefined;
  readonly #holders = new Map<Holder, number>();
  /** Invariant: the sum over `#holders`. */
  #bytes = 0;

  constructor(label: string, maxBytes: number, parent?: MemoryAccount) {
    this.#label = label;
    this.#maxBytes = maxBytes;
    this.#parent = parent;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Records a holder's current usage, and enforces the limit. */
  report(holder: Holder, bytes: number): void {
    const added = bytes - (this.#holders.get(holder) ?? 0);
    if (added === 0) return;
    this.#bytes += added;
    if (bytes === 0) this.#holders.delete(holder);
    else this.#holders.set(holder, bytes);
    if (added > 0) this.shrinkTo(this.#maxBytes);
    this.#parent?.report(this, this.#bytes);
  }

  shrinkTo(maxBytes: number): void {
    while (this.#bytes > maxBytes)
      this.#endLargest(
        `${this.#label} holds ${Math.ceil(this.#bytes / 2 ** 20)} MiB for open calls, unfinished requests and unread responses`,
      );
  }

  #endLargest(why: string): void {
    const [largest, bytes] = [...this.#holders].reduce((a, b) => (b[1] > a[1] ? b : a));
    if (largest instanceof MemoryAccount) largest.#endLargest(why);
    else largest.destroy(`${why}, ${bytes} bytes of that here: make fewer calls at a time`);
  }
}

/** The resources that all connections of one keyspace use. */
export class KeyspaceUsage extends MemoryAccount {
  connections = 0;
  calls = 0;
  readonly requests = new Semaphore(PER_KEYSPACE.requestBytes);

  constructor(port: MemoryAccount) {
    super("its keyspace", PER_KEYSPACE.heldBytes, port);
  }
}
