/** One WebSocket to a gateway, and the calls on it. Once it has ended, the next call needs a new one. */
import type { Socket } from "node:net";
import { RheaError, errorFromJson, type GatewayOptions } from "@rhea/common";
import type { WebSocket } from "ws";
import { writesOf } from "../internals/node-streams.js";
import { FRAME, decodeFrame } from "./frames.js";
import { openGatewaySocket } from "./gateway-socket.js";

const PING_MS = 5_000;
/** After this many pings in a row without any traffic, the gateway counts as gone. */
const SILENT_PINGS = 3;

export interface CallHandler {
  onMessage(bytes: Buffer): void;
  /** Called once, unless the call is forgotten first. */
  onEnd(error: RheaError | undefined): void;
}

export class GatewayConnection {
  readonly #calls = new Map<number, CallHandler>();
  readonly #abort = new AbortController();
  /** Until the socket is open. */
  readonly #unsent: (readonly [frame: Buffer, onSent: (() => void) | undefined])[] = [];
  #open: { readonly ws: WebSocket; readonly socket: Socket } | undefined;
  #pings: NodeJS.Timeout | undefined;
  #lastId = 0;

  constructor(options: GatewayOptions) {
    openGatewaySocket(options, this.#abort.signal).then(
      (open) => this.#onOpen(open, options.url),
      (thrown: unknown) => {
        const error = RheaError.from(thrown);
        const { code, message } = error;
        this.end(
          code === "PERMISSION_DENIED" ? new RheaError(code, message, { details: { isLoginRefused: true } }) : error,
        );
      },
    );
  }

  get hasEnded(): boolean {
    return this.#abort.signal.aborted;
  }

  /** Returns the call's id. */
  add(handler: CallHandler): number {
    this.#calls.set(++this.#lastId, handler);
    return this.#lastId;
  }

  forget(id: number): void {
    this.#calls.delete(id);
  }

  send(frame: Buffer, onSent?: () => void): void {
    if (this.hasEnded) return;
    if (this.#open === undefined) this.#unsent.push([frame, onSent]);
    else this.#open.ws.send(frame, onSent);
  }

  traffic(): { received: number; sent: number } {
    const { socket } = this.#open ?? {};
    return socket === undefined
      ? { received: 0, sent: 0 }
      : { received: socket.bytesRead, sent: writesOf(socket).sent };
  }

  /** Closes the socket, and fails its calls. */
  end(error: RheaError): void {
    this.#abort.abort();
    clearInterval(this.#pings);
    for (const id of this.#calls.keys()) this.#endCall(id, error);
  }

  #endCall(id: number, error: RheaError | undefined): void {
    const call = this.#calls.get(id);
    this.#calls.delete(id);
    call?.onEnd(error);
  }

  #onOpen(open: { readonly ws: WebSocket; readonly socket: Socket }, url: string): void {
    if (this.hasEnded) return;
    const { ws, socket } = (this.#open = open);
    const lose = (why: string): void => this.end(new RheaError("UNAVAILABLE", `the gateway ${url} ${why}`));
    // If the login has ended, the next connection learns why.
    ws.on("close", () => lose("closed the connection"));
    ws.on("message", (data: Buffer) => {
      let frame, error;
      try {
        frame = decodeFrame(data);
        if (frame.kind === FRAME.end && frame.payload.length > 0) error = errorFromJson(frame.payload.toString());
      } catch {
        lose("sent a malformed message");
        return;
      }
      if (frame.kind === FRAME.end) this.#endCall(frame.id, error);
      else this.#calls.get(frame.id)?.onMessage(frame.payload);
    });
    let [seenBytes, silent] = [0, 0];
    this.#pings = setInterval(() => {
      silent = socket.bytesRead === seenBytes ? silent + 1 : 0;
      seenBytes = socket.bytesRead;
      if (silent < SILENT_PINGS) ws.ping();
      else lose(`has been silent for ${PING_MS * SILENT_PINGS} ms`);
    }, PING_MS).unref();
    for (const [frame, onSent] of this.#unsent.splice(0)) ws.send(frame, onSent);
  }
}
