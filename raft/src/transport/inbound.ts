/**
 * The receiving side of the message streams: handshake first, then batches until the stream breaks or a newer one
 * replaces it.
 *
 * No batch is delivered, and the handshake is not answered, until the sender's incarnation (its start counter) is
 * durably recorded. Otherwise this store could act on a vote, crash, and then fail to notice that the sender's disk was
 * rolled back to before that vote.
 */
import { RheaError, type Logger, type RpcServer, type RpcStream, errorToWire } from "@rhea/common";
import { RaftMethods, type Handshake, type RaftBatch, type RaftBatchReplyInit } from "@rhea/proto";
import type { Handshaker } from "./handshake.js";

export interface InboundOptions {
  readonly handshaker: Handshaker;
  readonly logger: Logger;
  /** A store dialled in: it is alive. */
  onConnected(storeId: number, incarnation: number): void;
  /** `incarnation`: that of the process which opened the stream. */
  onBatch(fromStore: number, incarnation: number, batch: RaftBatch): void;
}

type BatchStream = RpcStream<RaftBatch, RaftBatchReplyInit>;

/** Accepts message streams of other stores. */
export class Inbound {
  readonly #options: InboundOptions;
  readonly #streams = new Map<number, BatchStream>();
  #isClosed = false;

  constructor(options: InboundOptions) {
    this.#options = options;
  }

  /** Registers the method on the owner's server. */
  addTo(server: RpcServer): void {
    server.stream(RaftMethods.Messages, (stream: BatchStream) => this.#accept(stream));
  }

  close(): void {
    this.#isClosed = true;
    for (const stream of this.#streams.values()) stream.close(new RheaError("SHUTTING_DOWN", "the store is closing"));
    this.#streams.clear();
  }

  #accept(stream: BatchStream): void {
    let caller: Handshake | undefined;
    let isEnded = false;
    /** Batches that arrived before the caller's incarnation was durably recorded. */
    let early: RaftBatch[] | undefined;
    const take = (batch: RaftBatch): void => {
      // Raft tolerates late messages from a replaced stream, but nothing may be delivered after close().
      if (caller === undefined || this.#isClosed) return;
      if (!this.#options.handshaker.isNewest(caller)) {
        // A disk and its copy may both be running, and the newer boot would not know what the older one promises. Its
        // next handshake is rejected.
        stream.close();
        return;
      }
      const { storeId, incarnation } = caller;
      if (batch.logFrame !== 0) this.#options.handshaker.recordLogPosition(caller, batch.logFrame);
      this.#options.onBatch(storeId, incarnation, batch);
    };
    const establish = (handshake: Handshake): void => {
      if (isEnded || this.#isClosed) return;
      this.#establish(stream, handshake);
      const waiting = early ?? [];
      early = undefined;
      for (const batch of waiting) take(batch);
    };
    stream.listen({
      onMessage: (batch) => {
        if (early !== undefined) early.push(batch);
        else if (caller !== undefined) take(batch);
        else {
          const handshake = (caller = this.#handshake(stream, batch));
          if (handshake === undefined) return;
          const recorded = this.#options.handshaker.whenRecorded(handshake.storeId);
          if (recorded === undefined) establish(handshake);
          else {
            early = [];
            void recorded.then(() => establish(handshake));
          }
        }
      },
      onClose: () => {
        isEnded = true;
        if (caller !== undefined && this.#streams.get(caller.storeId) === stream) this.#streams.delete(caller.storeId);
      },
    });
  }

  /** Returns the caller's handshake, or undefined after refusing it. */
  #handshake(stream: BatchStream, { handshake }: RaftBatch): Handshake | undefined {
    const { handshaker, logger } = this.#options;
    const refusal = this.#isClosed
      ? new RheaError("SHUTTING_DOWN", "the store is closing")
      : handshake === null
        ? new RheaError("INVALID_ARGUMENT", `${stream.remote}: the first message of a raft stream must be a handshake`)
        : handshaker.check(handshake, stream.caller);
    if (refusal === undefined) return handshake ?? undefined;
    const { code, message: why } = refusal;
    logger.log("error", "refused a raft stream", { remote: stream.remote, storeId: handshake?.storeId, code, why });
    stream.send({ error: errorToWire(refusal) });
    stream.close();
    return undefined;
  }

  #establish(stream: BatchStream, { storeId, incarnation }: Handshake): void {
    this.#streams.get(storeId)?.close();
    this.#streams.set(storeId, stream);
    stream.send({ handshake: this.#options.handshaker.handshake(storeId) });
    this.#options.onConnected(storeId, incarnation);
  }
}
