/**
 * Per-call flow control for the gRPC server, which bounds the memory that open calls hold. A large message is read only
 * once its declared length fits the budget; until then HTTP/2 backpressure keeps it at the sender. Calls that stall in
 * either direction are aborted. Messages are assembled here incrementally, because grpc-js would block the event loop
 * copying a large one. An "owner" is the caller's identity, or its IP address if it has none.
 */
import type { Duplex } from "node:stream";
import { RheaError } from "@rhea/common";
import { compactChunks } from "../internals/compact-chunks.js";
import { ThrottledQueue } from "./throttled-queue.js";

const HEADER_BYTES = 5;
/** Messages up to this size never wait. A larger one must advance by this much to count as making progress. */
const SMALL_BYTES = 64 << 10;
/** Budget for partly received large messages, per method: for one owner, and for all. */
export const OWNER_BYTES = 16 << 20;
export const ALL_BYTES = 64 << 20;
/** Budget for unary responses that an owner has not read yet, per method. Services bound their own streams. */
const OWNER_RESPONSE_BYTES = 8 << 20;
/** Open calls of one owner, by method. A further call is refused. */
export const OWNER_CALLS = 2_048;
/** Rate limit per owner, since even an empty message costs CPU time. Any excess is carried into the next window. */
const RATE_LIMIT = { messages: 1_000, ms: 40 } as const;
/** Timeouts count ticks instead of elapsed time, so that a pause of this process does not expire them. */
export const TICK_MS = 500;
const TIMEOUT_TICKS = { stalled: 20, stalledWhileOthersWait: 3, waiting: 40, ended: 4 } as const;
/** A response's timeout grows by one tick for this many bytes. */
const BYTES_PER_TICK = 256 << 10;

interface CallOptions {
  readonly path: string;
  readonly owner: string;
  readonly isUnary: boolean;
  readonly maxRequestBytes: number;
  /** Called on every tick. Returning a RheaError aborts the call. */
  readonly reauthorize?: (() => unknown) | undefined;
  /** Tells the caller why its call ends. */
  onAbort(error: RheaError): void;
}

/** One owner's usage of one method. */
class Account {
  bytes = 0;
  responseBytes = 0;
  calls = 0;
  messages = 0;
  /** Streams paused by the message rate limit, in arrival order. */
  readonly throttled = new Set<Duplex>();
  /** Serializes the calls whose responses may be expensive to build. */
  readonly queue = new ThrottledQueue(1);
  #sinceMs = performance.now();

  /** Whether the rate limit allows reading more. If not, the stream is resumed in the next window. */
  admits(stream: Duplex): boolean {
    if (this.messages < RATE_LIMIT.messages) return true;
    const nowMs = performance.now();
    if (nowMs - this.#sinceMs >= RATE_LIMIT.ms) {
      this.messages -= RATE_LIMIT.messages;
      this.#sinceMs = nowMs;
      return this.admits(stream);
    }
    this.throttled.add(stream);
    if (this.throttled.size > 1) return false;
    setTimeout(() => {
      // Rotate, so that no stream is always first.
      const [first, ...others] = this.throttled;
      this.throttled.clear();
      for (const one of [...others, first]) one?.resume();
    }, RATE_LIMIT.ms);
    return false;
  }
}

/** All owners' usage of one method. */
interface MethodUsage {
  bytes: number;
  readonly accounts: Map<string, Account>;
  /** In order of arrival. */
  readonly waiting: Set<CallFlow>;
}

/** The open calls of one server. */
export class CallFlows {
  readonly #usageByMethod = new Map<string, MethodUsage>();
  readonly #flows = new Set<CallFlow>();
  readonly #timer = setInterval(() => this.tick(), TICK_MS).unref();

  /** Tracks a call's HTTP/2 stream until it closes. A call over the owner's limit is aborted immediately. */
  open(stream: Duplex, options: CallOptions): CallFlow {
    const usage: MethodUsage = this.#usageByMethod.get(options.path) ?? {
      bytes: 0,
      accounts: new Map(),
      waiting: new Set(),
    };
    const account = usage.accounts.get(options.owner) ?? new Account();
    this.#usageByMethod.set(options.path, usage);
    usage.accounts.set(options.owner, account);
    const flow = new CallFlow(stream, options, usage, account);
    this.#flows.add(flow);
    stream.once("close", () => {
      this.#flows.delete(flow);
      if (--account.calls === 0) usage.accounts.delete(options.owner);
    });
    if (++account.calls > OWNER_CALLS)
      flow.abort(
        new RheaError("SERVER_BUSY", `${options.path}: ${options.owner} has ${OWNER_CALLS} calls open: close some`),
      );
    return flow;
  }

  /** Aborts stalled calls. Runs twice a second. */
  tick(): void {
    for (const flow of this.#flows) flow.tick();
  }

  /** Ends all calls. */
  abort(error: RheaError): void {
    for (const flow of this.#flows) flow.abort(error);
  }

  close(): void {
    clearInterval(this.#timer);
  }
}

export class CallFlow {
  readonly #stream: Duplex;
  readonly #options: CallOptions;
  readonly #usage: MethodUsage;
  readonly #account: Account;
  readonly #afterChunk: () => void;
  /** The incoming message: header bytes received, declared size, bytes still missing, and chunks received. */
  #headerBytes = 0;
  #size = 0;
  #missing = 0;
  #chunks = 0;
  #body: Buffer | undefined;
  #onMessage: ((bytes: Buffer) => void) | undefined;
  /** Size of the last whole message; undefined before the first. */
  #lastSize: number | undefined;
  /**
   * Bytes reserved in the method's budget: for the incoming message, and for the one that the service is processing.
   */
  #incomingBytes = 0;
  #heldBytes: number | undefined;
  #missingAtProgress = 0;
  #receiveTicks = 0;
  #sendTicks = 0;
  #isEnded = false;

  constructor(stream: Duplex, options: CallOptions, usage: MethodUsage, account: Account) {
    this.#stream = stream;
    this.#options = options;
    this.#usage = usage;
    this.#account = account;
    // Removes grpc-js's own reader, which would buffer whole messages outside the budget.
    this.#afterChunk = compactChunks(stream.removeAllListeners("data"));
    stream.on("data", (chunk: Buffer) => {
      if (!account.admits(stream)) {
        stream.pause().unshift(chunk);
        return;
      }
      this.#take(chunk);
      this.#afterChunk();
    });
    // There are several reasons to pause, and the code that resumed the stream has checked only its own.
    stream.on("resume", () => {
      if (this.#heldBytes !== undefined || usage.waiting.has(this) || account.throttled.has(stream)) stream.pause();
    });
    stream.once("close", () => this.#end());
  }

  /** Must be called in the event-loop iteration in which the call was opened. */
  listen(onMessage: (bytes: Buffer) => void): void {
    this.#onMessage = onMessage;
  }

  /** Applies backpressure while the service processes the last message, whose bytes stay reserved meanwhile. */
  hold(isHeld: boolean): void {
    if (this.#isEnded || isHeld === (this.#heldBytes !== undefined)) return;
    const before = this.#heldBytes ?? 0;
    this.#heldBytes = isHeld ? (this.#lastSize ?? 0) : undefined;
    this.#count((this.#heldBytes ?? 0) - before);
    if (isHeld) this.#stream.pause();
    else this.#stream.resume();
  }

  /**
   * Runs `work`, at most one per event-loop iteration for this owner and method. It is dropped if the call ends first.
   */
  runThrottled(work: () => void): void {
    const { queue } = this.#account;
    this.#stream.once("close", () => queue.leave(work));
    queue.run(work);
  }

  /** Throws SERVER_BUSY while the owner has too many unread responses. */
  requireResponseCapacity(): void {
    const { responseBytes } = this.#account;
    if (responseBytes < OWNER_RESPONSE_BYTES) return;
    const { path, owner } = this.#options;
    throw new RheaError(
      "SERVER_BUSY",
      `${path}: ${owner} has not taken ${responseBytes} bytes of answers: retry later`,
    );
  }

  /** Counts a unary response against the budget until the call closes. */
  countResponse(bytes: number): void {
    if (this.#stream.destroyed) return;
    this.#account.responseBytes += bytes;
    this.#stream.once("close", () => (this.#account.responseBytes -= bytes));
  }

  /** Reports a completed write, which resets the send timeout. */
  wrote(): void {
    this.#sendTicks = 0;
  }

  /** Fails the call, and discards any further input. */
  abort(error: RheaError): void {
    if (this.#isEnded) return;
    this.#end();
    this.#sendTicks = 0;
    this.#options.onAbort(error);
    this.#stream.removeAllListeners("data").on("data", this.#afterChunk).resume();
  }

  /** See {@link CallFlows.tick}. */
  tick(): void {
    const decision = this.#isEnded ? undefined : this.#options.reauthorize?.();
    if (decision instanceof RheaError) this.abort(decision);
    const { writableLength, writableEnded } = this.#stream;
    const timeoutTicks = this.#isEnded ? TIMEOUT_TICKS.ended : TIMEOUT_TICKS.stalled + writableLength / BYTES_PER_TICK;
    if ((this.#isEnded || writableEnded || writableLength > 0) && ++this.#sendTicks > timeoutTicks)
      this.#stream.destroy();
    const expectsInput = this.#headerBytes > 0 || (this.#options.isUnary && this.#lastSize === undefined);
    if (this.#isEnded || !expectsInput || this.#heldBytes !== undefined) return;
    if (this.#missingAtProgress - this.#missing >= SMALL_BYTES) this.#progress();
    const { waiting } = this.#usage;
    const blocksOthers = this.#incomingBytes > 0 && waiting.size > 0;
    this.#receiveTicks++;
    if (waiting.has(this)) {
      if (this.#receiveTicks > TIMEOUT_TICKS.waiting)
        this.#refuse("SERVER_BUSY", "was refused: too many large messages are in flight");
    } else if (this.#receiveTicks > (blocksOthers ? TIMEOUT_TICKS.stalledWhileOthersWait : TIMEOUT_TICKS.stalled))
      this.#refuse("UNAVAILABLE", `stalled with ${this.#missing} to come`);
  }

  #take(chunk: Buffer): void {
    for (let at = 0; at < chunk.length && !this.#isEnded;) {
      if (this.#headerBytes < HEADER_BYTES) this.#takeHeader(chunk.readUInt8(at++));
      else if (this.#usage.waiting.has(this)) {
        this.#stream.pause().unshift(chunk.subarray(at));
        return;
      } else {
        const filled = this.#size - this.#missing;
        this.#body = withCapacity(this.#body, Math.min(filled + chunk.length - at, this.#size), this.#size);
        const taken = chunk.copy(this.#body, filled, at);
        at += taken;
        this.#missing -= taken;
        // Every chunk costs CPU time, however short it is.
        if (++this.#chunks > 64 + this.#size / 256) this.#refuse("UNAVAILABLE", `comes in over ${this.#chunks} pieces`);
      }
      if (this.#headerBytes === HEADER_BYTES && this.#missing === 0) this.#complete();
    }
  }

  #takeHeader(byte: number): void {
    const { maxRequestBytes, isUnary } = this.#options;
    // The first byte is the compression flag, which makes the size at least 2^32. Compression is refused because it
    // hides the real size.
    this.#size = this.#size * 256 + byte;
    if (++this.#headerBytes < HEADER_BYTES) return;
    this.#missing = this.#size;
    this.#progress();
    if (this.#size >= 2 ** 32)
      this.abort(new RheaError("INVALID_ARGUMENT", `${this.#options.path}: send messages without compression`));
    else if (this.#size > maxRequestBytes) this.#refuse("BATCH_TOO_LARGE", `is over the limit of ${maxRequestBytes}`);
    else if (isUnary && this.#lastSize !== undefined) this.#refuse("INVALID_ARGUMENT", "follows the call's only one");
    else if (this.#size > SMALL_BYTES) {
      this.#usage.waiting.add(this);
      this.#stream.pause();
      this.#admitWaiting();
    }
  }

  #complete(): void {
    this.#account.messages++;
    this.#lastSize = this.#size;
    if (this.#size > SMALL_BYTES) this.#release();
    this.#headerBytes = this.#size = this.#chunks = this.#receiveTicks = 0;
    const body = this.#body ?? Buffer.alloc(0);
    this.#body = undefined;
    if (!this.#isEnded) this.#onMessage?.(body);
  }

  #end(): void {
    this.hold(false);
    this.#isEnded = true;
    this.#body = undefined;
    this.#release();
  }

  #release(): void {
    const bytes = this.#incomingBytes;
    this.#incomingBytes = 0;
    this.#usage.waiting.delete(this);
    this.#count(-bytes);
  }

  #count(bytes: number): void {
    // Small messages never wait, so an owner can exceed its share. The excess must not block other owners.
    const before = Math.min(this.#account.bytes, OWNER_BYTES);
    this.#account.bytes += bytes;
    this.#usage.bytes += Math.min(this.#account.bytes, OWNER_BYTES) - before;
    // Deferred, because the service may be about to call `hold` for the message that has just arrived.
    if (bytes <= 0 && this.#usage.waiting.size > 0) setImmediate(() => this.#admitWaiting());
  }

  /** A message is admitted while any budget remains, even if it overshoots, so that large messages cannot starve. */
  #admitWaiting(): void {
    for (const flow of this.#usage.waiting) {
      if (this.#usage.bytes >= ALL_BYTES) return;
      if (flow.#account.bytes >= OWNER_BYTES) continue;
      this.#usage.waiting.delete(flow);
      flow.#incomingBytes = flow.#size;
      flow.#count(flow.#size);
      flow.#progress();
      flow.#stream.resume();
    }
  }

  #progress(): void {
    this.#missingAtProgress = this.#missing;
    this.#receiveTicks = 0;
  }

  #refuse(code: RheaError["code"], what: string): void {
    this.abort(
      new RheaError(
        code,
        `${this.#options.path}: a message of ${this.#size} bytes from ${this.#options.owner} ${what}`,
      ),
    );
  }
}

/**
 * Grows a buffer to at most eight times the bytes received, so that declaring a size costs no memory and the final copy
 * is short.
 */
function withCapacity(body: Buffer | undefined, needed: number, size: number): Buffer {
  if (body !== undefined && body.length >= needed) return body;
  let length = size;
  while (length >> 3 >= needed) length >>= 3;
  const grown = Buffer.allocUnsafe(length);
  body?.copy(grown);
  return grown;
}
