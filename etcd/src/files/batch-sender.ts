/**
 * Groups rows into batches and keeps a few in flight, so that reading the source, replication and apply overlap.
 * Batches may be applied in any order, so call `flush` before sending rows that depend on earlier ones.
 */
import { RheaError, quoteKey } from "@rhea/common";
import { KEYSPACE_LOAD_LIMITS, KEYSPACE_SETTINGS, toBytes } from "@rhea/proto";
import { KeyValue } from "@rhea/proto/etcd";

/** With more in flight, a store's copies outlive its minor collections, and each full one marks the whole index. */
const BATCH_BYTES = 256 << 10;
const MAX_IN_FLIGHT = 4;
/** However a sender is interrupted, no row arrives this far beyond the first one that is missing. */
export const MAX_ROWS_IN_FLIGHT = MAX_IN_FLIGHT * KEYSPACE_LOAD_LIMITS.rows;
/**
 * Holds the largest value, and must fit in one Manage request, which allows 512 KiB more. It is independent of the
 * keyspace's own limit, which may have been lowered after the key was written.
 */
export const MAX_ROW_BYTES = KEYSPACE_SETTINGS.maxRequestBytes.max + (512 << 10);

/** Throws VALUE_TOO_LARGE. */
export function encodeKey(keyValue: KeyValue): Uint8Array {
  const row = toBytes(KeyValue, keyValue);
  if (row.length < MAX_ROW_BYTES) return row;
  const what = `key ${quoteKey(keyValue.key)} has ${row.length} bytes with its value`;
  throw new RheaError(
    "VALUE_TOO_LARGE",
    `${what}, and a keyspace takes under ${MAX_ROW_BYTES}: delete it at the source`,
  );
}

/** Whether a batch of `rows` must be sent before another row would bring it to `bytes`. */
export function isBatchFull(rows: number, bytes: number, maxBytes = BATCH_BYTES): boolean {
  return rows > 0 && (rows + 1 >= KEYSPACE_LOAD_LIMITS.rows || bytes > maxBytes);
}

type Send = (rows: Uint8Array[]) => Promise<unknown>;

/** Await each call before the next. A failed batch makes a later `add` or `flush` reject. */
export class BatchSender {
  readonly #send: Send;
  readonly #inFlight: Promise<unknown>[] = [];
  #rows: Uint8Array[] = [];
  #bytes = 0;

  constructor(send: Send) {
    this.#send = send;
  }

  async add(row: Uint8Array): Promise<void> {
    if (isBatchFull(this.#rows.length, this.#bytes + row.length)) await this.#sendBatch();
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
    const sent = this.#send(this.#rows);
    // It may fail before it is awaited.
    sent.catch(() => undefined);
    this.#inFlight.push(sent);
    [this.#rows, this.#bytes] = [[], 0];
  }
}
