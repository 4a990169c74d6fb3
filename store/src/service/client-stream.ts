/**
 * One client's stream. Its work is done in small steps: taking one operation from a message, or serving one read. It
 * reads ahead of its work, so that queueing delay and deadlines count from a message's arrival. Beyond its user's
 * budget, the rest waits at the client.
 */
import { RheaError, asBuffer, type RpcStream, type TimerHandle, EMPTY_BYTES } from "@rhea/common";
import { Queue, type MemoryBudget } from "@rhea/common/admission";
import { CommandKind, LIMITS, requestParts, type KvResponsesInit, type Read, type RequestPart } from "@rhea/proto";
import { StreamAudit } from "../audit/stream-audit.js";
import type { StoreEngineOptions } from "../base/api.js";
import type { FlushQueue } from "../base/flush-queue.js";
import { DEADLINE_PASSED } from "../region/reads.js";
import type { Region } from "../region/region.js";
import { afterEachResponse, type ReadyRead, type ReplySink } from "../region/reply-sink.js";
import { admitCommand, handleHello, isRestoreClient, refusalOfRead, tooManyKeys } from "./admit.js";
import { ResponseQueue } from "./response-queue.js";
import { admitCopy } from "./append-limit.js";
import { ParkedReads } from "./parked-reads.js";
import { RequestTimes } from "./request-times.js";
import type { ServedEngine } from "./served-engine.js";
import { isForStore, serveSnapshotStep, timedKindOf } from "./snapshot-steps.js";
import { StreamWindow } from "./stream-window.js";
import { StreamWriter } from "./stream-writer.js";
import { urgentKindOf } from "./urgent-message.js";
import type { User, Users } from "./users.js";

/** A longer message waits for its user's semaphore. */
const LARGE_BYTES = 1 << 20;
/** A large message for an unavailable region holds the semaphore for at most this long. */
const LARGE_TIMEOUT_MS = 1_000;
/** A stream with this many unanswered operations waits. */
const STREAM_OPEN = 10_000;
/** Estimated memory beside the bytes of the message: for an operation or a message, and for a decoded key. */
const OPERATION_BYTES = 512;
const KEY_BYTES = 160;
/** A stream reads ahead only while this much of the budget is left. */
const READ_AHEAD_HEADROOM_BYTES = 8 << 20;
/** Beside the current message, a user may always have this much open, so that the largest request fits a small heap. */
const GUARANTEED_BYTES = 1 << 20;
/** Renewals and streams with few short operations may exceed the user's limit by this much. */
const LIGHT = { extraBytes: 16 << 20, open: 4, messageBytes: 256 } as const;
/**
 * This part of an operation's timeout does not count as queueing delay. A bulk load would only send it again, and lose
 * its place.
 */
const TOLERATED_TIMEOUT_RATIO = 1 / 4;
/** Shared, because a stack trace costs more than an operation. */
const OVERLOADED = new RheaError(
  "SERVER_BUSY",
  "this user's operations arrive faster than the store serves them; retry later",
  { details: { retryAfterMs: 250 } },
);
const OUT_OF_MEMORY = new RheaError(
  "SERVER_BUSY",
  "this user's outstanding operations have used up their memory at the store; retry later",
  { details: { retryAfterMs: 100 } },
);
/** How often a blocked stream retries, and shows its client that the store is alive. */
const RETRY_MS = 50;
/** Estimated time outside the stream's steps: in raft, apply, the engine and the network. */
const COST_MS = {
  message: 0.05,
  command: 0.015,
  key: 0.005,
  byteWritten: 10 / 2 ** 20,
  byteRead: 6 / 2 ** 20,
} as const;

/** What the streams of a store share. */
interface Store {
  readonly engine: ServedEngine;
  readonly options: StoreEngineOptions;
  readonly replies: FlushQueue;
  readonly users: Users;
}

/** Where the operations of a message are answered. `count` learns of each that begins (1) and ends (-1). */
interface CountingSink extends Required<ReplySink> {
  count(change: 1 | -1): void;
}

/** The message that is being taken. It counts as an operation of its sink. */
interface Message {
  readonly parts: Iterator<RequestPart, undefined>;
  readonly length: number;
  /** Monotonic. */
  readonly arrivedMs: number;
  readonly sink: CountingSink;
  /** Released with its last response. */
  readonly memory: MemoryBudget;
}

export class ClientStream {
  readonly #stream: RpcStream<Uint8Array, KvResponsesInit>;
  readonly #store: Store;
  readonly #user: User;
  readonly #responses: ResponseQueue;
  readonly #parked: ParkedReads;
  readonly #sink: CountingSink;
  readonly #times: RequestTimes;
  readonly #window: StreamWindow;
  readonly #writer: StreamWriter;
  readonly #audit: StreamAudit | undefined;
  readonly #messages = new Queue<{ readonly bytes: Uint8Array; readonly arrivedMs: number }>();
  readonly #queued: MemoryBudget;
  #current: Message | undefined;
  /** Reads that may be served, from {@link ClientStream.#served} on. */
  #reads: { readonly read: ReadyRead; readonly sink: CountingSink }[] = [];
  #served = 0;
  /** Unanswered operations. */
  #open = 0;
  #retry: TimerHandle | undefined;
  #state: "new" | "open" | "closed" = "new";
  /** A stream has at most one job. A long job moves to another queue, so the user's other streams overtake it. */
  #hasJob = false;
  readonly #job = (): boolean => (this.#hasJob = this.#step());
  readonly #wake = (): void => {
    if (this.#hasJob) return;
    this.#hasJob = true;
    this.#user.tenant.run(this.#job, "calls");
  };
  #isRestoreClient = false;
  #isWakeDue = false;
  readonly #wakeAsDue = (): void => {
    this.#isWakeDue = false;
    this.#wake();
  };
  readonly #wakeSoon = (): void => {
    if (this.#isWakeDue) return;
    this.#isWakeDue = true;
    void Promise.resolve().then(this.#wakeAsDue);
  };
  readonly #charge = (ms: number): void => this.#user.tenant.charge(ms);
  readonly #onValuesRead = (bytes: number): void => this.#charge(bytes * COST_MS.byteRead);

  constructor(stream: RpcStream<Uint8Array, KvResponsesInit>, store: Store) {
    this.#stream = stream;
    this.#store = store;
    this.#user = store.users.of(stream.caller);
    this.#audit = store.options.env.audit && new StreamAudit(store.options.env.audit, stream);
    this.#queued = this.#user.queued.child();
    this.#responses = new ResponseQueue(
      stream,
      this.#user,
      store.replies,
      store.engine.counters,
      store.options.env.scheduler,
    );
    this.#times = new RequestTimes(store.options.env.clock, store.replies);
    this.#parked = new ParkedReads(
      { read: (id, result) => this.#responses.read(id, result), resume: (id, read) => this.#resume(id, read) },
      this.#user.parked,
    );
    this.#window = new StreamWindow(this.#user.tenant, store.options.env, this.#wakeSoon);
    this.#writer = new StreamWriter(store.engine);
    this.#sink = this.#sinkFor((change) => {
      this.#open += change;
      this.#user.open.reserve(change * OPERATION_BYTES);
    });
    store.engine.counters.clientStreams++;
  }

  onMessage(bytes: Uint8Array): void {
    if (this.#state === "closed") return;
    if (this.#mustWait && this.#overtake(bytes)) return;
    this.#messages.push({ bytes, arrivedMs: this.#store.options.env.clock.monotonicMs() });
    this.#queued.reserve(OPERATION_BYTES + bytes.length);
    this.#wake();
    if (this.#current === undefined && this.#messages.length === 0) return;
    if (bytes.length > LARGE_BYTES || !this.#queued.canReserve(READ_AHEAD_HEADROOM_BYTES)) this.#stream.hold?.(true);
  }

  onDrain(): void {
    this.#responses.onDrain();
    this.#wake();
  }

  onClose(): void {
    this.#end();
    this.#store.engine.counters.clientStreams--;
  }

  /** Whether a new message may have to wait. Otherwise it is not worth decoding twice to find renewals. */
  get #mustWait(): boolean {
    const isBusy = this.#current !== undefined || this.#messages.length > 0 || this.#served < this.#reads.length;
    return isBusy || this.#window.isFull || !this.#user.tenant.canStartCall;
  }

  /** Takes lock renewals, and the hellos that open and probe their stream, ahead of other work. False for the rest. */
  #overtake(bytes: Uint8Array): boolean {
    const kind = urgentKindOf(bytes);
    if (kind === undefined || !this.#responses.hasCapacity || this.#open >= STREAM_OPEN) return false;
    const isNew = this.#state === "new";
    const hasBacklog = this.#current !== undefined || this.#messages.length > 0;
    if (kind === "hello" ? hasBacklog : isNew) return false;
    const { tenant } = this.#user;
    if (!tenant.budgets.leases.canReserve(bytes.length)) return false;
    const arrivedMs = this.#store.options.env.clock.monotonicMs();
    const message = this.#openMessage(bytes, arrivedMs, tenant.budgets.leases.child());
    const step = (): boolean => {
      const part = this.#state === "closed" ? undefined : message.parts.next().value;
      if (part === undefined) message.sink.count(-1);
      else this.#take(part, message);
      return part !== undefined;
    };
    // Every later message depends on the first hello, so it cannot wait in another queue.
    if (isNew) step();
    tenant.run(step, "leases");
    return true;
  }

  #step(): boolean {
    const read = this.#reads[this.#served]?.read;
    const isTaken = this.#current === undefined && this.#messages.length === 0;
    if (isTaken) this.#stream.hold?.(false);
    if ((isTaken || this.#window.isFull) && read === undefined) return false;
    // A blocked stream must leave the semaphores' queues, or it would block those behind it.
    const hasCapacity = this.#responses.hasCapacity && (read !== undefined || this.#open < STREAM_OPEN);
    if (!hasCapacity) this.#user.longReads.cancel(this.#wake);
    if (!hasCapacity || read?.mayTakeLong === true) this.#user.largeMessages.cancel(this.#wake);
    if (hasCapacity && (read === undefined ? this.#takeNext() : this.#serve(read))) return true;
    this.#retry ??= this.#store.options.env.scheduler.setTimer(RETRY_MS, () => {
      this.#retry = undefined;
      if (this.#state === "open" && this.#responses.unsentBytes === 0) this.#responses.send({});
      this.#wake();
    });
    return false;
  }

  #serve(read: ReadyRead): boolean {
    const { longReads } = this.#user;
    if (read.mayTakeLong && !longReads.tryAcquire(1, this.#wake)) return false;
    if (2 * ++this.#served >= this.#reads.length) {
      this.#reads.splice(0, this.#served);
      this.#served = 0;
    }
    const done = read.serve();
    if (!read.mayTakeLong) return true;
    if (done === undefined) longReads.release(1);
    else void done.then(() => longReads.release(1));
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
    else if (part !== undefined) this.#take(part, current);
    else {
      this.#current = undefined;
      current.sink.count(-1);
    }
    return true;
  }

  #begin(): Message | undefined {
    if (this.#messages.first === undefined) return undefined;
    const { bytes, arrivedMs } = this.#messages.first;
    const { length } = bytes;
    if (length > LARGE_BYTES && !this.#user.largeMessages.tryAcquire(length, this.#wake)) return undefined;
    this.#messages.shift();
    this.#queued.release(OPERATION_BYTES + length);
    return this.#openMessage(bytes, arrivedMs, this.#user.open.child());
  }

  #openMessage(bytes: Uint8Array, arrivedMs: number, memory: MemoryBudget): Message {
    const { length } = bytes;
    memory.reserve(length);
    const onDone = length > LARGE_BYTES ? this.#releaserOfLarge(length) : undefined;
    let open = 0;
    const sink = this.#sinkFor((change) => {
      this.#sink.count(change);
      if ((open += change) > 0) return;
      memory.release();
      onDone?.();
    });
    sink.count(1);
    this.#charge(COST_MS.message);
    return { parts: requestParts(bytes), length, arrivedMs, sink, memory };
  }

  #take(part: RequestPart, message: Message): void {
    const { sink } = message;
    switch (part.kind) {
      case "hello": {
        // A repeated hello is a keepalive, and any queued response serves as its reply.
        if (this.#state === "open" && this.#responses.unsentBytes > 0) return;
        const hello = handleHello(part.hello, this.#store.options);
        this.#isRestoreClient = isRestoreClient(part.hello, this.#stream.caller, this.#store.options);
        this.#responses.send({ hello });
        if (hello.error === undefined) this.#state = "open";
        else this.#refuse(undefined);
        return;
      }
      case "operation": {
        sink.count(1);
        const audited = this.#audit?.observe(part.operation, sink);
        const refusal = this.#submit(part, audited === undefined ? message : { ...message, sink: audited });
        if (refusal !== undefined) (audited ?? sink).error(part.operation.id, refusal);
        return;
      }
      case "too long":
        this.#responses.error(part.id, tooManyKeys(LIMITS.readKeys));
        return;
      case "nothing":
    }
  }

  #submit(
    { region: requested, operation }: RequestPart & { kind: "operation" },
    message: Message,
  ): RheaError | undefined {
    const { id, read, command: bytes } = operation;
    const { sink, arrivedMs, memory } = message;
    const deadlineMs = requested.timeoutMs === 0 ? Infinity : arrivedMs + requested.timeoutMs;
    const nowMs = this.#store.options.env.clock.monotonicMs();
    if (nowMs > deadlineMs) return DEADLINE_PASSED;
    const toleratedUntilMs = arrivedMs + TOLERATED_TIMEOUT_RATIO * requested.timeoutMs;
    const lateSinceMs = nowMs < toleratedUntilMs ? undefined : toleratedUntilMs;
    if (read !== null && isForStore(read)) return this.#submitToStore(id, read, message, lateSinceMs);
    const region = this.#regionOf(requested.regionId);
    if (region instanceof RheaError) return region;
    const epoch = { confVer: requested.confVer, version: requested.version };
    const { readTimes, writeTimes } = this.#store.engine.counters;
    if (read !== null) {
      const refusal =
        refusalOfRead(read, this.#stream.caller, this.#store.options) ?? this.#rejection(message, lateSinceMs, false);
      if (refusal !== undefined) return refusal;
      memory.reserve(KEY_BYTES * read.keys.length);
      region.reads.submit({
        id,
        sink: this.#times.timed(readTimes.get(timedKindOf(read)), arrivedMs, sink),
        read,
        epoch,
        deadlineMs,
        user: this.#user.id,
      });
      return undefined;
    }
    const command = admitCommand(bytes, this.#stream.caller, this.#store.options);
    if (command instanceof RheaError) return command;
    const isUrgent = command.kind === CommandKind.CMD_KEEP_LEASE || command.kind === CommandKind.CMD_UNLOCK;
    const rejection = this.#rejection(message, lateSinceMs, isUrgent);
    if (rejection !== undefined) return rejection;
    memory.reserve(KEY_BYTES * command.entries.length);
    this.#charge(COST_MS.command + command.entries.length * COST_MS.key + bytes.length * COST_MS.byteWritten);
    const counted = admitCopy(region, command, this.#user, sink);
    if (counted instanceof RheaError) return counted;
    const timed = this.#times.timed(writeTimes.get(command.kind), arrivedMs, counted);
    const pending = { id, sink: timed, command, bytes: asBuffer(bytes), user: this.#user.id };
    this.#window.onWrite(id, (this.#queued.usedBytes + message.length) / bytes.length);
    this.#writer.submit(region, pending, epoch);
    return undefined;
  }

  #submitToStore(id: number, read: Read, message: Message, lateSinceMs: number | undefined): RheaError | undefined {
    const { engine, options } = this.#store;
    const refusalOf = (one: Read): RheaError | undefined => refusalOfRead(one, this.#stream.caller, options);
    const refusal = this.#whyClosed() ?? refusalOf(read) ?? this.#rejection(message, lateSinceMs, false);
    if (refusal !== undefined) return refusal;
    const sink = this.#times.timed(engine.counters.readTimes.get(read.kind), message.arrivedMs, message.sink);
    serveSnapshotStep(engine, { id, read, sink, user: this.#user.id, refusalOf });
    return undefined;
  }

  /** Why the user's load does not allow another operation. */
  #rejection({ length }: Message, lateSinceMs: number | undefined, isUrgent: boolean): RheaError | undefined {
    const { open, tenant } = this.#user;
    const isLight = isUrgent || (length <= LIGHT.messageBytes && this.#open <= LIGHT.open);
    const guaranteedBytes = isLight ? open.limitBytes + LIGHT.extraBytes : length + GUARANTEED_BYTES;
    if (open.usedBytes > guaranteedBytes && !open.canReserve(0)) return OUT_OF_MEMORY;
    if (isUrgent || lateSinceMs === undefined) return undefined;
    return tenant.shedder.admitsQueued(lateSinceMs) ? undefined : OVERLOADED;
  }

  /** The caller's grants may have changed while its read was parked. */
  #resume(id: number, read: Read): ReplySink | undefined {
    this.#sink.count(1);
    const refusal = refusalOfRead(read, this.#stream.caller, this.#store.options);
    if (refusal === undefined) return this.#sink;
    this.#audit?.onError({ read, command: EMPTY_BYTES }, refusal);
    this.#sink.error(id, refusal);
    return undefined;
  }

  #whyClosed(): RheaError | undefined {
    const { engine } = this.#store;
    if (engine.isClosing) return new RheaError("SHUTTING_DOWN", `store ${engine.storeId} is shutting down`);
    if (engine.restoreGate.isClosed && !this.#isRestoreClient) {
      const why =
        "the cluster is being restored from a backup, or waits for a restore: see its status, and retry later";
      return new RheaError("SERVER_BUSY", why, { details: { retryAfterMs: 250 } });
    }
    return undefined;
  }

  #regionOf(regionId: number): Region | RheaError {
    const { engine } = this.#store;
    const closed = this.#whyClosed();
    if (closed !== undefined) return closed;
    const region = engine.internal(regionId);
    if (region !== undefined && region.state !== "destroyed" && !region.hasLeft) return region;
    const why = `region ${regionId} is not on store ${engine.storeId}: refresh the route and retry`;
    return engine.merges.errorFor(regionId) ?? new RheaError("REGION_NOT_FOUND", why, { details: { regionId } });
  }

  /**
   * The returned function releases in a later event-loop iteration, because responses are produced in the middle of
   * applying an entry.
   */
  #releaserOfLarge(bytes: number): () => void {
    const { scheduler } = this.#store.options.env;
    let isHeld = true;
    const release = (): void => {
      if (!isHeld) return;
      isHeld = false;
      timeout.cancel();
      this.#user.largeMessages.release(bytes);
    };
    const timeout = scheduler.setTimer(LARGE_TIMEOUT_MS, release);
    return () => scheduler.nextTurn(release);
  }

  #sinkFor(count: CountingSink["count"]): CountingSink {
    const { command, read, error } = afterEachResponse(this.#responses, (id) => {
      this.#window.onAnswered(id);
      count(-1);
    });
    const whenReady = (ready: ReadyRead): void => {
      if (this.#state === "closed") count(-1);
      else this.#reads.push({ read: ready, sink });
      // Reads become ready in batches, so one wakeup serves them all.
      this.#wakeSoon();
    };
    const [onValuesRead, onSlowWork] = [this.#onValuesRead, this.#charge];
    const park: CountingSink["park"] = (id, bytes, onGone) => {
      const parked = this.#parked.add(id, bytes, onGone);
      count(-1);
      return parked;
    };
    const sink: CountingSink = { command, read, error, count, onValuesRead, onSlowWork, whenReady, park };
    return sink;
  }

  #refuse(error: RheaError | undefined): void {
    this.#end();
    this.#stream.close(error);
  }

  #end(): void {
    if (this.#state === "closed") return;
    this.#state = "closed";
    // Commands stay counted until they are applied, so reconnecting frees no budget.
    for (const { sink } of this.#reads.slice(this.#served)) sink.count(-1);
    this.#current?.sink.count(-1);
    this.#current = undefined;
    this.#messages.clear();
    this.#queued.release();
    this.#reads = [];
    this.#retry?.cancel();
    this.#parked.close();
    this.#responses.close();
    this.#stream.hold?.(false);
    this.#user.longReads.cancel(this.#wake);
    this.#user.largeMessages.cancel(this.#wake);
  }
}
