/** Holds audit lines while their sink is busy, up to a limit, and counts each as written or dropped. */
import { setTimeout as sleep } from "node:timers/promises";
import { RheaError } from "../errors.js";
import type { Logger } from "../logger.js";
import { rateLimitedLogger } from "../rate-limited-logger.js";
import type { AuditSink } from "./audit-sinks.js";
import { nodeClock } from "./time.js";

const QUEUE_BYTES = 8 << 20;
/** Lines are collected for this long, so that steady traffic needs few system calls. */
const LINGER_MS = 10;

export class AuditQueue {
  readonly counts = { written: 0, dropped: 0 };
  readonly #sink: AuditSink;
  readonly #logger: Logger;
  readonly #batches: { readonly lines: string[]; bytes: number }[] = [];
  /** Includes the batch that is being written. */
  readonly #held = { lines: 0, bytes: 0 };
  /** The only writer, so lines reach the sink in order. It is set while any line is held, and never rejects. */
  #writing: Promise<void> | undefined;

  constructor(sink: AuditSink, logger: Logger) {
    this.#sink = sink;
    this.#logger = rateLimitedLogger(logger, nodeClock);
  }

  /** `line` ends with a line break. */
  push(line: string): void {
    const bytes = Buffer.byteLength(line);
    if (this.#held.bytes + bytes > QUEUE_BYTES) {
      this.#drop(1, "its destination does not keep up");
      return;
    }
    let batch = this.#batches.at(-1);
    if (batch === undefined || batch.bytes + bytes > this.#sink.batchBytes)
      this.#batches.push((batch = { lines: [], bytes: 0 }));
    batch.lines.push(line);
    batch.bytes += bytes;
    this.#held.lines++;
    this.#held.bytes += bytes;
    this.#writing ??= this.#writeAll();
  }

  /** Waits until the queue is empty, for at most `timeoutMs`. */
  async flush(timeoutMs: number): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    await Promise.race([this.#writing, new Promise((resolve) => (timer = setTimeout(resolve, timeoutMs)))]);
    clearTimeout(timer);
    if (this.#held.lines > 0) this.#logger.log("warn", "the audit log was not flushed", { lines: this.#held.lines });
  }

  async #writeAll(): Promise<void> {
    do {
      if (this.#batches.length === 1) await sleep(LINGER_MS);
      for (const { lines, bytes } of this.#batches.splice(0, 1)) {
        try {
          await this.#sink.append(Buffer.from(lines.join("")));
          this.counts.written += lines.length;
        } catch (error) {
          this.#drop(lines.length, RheaError.from(error).message);
        }
        this.#held.lines -= lines.length;
        this.#held.bytes -= bytes;
      }
    } while (this.#batches.length > 0);
    this.#writing = undefined;
  }

  #drop(lines: number, why: string): void {
    this.counts.dropped += lines;
    this.#logger.log("warn", "the audit log is dropping lines", { why, dropped: this.counts.dropped });
  }
}
