/**
 * One HTTP/2 connection of the etcd port, after its preface. It schedules parsing, writes and listener events in the keyspace's CPU share, and enforces
 * timeouts.
 */
import { InvariantError, RheaError, type Logger } from "@rhea/common";
import { resumable, type Session, type Pages, type Status } from "../call.js";
import { Allowance } from "./allowance.js";
import { FrameWriter } from "./frame-writer.js";
import type { Field } from "./hpack.js";
import type { KeyspaceLoad } from "./load.js";
import { LOOK_MS, PER_CALL, PER_CONNECTION, PER_KEYSPACE } from "./limits.js";
import { Sender } from "./outbox.js";
import { PingAnswers, type Time } from "./ping-answers.js";
import { FAULT, FRAME, GRPC, MAX_31_BITS, Violation } from "./protocol.js";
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
  /** Calls `run` when the present callback and all promises that it has settled are done. */
  soon(run: () => void): void;
  setPaused(isPaused: boolean): void;
  /** Closes our side, and goes on reading: a reset could make the peer drop what it has received. */
  end(): void;
  destroy(): void;
}

type State =
  | "open"
  /** The first GOAWAY was sent. Calls in flight are still accepted. */
  | "warned"
  /** The final GOAWAY has named the last stream. */
  | "finishing"
  /** No calls remain and input is discarded. The last frames are being flushed. */
  | "ended"
  /** Our side is closed. */
  | "lingering"
  | "destroyed";

const PING = { alive: Buffer.from("alive?  "), warned: Buffer.from("goodbye?") } as const;
const TOO_MANY: Status = { code: GRPC.resourceExhausted, message: "etcdserver: too many requests" };
const STALLED_SECONDS = (PER_CONNECTION.stalledLooks * LOOK_MS) / 1_000;

const weightOf = ({ path, token }: Stream): number => PER_CALL.ownBytes + path.length + token.length;

export interface ConnectionDependencies {
  readonly pages: Pages;
  /** The memory and calls of all connections of this keyspace. */
  readonly load: KeyspaceLoad;
  /** Logs why the server closed a connection. */
  readonly logger: Logger;
  readonly time: Time;
}

export class Connection implements StreamHost {
  readonly sender: Sender;
  readonly allowance: Allowance;
  readonly pings: PingAnswers;
  heldBytes = 0;
  readonly streams = new Map<number, Stream>();
  readonly #link: Link;
  readonly #session: Session;
  readonly #pages: Pages;
  readonly #load: KeyspaceLoad;
  readonly #logger: Logger;
  readonly #frames = new FrameWriter(() => this.wake());
  readonly #receiver: Receiver;
  #state: State = "open";
  #lastTakenId = 0;
  /** Streams whose listeners have yet to be notified. */
  readonly #cancelled: Stream[] = [];
  readonly #drained = new Set<Stream>();
  /** Its step is queued or running. */
  #isRunning = false;
  #isWoken = false;
  #isFlushDue = false;
  #hasInput = false;
  #isPaused = false;
  /** The size of the write in flight. */
  #writingBytes = 0;
  /** Since the last tick. */
  #hasWritten = false;
  #cancels = 0;
  readonly #looks = { stalled: 0, silent: 0, lingering: 0 };

  constructor(link: Link, session: Session, { pages, load, logger, time }: ConnectionDependencies) {
    this.#link = link;
    this.#session = session;
    this.#pages = pages;
    this.#load = load;
    session.onConnected?.(load);
    this.#logger = logger;
    this.sender = new Sender(this.#frames, link.writeBytes);
    this.allowance = new Allowance(PER_CONNECTION.requestBytes, load.requests);
    this.pings = new PingAnswers(this.#frames, time);
    this.#receiver = new Receiver(this);
  }

  get maxMessageBytes(): number {
    return this.#session.maxMessageBytes();
  }

  /** Takes the next bytes of the peer. */
  receive(chunk: Buffer): void {
    if (this.#isOver()) return;
    this.#receiver.frame.push(chunk);
    this.#looks.silent = 0;
    this.#hasInput = true;
    this.#run();
    this.#pauseWhileInputWaits();
  }

  /** Starts a graceful shutdown. The ping's acknowledgement proves that no more calls are in flight (RFC 9113, section 6.8). */
  drain(): void {
    if (this.#state !== "open") return;
    this.#state = "warned";
    this.#frames.goAway(MAX_31_BITS, FAULT.none, "");
    this.#frames.frame(FRAME.ping, 0, 0, PING.warned);
  }

  /** Takes no more calls, and ends the open ones with this status. */
  stop(status: Status): void {
    this.takeNoMore();
    for (const stream of this.streams.values()) stream.fail(status);
  }

  /** Ends at once. Also for when the socket has closed; `why` is logged. */
  destroy(why?: string): void {
    if (this.#state === "destroyed") return;
    if (why !== undefined) this.#logEnd(why);
    this.#state = "destroyed";
    this.#dropCalls();
    this.#frames.take(Infinity);
    this.#load.note(this, 0);
    this.#link.destroy();
  }

  /** Enforces the timeouts. Call it every LOOK_MS. */
  look(): void {
    const looks = this.#looks;
    const { sender } = this;
    const isStalled = (this.#writingBytes > 0 && !this.#hasWritten) || (sender.queuedBytes > 0 && !sender.hasMoved);
    looks.stalled = isStalled ? looks.stalled + 1 : 0;
    this.#hasWritten = sender.hasMoved = false;
    this.#cancels = 0;
    let requestLooks = 0;
    for (const stream of this.streams.values()) requestLooks = Math.max(requestLooks, stream.inbox.look());
    if (this.#state === "lingering") {
      if (++looks.lingering > PER_CONNECTION.lingerLooks) this.destroy();
    } else if (looks.stalled > PER_CONNECTION.stalledLooks) {
      this.destroy(`it has taken none of its answers for ${STALLED_SECONDS} s`);
    } else if (requestLooks > PER_CONNECTION.stalledLooks) {
      this.destroy(`it has sent nothing of a long request for ${STALLED_SECONDS} s`);
    } else if (++looks.silent > 2 * PER_CONNECTION.silentLooks) {
      this.destroy("it does not answer a ping");
    } else if (looks.silent === PER_CONNECTION.silentLooks && !this.#isOver()) {
      this.#frames.frame(FRAME.ping, 0, 0, PING.alive);
    }
  }

  onRequest(streamId: number, fields: readonly Field[], isLast: boolean): void {
    if (this.#cancels > PER_CONNECTION.cancelsPerLook)
      throw new Violation(FAULT.excess, `over ${PER_CONNECTION.cancelsPerLook} cancelled calls in ${LOOK_MS} ms`);
    if (this.#state === "finishing" || this.streams.size >= PER_CONNECTION.calls) {
      this.#frames.reset(streamId, FAULT.refusedStream);
      return;
    }
    this.#lastTakenId = streamId;
    let head = readHead(fields);
    if (this.#load.calls >= PER_KEYSPACE.calls && head !== undefined && "isGrpc" in head) {
      this.#session.onRefused?.(head.path, TOO_MANY);
      head = { ...resumable(head.path, TOO_MANY), httpStatus: head.isGrpc ? 200 : 503 };
    }
    if (head === undefined) {
      this.#frames.reset(streamId, FAULT.protocol);
    } else if ("httpStatus" in head) {
      this.#frames.trailersOnly(streamId, head, head.httpStatus);
      if (!isLast) this.#frames.reset(streamId, FAULT.none);
    } else {
      const stream = new Stream(streamId, head, this);
      this.streams.set(streamId, stream);
      this.#load.calls++;
      this.heldBytes += weightOf(stream);
      stream.hasAllRequests = isLast;
      stream.serve(this.#session, this.#pages);
      if (isLast) stream.afterFrame();
    }
  }

  onPingAnswer(payload: Buffer): void {
    if (this.#state === "warned" && payload.equals(PING.warned)) this.takeNoMore();
  }

  isBackedUp(): boolean {
    return this.#link.isBackedUp;
  }

  wake(): void {
    if (this.#isWoken) return;
    this.#isWoken = true;
    this.#link.soon(this.#onWoken);
  }

  onRoom(stream: Stream): void {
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
    this.heldBytes -= weightOf(stream);
    this.wake();
  }

  takeNoMore(): void {
    if (this.#state !== "open" && this.#state !== "warned") return;
    this.#state = "finishing";
    this.#frames.goAway(this.#lastTakenId, FAULT.none, "");
  }

  breakOff(why: string, fault: number = FAULT.none): void {
    if (this.#isOver()) return;
    this.#logEnd(why);
    this.#state = "ended";
    this.#dropCalls();
    this.#frames.goAway(this.#lastTakenId, fault, why);
  }

  readonly #onWoken = (): void => {
    this.#isWoken = false;
    this.#noteLoad();
    this.#isFlushDue = true;
    this.#run();
  };

  readonly #onWritten = (): void => {
    this.#writingBytes = 0;
    this.#hasWritten = true;
    this.#onWoken();
  };

  #noteLoad(): void {
    if (this.#state !== "destroyed")
      this.#load.note(this, this.heldBytes + this.sender.queuedBytes + this.#frames.length + this.#writingBytes);
  }

  #run(): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    this.#session.tenant.run(this.#step, "network");
  }

  readonly #step = (): boolean => {
    try {
      if (this.#flush() || this.#tell() || this.#parse()) return true;
    } catch (error) {
      this.#onError(error);
      return true;
    }
    this.#isRunning = false;
    this.#noteLoad();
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

  #tell(): boolean {
    const cancelled = this.#cancelled.pop();
    cancelled?.tellCancel();
    if (cancelled !== undefined) return true;
    if (this.#drained.size === 0 || this.#link.isBackedUp) return false;
    const [drained] = this.#drained;
    if (drained !== undefined && this.#drained.delete(drained)) drained.tellDrain();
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
    if (error instanceof Violation) {
      this.breakOff(error.message, error.fault);
      return;
    }
    const { message, stack } = error instanceof Error ? error : RheaError.from(error);
    this.#logger.log("error", "a call of an etcd client failed", { keyspace: this.#session.keyspace, message, stack });
    this.breakOff("an internal error", FAULT.internal);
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
