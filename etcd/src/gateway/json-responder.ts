import { MessageAssembler } from "@rhea/common";
import type { Status } from "../call.js";
import { CODE, ERRORS } from "../status.js";
import { JSON_TYPE, httpStatusOf, sendError, streamErrorLine, type HttpExchange } from "./http-exchange.js";
import type { JsonRoute } from "./routes.js";
import { toJson } from "./to-json.js";

/** As protobuf. A message is held whole while it is converted. */
const MAX_RESPONSE_BYTES = 64 << 20;
/** The text that one step produces. */
const STEP_CHARS = 32 << 10;

/**
 * Writes the responses and the status of a JsonCall as an HTTP response: one object, or for a stream one line for each
 * message.
 */
export class JsonResponder {
  readonly messages = new MessageAssembler();
  /** The client is not reading. The owner clears it. */
  isBlocked = false;
  readonly #exchange: HttpExchange;
  readonly #route: JsonRoute;
  readonly #isStream: boolean;
  #current: { readonly json: Iterator<string, void>; readonly output: Buffer[]; bytes: number } | undefined;
  #hasResponded = false;

  constructor(exchange: HttpExchange, route: JsonRoute) {
    this.#exchange = exchange;
    this.#route = route;
    this.#isStream = route.streams !== "none";
  }

  get bufferedBytes(): number {
    return this.messages.bufferedBytes + (this.#current?.bytes ?? 0);
  }

  /**
   * Converts a part of the next message. Returns false if it is blocked or has no complete message. Throws an
   * EtcdError.
   */
  step(): boolean {
    if (this.isBlocked) return false;
    let text = "";
    if (this.#current === undefined) {
      if (this.messages.nextLength > MAX_RESPONSE_BYTES) throw ERRORS.responseTooLarge;
      const message = this.messages.shift();
      if (message === undefined) return false;
      this.#current = { json: toJson(this.#route.response, message), output: [], bytes: message.length };
      if (this.#isStream) text = '{"result":';
    }
    const { json, output } = this.#current;
    for (let next = json.next(); next.done !== true; next = json.next()) {
      text += next.value;
      if (text.length < STEP_CHARS) continue;
      output.push(Buffer.from(text));
      this.#current.bytes += text.length;
      return true;
    }
    this.#current = undefined;
    // One write is one HTTP chunk, and clients such as etcd3gw parse each chunk by itself.
    this.#write(200, Buffer.concat([...output, Buffer.from(this.#isStream ? `${text}}\n` : text)]));
    return true;
  }

  end({ code, message }: Status): void {
    const error = { code, message };
    if (code !== CODE.ok && this.#isStream) this.#write(httpStatusOf(error), Buffer.from(streamErrorLine(error)));
    else if (code !== CODE.ok && !this.#hasResponded) sendError(this.#exchange, error);
    else if (!this.#hasResponded) this.#exchange.respond(200, JSON_TYPE, 0);
    this.#exchange.end();
  }

  #write(httpStatus: number, body: Buffer): void {
    if (!this.#hasResponded) this.#exchange.respond(httpStatus, JSON_TYPE, this.#isStream ? undefined : body.length);
    this.#hasResponded = true;
    this.isBlocked = !this.#exchange.write(body);
  }
}
