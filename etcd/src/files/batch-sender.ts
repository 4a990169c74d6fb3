/** Groups rows into batches and keeps a few in flight, so that reading the source, replication and apply overlap. */
import { KEYSPACE_LOAD_LIMITS } from "@rhea/proto";

const BATCH_BYTES = 512 << 10;
const MAX_IN_FLIGHT = 4;

type Send = (rows: Uint8Array[], bytes: number) => Promise<void>;

/** Await each call before the next. A failed batch makes a later `add` or `flush` reject. */
export class BatchSender {
  readonly #send: Send;
  readonly #inFlight: Promise<void>[] = [];
  #rows: Uint8Array[] = [];
  #bytes = 0;

  constructor(send: Send) {
    this.#send = send;
  }

  async add(row: Uint8Array): Promise<void> {
    if (this.#rows.length + 1 >= KEYSPACE_LOAD_LIMITS.rows || this.#bytes + row.length > BATCH_BYTES)
      await this.#sendBatch();
    this.#rows.push(row);
    this.#bytes += row.length;
  }

  /** Resolves when all rows are acknowledged. */
  async flush(): Promise<void> {
    await this.#sendBatch();
    await Promise.all(this.#inFlight);
  }

  /** Resolves when no batch is in flight, whatever their outcomes. */
  async settled(): Promise<void> {
    await Promise.allSettled(this.#inFlight);
  }

  async #sendBatch(): Promise<void> {
    if (this.#rows.length === 0) return;
    if (this.#inFlight.length >= MAX_IN_FLIGHT) await this.#inFlight.shift();
    const sent = this.#send(this.#rows, this.#bytes);
    // It may fail before it is awaited.
    sent.catch(() => undefined);
    this.#inFlight.push(sent);
    [this.#rows, this.#bytes] = [[], 0];
  }
}
