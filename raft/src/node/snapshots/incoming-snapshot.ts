/**
 * The receiving side of one resumable snapshot transfer, which may span several connections. `SnapshotReceiver` creates
 * it and attaches the streams.
 */
import {
  errorToWire,
  RheaError,
  writeError,
  type Logger,
  type RpcStream,
  type Scheduler,
  type TimerHandle,
} from "@rhea/common";
import type { SnapshotChunk, SnapshotReplyInit } from "@rhea/proto";
import type { InstalledSnapshot } from "../apply.js";
import { receiverTimeoutMs } from "./timeouts.js";
import type { ChunkWriter } from "./chunk-writer.js";
import type { StagedDone } from "./staged-slot.js";
import { WINDOW } from "./transfer.js";

export type ChunkStream = RpcStream<SnapshotChunk, SnapshotReplyInit>;

/** Beyond this, the stream is paused. */
const MAX_QUEUED_BYTES = 2 * WINDOW.maxBytes;

export interface IncomingSnapshotOptions {
  readonly groupId: number;
  readonly writer: ChunkWriter;
  /** Nothing is written before this has resolved. */
  readonly ready: Promise<void> | undefined;
  readonly scheduler: Scheduler;
  readonly logger: Logger;
  deliver(staged: InstalledSnapshot, done: StagedDone): void;
  onEnd: StagedDone;
}

/** Sends the final reply and closes the stream. */
export function replyAndClose(stream: ChunkStream, error: RheaError | undefined): void {
  stream.send(error === undefined ? { accepted: true, done: true } : { error: errorToWire(error) });
  stream.close();
}

/** Writes the chunks of all its connections in one queue, and answers on the newest. */
export class IncomingSnapshot {
  readonly groupId: number;
  readonly #options: IncomingSnapshotOptions;
  /** `delivered`: the group owns the files, and finishes the install even if the sender is gone. */
  #state: "receiving" | "delivered" | "ended" = "receiving";
  #stream: ChunkStream | undefined;
  #tail: Promise<void> = Promise.resolve();
  #queuedBytes = 0;
  #timer: TimerHandle | undefined;

  constructor(options: IncomingSnapshotOptions) {
    this.#options = options;
    this.groupId = options.groupId;
    this.#enqueue(async () => {
      await options.ready;
      await options.writer.open();
    });
  }

  /** Whether it waits for its sender to come back. */
  get isInterrupted(): boolean {
    return this.#state === "receiving" && this.#stream === undefined;
  }

  get isDelivered(): boolean {
    return this.#state === "delivered";
  }

  /** Continues with this connection. This end may not have noticed yet that the one before is broken. */
  attach(stream: ChunkStream): void {
    const before = this.#stream;
    this.#stream = stream;
    before?.close(new RheaError("UNAVAILABLE", "the snapshot goes on over another connection"));
    this.#resetTimeout();
    this.#enqueue(async () => this.#acknowledge(stream));
  }

  detach(stream: ChunkStream): void {
    if (stream === this.#stream) this.#stream = undefined;
  }

  take(stream: ChunkStream, chunk: SnapshotChunk): void {
    if (stream !== this.#stream || this.#state !== "receiving") return;
    this.#resetTimeout();
    this.#queue(chunk.data.length);
    this.#enqueue(async () => {
      if (chunk.end) return this.#deliver(chunk);
      await this.#options.writer.write(chunk);
      this.#queue(-chunk.data.length);
      this.#acknowledge(stream);
    });
  }

  /** Fails the transfer and removes its files, unless they were delivered to the group. */
  abort(error: RheaError): void {
    if (this.#state !== "receiving") return;
    const { writer, logger, groupId } = this.#options;
    this.#end(error);
    this.#tail = this.#tail
      .then(() => writer.discard())
      .catch((thrown: unknown) => {
        logger.log("warn", "cannot remove a staged snapshot", { groupId, why: RheaError.from(thrown).message });
      });
  }

  async #deliver(end: SnapshotChunk): Promise<void> {
    const staged = await this.#options.writer.seal(end);
    if (this.#state !== "receiving") return;
    this.#state = "delivered";
    this.#timer?.cancel();
    this.#options.deliver(staged, (error) => this.#end(error));
  }

  #acknowledge(stream: ChunkStream): void {
    const { writtenBytes } = this.#options.writer;
    if (stream === this.#stream) stream.send({ writtenBytes });
  }

  #queue(bytes: number): void {
    const wasFull = this.#queuedBytes > MAX_QUEUED_BYTES;
    this.#queuedBytes += bytes;
    const isFull = this.#queuedBytes > MAX_QUEUED_BYTES;
    if (isFull || wasFull) this.#stream?.hold?.(isFull);
  }

  #enqueue(step: () => Promise<void>): void {
    this.#tail = this.#tail
      .then(() => (this.#state === "receiving" ? step() : undefined))
      .catch((thrown: unknown) => this.abort(writeError("staging a snapshot", thrown)));
  }

  #resetTimeout(): void {
    if (this.#state !== "receiving") return;
    const { scheduler, writer } = this.#options;
    const ms = receiverTimeoutMs(writer.totalBytes);
    this.#timer?.cancel();
    this.#timer = scheduler.setTimer(ms, () => {
      const has = `${writer.writtenBytes} of ${writer.totalBytes} bytes`;
      this.abort(new RheaError("DEADLINE_EXCEEDED", `nothing came for ${ms} ms after ${has}`));
    });
  }

  #end(error: RheaError | undefined): void {
    if (this.#state === "ended") return;
    this.#state = "ended";
    this.#timer?.cancel();
    const stream = this.#stream;
    this.#stream = undefined;
    if (stream !== undefined) replyAndClose(stream, error);
    this.#options.onEnd(error);
  }
}
