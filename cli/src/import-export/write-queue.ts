/**
 * Writes records concurrently, with the same result as writing them in order. Retries reorder concurrent calls, so each
 * key has at most one write in flight. Records that wait behind it are coalesced, so a key on many lines costs neither
 * memory nor a round trip per line.
 *
 * Consecutive puts with the same TTL share a `putAll`. As in Nagle's algorithm, a batch that can still grow is sent
 * only when nothing is in flight, so batches fill up without a timer and a slow input is not delayed.
 */
import { RheaError, prefixedLatin1 } from "@rhea/common";
import { PartialWriteError, type RheaClient } from "@rhea/client";
import { isTransient } from "../commands/context.js";
import type { ImportRecord } from "./record.js";

/** A store applies up to 1,024 keys in one step. */
const BATCH = { records: 1_024, bytes: 256 << 10 };
/** Also bounds how long other clients' writes wait behind the import's. */
const MAX_QUEUED_BYTES = 4 << 20;
/** Makes small records count for the memory and work that they take. */
const RECORD_OVERHEAD_BYTES = 128;

export interface QueuedWrite {
  /** The record's kind and key. */
  readonly id: string;
  readonly record: ImportRecord;
  readonly lineNumber: number;
  /** How many lines were coalesced into this write, its own included. They share its outcome. */
  readonly lineCount: number;
}

/** The writes of one call. */
interface Batch {
  readonly writes: QueuedWrite[];
  readonly ttlMs?: number | undefined;
  bytes: number;
  isOpen: boolean;
}

interface WriteQueueOptions {
  /** Calls in flight. */
  readonly concurrency: number;
  readonly isIfAbsent: boolean;
  /** Replaces the client's timeout if the cluster answers at the start. */
  readonly timeoutMs: number;
  /** Called once for each write; `error` is absent on success. It must not throw, or the queue never drains. */
  readonly onResult: (write: QueuedWrite, error?: RheaError) => void;
}

const sizeOf = ({ record }: QueuedWrite): number =>
  record.key.length + (record.kind === "key" ? record.value.length : 0) + RECORD_OVERHEAD_BYTES;

/** Whether a call failed because of the cluster's state rather than its records. */
export const isOutage = (error: RheaError): boolean => isTransient(error) || error.code === "DISK_FULL";

export class WriteQueue {
  readonly #client: RheaClient;
  readonly #options: WriteQueueOptions;
  /** Has an entry for each key with a write in a batch: the write that waits behind it, if any. */
  readonly #successors = new Map<string, QueuedWrite | undefined>();
  /** Invariant: only the last one is open. */
  readonly #unsent: Batch[] = [];
  #calls = 0;
  #callOptions: { readonly timeoutMs?: number } | undefined;
  #queuedBytes = 0;
  #wake: (() => void) | undefined;

  constructor(client: RheaClient, options: WriteQueueOptions) {
    this.#client = client;
    this.#options = options;
  }

  /** Queues a record, and resolves when there is capacity for another. Await it before the next call. */
  async add(record: ImportRecord, lineNumber: number): Promise<void> {
    this.#callOptions ??= (await this.#isReachable(record.key)) ? { timeoutMs: this.#options.timeoutMs } : {};
    const id = prefixedLatin1(record.kind === "key" ? "k" : "s", record.key);
    const waiting = this.#successors.get(id);
    const added = { id, record, lineNumber, lineCount: 1 };
    const write = waiting === undefined ? added : this.#coalesce(waiting, added);
    this.#queuedBytes += sizeOf(write) - (waiting === undefined ? 0 : sizeOf(waiting));
    if (this.#successors.has(id)) this.#successors.set(id, write);
    else this.#enqueue(write);
    this.#sendBatches();
    while (this.#unsent.length > 1 || this.#queuedBytes > MAX_QUEUED_BYTES) await this.#nextResult();
  }

  /** Resolves when every queued write has its result. */
  async drain(): Promise<void> {
    while (this.#successors.size > 0) await this.#nextResult();
  }

  /** Write throttling does not delay a read, which therefore tells a busy cluster from a wrong address. */
  #isReachable(key: Buffer): Promise<boolean> {
    return this.#client.get(key).then(
      () => true,
      (thrown: unknown) => !isOutage(RheaError.from(thrown)),
    );
  }

  #coalesce(earlier: QueuedWrite, later: QueuedWrite): QueuedWrite {
    const keepsEarlier =
      earlier.record.kind === "sequence" && later.record.kind === "sequence"
        ? earlier.record.next > later.record.next
        : this.#options.isIfAbsent;
    return { ...(keepsEarlier ? earlier : later), lineCount: earlier.lineCount + later.lineCount };
  }

  #enqueue(write: QueuedWrite): void {
    const isAlone = this.#options.isIfAbsent || write.record.kind === "sequence";
    this.#successors.set(write.id, undefined);
    const ttlMs = write.record.kind === "key" ? write.record.ttlMs : undefined;
    let batch = this.#unsent.at(-1);
    if (batch !== undefined && (isAlone || batch.ttlMs !== ttlMs)) batch.isOpen = false;
    if (batch?.isOpen !== true) this.#unsent.push((batch = { writes: [], ttlMs, bytes: 0, isOpen: true }));
    batch.writes.push(write);
    batch.bytes += sizeOf(write);
    batch.isOpen = !isAlone && batch.writes.length < BATCH.records && batch.bytes < BATCH.bytes;
  }

  #sendBatches(): void {
    while (this.#calls < (this.#unsent[0]?.isOpen === true ? 1 : this.#options.concurrency)) {
      const batch = this.#unsent.shift();
      if (batch === undefined) return;
      void this.#run(batch.writes);
    }
  }

  async #run(writes: readonly QueuedWrite[]): Promise<void> {
    this.#calls++;
    await this.#send(writes.map(({ record }) => record)).then(
      () => writes.forEach((write) => this.#settle(write)),
      (thrown: unknown) => this.#onFailure(writes, RheaError.from(thrown)),
    );
    this.#calls--;
    this.#sendBatches();
    this.#wake?.();
  }

  /** One refused key, such as one outside the user's grants, fails others with it, so they are retried one by one. */
  #onFailure(writes: readonly QueuedWrite[], error: RheaError): void {
    const partial = error instanceof PartialWriteError ? error : undefined;
    const applied = new Set(partial?.outcome.applied.map(({ index }) => index));
    const causes = partial?.failures.map((failure) => failure.error) ?? [error];
    const final =
      writes.length === 1
        ? error
        : (causes.find(({ details }) => details.maybeApplied === true) ?? causes.find(isOutage));
    const retries: Batch[] = [];
    for (const [index, write] of writes.entries()) {
      if (applied.has(index)) this.#settle(write);
      else if (final === undefined) retries.push({ writes: [write], bytes: sizeOf(write), isOpen: false });
      else this.#settle(write, final);
    }
    this.#unsent.unshift(...retries);
  }

  #settle(write: QueuedWrite, error?: RheaError): void {
    this.#options.onResult(write, error);
    this.#queuedBytes -= sizeOf(write);
    const successor = this.#successors.get(write.id);
    if (successor === undefined) this.#successors.delete(write.id);
    else this.#enqueue(successor);
  }

  async #send(records: readonly ImportRecord[]): Promise<void> {
    const [client, options] = [this.#client, this.#callOptions];
    const only = records.length === 1 ? records[0] : undefined;
    if (only === undefined) {
      const entries = records.filter((record) => record.kind === "key");
      await client.putAll(entries, options);
    } else if (only.kind === "sequence") {
      const current = await client.getLatestSequence(only.key, options);
      if (current < only.next) await client.getSequence(only.key, only.next - current, options);
    } else if (this.#options.isIfAbsent)
      await client.putIfAbsent(only.key, only.value, { ...options, ttlMs: only.ttlMs });
    else await client.put(only.key, only.value, { ...options, ttlMs: only.ttlMs });
  }

  #nextResult(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }
}
