/**
 * The events that wait for one watcher's connection. They are written in slices, one at a time, because TLS copies all
 * that it is given: a stalled watcher then holds one slice of its own, beside the batches that it shares.
 */
import type { EventStream } from "../http/event-stream.js";
import { Problem } from "../http/problem.js";

const SLICE_BYTES = 32 << 10;
/** While memory is short, a watcher must take 1 MB/s, and may pause for this long. */
const GRACE_MS = 2_000;
const BYTES_PER_MS = 1_000;

export interface Message {
  /** Whole events. It may throw, but only between two of them. */
  readonly pieces: Iterator<Buffer, void>;
  /** The memory that it keeps alive. */
  readonly bytes: number;
  /** Called once, when it has been written or dropped. */
  readonly release?: () => void;
}

export class Outbox {
  /** Of the messages that are not yet written in full. */
  bytes = 0;
  readonly #stream: EventStream;
  readonly #onEmpty: () => void;
  readonly #queue: Message[] = [];
  /** What is left of the first message's current piece. */
  #rest: Buffer | undefined;
  /** Set while a slice is being written. */
  #writingSinceMs: number | undefined;
  #dueMs = 0;
  #ending: Problem | undefined;

  constructor(stream: EventStream, onEmpty: () => void) {
    this.#stream = stream;
    this.#onEmpty = onEmpty;
  }

  get isEmpty(): boolean {
    return this.#queue.length === 0;
  }

  /** For how long the connection has taken nothing of what waits. */
  stalledMs(nowMs: number): number {
    return nowMs - (this.#writingSinceMs ?? nowMs);
  }

  isTooSlow(nowMs: number): boolean {
    return !this.isEmpty && nowMs > this.#dueMs;
  }

  push(message: Message): void {
    this.bytes += message.bytes;
    if (this.#queue.push(message) > 1) return;
    this.#dueMs = performance.now() + GRACE_MS;
    this.#writeNext();
  }

  /** Ends the stream after the message in progress, which must not be cut short. Push nothing after this. */
  end(problem: Problem): void {
    this.#ending ??= problem;
    this.#drop(1);
    if (this.isEmpty) this.#stream.end(this.#ending);
  }

  /** Call it when the connection has closed. */
  clear(): void {
    this.#drop(0);
    this.#rest = undefined;
  }

  #drop(from: number, count = Infinity): void {
    for (const { bytes, release } of this.#queue.splice(from, count)) {
      this.bytes -= bytes;
      release?.();
    }
  }

  readonly #writeNext = (error?: Error | null): void => {
    // The response closes after a failed write.
    if (error) return;
    this.#writingSinceMs = undefined;
    for (let message = this.#queue[0]; message !== undefined; message = this.#queue[0]) {
      const slice = this.#nextSlice(message);
      if (slice !== undefined) {
        const nowMs = (this.#writingSinceMs = performance.now());
        this.#dueMs = Math.min(nowMs + GRACE_MS, this.#dueMs + slice.length / BYTES_PER_MS);
        this.#stream.write(slice, this.#writeNext);
        return;
      }
      this.#drop(0, 1);
    }
    if (this.#ending === undefined) this.#onEmpty();
    else this.#stream.end(this.#ending);
  };

  /** Joins small pieces and divides large ones. Undefined at the end of the message. */
  #nextSlice(message: Message): Buffer | undefined {
    const parts: Buffer[] = [];
    for (let room = SLICE_BYTES; room > 0;) {
      const piece = this.#rest ?? this.#nextPiece(message);
      if (piece === undefined) break;
      const fits = piece.length <= room;
      parts.push(fits ? piece : piece.subarray(0, room));
      this.#rest = fits ? undefined : piece.subarray(room);
      room -= piece.length;
    }
    return parts.length > 1 ? Buffer.concat(parts) : parts[0];
  }

  #nextPiece({ pieces }: Message): Buffer | undefined {
    try {
      return pieces.next().value ?? undefined;
    } catch (error) {
      this.end(Problem.from(error));
      return undefined;
    }
  }
}
