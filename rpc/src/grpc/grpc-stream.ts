/**
 * Adapts a grpc-js call to `RpcStream` for clients and servers, and maps errors to and from gRPC statuses. `send`
 * encodes eagerly, so backpressure counts bytes.
 */
import * as grpc from "@grpc/grpc-js";
import {
  ERROR_CODES,
  LONG_STEP_BYTES,
  RheaError,
  asBuffer,
  errorFromJson,
  errorToJson,
  scheduleLongStep,
  unknownCall,
  type Caller,
  type RpcContext,
  type RpcStream,
  type StreamListener,
} from "@rhea/common";
import { nodeScheduler } from "@rhea/common/env-node";
import type { CallFlow } from "../limits/call-flow.js";

/**
 * Largest message, each way. It must exceed raft's largest entry (15 MiB), or such an entry would block replication
 * permanently.
 */
export const MAX_MESSAGE_BYTES = 16 * 1024 * 1024;
/** Above this many queued bytes, `send` returns false. */
const HIGH_WATER_BYTES = 4 * 1024 * 1024;
/** Trailers are limited to a few KiB, so larger error details are dropped. */
const MAX_TRAILER_BYTES = 4096;
const ERROR_KEY = "rhea-error-bin";

/** The pass-through codec given to grpc-js. Messages are encoded and decoded outside it. */
export const identity = (bytes: Buffer): Buffer => bytes;

/** The part of Duplex that client and server calls have in common. */
interface GrpcDuplex {
  on(event: "data", listener: (bytes: Buffer) => void): unknown;
  on(event: "end" | "close" | "drain", listener: () => void): unknown;
  on(event: "error", listener: (error: Error) => void): unknown;
  write(bytes: Buffer, done: (error?: Error | null) => void): boolean;
  cork(): void;
  uncork(): void;
  end(): void;
}

/** The error's details, without grpc-js's debugging text. */
export function detailsOf(error: grpc.ServiceError): string {
  return error.details
    .replace(/^No connection established\. Last error: (?:Error: )?/, "no connection: ")
    .replace(/\. Resolution note: ?$/, "")
    .replace(/ \(\d{4}-\d\d-\d\dT[\d:.]+Z\)$/, "");
}

/** The error that a status stands for. `what`: the call, for the message. */
export function fromStatus(error: grpc.ServiceError, what: string, details = detailsOf(error)): RheaError {
  const packed = error.metadata.get(ERROR_KEY)[0];
  if (packed !== undefined) return errorFromJson(packed.toString());
  const message = `${what}: ${details}`;
  switch (error.code) {
    case grpc.status.DEADLINE_EXCEEDED:
      return new RheaError("DEADLINE_EXCEEDED", message, { cause: error });
    case grpc.status.CANCELLED:
      // grpc-js reports this too if a server dies during an upload. The caller's own cancellation is settled earlier.
      return new RheaError("UNAVAILABLE", `${what}: the stream was reset`, { cause: error });
    case grpc.status.UNIMPLEMENTED:
      return unknownCall(message, error);
    case grpc.status.RESOURCE_EXHAUSTED:
      return new RheaError("BATCH_TOO_LARGE", message, { cause: error });
    default:
      return new RheaError("UNAVAILABLE", message, { cause: error });
  }
}

/** The status that carries an error. */
export function toStatus(thrown: unknown): Partial<grpc.StatusObject> {
  const error = RheaError.from(thrown);
  const metadata = new grpc.Metadata();
  let json = errorToJson(error);
  if (json.length > MAX_TRAILER_BYTES) json = errorToJson(new RheaError(error.code, error.message.slice(0, 1024)));
  metadata.set(ERROR_KEY, Buffer.from(json));
  // oxlint-disable-next-line typescript/no-unsafe-enum-assignment -- the table holds gRPC status numbers without importing gRPC
  const code: grpc.status = ERROR_CODES[error.code].grpc;
  return { code, details: error.message.slice(0, 1024), metadata };
}

function isServiceError(error: Error): error is grpc.ServiceError {
  return "code" in error && "metadata" in error && error.metadata instanceof grpc.Metadata;
}

/**
 * One end of a call; a server's has a `flow`, which limits what it reads. Messages are buffered until `listen`, and
 * delivered in order. `onClose` is called once, after the last of them. While the stream is open, `send` always queues
 * the message: false only asks the caller to wait for `onDrain`.
 */
export class GrpcStream<In, Out> implements RpcStream<In, Out> {
  readonly remote: string;
  readonly caller: Caller | undefined;
  readonly #flow: CallFlow | undefined;
  readonly #duplex: GrpcDuplex;
  readonly #encode: (message: Out) => Uint8Array;
  readonly #abort: (error: Error) => void;
  readonly #waiting: In[] = [];
  #listener: StreamListener<In> | undefined;
  #queuedBytes = 0;
  #isFull = false;
  #isCorked = false;
  /** Whether this side may send. After a `close` without an error, messages still arrive until `#end` is set. */
  #isOpen = true;
  /** The call has closed, and queued messages were discarded. */
  #isGone = false;
  #end: { error: Error | undefined } | undefined;

  constructor(
    { remote, caller, flow }: RpcContext & { readonly flow?: CallFlow },
    duplex: GrpcDuplex,
    encode: (message: Out) => Uint8Array,
    decode: (bytes: Uint8Array) => In,
    abort: (error: Error) => void,
    toError: (error: grpc.ServiceError) => RheaError = (error) => fromStatus(error, remote),
  ) {
    this.remote = remote;
    this.caller = caller;
    this.#flow = flow;
    this.#duplex = duplex;
    this.#encode = encode;
    this.#abort = abort;
    const onBytes = (bytes: Buffer): void => {
      if (this.#end !== undefined) return;
      let message: In;
      try {
        message = decode(bytes);
      } catch (cause) {
        this.close(
          new RheaError("INVALID_ARGUMENT", `${remote}: malformed message of ${String(bytes.length)} bytes`, { cause }),
        );
        return;
      }
      if (this.#listener === undefined) this.#waiting.push(message);
      else this.#listener.onMessage(message);
    };
    if (flow === undefined) duplex.on("data", onBytes);
    else flow.listen(onBytes);
    duplex.on("end", () => {
      // Deferred, so that a service can respond to messages that arrived together with the end of the stream.
      if (flow !== undefined) setImmediate(() => this.#finish(undefined));
      else this.#finish(undefined);
    });
    duplex.on("close", () => {
      this.#isGone = true;
      this.#finish(undefined);
    });
    duplex.on("error", (error) => {
      this.#finish(isServiceError(error) ? toError(error) : error);
    });
  }

  get queuedBytes(): number {
    return this.#isGone ? 0 : this.#queuedBytes;
  }

  listen(listener: StreamListener<In>): void {
    queueMicrotask(() => {
      this.#listener = listener;
      for (const message of this.#waiting.splice(0)) listener.onMessage(message);
      if (this.#end !== undefined) listener.onClose(this.#end.error);
    });
  }

  hold(isHeld: boolean): void {
    this.#flow?.hold(isHeld);
  }

  send(message: Out): boolean {
    if (!this.#isOpen) return false;
    const bytes = asBuffer(this.#encode(message));
    this.#queuedBytes += bytes.length;
    if (bytes.length > LONG_STEP_BYTES && !this.#isCorked) this.#cork();
    this.#duplex.write(bytes, () => {
      this.#queuedBytes -= bytes.length;
      this.#flow?.wrote();
      if (this.#isFull && this.#queuedBytes < HIGH_WATER_BYTES / 2) {
        this.#isFull = false;
        this.#listener?.onDrain?.();
      }
    });
    this.#isFull ||= this.#queuedBytes > HIGH_WATER_BYTES;
    return !this.#isFull;
  }

  close(error?: Error): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    if (error === undefined) this.#duplex.end();
    else {
      this.#abort(error);
      this.#finish(error);
    }
  }

  /** Defers writes to a separate event-loop iteration, because grpc-js copies each message. */
  #cork(): void {
    this.#isCorked = true;
    this.#duplex.cork();
    scheduleLongStep(nodeScheduler, () => {
      this.#isCorked = false;
      this.#duplex.uncork();
    });
  }

  #finish(error: Error | undefined): void {
    if (this.#end !== undefined) return;
    this.#end = { error };
    if (this.#isOpen) {
      this.#isOpen = false;
      this.#duplex.end();
    }
    this.#listener?.onClose(error);
  }
}
