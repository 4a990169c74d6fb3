/**
 * Pipelines the log appends of successive Ready cycles. Several may be in flight, and responses are released once the
 * records they depend on are durable.
 */
import type { LogRecord, RaftLog } from "../log/api.js";

interface InflightAppend<T> {
  readonly awaited: T[];
}

/**
 * Writes each Ready cycle's records with one append and delivers what waited for it. The log resolves appends in call
 * order, so only the newest needs tracking. If an append fails, what waited for it is never delivered.
 */
export class AppendPipeline<T> {
  readonly #log: RaftLog;
  readonly #deliver: (awaited: readonly T[]) => void;
  readonly #onFailed: (error: unknown) => void;
  #newest: InflightAppend<T> | undefined;
  #last: Promise<void> = Promise.resolve();

  constructor(log: RaftLog, deliver: (awaited: readonly T[]) => void, onFailed: (error: unknown) => void) {
    this.#log = log;
    this.#deliver = deliver;
    this.#onFailed = onFailed;
  }

  /** Whether everything written is durable. */
  get isIdle(): boolean {
    return this.#newest === undefined;
  }

  /**
   * Writes `records` and delivers `awaited` once these, and all before them, are durable. The records must reach the
   * log within this call: the Ready cycle applies next, which may destroy their group.
   */
  append(records: readonly LogRecord[], awaited: T[]): void {
    if (records.length === 0) {
      if (awaited.length === 0) return;
      // There is nothing to write, but the responses must wait for earlier appends, of which the newest completes last.
      if (this.#newest === undefined) this.#deliver(awaited);
      else for (const item of awaited) this.#newest.awaited.push(item);
      return;
    }
    const inflight: InflightAppend<T> = { awaited };
    this.#newest = inflight;
    this.#last = this.#log.append(records).then(() => {
      if (this.#newest === inflight) this.#newest = undefined;
      this.#deliver(inflight.awaited);
    }, this.#onFailed);
  }

  /** Resolves when nothing is in flight any more. */
  drain(): Promise<void> {
    return this.#last;
  }
}
