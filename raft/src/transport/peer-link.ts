/**
 * The outgoing connection to one store: a stream that this side dials, a bounded queue, and reconnection with backoff.
 * It never resends lost messages; raft does, once the peer is reported unreachable.
 */
import {
  LONG_STEP_BYTES,
  RheaError,
  scheduleLongStep,
  errorFromWire,
  backoffMs,
  type Environment,
  type RpcChannel,
  type RpcStream,
  type TimerHandle,
} from "@rhea/common";
import { RaftMethods, type RaftBatchInit, type RaftBatchReply, type RaftMessageInit } from "@rhea/proto";
import { Outbox } from "./outbox.js";
import type { Handshaker } from "./handshake.js";

const BACKOFF = { firstMs: 100, maxMs: 2_000 };
/** An attempt that has not been answered by then has failed. */
const CONNECT_TIMEOUT_MS = 5_000;
/** Bytes given to a stream and not yet sent, above which heartbeats are dropped. */
const MAX_UNSENT_BYTES = 16 * 1024 * 1024;
/** Batches that may be sent before the handshake response arrives. */
const MAX_EARLY_BATCHES = 64;

/** The minimum time between log lines about failures: for the same failure, and for a new outage or rejection. */
const LOG_MS = { again: 60_000, changed: 2_000 } as const;

const REFUSALS: readonly string[] = ["CLUSTER_MISMATCH", "STALE_IDENTITY", "VERSION_UNSUPPORTED", "NOT_FOUND"];

export interface LinkOptions extends Pick<Environment, "net" | "clock" | "scheduler" | "rng" | "logger"> {
  readonly storeId: number;
  /** Bytes of entries that may wait; more are dropped. */
  readonly maxQueuedBytes: number;
  readonly handshaker: Handshaker;
  resolve(storeId: number): string | undefined;
  /** A message could not be sent. */
  onDropped(message: RaftMessageInit): void;
  /** The stream broke, so that anything sent recently may be lost. */
  onBroken(storeId: number): void;
  /**
   * The process at the other end is taken to be gone: a connection that worked has ended, and the next one was refused.
   */
  onGone(storeId: number): void;
  /** The process at the other end answered the handshake. */
  onUp(storeId: number): void;
  /** The other process has seen a newer incarnation of this one, so the local disk is stale. */
  onStale(error: RheaError): void;
  onSent(messages: number): void;
}

/** The state of the outgoing connection to one store. */
export interface LinkStats {
  /** The store at the other end. */
  readonly storeId: number;
  /** `idle` dials with the next message; `waiting` is backing off after a failure. */
  readonly state: "idle" | "connecting" | "open" | "waiting" | "closed";
  /** Messages that have not left, excluding heartbeats. */
  readonly queuedMessages: number;
  /** Their bytes, and those given to the connection. */
  readonly queuedBytes: number;
  /** Attempts in a row that failed. */
  readonly failures: number;
}

type LinkState =
  /** Nothing is connected; the next message dials. */
  | { readonly kind: "idle" }
  /** Backing off after a failure. */
  | { readonly kind: "waiting"; readonly timer: TimerHandle }
  | {
      readonly kind: "open";
      readonly channel: RpcChannel;
      readonly stream: RpcStream<RaftBatchReply, RaftBatchInit>;
      readonly timer: TimerHandle;
    }
  | { readonly kind: "closed" };

export class PeerLink {
  readonly storeId: number;
  readonly outbox: Outbox;
  readonly #options: LinkOptions;
  #state: LinkState = { kind: "idle" };
  #isEstablished = false;
  #isWritable = true;
  #isFlushDeferred = false;
  #earlyBatches = 0;
  #failures = 0;
  /** The last line about a failure; `level` is undefined once the store's recovery has been logged. */
  #lastWarning: { readonly atMs: number; level: "warn" | "error" | undefined } = { atMs: -Infinity, level: undefined };
  /** Why the other side, or this one, ended the handshake. */
  #refusal: RheaError | undefined;
  /** The last stream worked and broke: a refused connection now means that the process is gone. */
  #wasReset = false;

  constructor(options: LinkOptions) {
    this.storeId = options.storeId;
    this.outbox = new Outbox(options.maxQueuedBytes);
    this.#options = options;
  }

  /** Whether the last attempts to reach the store have failed, and no later one has succeeded. */
  get isDown(): boolean {
    return this.#failures > 0;
  }

  /** Whether the other side has answered on the present connection. */
  get isUp(): boolean {
    return this.#isEstablished;
  }

  stats(): LinkStats {
    const { storeId } = this;
    const { kind } = this.#state;
    const unsentBytes = this.#state.kind === "open" ? this.#state.stream.queuedBytes : 0;
    return {
      storeId,
      state: kind === "open" && !this.#isEstablished ? "connecting" : kind,
      queuedMessages: this.outbox.messages,
      queuedBytes: this.outbox.bytes + unsentBytes,
      failures: this.#failures,
    };
  }

  /** Sends what is in the outbox, dialling if need be; what cannot be sent now stays queued or is dropped. */
  flush(): void {
    this.#flush(this.outbox.bytes > LONG_STEP_BYTES);
  }

  /** Encoding a large backlog blocks the event loop, so with `isLarge` it is sent in an iteration of its own. */
  #flush(isLarge: boolean): void {
    if (this.outbox.isEmpty()) return;
    if (this.#state.kind === "idle") this.#dial();
    if (this.#state.kind !== "open") {
      this.#dropAll();
      return;
    }
    const { stream } = this.#state;
    if (!this.#isEstablished && ++this.#earlyBatches > MAX_EARLY_BATCHES) {
      this.#dropAll();
      return;
    }
    if (isLarge && this.#isWritable && !this.#isFlushDeferred) {
      this.#isFlushDeferred = true;
      scheduleLongStep(this.#options.scheduler, () => {
        this.#isFlushDeferred = false;
        this.#flush(false);
      });
    }
    // Heartbeats do not wait behind queued entries, unless even they pile up.
    if (!this.#isWritable || isLarge) {
      if (stream.queuedBytes > MAX_UNSENT_BYTES) this.outbox.dropHeartbeats();
      else if (this.outbox.hasHeartbeats) stream.send(this.#take(true));
      return;
    }
    for (let isWritable = true; isWritable && !this.outbox.isEmpty();) {
      isWritable = stream.send(this.#take(false));
      this.#isWritable = isWritable;
    }
  }

  /** Ends the backoff, because the other process is known to be alive. */
  wake(): void {
    this.#failures = 0;
    if (this.#state.kind !== "waiting") return;
    this.#state.timer.cancel();
    this.#state = { kind: "idle" };
  }

  close(): void {
    const state = this.#state;
    this.#state = { kind: "closed" };
    this.outbox.clear();
    if (state.kind === "waiting" || state.kind === "open") state.timer.cancel();
    if (state.kind === "open") {
      state.stream.close();
      state.channel.close();
    }
  }

  #take(heartbeatsOnly: boolean): RaftBatchInit {
    const batch = this.outbox.takeBatch(heartbeatsOnly, this.#options.clock.monotonicMs());
    this.#options.onSent(batch.messages?.length ?? 0);
    const isHeartbeat = batch.heartbeat !== undefined || batch.heartbeatAck !== undefined;
    return isHeartbeat ? { ...batch, logFrame: this.#options.handshaker.local.durableFrame() ?? 0 } : batch;
  }

  #dropAll(): void {
    for (const message of this.outbox.clear()) this.#options.onDropped(message);
  }

  #dial(): void {
    const { net, scheduler, handshaker, storeId } = this.#options;
    const address = this.#options.resolve(storeId);
    if (address === undefined) {
      this.#backOff(new RheaError("UNAVAILABLE", "its address is unknown"));
      return;
    }
    const channel = net.connect(address);
    const stream = channel.stream(RaftMethods.Messages);
    const timer = scheduler.setTimer(CONNECT_TIMEOUT_MS, () => {
      if (!this.#isEstablished)
        stream.close(new RheaError("UNAVAILABLE", `store ${storeId} at ${address} does not answer`));
    });
    this.#refusal = undefined;
    this.#isEstablished = false;
    this.#isWritable = true;
    this.#earlyBatches = 0;
    this.#state = { kind: "open", channel, stream, timer };
    stream.listen({
      onMessage: (reply) => this.#onReply(reply, stream),
      onClose: (error) => this.#onClose(stream, error),
      onDrain: () => {
        if (this.#isCurrent(stream)) {
          this.#isWritable = true;
          this.flush();
        }
      },
    });
    stream.send({ handshake: handshaker.handshake(storeId) });
  }

  #isCurrent(stream: RpcStream<RaftBatchReply, RaftBatchInit>): boolean {
    return this.#state.kind === "open" && this.#state.stream === stream;
  }

  #onReply(reply: RaftBatchReply, stream: RpcStream<RaftBatchReply, RaftBatchInit>): void {
    if (!this.#isCurrent(stream)) return;
    const { storeId, handshaker } = this.#options;
    const refusal =
      reply.error === null
        ? reply.handshake === null
          ? undefined
          : handshaker.checkReply(reply.handshake, storeId)
        : errorFromWire(reply.error);
    if (refusal !== undefined) {
      this.#refusal = refusal;
      stream.close(refusal);
      // `onStale` can stop this process. The same code from `checkReply` means that the other disk is stale.
      if (reply.error !== null && refusal.code === "STALE_IDENTITY") this.#options.onStale(refusal);
      return;
    }
    if (this.#lastWarning.level !== undefined)
      this.#options.logger.log("info", "store is reachable again", { storeId });
    this.#lastWarning.level = undefined;
    this.#isEstablished = true;
    this.#wasReset = false;
    this.#failures = 0;
    if (this.#state.kind === "open") this.#state.timer.cancel();
    this.#options.onUp(storeId);
  }

  #onClose(stream: RpcStream<RaftBatchReply, RaftBatchInit>, error: Error | undefined): void {
    if (this.#state.kind !== "open" || this.#state.stream !== stream) return;
    this.#state.timer.cancel();
    this.#state.channel.close();
    const wasEstablished = this.#isEstablished;
    this.#isEstablished = false;
    this.#dropAll();
    if (wasEstablished) {
      // Redial at once, to find out whether the process died or only the connection.
      this.#wasReset = true;
      this.#state = { kind: "idle" };
      this.#dial();
      this.#options.onBroken(this.storeId);
      return;
    }
    const isGone = this.#wasReset && error instanceof RheaError && error.details.isConnectionRefused === true;
    this.#wasReset = false;
    this.#backOff(this.#refusal ?? error ?? new RheaError("UNAVAILABLE", "the stream was closed without an answer"));
    if (isGone) this.#options.onGone(this.storeId);
    else this.#options.onBroken(this.storeId);
  }

  #logWarning(error: Error): void {
    const { clock, logger, storeId } = this.#options;
    const level = isRefusal(error) ? "error" : "warn";
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#lastWarning.atMs < (level === this.#lastWarning.level ? LOG_MS.again : LOG_MS.changed)) return;
    this.#lastWarning = { atMs: nowMs, level };
    logger.log(level, "cannot reach store", { storeId, why: error.message });
  }

  #backOff(error: Error): void {
    const { scheduler, rng } = this.#options;
    const delayMs = backoffMs(BACKOFF, this.#failures, rng);
    this.#logWarning(error);
    this.#failures++;
    this.#state = {
      kind: "waiting",
      timer: scheduler.setTimer(delayMs, () => {
        if (this.#state.kind === "waiting") this.#state = { kind: "idle" };
      }),
    };
  }
}

/** Whether the other side answered and refused, in contrast to not being there. */
function isRefusal(error: Error): boolean {
  return error instanceof RheaError && REFUSALS.includes(error.code);
}
