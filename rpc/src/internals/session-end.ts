/**
 * Defers closing a server's HTTP/2 session until Node is outside a read. Resetting a stream or destroying the session
 * while nghttp2 is inside a frame is a use-after-free (nodejs/node#64113, #64850), and Node does both after a GOAWAY,
 * which any client can send. Relies on Node calling the session's own `close` and `destroy`, which are replaced here.
 */
import { constants, type Http2Session, type Http2Stream } from "node:http2";
import type { Socket } from "node:net";

/** Node would wait forever for a client that has stopped reading. */
const LAST_BYTES_MS = 1_000;

export class SessionEnd {
  #state: "open" | "closing" | "destroying" = "open";
  #calls = 0;

  constructor(session: Http2Session, socket?: Socket) {
    // Ahead of the server's listener, which closes the session of a caller that it refuses.
    session.prependListener("stream", (stream: Http2Stream) => {
      this.#calls++;
      stream.once("close", () => {
        if (--this.#calls === 0 && this.#state === "closing") session.destroy();
      });
    });
    const [close, destroy] = [session.close.bind(session), session.destroy.bind(session)];
    session.destroy = (error, code) => {
      if (this.#state === "destroying") return;
      const isOrderly = this.#state === "closing" && this.#calls === 0;
      setImmediate(() => {
        // Closing first makes Node keep the socket open until the client has read the last response.
        if (isOrderly) close();
        destroy(error, code);
      });
      if (socket !== undefined) setTimeout(() => socket.destroy(), LAST_BYTES_MS).unref();
      this.#state = "destroying";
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

  /** Whether the session is being destroyed, without responding to open calls. */
  get isDestroying(): boolean {
    return this.#state === "destroying";
  }

  /** Whether to serve a new stream. If not, it is refused or ends with the session. */
  admits(stream: Http2Stream): boolean {
    if (this.#state === "closing") setImmediate(() => stream.close(constants.NGHTTP2_REFUSED_STREAM));
    return this.#state === "open";
  }
}
