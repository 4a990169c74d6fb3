/** Memory accounting for the etcd port's connections, per keyspace and in total. */
import type { PortLoad } from "../call.js";
import { Allowance } from "./allowance.js";
import { PER_KEYSPACE } from "./limits.js";

/** A group of connections, or a single one, which must report 0 bytes when it is destroyed. */
type Holder = Load | { destroy(why: string): void };

/** A memory total with a limit. Above it, the largest connection of the largest group is closed. */
export class Load implements PortLoad {
  readonly #whose: string;
  readonly #maxBytes: number;
  readonly #above: Load | undefined;
  readonly #holders = new Map<Holder, number>();
  /** Invariant: the sum over `#holders`. */
  #bytes = 0;

  constructor(whose: string, maxBytes: number, above?: Load) {
    this.#whose = whose;
    this.#maxBytes = maxBytes;
    this.#above = above;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Records a holder's current usage, and enforces the limit. */
  note(holder: Holder, bytes: number): void {
    const added = bytes - (this.#holders.get(holder) ?? 0);
    if (added === 0) return;
    this.#bytes += added;
    if (bytes === 0) this.#holders.delete(holder);
    else this.#holders.set(holder, bytes);
    if (added > 0) this.shrinkTo(this.#maxBytes);
    this.#above?.note(this, this.#bytes);
  }

  shrinkTo(maxBytes: number): void {
    while (this.#bytes > maxBytes)
      this.#endLargest(
        `${this.#whose} holds ${Math.ceil(this.#bytes / 2 ** 20)} MiB for open calls, unfinished requests and unread answers`,
      );
  }

  #endLargest(why: string): void {
    const [largest, bytes] = [...this.#holders].reduce((a, b) => (b[1] > a[1] ? b : a));
    if (largest instanceof Load) largest.#endLargest(why);
    else largest.destroy(`${why}, ${bytes} bytes of that here: make fewer calls at a time`);
  }
}

/** The resources that all connections of one keyspace use. */
export class KeyspaceLoad extends Load {
  connections = 0;
  calls = 0;
  readonly requests = new Allowance(PER_KEYSPACE.requestBytes);

  constructor(port: Load) {
    super("its keyspace", PER_KEYSPACE.heldBytes, port);
  }
}
