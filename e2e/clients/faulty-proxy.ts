/** An HTTP proxy in front of a gateway, which does to each request what a test says. */
import { Agent, createServer, request, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { pipeline } from "node:stream";
import { buffer } from "node:stream/consumers";
import { listenOn } from "@rhea/common/env-node";
import { parseBatch } from "@rhea/gateway";

export type Fault =
  /** The gateway gets the request, but the connection breaks in place of its response. */
  | "drop response"
  /** The gateway gets the request twice, and the client gets the second response. */
  | "repeat"
  /** The gateway gets the request again after the next one has been answered. */
  | "repeat later"
  /** The request is neither passed on nor answered. */
  | "hang"
  /** The stream breaks in the middle of its third chunk. */
  | "cut stream"
  | { readonly delayResponseMs: number }
  /** The proxy answers by itself. */
  | { readonly status: number; readonly body: string; readonly headers?: Record<string, string> }
  | { readonly events: string };

export class FaultyProxy {
  /** It may also change the request's headers. `calls` has a line for each call of a batch. */
  fault: (incoming: IncomingMessage, calls: readonly string[]) => Fault | undefined = () => undefined;
  /** `METHOD PATH` of each request so far, or of each call if it was a batch. */
  readonly requests: string[] = [];
  /** Requests that are neither answered nor abandoned. */
  pending = 0;
  url = "";
  /** Whether writes lose their sessions on the way, so that nothing deduplicates them. */
  removesSessions = false;
  #postponed: (() => Promise<IncomingMessage>) | undefined;
  readonly #agent = new Agent({ keepAlive: true });
  readonly #gateway: () => string;
  readonly #server: Server;

  /** `server` may be one with TLS. */
  constructor(gateway: () => string, server: Server = createServer()) {
    this.#gateway = gateway;
    server.keepAliveTimeout = 0; // or closing an idle connection would be a fault that no test has planned
    this.#server = server.on("request", (incoming: IncomingMessage, outgoing: ServerResponse) => {
      this.pending++;
      outgoing.once("close", () => this.pending--);
      this.#serve(incoming, outgoing).catch(() => outgoing.destroy());
    });
  }

  async listen(scheme = "http"): Promise<this> {
    this.url = `${scheme}://${await listenOn(this.#server, "127.0.0.1:0", "the proxy")}`;
    return this;
  }

  /** Applies these faults to the next requests, one each, and then `rest` to all. */
  plan(faults: (Fault | undefined)[], rest?: Fault): void {
    this.fault = () => (faults.length > 0 ? faults.shift() : rest);
  }

  count(pattern: RegExp): number {
    return this.requests.filter((line) => pattern.test(line)).length;
  }

  disconnect(): void {
    this.#server.closeAllConnections();
  }

  close(): void {
    this.#server.close();
    this.disconnect();
    this.#agent.destroy();
  }

  async #serve(incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    const { method, headers, url = "" } = incoming;
    let body = await buffer(incoming);
    const calls = url === "/v1/batch" ? parseBatch(body).map((call) => `${call.method} ${call.target}`) : [];
    this.requests.push(...(calls.length > 0 ? calls : [`${method} ${url}`]));
    const fault = this.fault(incoming, calls);
    if (this.removesSessions && calls.length > 0) {
      body = Buffer.from(body.toString("latin1").replace(/ session:\S+/g, ""), "latin1");
      headers["content-length"] = String(body.length);
    }
    if (fault === "hang") return;
    if (typeof fault === "object" && "status" in fault)
      return void outgoing.writeHead(fault.status, fault.headers).end(fault.body);
    if (typeof fault === "object" && "events" in fault)
      return void outgoing.writeHead(200, { "content-type": "text/event-stream" }).end(fault.events);
    const passOn = () =>
      new Promise<IncomingMessage>((resolve, reject) => {
        const passed = request(this.#gateway() + url, { method, headers, agent: this.#agent }, resolve);
        passed.on("error", reject).end(body);
        outgoing.once("close", () => outgoing.writableFinished || passed.destroy());
      });
    if (fault === "repeat") await buffer(await passOn());
    const response = await passOn();
    const postponed = this.#postponed;
    this.#postponed = fault === "repeat later" ? passOn : undefined;
    if (postponed !== undefined) await buffer(await postponed());
    if (fault === "drop response") throw new Error("dropped");
    if (typeof fault === "object") await new Promise((resolve) => setTimeout(resolve, fault.delayResponseMs).unref());
    outgoing.writeHead(response.statusCode ?? 502, response.headers);
    if (fault !== "cut stream") return void pipeline(response, outgoing, () => undefined);
    let chunks = 0;
    for await (const chunk of response as AsyncIterable<Buffer>) {
      // All but the blank line that ends the event, so the client has seen its id.
      if (++chunks === 3) return void outgoing.write(chunk.subarray(0, -1), () => outgoing.destroy());
      outgoing.write(chunk);
    }
    outgoing.end();
  }
}
