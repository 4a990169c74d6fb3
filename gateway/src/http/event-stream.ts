/** A response of server-sent events, which waits for a slow reader instead of buffering for it. */
import { once } from "node:events";
import type { ServerResponse } from "node:http";
import { jsonLine } from "@rhea/common";
import type { FastifyReply, FastifyRequest } from "fastify";
import type { Problem } from "./problem.js";
import { EVENT_STREAM, isStream, type Exchange } from "./route.js";
import { serverTiming } from "./server-timing.js";

const HEADERS = {
  "content-type": `${EVENT_STREAM}; charset=utf-8`,
  "cache-control": "no-store",
  "x-content-type-options": "nosniff",
  "x-accel-buffering": "no", // for nginx
  connection: "close",
};

const RETRY_MS = 1_000;

/** An EventSource reconnects when a stream ends, but closes for good on any status other than 200 (HTML, 9.2). */
export function shouldReconnect({ routeOptions, headers }: FastifyRequest, { isRetryable }: Problem): boolean {
  const { route } = routeOptions.config;
  const acceptsEvents = headers.accept?.toLowerCase().includes(EVENT_STREAM) === true;
  return route !== undefined && isStream(route) && acceptsEvents && isRetryable;
}

/**
 * Sets the status and headers of a stream whose only event is the problem, and returns its body. It repeats the
 * caller's id, because by the standard a stream's first event clears the position if it has none.
 */
export function problemStream(reply: FastifyReply, problem: Problem): string {
  const id = String(reply.request.headers["last-event-id"] ?? "");
  reply.code(200).headers(HEADERS);
  return `retry: ${RETRY_MS}\nevent: problem\ndata: ${jsonLine(problem)}\n${id && `id: ${id}\n`}\n`;
}

export const eventHead = (name: string): string => `event: ${name}\ndata: `;

/** The id follows the data, so a reader of a broken stream never has an id without its data. */
export const eventTail = (id?: string): string => (id === undefined ? "\n\n" : `\nid: ${id}\n\n`);

export class EventStream {
  readonly #exchange: Exchange;
  readonly #response: ServerResponse;

  constructor(exchange: Exchange) {
    this.#exchange = exchange;
    this.#response = exchange.reply.hijack().raw;
    // The end of the connection ends the body. HAProxy would hold back each part of a chunked one for 200 ms.
    this.#response.removeHeader("transfer-encoding");
    this.#response.writeHead(200, { ...HEADERS, "server-timing": serverTiming(exchange.reply) });
  }

  /** Whether the reader has yet to take an earlier event. */
  get isBehind(): boolean {
    return this.#response.writableNeedDrain;
  }

  /** For a caller that limits and counts its own bytes. `onWritten` may never be called if the response closes. */
  write(bytes: Buffer, onWritten: (error?: Error | null) => void): void {
    this.#response.write(bytes, onWritten);
  }

  destroy(): void {
    this.#response.destroy();
  }

  async send(event: string, data: object): Promise<void> {
    const [exchange, response] = [this.#exchange, this.#response];
    if (response.writableEnded) return;
    const bytes = Buffer.from(eventHead(event) + jsonLine(data) + eventTail());
    exchange.charge(bytes.length);
    if (!response.write(bytes)) {
      response.setTimeout(exchange.config.clientTimeoutMs);
      await once(response, "drain", { signal: exchange.signal() });
      response.setTimeout(0);
    }
    exchange.charge(-bytes.length);
  }

  /**
   * Only the first call has an effect. It leaves the problem on the request, from which the audit log takes the
   * stream's outcome.
   */
  end(problem: Problem): void {
    if (this.#response.writableEnded) return;
    this.#exchange.reply.request.problem = problem;
    // The token of an open stream has expired, and the caller probably has a newer one.
    const retryable = problem.isRetryable || problem.code === "UNAUTHENTICATED";
    this.#response
      .setTimeout(this.#exchange.config.clientTimeoutMs)
      .end(eventHead("problem") + jsonLine({ ...problem.toJSON(), retryable }) + eventTail());
  }
}
