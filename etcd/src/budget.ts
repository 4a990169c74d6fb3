/** Memory that one keyspace's requests take on a store after the port has handed them on. A bound for each call is none: there are thousands of calls. */
const MAX_BYTES = 256 << 20;

/** Of a request that is kept as it came. */
export const weightOfRequest = ({ length }: Uint8Array): number => 512 + length;

export interface Budget {
  /** Invariant: the sum over its loans. */
  lentBytes: number;
}

/** What one call has of a budget. */
export class Loan {
  readonly #budget: Budget;
  #bytes = 0;

  constructor(budget: Budget) {
    this.#budget = budget;
  }

  /** False: there is no room, and nothing was taken. */
  take(bytes: number): boolean {
    if (this.#budget.lentBytes + bytes > MAX_BYTES) return false;
    this.#budget.lentBytes += bytes;
    this.#bytes += bytes;
    return true;
  }

  /** By default, all. */
  giveBack(bytes = this.#bytes): void {
    this.#budget.lentBytes -= bytes;
    this.#bytes -= bytes;
  }
}
