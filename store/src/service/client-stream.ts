/**
 * One client's stream. Its work is done in small steps: taking one operation from a message, or serving one read. While it has steps left, or
 * does not take its answers, nothing more is read from the network, so the rest waits at the client.
 */
import { RheaError, asBuffer, type RpcStream, type TimerHandle } from "@rhea/common";
import { LIMITS, requestParts, type KvResponsesInit, type Read, type RequestPart } from "@rhea/proto";
import type { StoreEngineOptions } from "../engine/api.js";
import type { TurnQueue } from "../engine/turn-queue.js";
import type { Region } from "../region/region.js";
import { afterEachAnswer, type ReadyRead, type ReplySink } from "../region/reply-sink.js";
import { admitCommand, answerHello, isRestoreClient, refusalOfRead, tooManyKeys } from "./admit.js";
import { Answers } from "./answers.js";
import { admitCopy } from "./copies.js";
import type { FairTurns, Worker } from "./fair-turns.js";
import { ParkedReads } from "./parked-reads.js";
import { RequestTimes } from "./request-times.js";
import type { ServedEngine } from "./served-engine.js";
import type { UserShare, UserShares } from "./user-share.js";

/** A longer message waits for its user's allowance. */
const LARGE_BYTES = 1 << 20;
/** Operations without an answer: from so many of a stream it waits, from so many of a user they are refused. */
const STREAM_OPEN = 10_000;
const USER_OPEN = 131_072;
/** An operation keeps its whole message in memory. Bytes of a user's messages with open operations; beyond them only single short ones are taken. */
const USER_OPEN_BYTES = 128 << 20;
const SHORT_BYTES = 256;
const FEW_OPEN = 2;
/** What a key of a list takes once it is decoded. */
const KEY_BYTES = 160;
/** How often a stream that cannot go on tries again, and shows its client that the store lives. */
const RETRY_MS = 50;
/** A stream is heavy with more open operations, with a large message or read, or when one step of several takes so many ms; and for a while after. */
const HEAVY = { open: 1_024, readBytes: 256 << 10, workedMs: 20, forMs: 1_000 } as const;
/** Work beside the steps, in ms: moving a byte of a large value; replicating and applying a command, or a key of a list. */
const LATER_MS = { byte: 6 / 2 ** 20, command: 0.02, key: 0.005 } as const;

/** What the streams of a store share. */
interface Store {
  readonly engine: ServedEngine;
  readonly options: StoreEngineOptions;
  readonly replies: TurnQueue;
  readonly turns: FairTurns;
  readonly shares: UserShares;
}

/** Where the operations of a message are answered. `count` hears of each that begins (1) and ends (-1). */
interface CountingSink extends Required<ReplySink> {
  count(change: 1 | -1): void;
  /** The message holds so many bytes more. */
  readonly grow: ((bytes: number) => void) | undefined;
}

export class ClientStream implements Worker {
  readonly #stream: RpcStream<Uint8Array, KvResponsesInit>;
  readonly #store: Store;
  readonly #share: UserShare;
  readonly #answers: Answers;
  readonly #parked: ParkedReads;
  readonly #sink: CountingSink;
  readonly #times: RequestTimes;
  #messages: Uint8Array[] = [];
  /** When each of them came, and the current one; monotonic ms. */
  readonly #arrivalsMs: number[] = [];
  #arrivedMs = 0;
  /** The message that is being taken. It counts as an operation of its sink. */
  #current: { readonly parts: Iterator<RequestPart, undefined>; readonly sink: CountingSink } | undefined;
  /** Reads that may be served, from {@link ClientStream.#served} on. */
  #reads: { readonly read: ReadyRead; readonly sink: CountingSink }[] = [];
  #served = 0;
  /** Its part of the user's open operations. */
  #open = 0;
  /** When it was last seen to be heavy; undefined: it is light. */
  #heavyAtMs: number | undefined;
  /** Heavy work that its user has not been charged yet. */
  #owedMs = 0;
  #retry: TimerHandle | undefined;
  #state: "new" | "open" | "closed" = "new";
  readonly #wake = (): void => this.#store.turns.offer(this);
  #isRestoreClient = false;
  #isWakeDue = false;
  readonly #wakeAsDue = (): void => {
    this.#isWakeDue = false;
    this.#wake();
  };
  readonly #onValuesRead = (bytes: number): void => {
    if (bytes > HEAVY.readBytes) this.#charge(bytes * LATER_MS.byte);
  };
  readonly #onSlowWork = (ms: number): void => this.#charge(ms);

  constructor(stream: RpcStream<Uint8Array, KvResponsesInit>, store: Store) {
    this.#stream = stream;
    this.#store = store;
    this.#share = store.shares.of(stream.caller);
    this.#answers = new Answers(stream, this.#share, store.replies, store.engine.counters, store.options.env.scheduler);
    this.#times = new RequestTimes(store.options.env.clock, store.replies);
    this.#parked = new ParkedReads(
      { read: (id, result) => this.#answers.read(id, result), resume: (id, read) => this.#resume(id, read) },
      this.#share,
      store.shares,
    );
    this.#sink = this.#sinkFor((change) => {
      this.#open += change;
      this.#share.open += change;
    });
    store.engine.counters.clientStreams++;
  }

  onMessage(bytes: Uint8Array): void {
    if (this.#state === "closed") return;
    const nowMs = (this.#share.heardMs = this.#store.options.env.clock.monotonicMs());
    if (bytes.length > LARGE_BYTES) this.#turnHeavy();
    else if (nowMs - (this.#heavyAtMs ?? nowMs) > HEAVY.forMs) this.#heavyAtMs = undefined;
    this.#messages.push(bytes);
    this.#arrivalsMs.push(nowMs);
    this.#wake();
    if (this.#current !== undefined || this.#messages.length > 0) this.#stream.hold?.(true);
  }

  onDrain(): void {
    this.#answers.onDrain();
    this.#wake();
  }

  onClose(): void {
    this.#end();
    this.#store.engine.counters.clientStreams--;
  }

  step(): boolean {
    const read = this.#reads[this.#served]?.read;
    const isTaken = this.#current === undefined && this.#messages.length === 0;
    if (isTaken) this.#stream.hold?.(false);
    if (isTaken && read === undefined) return false;
    // A place in a line that this stream cannot use now would hold up those behind it.
    const hasRoom = this.#answers.hasRoom && (read !== undefined || this.#open < STREAM_OPEN);
    if (!hasRoom) this.#share.longReads.leave(this.#wake);
    if (!hasRoom || read?.mayTakeLong === true) this.#share.largeMessages.leave(this.#wake);
    const mayWork =
      hasRoom && !(this.#heavyAtMs === undefined ? this.#share.isOverdrawn : this.#share.rests(this.#wake));
    if (mayWork && (read === undefined ? this.#takeNext() : this.#serve(read))) return true;
    this.#retry ??= this.#store.options.env.scheduler.setTimer(RETRY_MS, () => {
      this.#retry = undefined;
      if (this.#state === "open" && this.#answers.unsentBytes === 0) this.#answers.send({});
      this.#wake();
    });
    return false;
  }

  onWorked(ms: number): void {
    // One operation that took long may have met a pause of the process.
    if (this.#open > (ms >= HEAVY.workedMs ? FEW_OPEN : HEAVY.open)) this.#charge(ms);
  }

  /** Has its user rest for heavy work, a millisecond at a time. */
  #charge(ms: number): void {
    if ((this.#owedMs += ms) < 1) return;
    this.#turnHeavy();
    this.#share.charge(this.#owedMs);
    this.#owedMs = 0;
  }

  #turnHeavy(): void {
    this.#heavyAtMs = this.#store.options.env.clock.monotonicMs();
    this.#share.light.delete(this);
  }

  #serve(read: ReadyRead): boolean {
    const { longReads } = this.#share;
    if (read.mayTakeLong && !longReads.take(1, this.#wake)) return false;
    if (2 * ++this.#served >= this.#reads.length) {
      this.#reads.splice(0, this.#served);
      this.#served = 0;
    }
    const done = read.serve();
    if (!read.mayTakeLong) return true;
    if (done === undefined) longReads.give(1);
    else void done.then(() => longReads.give(1));
    return true;
  }

  #takeNext(): boolean {
    const current = (this.#current ??= this.#begin());
    if (current === undefined) return false;
    let part: RequestPart | undefined;
    try {
      part = current.parts.next().value;
    } catch (cause) {
      this.#refuse(new RheaError("INVALID_ARGUMENT", `${this.#stream.remote}: malformed message`, { cause }));
      return true;
    }
    if (this.#state === "new" && part?.kind !== "hello")
      this.#refuse(new RheaError("INVALID_ARGUMENT", "a client stream must begin with a hello"));
    else if (part !== undefined) this.#take(part, current.sink);
    else {
      this.#current = undefined;
      current.sink.count(-1);
    }
    return true;
  }

  #begin() {
    const [bytes] = this.#messages;
    if (bytes === undefined) return undefined;
    const isLarge = bytes.length > LARGE_BYTES;
    if (isLarge && !this.#share.largeMessages.take(bytes.length, this.#wake)) return undefined;
    this.#messages.shift();
    this.#arrivedMs = this.#arrivalsMs.shift() ?? 0;
    const sink =
      bytes.length > SHORT_BYTES || this.#open > FEW_OPEN ? this.#sinkOfMessage(bytes.length, isLarge) : this.#sink;
    sink.count(1);
    return { parts: requestParts(bytes), sink };
  }

  #take(part: RequestPart, sink: CountingSink): void {
    switch (part.kind) {
      case "hello": {
        // A later one asks for a sign of life, and what is on its way is one.
        if (this.#state === "open" && this.#answers.unsentBytes > 0) return;
        const hello = answerHello(part.hello, this.#store.options);
        this.#isRestoreClient = isRestoreClient(part.hello, this.#stream.caller, this.#store.options);
        this.#answers.send({ hello });
        if (hello.error === undefined) this.#state = "open";
        else this.#refuse(undefined);
        return;
      }
      case "operation": {
        sink.count(1);
        const refusal = this.#submit(part, sink);
        if (refusal !== undefined) sink.error(part.operation.id, refusal);
        return;
      }
      case "too long":
        this.#answers.error(part.id, tooManyKeys(LIMITS.readKeys));
        return;
      case "nothing":
    }
  }

  #submit(
    { region: asked, operation }: RequestPart & { kind: "operation" },
    sink: CountingSink,
  ): RheaError | undefined {
    const { id, read, command: bytes } = operation;
    const region = this.#regionOf(asked.regionId);
    if (region instanceof RheaError) return region;
    const epoch = { confVer: asked.confVer, version: asked.version };
    const { readTimes, writeTimes } = this.#store.engine.counters;
    if (read !== null) {
      sink.grow?.(KEY_BYTES * read.keys.length);
      const refusal = refusalOfRead(read, this.#stream.caller, this.#store.options);
      if (refusal !== undefined) return refusal;
      region.reads.submit({
        id,
        sink: this.#times.timed(readTimes.get(read.kind), this.#arrivedMs, sink),
        read,
        epoch,
      });
      return undefined;
    }
    const command = admitCommand(bytes, this.#stream.caller, this.#store.options);
    if (command instanceof RheaError) return command;
    sink.grow?.(KEY_BYTES * command.entries.length);
    const keys = command.entries.length;
    if (this.#open + keys > HEAVY.open) this.#charge(LATER_MS.command + keys * LATER_MS.key);
    const counted = admitCopy(region, command, this.#share, sink);
    if (counted instanceof RheaError) return counted;
    const timed = this.#times.timed(writeTimes.get(command.kind), this.#arrivedMs, counted);
    region.proposals.submit({ id, sink: timed, command, bytes: asBuffer(bytes), user: this.#share.user }, epoch);
    return undefined;
  }

  /** The caller's grants may have changed while its read was parked. */
  #resume(id: number, read: Read): ReplySink | undefined {
    this.#sink.count(1);
    const refusal = refusalOfRead(read, this.#stream.caller, this.#store.options);
    if (refusal === undefined) return this.#sink;
    this.#sink.error(id, refusal);
    return undefined;
  }

  #regionOf(regionId: number): Region | RheaError {
    const { engine } = this.#store;
    if (engine.isClosing) return new RheaError("SHUTTING_DOWN", `store ${engine.storeId} is shutting down`);
    if (engine.restoreGate.isClosed && !this.#isRestoreClient) {
      const why = "the cluster is being restored from a backup: retry when the restore has finished";
      return new RheaError("SERVER_BUSY", why, { details: { retryAfterMs: 250 } });
    }
    if (
      this.#share.open > USER_OPEN ||
      (this.#share.openBytes > USER_OPEN_BYTES && this.#current?.sink !== this.#sink)
    ) {
      const why = `store ${engine.storeId}: ${this.#share.open} operations of this user with ${this.#share.openBytes} bytes are outstanding; retry later`;
      return new RheaError("SERVER_BUSY", why, { details: { retryAfterMs: 100 } });
    }
    const region = engine.internal(regionId);
    if (region !== undefined && region.state !== "destroyed" && !region.hasLeft) return region;
    const why = `region ${regionId} is not on store ${engine.storeId}: refresh the route and retry`;
    return engine.merges.errorFor(regionId) ?? new RheaError("REGION_NOT_FOUND", why, { details: { regionId } });
  }

  #sinkOfMessage(bytes: number, isLarge: boolean): CountingSink {
    const onDone = isLarge ? this.#share.workOnLarge(bytes, bytes * LATER_MS.byte) : undefined;
    let [open, held] = [0, 0];
    const grow = (more: number): void => {
      held += more;
      this.#share.openBytes += more;
    };
    grow(bytes);
    const count = (change: 1 | -1): void => {
      this.#sink.count(change);
      if ((open += change) > 0) return;
      grow(-held);
      onDone?.();
    };
    return this.#sinkFor(count, grow);
  }

  #sinkFor(count: CountingSink["count"], grow?: CountingSink["grow"]): CountingSink {
    const { command, read, error } = afterEachAnswer(this.#answers, () => {
      count(-1);
      if (this.#open === 0 && this.#heavyAtMs === undefined && this.#state === "open")
        this.#share.light.set(this, this.#store.options.env.clock.monotonicMs());
    });
    const whenReady = (ready: ReadyRead): void => {
      if (this.#state === "closed") count(-1);
      else this.#reads.push({ read: ready, sink });
      // Reads become ready by the wave: one wake serves them all.
      if (this.#isWakeDue) return;
      this.#isWakeDue = true;
      void Promise.resolve().then(this.#wakeAsDue);
    };
    const [onValuesRead, onSlowWork] = [this.#onValuesRead, this.#onSlowWork];
    const park: CountingSink["park"] = (id, bytes, onGone) => {
      const parked = this.#parked.add(id, bytes, onGone);
      count(-1);
      return parked;
    };
    const sink: CountingSink = { command, read, error, count, grow, onValuesRead, onSlowWork, whenReady, park };
    return sink;
  }

  #refuse(error: RheaError | undefined): void {
    this.#end();
    this.#stream.close(error);
  }

  #end(): void {
    if (this.#state === "closed") return;
    this.#state = "closed";
    // Commands stay counted until they are applied: leaving and coming again makes no room.
    for (const { sink } of this.#reads.slice(this.#served)) sink.count(-1);
    this.#current?.sink.count(-1);
    this.#current = undefined;
    this.#messages = [];
    this.#reads = [];
    this.#retry?.cancel();
    this.#parked.close();
    this.#answers.close();
    this.#share.light.delete(this);
    this.#stream.hold?.(false);
    this.#share.longReads.leave(this.#wake);
    this.#share.largeMessages.leave(this.#wake);
  }
}
