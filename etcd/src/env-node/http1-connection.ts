import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { Duplex } from "node:stream";
import { EMPTY_BYTES } from "@rhea/common";
import { CALL_BYTES, type Session, type Status } from "../call.js";
import { sendError } from "../gateway/http-exchange.js";
import { serveHttp } from "../gateway/serve-http.js";
import type { ConnectionDependencies, Link } from "../http2/connection.js";
import { PER_CALL, PER_CONNECTION, PER_KEYSPACE } from "../http2/limits.js";
import { checkHead } from "../http2/request-head.js";
import { ERRORS } from "../status.js";
import { Http1Exchange } from "./http1-exchange.js";

/** The input that the parser gets in one step. */
const STEP_BYTES = 4 << 10;

/**
 * A persistent HTTP/1.1 connection to the etcd port, which treats it like an HTTP/2 Connection. `node:http` parses it
 * from a stream instead of the socket, so that parsing runs in the keyspace's CPU share and buffers count against its
 * memory.
 */
export class Http1Connection {
  readonly #link: Link;
  readonly #session: Session;
  readonly #dependencies: ConnectionDependencies;
  readonly #stream: Duplex;
  /** The first is being served. The others are pipelined, and no input is parsed while they wait. */
  readonly #exchanges: Http1Exchange[] = [];
  /** Received bytes that the parser has not taken. The socket is paused while there are any, which bounds them. */
  #input = EMPTY_BYTES;
  #wantsInput = true;
  #isParsing = false;
  #state: "open" | "draining" | "destroyed" = "open";
  /** Ticks since the last completed write or new request. */
  #idleTicks = 0;

  constructor(link: Link, session: Session, dependencies: ConnectionDependencies) {
    this.#link = link;
    this.#session = session;
    this.#dependencies = dependencies;
    session.onConnected?.(dependencies.load);
    this.#stream = new Duplex({
      read: () => {
        this.#wantsInput = true;
        this.#parse();
      },
      writev: (pieces, done) => {
        this.#idleTicks = 0;
        this.#send(
          pieces.map(({ chunk }) => chunk as Buffer),
          done,
        );
        link.soon(this.#reportMemory);
      },
      final: (done) => {
        link.end();
        done();
      },
    });
    this.#stream.once("close", () => this.destroy());
    createServer({ maxHeaderSize: PER_CALL.headerBytes, keepAliveTimeout: 0, requireHostHeader: false })
      .on("request", (request, response) => this.#onRequest(request, response))
      .emit("connection", this.#stream);
  }

  receive(chunk: Buffer): void {
    if (!this.#stream.writable) return;
    this.#input = this.#input.length === 0 ? chunk : Buffer.concat([this.#input, chunk]);
    this.#parse();
    this.#link.setPaused(this.#input.length > 0);
  }

  /** Closes the connection after the current response. */
  drain(): void {
    if (this.#state !== "open") return;
    this.#state = "draining";
    if (this.#exchanges.length === 0) this.#stream.end();
    else this.#exchanges[0]?.disableKeepAlive();
  }

  /** Also fails the current request. */
  stop(status: Status): void {
    this.drain();
    this.#exchanges[0]?.fail(status);
  }

  /** Closes at once, and logs `why` if it is given. */
  destroy(why?: string): void {
    if (this.#state === "destroyed") return;
    this.#state = "destroyed";
    const { load, logger } = this.#dependencies;
    const fields = { keyspace: this.#session.keyspace, remote: this.#link.remote, why };
    if (why !== undefined) logger.log("warn", "ended a connection of an etcd client", fields);
    load.calls -= this.#exchanges.length;
    load.report(this, 0);
    for (const exchange of this.#exchanges.splice(0)) this.#link.soon(() => exchange.cancel());
    this.#stream.destroy();
    this.#link.destroy();
  }

  /** Enforces the timeouts. Call it every TICK_MS. */
  tick(): void {
    const ticks = ++this.#idleTicks;
    if (this.#stream.writableLength > 0) {
      if (ticks > PER_CONNECTION.stalledTicks) this.destroy("it does not read its response");
    } else if (this.#exchanges.length === 0 && ticks > PER_CONNECTION.http1IdleTicks) this.destroy();
  }

  #parse(): void {
    if (this.#isParsing || this.#input.length === 0) return;
    this.#isParsing = true;
    this.#session.tenant.run(() => (this.#isParsing = this.#parseStep()), "network");
  }

  #parseStep(): boolean {
    if (this.#input.length === 0 || !this.#wantsInput || this.#exchanges.length > 1 || !this.#stream.writable) {
      this.#link.setPaused(this.#input.length > 0);
      this.#reportMemory();
      return false;
    }
    const piece = this.#input.subarray(0, STEP_BYTES);
    this.#input = this.#input.length > STEP_BYTES ? this.#input.subarray(STEP_BYTES) : EMPTY_BYTES;
    this.#wantsInput = this.#stream.push(piece);
    return true;
  }

  #onRequest(request: IncomingMessage, response: ServerResponse): void {
    if (this.#state !== "open" || !this.#stream.writable) return;
    const exchange = new Http1Exchange(request, response, this.#reportMemory);
    this.#idleTicks = 0;
    this.#dependencies.load.calls++;
    response.once("finish", () => this.#onFinished());
    if (this.#exchanges.push(exchange) === 1) this.#serve(exchange);
  }

  #serve(exchange: Http1Exchange): void {
    const { load, pages } = this.#dependencies;
    const refusal = checkHead(exchange);
    if (refusal !== undefined) sendError(exchange, refusal, refusal.httpStatus);
    else if (load.calls > PER_KEYSPACE.calls) sendError(exchange, ERRORS.tooManyRequests, 503);
    else exchange.listen(serveHttp(exchange, this.#session, pages));
  }

  #onFinished(): void {
    if (this.#exchanges.shift() === undefined) return;
    this.#dependencies.load.calls--;
    const [next] = this.#exchanges;
    if (this.#state === "draining") this.#stream.end();
    else if (next !== undefined) this.#serve(next);
    this.#reportMemory();
    this.#parse();
  }

  /** Joins small pieces and splits large ones into writes of the link's size. */
  #send(pieces: Buffer[], done: () => void): void {
    const batch: Buffer[] = [];
    for (let free = this.#link.writeBytes, piece; free > 0 && (piece = pieces.shift()); free -= piece.length) {
      batch.push(piece.subarray(0, free));
      if (piece.length > free) pieces.unshift(piece.subarray(free));
    }
    this.#link.write(Buffer.concat(batch), () => {
      this.#idleTicks = 0;
      if (pieces.length > 0 && this.#state !== "destroyed") this.#send(pieces, done);
      else done();
      this.#reportMemory();
    });
  }

  readonly #reportMemory = (): void => {
    if (this.#state === "destroyed") return;
    const callBytes = CALL_BYTES * this.#exchanges.length + (this.#exchanges[0]?.bufferedBytes ?? 0);
    this.#dependencies.load.report(this, callBytes + this.#input.length + this.#stream.writableLength);
  };
}
