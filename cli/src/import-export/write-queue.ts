/**
 * Writes records concurrently, with the same result as writing them in order. Retries reorder concurrent calls, so each
 * key has at most one write in flight. Records that wait behind it are coalesced, so a key on many lines costs neither
 * memory nor a round trip per line.
 */
import { RheaError, toLatin1 } from "@rhea/common";
import type { RheaClient } from "@rhea/client";
import type { ImportRecord } from "./record.js";

/** Stores take large writes one by one, and each write's deadline runs while it waits. */
const MAX_QUEUED_BYTES = 1 << 20;

export interface QueuedWrite {
  readonly record: ImportRecord;
  readonly lineNumber: number;
  /** How many lines were coalesced into this write, its own included. They share its outcome. */
  readonly lineCount: number;
}

interface WriteQueueOptions {
  readonly concurrency: number;
  readonly isIfAbsent: boolean;
  /** Called once for each write; `error` is absent on success. */
  readonly onResult: (write: QueuedWrite, error?: RheaError) => void;
}

const sizeOf = ({ record }: QueuedWrite): number =>
  record.key.length + (record.kind === "key" ? record.value.length : 0);

export class WriteQueue {
  readonly #client: RheaClient;
  readonly #options: WriteQueueOptions;
  /** Has an entry for each key with a write in flight: the write that waits behind it, if any. */
  readonly #successors = new Map<string, QueuedWrite | undefined>();
  #queuedBytes = 0;
  #wake: (() => void) | undefined;

  constructor(client: RheaClient, options: WriteQueueOptions) {
    this.#client = client;
    this.#options = options;
  }

  /** Queues a record, and resolves when there is capacity for another. Await it before the next call. */
  async add(record: ImportRecord, lineNumber: number): Promise<void> {
    const id = `${record.kind} ${toLatin1(record.key)}`;
    const waiting = this.#successors.get(id);
    const added = { record, lineNumber, lineCount: 1 };
    const write = waiting === undefined ? added : this.#coalesce(waiting, added);
    this.#queuedBytes += sizeOf(write) - (waiting === undefined ? 0 : sizeOf(waiting));
    if (this.#successors.has(id)) this.#successors.set(id, write);
    else void this.#run(id, write);
    while (this.#successors.size >= this.#options.concurrency || this.#queuedBytes > MAX_QUEUED_BYTES)
      await this.#nextResult();
  }

  /** Resolves when every queued write has its result. */
  async drain(): Promise<void> {
    while (this.#successors.size > 0) await this.#nextResult();
  }

  #coalesce(earlier: QueuedWrite, later: QueuedWrite): QueuedWrite {
    const keepsEarlier =
      earlier.record.kind === "sequence" && later.record.kind === "sequence"
        ? earlier.record.next > later.record.next
        : this.#options.isIfAbsent;
    return { ...(keepsEarlier ? earlier : later), lineCount: earlier.lineCount + later.lineCount };
  }

  async #run(id: string, write: QueuedWrite): Promise<void> {
    this.#successors.set(id, undefined);
    let error: RheaError | undefined;
    try {
      await this.#send(write.record);
    } catch (thrown) {
      error = RheaError.from(thrown);
    }
    this.#options.onResult(write, error);
    this.#queuedBytes -= sizeOf(write);
    const successor = this.#successors.get(id);
    if (successor === undefined) this.#successors.delete(id);
    else void this.#run(id, successor);
    this.#wake?.();
  }

  async #send(record: ImportRecord): Promise<void> {
    if (record.kind === "sequence") {
      const current = await this.#client.getLatestSequence(record.key);
      if (current < record.next) await this.#client.getSequence(record.key, record.next - current);
      return;
    }
    const { key, value, ttlMs } = record;
    if (this.#options.isIfAbsent) await this.#client.putIfAbsent(key, value, { ttlMs });
    else await this.#client.put(key, value, { ttlMs });
  }

  #nextResult(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }
}
