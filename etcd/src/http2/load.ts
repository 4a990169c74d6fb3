/** What connections hold, summed for each keyspace and for the port. */
import { Allowance } from "./allowance.js";
import { PER_KEYSPACE } from "./limits.js";

interface Holder {
  /** Ends a connection, which must then note 0 bytes. */
  destroy(why: string): void;
}

/** Memory under one bound. Above it, whoever has the most gives some up. */
export class Load implements Holder {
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

  /** Says what one of them holds now. */
  note(holder: Holder, bytes: number): void {
    const added = bytes - (this.#holders.get(holder) ?? 0);
    if (added === 0) return;
    this.#bytes += added;
    if (bytes === 0) this.#holders.delete(holder);
    else this.#holders.set(holder, bytes);
    while (added > 0 && this.#bytes > this.#maxBytes)
      this.destroy(
        `${this.#whose} holds ${Math.ceil(this.#bytes / 2 ** 20)} MiB for open calls, unfinished requests and unread answers: make fewer calls at a time`,
      );
    this.#above?.note(this, this.#bytes);
  }

  destroy(why: string): void {
    const [largest] = [...this.#holders].reduce((a, b) => (b[1] > a[1] ? b : a));
    largest.destroy(why);
  }
}

/** Of all connections of one keyspace. */
export class KeyspaceLoad extends Load {
  connections = 0;
  calls = 0;
  readonly requests = new Allowance(PER_KEYSPACE.requestBytes);

  constructor(port?: Load) {
    super("its keyspace", PER_KEYSPACE.heldBytes, port);
  }
}
