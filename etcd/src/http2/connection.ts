/**
 * One HTTP/2 connection of the etcd port, after its preface. It schedules parsing, writes and listener events in the
 * keyspace's CPU share, and enforces timeouts.
 */
import { isError, InvariantError, RheaError, TransientMap, Semaphore, type Logger } from "@rhea/common";
import { resumable, type Session, type Pages, type Status } from "../call.js";
import { ERRORS } from "../status.js";
import { FrameWriter } from "./frame-writer.js";
import type { Field } from "./hpack.js";
import type { KeyspaceUsage } from "./memory-account.js";
import { TICK_MS, PER_CALL, PER_CONNECTION, PER_KEYSPACE } from "./limits.js";
import { Sender } from "./send-queue.js";
import { PingAcks, type Time } from "./ping-acks.js";
import { ERROR_CODE, FRAME, MAX_31_BITS, ConnectionError } from "./protocol.js";
import { Receiver } from "./receiver.js";
import { readHead } from "./request-head.js";
import { Stream, type StreamHost } from "./stream.js";

/** A connection's socket. None of its methods calls back before it returns. */
export interface Link {
  /** Who is at the other end, for the log. */
  readonly remote: string;
  /** The most that is written at once. */
  readonly writeBytes: number;
  /** The socket did not accept the last write within one event-loop iteration. */
  readonly isBackedUp: boolean;
  /** Calls `onWritten` when the bytes are taken and the next write may follow. */
  write(bytes: Buffer, onWritten: () => void): void;
  /** Calls `run` after the current callback and the promise callbacks that it has triggered. */
  soon(run: () => void): void;
  setPaused(isPaused: boolean): void;
  /** Closes our side, and continues reading: a reset could make the peer drop what it has received. */
  end(): void;
  destroy(): void;
}

type State =
  | "open"
  /** The first GOAWAY was sent. Calls in flight are still accepted. */
  | "draining"
  /** The final GOAWAY has named the last stream. */
  | "finishing"
  /** No calls remain and input is discarded. The last frames are being flushed. */
  | "ended"
  /** Our side is closed. */
  | "lingering"
  | "destroyed";

const PING = { alive: Buffer.from("alive?  "), draining: Buffer.from("goodbye?") } as const;
/** A plain copy, because a spread leaves out the message of an Error. */
const TOO_MANY: Status = {
  code: ERRORS.tooManyRequests.code,
  message: ERRORS.tooManyRequests.message,
  kind: ERRORS.tooManyRequests.kind,
};
const STALLED_SECONDS = (PER_CONNECTION.stalledTicks * TICK_MS) / 1_000;

const memoryOf = ({ path, token }: Stream): number => PER_CALL.overheadBytes + path.length + token.length;

export interface ConnectionDependencies {
  readonly pages: Pages;
  /** The memory and calls of all connections of this keyspace. */
  readonly load: KeyspaceUsage;
  /** Logs why the server closed a connection. */
  readonly logger: Logger;
  readonly time: Time;
}

export class Connection implements StreamHost {
  readonly sender: Sender;
  readonly pings: PingAcks;
  heldBytes = 0;
  readonly streams = new TransientMap<number, Stream>();
  readonly #requestBytes = new Semaphore(PER_CONNECTION.requestBytes);
  readonly #link: Link;
  readonly #session: Session;
  readonly #pages: Pages;
  readonly #load: KeyspaceUsage;
  readonly #logger: Logger;
  readonly #frames = new FrameWriter(() => this.wake());
  readonly #receiver: Receiver;
  #state: State = "open";
  #lastAcceptedId = 0;
  /** Streams whose listeners have yet to be notified. */
  readonly #cancelled: Stream[] = [];
  readonly #drained = new Set<Stream>();
  /** Whether the connection's next step is queued or running. */
  #isRunning = false;
  #isWoken = false;
  #isFlushDue = false;
  #hasInput = false;
  #isPaused = false;
  /** The size of the write in flight, or 0. There is at most one. */
  #writingBytes = 0;
  /** Since the last tick. */
  #hasWritten = false;
  #cancels = 0;
  readonly #ticks = { stalled: 0, silent: 0, lingering: 0 };

  constructor(link: Link, session: Session, { pages, load, logger, time }: ConnectionDependencies) {
    this.#link = link;
    this.#session = session;
    this.#pages = pages;
    this.#load = load;
    session.onConnected?.(load);
    this.#logger = logger;
    this.sender = new Sender(this.#frames, link.writeBytes);
    this.pings = new PingAcks(this.#frames, time);
    this.#receiver = new Receiver(this);
  }

  get maxMessageBytes(): number {
    return this.#session.maxMessageBytes();
  }

  /** Takes the next bytes of the peer. */
  receive(chunk: Buffer): void {
    if (this.#isOver()) return;
    this.#receiver.frame.push(chunk);
    this.#ticks.silent = 0;
    this.#hasInput = true;
    this.#run();
    this.#pauseWhileInputWaits();
  }

  /**
   * Starts a graceful shutdown. The ping's acknowledgement proves that no more calls are in flight (RFC 9113, section
   * 6.8).
   */
  drain(): void {
    if (this.#state !== "open") return;
    this.#state = "draining";
    this.#frames.goAway(MAX_31_BITS, ERROR_CODE.none, "");
    this.#frames.frame(FRAME.ping, 0, 0, PING.draining);
  }

  /** Takes no more calls, and ends the open ones with this status. */
  stop(status: Status): void {
    this.refuseNewStreams();
    for (const stream of this.streams.values()) stream.fail(status);
  }

  /** Ends at once. Also for when the socket has closed; `why` is logged. */
  destroy(why?: string): void {
    if (this.#state === "destroyed") return;
    if (why !== undefined) this.#logEnd(why);
    this.#state = "destroyed";
    this.#dropCalls();
    this.#frames.take(Infinity);
    this.#load.report(this, 0);
    this.#link.destroy();
  }

  /** Enforces the timeouts. Call it every TICK_MS. */
  tick(): void {
    const ticks = this.#ticks;
    const { sender } = this;
    const isStalled =
      (this.#writingBytes > 0 && !this.#hasWritten) || (sender.queuedBytes > 0 && !sender.hasProgressed);
    ticks.stalled = isStalled ? ticks.stalled + 1 : 0;
    this.#hasWritten = sender.hasProgressed = false;
    this.#cancels = 0;
    let requestTicks = 0;
    for (const stream of this.streams.values()) requestTicks = Math.max(requestTicks, stream.requests.tick());
    if (this.#state === "lingering") {
      if (++ticks.lingering > PER_CONNECTION.lingerTicks) this.destroy();
    } else if (ticks.stalled > PER_CONNECTION.stalledTicks) {
      this.destroy(`it has read none of its responses for ${STALLED_SECONDS} s`);
    } else if (requestTicks > PER_CONNECTION.stalledTicks) {
      this.destroy(`it has sent nothing of a long request for ${STALLED_SECONDS} s`);
    } else if (++ticks.silent > 2 * PER_CONNECTION.silentTicks) {
      this.destroy("it does not answer a ping");
    } else if (ticks.silent === PER_CONNECTION.silentTicks && !this.#isOver()) {
      this.#frames.frame(FRAME.ping, 0, 0, PING.alive);
    }
  }

  onRequest(streamId: number, fields: readonly Field[], isLast: boolean): void {
    if (this.#cancels > PER_CONNECTION.cancelsPerTick)
      throw new ConnectionError(
        ERROR_CODE.enhanceYourCalm,
        `over ${PER_CONNECTION.cancelsPerTick} cancelled calls in ${TICK_MS} ms`,
      );
    if (this.#state === "finishing" || this.streams.size >= PER_CONNECTION.calls) {
      this.#frames.reset(streamId, ERROR_CODE.refusedStream);
      return;
    }
    this.#lastAcceptedId = streamId;
    let head = readHead(fields);
    if (this.#load.calls >= PER_KEYSPACE.calls && head !== undefined && "isGrpc" in head) {
      this.#session.onRefused?.(head.path, TOO_MANY);
      head = { ...resumable(head.path, TOO_MANY), httpStatus: head.isGrpc ? 200 : 503 };
    }
    if (head === undefined) {
      this.#frames.reset(streamId, ERROR_CODE.protocol);
    } else if ("httpStatus" in head) {
      this.#frames.trailersOnly(streamId, head, head.httpStatus);
      if (!isLast) this.#frames.reset(streamId, ERROR_CODE.none);
    } else {
      const stream = new Stream(streamId, head, this);
      this.streams.set(streamId, stream);
      this.#load.calls++;
      this.heldBytes += memoryOf(stream);
      stream.hasAllRequests = isLast;
      stream.serve(this.#session, this.#pages);
      if (isLast) stream.afterFrame();
    }
  }

  onPingAck(payload: Buffer): void {
    if (this.#state === "draining" && payload.equals(PING.draining)) this.refuseNewStreams();
  }

  isBackedUp(): boolean {
    return this.#link.isBackedUp;
  }

  reserve(bytes: number, onGranted: () => void): () => void {
    let releaseShared: (() => void) | undefined;
    const release = this.#requestBytes.acquire(
      bytes,
      () => (releaseShared = this.#load.requests.acquire(bytes, onGranted)),
    );
    return () => {
      releaseShared?.();
      release();
    };
  }

  wake(): void {
    if (this.#isWoken) return;
    this.#isWoken = true;
    this.#link.soon(this.#onWoken);
  }

  onWritable(stream: Stream): void {
    this.#drained.add(stream);
  }

  onCancel(stream: Stream): void {
    this.#cancels++;
    this.#cancelled.push(stream);
    this.wake();
  }

  onClose(stream: Stream): void {
    this.streams.delete(stream.id);
    if (this.#drained.size > 0) this.#drained.delete(stream);
    this.#load.calls--;
    this.heldBytes -= memoryOf(stream);
    this.wake();
  }

  refuseNewStreams(): void {
    if (this.#state !== "open" && this.#state !== "draining") return;
    this.#state = "finishing";
    this.#frames.goAway(this.#lastAcceptedId, ERROR_CODE.none, "");
  }

  abort(why: string, errorCode: number = ERROR_CODE.none): void {
    if (this.#isOver()) return;
    this.#logEnd(why);
    this.#state = "ended";
    this.#dropCalls();
    this.#frames.goAway(this.#lastAcceptedId, errorCode, why);
  }

  readonly #onWoken = (): void => {
    this.#isWoken = false;
    this.#reportMemory();
    this.#isFlushDue = true;
    this.#run();
  };

  readonly #onWritten = (): void => {
    this.#writingBytes = 0;
    this.#hasWritten = true;
    this.#onWoken();
  };

  #reportMemory(): void {
    if (this.#state !== "destroyed")
      this.#load.report(this, this.heldBytes + this.sender.queuedBytes + this.#frames.length + this.#writingBytes);
  }

  #run(): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    this.#session.tenant.run(this.#step, "network");
  }

  /**
   * Does one unit of work: a write, else a listener event, else parsing. Input comes last, so that open calls free
   * their memory before new ones start. Drains and cancellations are delivered only here, never from within a handler's
   * own `write` or `end`.
   */
  readonly #step = (): boolean => {
    try {
      if (this.#flush() || this.#notifyListener() || this.#parse()) return true;
    } catch (error) {
      this.#onError(error);
      return true;
    }
    this.#isRunning = false;
    this.#reportMemory();
    this.#pauseWhileInputWaits();
    return false;
  };

  #flush(): boolean {
    if (!this.#isFlushDue) return false;
    this.#isFlushDue = false;
    if (this.#writingBytes > 0 || this.#state === "lingering" || this.#state === "destroyed") return false;
    this.sender.fill();
    if (this.#state === "finishing" && this.streams.size === 0) this.#state = "ended";
    if (this.#frames.length > 0) {
      const bytes = this.#frames.take(this.#link.writeBytes);
      this.#writingBytes = bytes.length;
      this.pings.onSent(bytes.length);
      this.#link.write(bytes, this.#onWritten);
      return true;
    }
    if (this.#state === "ended") {
      this.#state = "lingering";
      this.#link.end();
    }
    return false;
  }

  #notifyListener(): boolean {
    const cancelled = this.#cancelled.pop();
    cancelled?.notifyCancel();
    if (cancelled !== undefined) return true;
    if (this.#drained.size === 0 || this.#link.isBackedUp) return false;
    const [drained] = this.#drained;
    if (drained !== undefined && this.#drained.delete(drained)) drained.notifyDrain();
    return true;
  }

  #parse(): boolean {
    if (!this.#hasInput) return false;
    if (this.#isOver()) {
      this.#receiver.frame.clear();
      return (this.#hasInput = false);
    }
    // Acknowledgements and refusals bypass flow control, so stop reading from a peer that does not read them.
    if (this.#frames.length > this.#link.writeBytes + PER_CONNECTION.replyBytes) return false;
    return (this.#hasInput = this.#receiver.step());
  }

  #onError(error: unknown): void {
    if (error instanceof ConnectionError) {
      this.abort(error.message, error.errorCode);
      return;
    }
    const { message, stack } = isError(error) ? error : RheaError.from(error);
    this.#logger.log("error", "a call of an etcd client failed", { keyspace: this.#session.keyspace, message, stack });
    this.abort("an internal error", ERROR_CODE.internal);
    // It must stop the process, and a step must not throw.
    if (error instanceof InvariantError) {
      this.#link.soon(() => {
        throw error;
      });
    }
  }

  #pauseWhileInputWaits(): void {
    if (this.#isPaused !== this.#hasInput) this.#link.setPaused((this.#isPaused = this.#hasInput));
  }

  #dropCalls(): void {
    for (const stream of this.streams.values()) stream.cancel();
  }

  #isOver(): boolean {
    return this.#state === "ended" || this.#state === "lingering" || this.#state === "destroyed";
  }

  #logEnd(why: string): void {
    const { keyspace } = this.#session;
    this.#logger.log("warn", "ended a connection of an etcd client", { keyspace, remote: this.#link.remote, why });
  }
}
