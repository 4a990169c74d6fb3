/**
 * Both ends of the stream that carries one store's steps to another. The steps of an event-loop turn share a message,
 * and so do the results. Results are matched by id, so a step that waits for an intent delays no other.
 */
import { RheaError, TransientMap, errorFromWire, errorToWire } from "@rhea/common";
import type { RpcChannel, RpcStream, Scheduler } from "@rhea/common";
import { TransactionMethods } from "@rhea/proto";
import type { KvResponses, KvResponsesInit, KvResultInit, TxnSteps, TxnStepsInit } from "@rhea/proto";
import type { StoreEngineOptions } from "../base/api.js";
import { FlushQueue, type Flushable } from "../base/flush-queue.js";
import { clusterMismatch } from "../base/protocol.js";

/** A message is sent as soon as it has this many bytes. A larger step would delay others, and needs its own call. */
export const BATCH_BYTES = 32 << 10;

type Options = Pick<StoreEngineOptions, "clusterId" | "storeId"> & { readonly env: { readonly scheduler: Scheduler } };

class Outbox<T> implements Flushable {
  readonly #flushes: FlushQueue;
  readonly #send: (items: T[]) => void;
  readonly #items: T[] = [];
  #bytes = 0;

  constructor(scheduler: Scheduler, send: (items: T[]) => void) {
    this.#flushes = new FlushQueue(scheduler);
    this.#send = send;
  }

  add(item: T, bytes: number): void {
    this.#items.push(item);
    if ((this.#bytes += bytes) >= BATCH_BYTES) this.flush();
    else this.#flushes.schedule(this);
  }

  flush(): void {
    this.#bytes = 0;
    if (this.#items.length > 0) this.#send(this.#items.splice(0));
  }
}

/** The receiving end. `propose` takes an encoded Command, and returns its encoded CommandResult. */
export function serveSteps(
  stream: RpcStream<TxnSteps, KvResponsesInit>,
  options: Options,
  propose: (command: Uint8Array) => Promise<Uint8Array>,
): void {
  const outbox = new Outbox<KvResultInit>(options.env.scheduler, (results) => stream.send({ results }));
  const onMessage = ({ clusterId, steps }: TxnSteps): void => {
    const mismatch = clusterMismatch(clusterId, options);
    if (mismatch !== undefined) {
      stream.close(mismatch);
      return;
    }
    for (const { id, command } of steps)
      propose(command).then(
        (commandResult) => outbox.add({ id, commandResult }, commandResult.length),
        (error: unknown) => outbox.add({ id, error: errorToWire(RheaError.from(error)) }, 0),
      );
  };
  stream.listen({ onMessage, onClose: () => undefined });
}

/** The sending end. It never reconnects: its owner replaces it once it is closed. */
export class StepStream {
  readonly channel: RpcChannel;
  readonly #scheduler: Scheduler;
  readonly #stream: RpcStream<KvResponses, TxnStepsInit>;
  readonly #outbox: Outbox<{ id: number; command: Uint8Array }>;
  readonly #unanswered = new TransientMap<number, (outcome: Uint8Array | RheaError) => void>();
  #lastId = 0;
  #receivedMessages = 0;
  #isClosed = false;

  constructor(channel: RpcChannel, { clusterId, env }: Options) {
    this.channel = channel;
    this.#scheduler = env.scheduler;
    this.#stream = channel.stream(TransactionMethods.Steps);
    this.#outbox = new Outbox(env.scheduler, (steps) => this.#stream.send({ clusterId, steps }));
    this.#stream.listen({ onMessage: (message) => this.#onMessage(message), onClose: (cause) => this.close(cause) });
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Returns the encoded CommandResult. Throws the receiver's error, or UNAVAILABLE if the outcome is unknown. */
  send(command: Uint8Array, timeoutMs: number): Promise<Uint8Array> {
    const [id, receivedBefore] = [++this.#lastId, this.#receivedMessages];
    return new Promise((resolve, reject) => {
      const timer = this.#scheduler.setTimer(timeoutMs, () => {
        // Steps would pile up in the buffer of a silent stream.
        if (this.#receivedMessages === receivedBefore) this.close();
        else settle(this.#noResponse());
      });
      const settle = (outcome: Uint8Array | RheaError): void => {
        timer.cancel();
        this.#unanswered.delete(id);
        if (outcome instanceof RheaError) reject(outcome);
        else resolve(outcome);
      };
      this.#unanswered.set(id, settle);
      this.#outbox.add({ id, command }, command.length);
    });
  }

  /** Fails the unanswered steps. */
  close(cause?: Error): void {
    const error = this.#noResponse(cause);
    for (const settle of [...this.#unanswered.values()]) settle(error);
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#stream.close(error);
  }

  #onMessage({ results }: KvResponses): void {
    this.#receivedMessages++;
    for (const { id, error, commandResult } of results)
      this.#unanswered.get(id)?.(error === null ? commandResult : errorFromWire(error));
  }

  #noResponse(cause?: Error): RheaError {
    return new RheaError("UNAVAILABLE", `the store at ${this.channel.address} did not respond`, { cause });
  }
}
