import type { IncomingMessage, ServerResponse } from "node:http";
import type { CallListener, Status } from "../call.js";
import { sendError, type HttpExchange } from "../gateway/http-exchange.js";
import { timeoutMsOf } from "../http2/request-head.js";
import { NOOP_LISTENER, SUCCESS } from "../replica-call.js";
import { CODE } from "../status.js";

/** Adapts a request and response of `node:http` to the gateway. An Http1Connection creates one for each request. */
export class Http1Exchange implements HttpExchange {
  readonly method: string;
  readonly path: string;
  readonly token: string;
  readonly host: string | undefined;
  readonly requiresLeader: boolean;
  /** NaN if the header is malformed. */
  readonly timeoutMs: number;
  readonly hasOrigin: boolean;
  bufferedBytes = 0;
  readonly #request: IncomingMessage;
  readonly #response: ServerResponse;
  readonly #onMemoryChange: () => void;
  #listener: CallListener = NOOP_LISTENER;
  /** Set once the exchange has ended or was cancelled. Writes are then ignored, and late events reach no handler. */
  #isOver = false;

  constructor(request: IncomingMessage, response: ServerResponse, onMemoryChange: () => void) {
    const header = (name: string): string | undefined => request.headersDistinct[name]?.[0];
    const timeout = header("grpc-timeout");
    this.method = request.method ?? "";
    this.path = request.url ?? "";
    this.token = header("grpc-metadata-token") ?? header("authorization") ?? "";
    this.host = header("host");
    this.requiresLeader = header("grpc-metadata-hasleader") === "true";
    this.timeoutMs = timeout === undefined ? Infinity : timeoutMsOf(timeout);
    this.hasOrigin = header("origin") !== undefined;
    this.#request = request;
    this.#response = response;
    this.#onMemoryChange = onMemoryChange;
  }

  /** Starts reading the request body. */
  listen(listener: CallListener): void {
    if (this.#isOver) return;
    this.#listener = listener;
    this.#request
      .on("data", (piece: Buffer) => this.#listener.onMessage(piece))
      .on("end", () => this.#listener.onEnd());
    this.#response.on("drain", () => this.#listener.onDrain());
  }

  respond(httpStatus: number, contentType: string, length?: number): void {
    if (this.#isOver) return;
    if (length !== undefined) this.#response.setHeader("Content-Length", length);
    this.#response.writeHead(httpStatus, { "Content-Type": contentType });
  }

  write(bytes: Uint8Array): boolean {
    return !this.#isOver && this.#response.write(bytes);
  }

  end(status = SUCCESS): void {
    if (this.#isOver) return;
    this.#detach();
    // The rest of the body is discarded, so that the client gets to read the response.
    this.#request.resume();
    if (status.code === CODE.ok) this.#response.end();
    else this.#response.destroy();
  }

  hold(isHeld: boolean): void {
    if (isHeld && !this.#isOver) this.#request.pause();
    else this.#request.resume();
  }

  setBufferedBytes(bytes: number): void {
    this.bufferedBytes = bytes;
    this.#onMemoryChange();
  }

  /** Tells the client not to reuse the connection, unless the headers have been sent. */
  disableKeepAlive(): void {
    if (!this.#response.headersSent) this.#response.setHeader("Connection", "close");
  }

  /** Cancels the handler, and reports `status` to the client if that is still possible. */
  fail(status: Status): void {
    const listener = this.#listener;
    if (this.#response.headersSent) this.end(status);
    else sendError(this, status);
    listener.onCancel();
  }

  /** The connection is gone. */
  cancel(): void {
    const listener = this.#listener;
    this.#detach();
    listener.onCancel();
  }

  #detach(): void {
    this.#isOver = true;
    this.#listener = NOOP_LISTENER;
    this.bufferedBytes = 0;
  }
}
