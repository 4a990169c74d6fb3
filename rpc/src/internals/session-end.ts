/**
 * Ends a server's HTTP/2 session outside of its reads. Node calls us while nghttp2 is in the middle of a frame; resetting a call or destroying the
 * session there frees memory that is still in use (nodejs/node#64113, #64850). Node does both by itself after a GOAWAY, which any
 * client can send. So the session's `close` and `destroy` are replaced.
 */
import { constants, type Http2Session, type Http2Stream } from "node:http2";
import type { Socket } from "node:net";

/** Node 24 would wait for ever for a client that takes no more bytes. */
const LAST_BYTES_MS = 1_000;

export class SessionEnd {
  #state: "open" | "closing" | "cut" = "open";
  #calls = 0;

  constructor(session: Http2Session, socket?: Socket) {
    session.on("stream", (stream: Http2Stream) => {
      this.#calls++;
      stream.once("close", () => {
        if (--this.#calls === 0 && this.#state === "closing") session.destroy();
      });
    });
    const [close, destroy] = [session.close.bind(session), session.destroy.bind(session)];
    session.destroy = (error, code) => {
      if (this.#state === "cut") return;
      const isOrderly = this.#state === "closing" && this.#calls === 0;
      setImmediate(() => {
        // Then Node leaves the socket open until the client has read the last answer.
        if (isOrderly) close();
        destroy(error, code);
      });
      if (socket !== undefined) setTimeout(() => socket.destroy(), LAST_BYTES_MS).unref();
      this.#state = "cut";
    };
    session.close = (onClosed) => {
      if (session.destroyed) return;
      if (onClosed !== undefined) session.once("close", onClosed);
      if (this.#state !== "open") return;
      this.#state = "closing";
      session.goaway();
      if (this.#calls === 0) session.destroy();
    };
  }

  /** Whether it ends without answering its calls. */
  get isCut(): boolean {
    return this.#state === "cut";
  }

  /** Whether a new call is served; else it is refused, or ends with the session. */
  admits(stream: Http2Stream): boolean {
    if (this.#state === "closing") setImmediate(() => stream.close(constants.NGHTTP2_REFUSED_STREAM));
    return this.#state === "open";
  }
}
