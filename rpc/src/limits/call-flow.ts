/**
 * Bounds what open calls hold of a server's memory. A message says its length first: a large one is read only when there is room for all of it, and
 * until then HTTP/2's flow control keeps it at its sender. Calls that stand still half-way, in either direction, are cut.
 * Messages are put together here, piece by piece as they come: gRPC would copy a large one in one long step.
 */
import type { Duplex } from "node:stream";
import { RheaError } from "@rhea/common";
import { compactChunks } from "../internals/compact-chunks.js";
import { TurnLine } from "./throttled-queue.js";

const HEADER_BYTES = 5;
/** Messages up to this size never wait, and so many bytes of a larger one count as progress. */
const SMALL_BYTES = 64 << 10;
/** Bytes of large messages on their way in, by method: of one owner, and of all. */
const OWNER_BYTES = 16 << 20;
const ALL_BYTES = 64 << 20;
/** Bytes of answers to unary calls that one owner has not taken yet, by method. Services bound those of their streams. */
const OWNER_ANSWER_BYTES = 8 << 20;
/** Open calls of one owner, by method. */
const OWNER_CALLS = 2_048;
/** Messages that are read of one owner in so many ms: each costs time, however short it is. Those beyond count for the times after. */
const PACE = { messages: 1_000, ms: 40 } as const;
/** Time is counted in looks, so that a process which stood still blames nobody. */
const LOOK_MS = 500;
const LOOKS = { stalled: 20, stalledWhileOthersWait: 3, waiting: 40, ended: 4 } as const;
/** An answer gets one look more for so many bytes. */
const BYTES_PER_LOOK = 256 << 10;

/** Whose call it is, and of what. */
interface CallFacts {
  readonly path: string;
  readonly owner: string;
  readonly isUnary: boolean;
  readonly maxRequestBytes: number;
  /** Asked at every look: why the caller is not welcome any more. */
  readonly judgeAgain?: (() => unknown) | undefined;
  /** Tells the caller why its call ends. */
  onCut(error: RheaError): void;
}

/** What the calls of one owner share. */
class Account {
  bytes = 0;
  answerBytes = 0;
  calls = 0;
  messages = 0;
  /** Streams that wait because too many messages came, in order. */
  readonly slowed = new Set<Duplex>();
  /** For answers that may be costly to build. */
  readonly line = new TurnLine(1);
  #sinceMs = performance.now();

  /** Whether more of a stream may be read now; else it is resumed when. */
  admits(stream: Duplex): boolean {
    if (this.messages < PACE.messages) return true;
    const nowMs = performance.now();
    if (nowMs - this.#sinceMs >= PACE.ms) {
      this.messages -= PACE.messages;
      this.#sinceMs = nowMs;
      return this.admits(stream);
    }
    this.slowed.add(stream);
    if (this.slowed.size > 1) return false;
    setTimeout(() => {
      // The first goes last, so that each is first in its turn.
      const [first, ...others] = this.slowed;
      this.slowed.clear();
      for (const one of [...others, first]) one?.resume();
    }, PACE.ms);
    return false;
  }
}

/** What the calls of one method share. */
interface Room {
  bytes: number;
  readonly accounts: Map<string, Account>;
  /** In order of arrival. */
  readonly waiting: Set<CallFlow>;
}

/** The open calls of one server. */
export class CallFlows {
  readonly #rooms = new Map<string, Room>();
  readonly #flows = new Set<CallFlow>();
  readonly #timer = setInterval(() => this.look(), LOOK_MS).unref();

  /** Watches a call's HTTP/2 stream until it closes. One call too many is cut at once. */
  open(stream: Duplex, facts: CallFacts): CallFlow {
    const room: Room = this.#rooms.get(facts.path) ?? { bytes: 0, accounts: new Map(), waiting: new Set() };
    const account = room.accounts.get(facts.owner) ?? new Account();
    this.#rooms.set(facts.path, room);
    room.accounts.set(facts.owner, account);
    const flow = new CallFlow(stream, facts, room, account);
    this.#flows.add(flow);
    stream.once("close", () => {
      this.#flows.delete(flow);
      if (--account.calls === 0) room.accounts.delete(facts.owner);
    });
    if (++account.calls > OWNER_CALLS)
      flow.cut(new RheaError("SERVER_BUSY", `${facts.path}: ${facts.owner} has ${OWNER_CALLS} calls open: close some`));
    return flow;
  }

  /** Cuts what has stood still for too long. Called twice a second. */
  look(): void {
    for (const flow of this.#flows) flow.look();
  }

  /** Ends all calls. */
  cut(error: RheaError): void {
    for (const flow of this.#flows) flow.cut(error);
  }

  close(): void {
    clearInterval(this.#timer);
  }
}

export class CallFlow {
  readonly #stream: Duplex;
  readonly #facts: CallFacts;
  readonly #room: Room;
  readonly #account: Account;
  readonly #afterChunk: () => void;
  /** Of the message on its way in: its header as far as it is here, its size, what is missing of it, and in how many pieces the rest came. */
  #headerBytes = 0;
  #size = 0;
  #missing = 0;
  #pieces = 0;
  #body: Buffer | undefined;
  #onMessage: ((bytes: Buffer) => void) | undefined;
  /** Size of the last whole message; undefined before the first. */
  #lastSize: number | undefined;
  /** Counted in the room: for the message on its way in, and for one that the service holds. */
  #incomingBytes = 0;
  #heldBytes: number | undefined;
  #missingAtProgress = 0;
  #looksIn = 0;
  #looksOut = 0;
  #isOver = false;

  constructor(stream: Duplex, facts: CallFacts, room: Room, account: Account) {
    this.#stream = stream;
    this.#facts = facts;
    this.#room = room;
    this.#account = account;
    this.#afterChunk = compactChunks(stream.removeAllListeners("data"));
    stream.on("data", (chunk: Buffer) => {
      if (!account.admits(stream)) {
        stream.pause().unshift(chunk);
        return;
      }
      this.#take(chunk);
      this.#afterChunk();
    });
    // Whoever resumes it knows only its own reason for the pause.
    stream.on("resume", () => {
      if (this.#heldBytes !== undefined || room.waiting.has(this) || account.slowed.has(stream)) stream.pause();
    });
    stream.once("close", () => this.#leave());
  }

  /** Call it in the turn in which the call was opened. */
  listen(onMessage: (bytes: Buffer) => void): void {
    this.#onMessage = onMessage;
  }

  /** Reads no more while the service is busy with the last message, which counts as being on its way for so long. */
  hold(isHeld: boolean): void {
    if (this.#isOver || isHeld === (this.#heldBytes !== undefined)) return;
    const before = this.#heldBytes ?? 0;
    this.#heldBytes = isHeld ? (this.#lastSize ?? 0) : undefined;
    this.#count((this.#heldBytes ?? 0) - before);
    if (isHeld) this.#stream.pause();
    else this.#stream.resume();
  }

  /** Runs `work` in a turn in which no other call of this owner and method does; never, if the call ends before. */
  runThrottled(work: () => void): void {
    const { line } = this.#account;
    this.#stream.once("close", () => line.leave(work));
    line.run(work);
  }

  /** Throws SERVER_BUSY while its owner leaves too many answers unread. */
  requireRoomToAnswer(): void {
    const { answerBytes } = this.#account;
    if (answerBytes < OWNER_ANSWER_BYTES) return;
    const { path, owner } = this.#facts;
    throw new RheaError("SERVER_BUSY", `${path}: ${owner} has not taken ${answerBytes} bytes of answers: retry later`);
  }

  /** Counts a unary call's answer until the call closes. */
  countAnswer(bytes: number): void {
    if (this.#stream.destroyed) return;
    this.#account.answerBytes += bytes;
    this.#stream.once("close", () => (this.#account.answerBytes -= bytes));
  }

  /** An answer has left. */
  wrote(): void {
    this.#looksOut = 0;
  }

  /** Ends the call; whatever else comes on it is thrown away. */
  cut(error: RheaError): void {
    if (this.#isOver) return;
    this.#leave();
    this.#looksOut = 0;
    this.#facts.onCut(error);
    this.#stream.removeAllListeners("data").on("data", this.#afterChunk).resume();
  }

  /** See {@link CallFlows.look}. */
  look(): void {
    const verdict = this.#isOver ? undefined : this.#facts.judgeAgain?.();
    if (verdict instanceof RheaError) this.cut(verdict);
    const { writableLength, writableEnded } = this.#stream;
    const patience = this.#isOver ? LOOKS.ended : LOOKS.stalled + writableLength / BYTES_PER_LOOK;
    if ((this.#isOver || writableEnded || writableLength > 0) && ++this.#looksOut > patience) this.#stream.destroy();
    const isOwed = this.#headerBytes > 0 || (this.#facts.isUnary && this.#lastSize === undefined);
    if (this.#isOver || !isOwed || this.#heldBytes !== undefined) return;
    if (this.#missingAtProgress - this.#missing >= SMALL_BYTES) this.#progress();
    const { waiting } = this.#room;
    const isInTheWay = this.#incomingBytes > 0 && waiting.size > 0;
    this.#looksIn++;
    if (waiting.has(this)) {
      if (this.#looksIn > LOOKS.waiting)
        this.#refuse("SERVER_BUSY", "was refused: too many large messages are in flight");
    } else if (this.#looksIn > (isInTheWay ? LOOKS.stalledWhileOthersWait : LOOKS.stalled))
      this.#refuse("UNAVAILABLE", `stalled with ${this.#missing} to come`);
  }

  #take(chunk: Buffer): void {
    for (let at = 0; at < chunk.length && !this.#isOver;) {
      if (this.#headerBytes < HEADER_BYTES) this.#takeHeader(chunk.readUInt8(at++));
      else if (this.#room.waiting.has(this)) {
        this.#stream.pause().unshift(chunk.subarray(at));
        return;
      } else {
        const filled = this.#size - this.#missing;
        this.#body = withRoom(this.#body, Math.min(filled + chunk.length - at, this.#size), this.#size);
        const taken = chunk.copy(this.#body, filled, at);
        at += taken;
        this.#missing -= taken;
        // Each piece costs time, however short it is.
        if (++this.#pieces > 64 + this.#size / 256) this.#refuse("UNAVAILABLE", `comes in over ${this.#pieces} pieces`);
      }
      if (this.#headerBytes === HEADER_BYTES && this.#missing === 0) this.#complete();
    }
  }

  #takeHeader(byte: number): void {
    const { maxRequestBytes, isUnary } = this.#facts;
    // The first byte says whether the message is compressed. No client of ours does that, and nobody could tell its size.
    this.#size = this.#size * 256 + byte;
    if (++this.#headerBytes < HEADER_BYTES) return;
    this.#missing = this.#size;
    this.#progress();
    if (this.#size >= 2 ** 32)
      this.cut(new RheaError("INVALID_ARGUMENT", `${this.#facts.path}: send messages without compression`));
    else if (this.#size > maxRequestBytes) this.#refuse("BATCH_TOO_LARGE", `is over the limit of ${maxRequestBytes}`);
    else if (isUnary && this.#lastSize !== undefined) this.#refuse("INVALID_ARGUMENT", "follows the call's only one");
    else if (this.#size > SMALL_BYTES) {
      this.#room.waiting.add(this);
      this.#stream.pause();
      this.#admitWaiting();
    }
  }

  #complete(): void {
    this.#account.messages++;
    this.#lastSize = this.#size;
    if (this.#size > SMALL_BYTES) this.#release();
    this.#headerBytes = this.#size = this.#pieces = this.#looksIn = 0;
    const body = this.#body ?? Buffer.alloc(0);
    this.#body = undefined;
    if (!this.#isOver) this.#onMessage?.(body);
  }

  #leave(): void {
    this.hold(false);
    this.#isOver = true;
    this.#body = undefined;
    this.#release();
  }

  #release(): void {
    const bytes = this.#incomingBytes;
    this.#incomingBytes = 0;
    this.#room.waiting.delete(this);
    this.#count(-bytes);
  }

  #count(bytes: number): void {
    // Small messages are never kept waiting, so an owner may have more than its part: that must not keep others out.
    const before = Math.min(this.#account.bytes, OWNER_BYTES);
    this.#account.bytes += bytes;
    this.#room.bytes += Math.min(this.#account.bytes, OWNER_BYTES) - before;
    // Not at once: the service may be about to hold the message that has just come.
    if (bytes <= 0 && this.#room.waiting.size > 0) setImmediate(() => this.#admitWaiting());
  }

  /** Whoever finds room left gets all that it needs, so that the largest message is not passed over for ever. */
  #admitWaiting(): void {
    for (const flow of this.#room.waiting) {
      if (this.#room.bytes >= ALL_BYTES) return;
      if (flow.#account.bytes >= OWNER_BYTES) continue;
      this.#room.waiting.delete(flow);
      flow.#incomingBytes = flow.#size;
      flow.#count(flow.#size);
      flow.#progress();
      flow.#stream.resume();
    }
  }

  #progress(): void {
    this.#missingAtProgress = this.#missing;
    this.#looksIn = 0;
  }

  #refuse(code: RheaError["code"], what: string): void {
    this.cut(
      new RheaError(code, `${this.#facts.path}: a message of ${this.#size} bytes from ${this.#facts.owner} ${what}`),
    );
  }
}

/** Grows a message's buffer to at most eight times what has come of it: announcing a size takes no memory, and the last copy is short. */
function withRoom(body: Buffer | undefined, needed: number, size: number): Buffer {
  if (body !== undefined && body.length >= needed) return body;
  let length = size;
  while (length >> 3 >= needed) length >>= 3;
  const grown = Buffer.allocUnsafe(length);
  body?.copy(grown);
  return grown;
}
