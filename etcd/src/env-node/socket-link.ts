import type { Socket } from "node:net";
import type { Link } from "../http2/connection.js";

/** TLS keeps buffers as large as a connection's largest writes. From 64 KiB on, connections are ended to free them (rpc's retained-buffers.ts). */
const WRITE_BYTES = { plain: 256 << 10, secured: 60 << 10 } as const;

/** Writes once in a turn of the event loop. What is answered after that write leaves together, when the turn ends. */
export class SocketLink implements Link {
  readonly remote: string;
  readonly writeBytes: number;
  isBackedUp = false;
  readonly #socket: Socket;
  readonly #tcp: Socket;

  /** `socket` is `tcp` itself, or TLS on top of it. */
  constructor(socket: Socket, tcp: Socket) {
    this.remote = tcp.remoteAddress ?? "";
    this.writeBytes = socket === tcp ? WRITE_BYTES.plain : WRITE_BYTES.secured;
    this.#socket = socket;
    this.#tcp = tcp;
  }

  write(bytes: Buffer, onWritten: () => void): void {
    let isTaken = false;
    this.#socket.write(bytes, () => {
      isTaken = true;
      if (!this.isBackedUp) return;
      this.isBackedUp = false;
      onWritten();
    });
    setImmediate(() => {
      if (isTaken) onWritten();
      else this.isBackedUp = true;
    });
  }

  soon(run: () => void): void {
    // A tick that is asked for by a promise's callback runs after all other such callbacks.
    void Promise.resolve().then(() => process.nextTick(run));
  }

  setPaused(isPaused: boolean): void {
    if (isPaused) this.#socket.pause();
    else this.#socket.resume();
  }

  end(): void {
    this.#socket.end();
  }

  destroy(): void {
    this.#tcp.destroy();
  }
}
