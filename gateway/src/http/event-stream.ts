/** A response of server-sent events, which waits for a slow reader instead of buffering for it. */
import { once } from "node:events";
import type { ServerResponse } from "node:http";
import { jsonLine } from "@rhea/common";
import type { Problem } from "./problem.js";
import { EVENT_STREAM, type Exchange } from "./route.js";

const HEADERS = {
  "content-type": `${EVENT_STREAM}; charset=utf-8`,
  "cache-control": "no-store",
  "x-content-type-options": "nosniff",
  "x-accel-buffering": "no", // for nginx
  connection: "close",
};

export class EventStream {
  readonly #exchange: Exchange;
  readonly #response: ServerResponse;

  constructor(exchange: Exchange) {
    this.#exchange = exchange;
    this.#response = exchange.reply.hijack().raw.writeHead(200, HEADERS);
  }

  /** Whether the reader has yet to take an earlier event. */
  get isBehind(): boolean {
    return this.#response.writableNeedDrain;
  }

  /** The id follows the data, so a reader of a broken stream never has an id without its data. */
  async send(event: string, data: object, id: string): Promise<void> {
    const [exchange, response] = [this.#exchange, this.#response];
    if (response.writableEnded) return;
    const bytes = Buffer.from(`event: ${event}\ndata: ${jsonLine(data)}\nid: ${id}\n\n`);
    exchange.charge(bytes.length);
    if (!response.write(bytes)) {
      response.setTimeout(exchange.config.clientTimeoutMs);
      await once(response, "drain", { signal: exchange.signal() });
      response.setTimeout(0);
    }
    exchange.charge(-bytes.length);
  }

  /** Only the first call has an effect. */
  end(problem: Problem): void {
    if (this.#response.writableEnded) return;
    this.#exchange.reply.request.problem = problem;
    this.#response
      .setTimeout(this.#exchange.config.clientTimeoutMs)
      .end(`event: problem\ndata: ${jsonLine(problem)}\n\n`);
  }
}
