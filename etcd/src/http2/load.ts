import { Allowance } from "./allowance.js";
import { PER_KEYSPACE } from "./limits.js";

interface Holder {
  destroy(why: string): void;
}

/** What all connections of one keyspace hold together. */
export class KeyspaceLoad {
  calls = 0;
  readonly requests = new Allowance(PER_KEYSPACE.requestBytes);
  readonly #unsent = new Map<Holder, number>();
  /** Invariant: the sum of `#unsent`. */
  #unsentBytes = 0;

  /** Says what a connection has yet to send. Over the bound, those with the most are destroyed, and must then say 0. */
  noteUnsent(holder: Holder, bytes: number): void {
    const added = bytes - (this.#unsent.get(holder) ?? 0);
    this.#unsentBytes += added;
    if (bytes === 0) this.#unsent.delete(holder);
    else this.#unsent.set(holder, bytes);
    if (added <= 0) return;
    while (this.#unsentBytes > PER_KEYSPACE.unsentBytes) {
      const [largest, own] = [...this.#unsent].reduce((a, b) => (b[1] > a[1] ? b : a));
      largest.destroy(
        `its keyspace has ${Math.ceil(this.#unsentBytes / 2 ** 20)} MiB of unsent answers, ${Math.ceil(own / 2 ** 20)} of them here: read them, or ask for less at a time`,
      );
    }
  }
}
