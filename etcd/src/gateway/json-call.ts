import { Queue } from "@rhea/common/admission";
import { requestMemoryBytes, type CallListener, type Session, type Status } from "../call.js";
import { SUCCESS } from "../replica-call.js";
import { CODE, ERRORS, EtcdError } from "../status.js";
import { fromJson } from "./from-json.js";
import type { HttpExchange } from "./http-exchange.js";
import { JsonResponder } from "./json-responder.js";
import { JsonSplitter } from "./json-splitter.js";
import type { JsonRoute } from "./routes.js";

/** Above this many unconverted response bytes, the gRPC call gets backpressure. */
const HIGH_WATER_BYTES = 64 << 10;
const TRUNCATED = new EtcdError(CODE.invalidArgument, "rhea: the request body ends inside a JSON object");
const SECOND_REQUEST = new EtcdError(CODE.invalidArgument, "rhea: this method takes only one JSON object");

/**
 * Serves one request to the JSON gateway as a gRPC call on the same session, with backpressure in both directions.
 * Events only record state. The work is done in steps, which the admission controller charges to the keyspace.
 */
export class JsonCall implements CallListener {
  readonly #exchange: HttpExchange;
  readonly #route: JsonRoute;
  readonly #tenant: Session["tenant"];
  readonly #grpc: CallListener;
  readonly #responder: JsonResponder;
  readonly #maxMessageBytes: number;
  readonly #splitter: JsonSplitter;
  readonly #input = new Queue<Uint8Array>();
  #inputBytes = 0;
  /** The read position in the first piece of input. */
  #offset = 0;
  #body: "open" | "received" | "delivered" = "open";
  /** For a method with a single request, which is sent when the body has ended. */
  #request: Uint8Array | undefined;
  /** Set when the gRPC call is over. Its responses may still be queued. */
  #status: Status | undefined;
  #isInputPaused = false;
  #needsDrain = false;
  #isScheduled = false;
  #isClosed = false;

  constructor(exchange: HttpExchange, route: JsonRoute, session: Session) {
    this.#exchange = exchange;
    this.#route = route;
    this.#maxMessageBytes = session.maxMessageBytes();
    // Base64 and field names make JSON longer than protobuf.
    this.#splitter = new JsonSplitter(2 * this.#maxMessageBytes);
    this.#tenant = session.tenant;
    this.#responder = new JsonResponder(exchange, route);
    const { messages } = this.#responder;
    this.#grpc = session.serve({
      path: route.grpcPath,
      token: exchange.token,
      host: exchange.host,
      requiresLeader: exchange.requiresLeader,
      timeoutMs: exchange.timeoutMs,
      write: (piece) => {
        if (this.#status === undefined) messages.push(piece);
        this.#needsDrain ||= messages.bufferedBytes > HIGH_WATER_BYTES;
        this.#schedule();
        return !this.#needsDrain;
      },
      end: (status = SUCCESS) => {
        this.#status ??= status;
        this.#schedule();
      },
      hold: (isHeld) => {
        this.#isInputPaused = isHeld;
        this.#schedule();
      },
    });
  }

  onMessage(piece: Uint8Array): void {
    this.#input.push(piece);
    this.#inputBytes += requestMemoryBytes(piece);
    this.#exchange.hold(true);
    this.#schedule();
  }

  onEnd(): void {
    this.#body = "received";
    this.#schedule();
  }

  onDrain(): void {
    this.#responder.isBlocked = false;
    this.#schedule();
  }

  onCancel(): void {
    this.#isClosed = true;
    if (this.#status !== undefined) return;
    this.#status = { code: CODE.cancelled, message: "" };
    this.#grpc.onCancel();
  }

  /** Deferred, because the gRPC listener must not be called from within `write` or `end`. */
  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    void Promise.resolve().then(() => this.#tenant.run(() => (this.#isScheduled = this.#step()), "network"));
  }

  #step(): boolean {
    if (this.#isClosed) return false;
    try {
      const requestBytes = this.#inputBytes + this.#splitter.bufferedBytes + (this.#request?.length ?? 0);
      this.#exchange.setBufferedBytes(requestBytes + this.#responder.bufferedBytes);
      return this.#readRequest() || this.#responder.step() || this.#onResponsesWritten();
    } catch (error) {
      this.onCancel();
      this.#responder.end(error instanceof EtcdError ? error : { code: CODE.internal, message: String(error) });
      return false;
    }
  }

  #readRequest(): boolean {
    if (this.#status !== undefined || this.#isInputPaused) return false;
    const piece = this.#input.first;
    if (piece === undefined) return this.#finishRequests();
    const { text, consumed } = this.#splitter.read(piece.subarray(this.#offset));
    if ((this.#offset += consumed) === piece.length) {
      this.#input.shift();
      this.#inputBytes -= requestMemoryBytes(piece);
      this.#offset = 0;
      if (this.#input.length === 0) this.#exchange.hold(false);
    }
    if (text === undefined) return true;
    if (this.#request !== undefined) throw SECOND_REQUEST;
    const request = fromJson(this.#route.request, text);
    if (request.length > this.#maxMessageBytes) throw ERRORS.requestTooLarge;
    if (this.#route.streams === "both") this.#grpc.onMessage(request);
    else this.#request = request;
    return true;
  }

  #finishRequests(): boolean {
    if (this.#body !== "received") return false;
    if (this.#splitter.bufferedBytes > 0) throw TRUNCATED;
    this.#body = "delivered";
    if (this.#route.streams !== "both") this.#grpc.onMessage(this.#request ?? Buffer.alloc(0));
    if (this.#status === undefined) this.#grpc.onEnd();
    return true;
  }

  #onResponsesWritten(): boolean {
    if (this.#responder.isBlocked) return false;
    if (this.#status !== undefined) {
      this.#isClosed = true;
      this.#responder.end(this.#status);
      return false;
    }
    if (!this.#needsDrain) return false;
    this.#needsDrain = false;
    this.#grpc.onDrain();
    return true;
  }
}
