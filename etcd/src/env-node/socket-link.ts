import type { Socket } from "node:net";
import type { Link } from "../http2/connection.js";

/**
 * TLS retains buffers as large as a connection's largest write. From 64 KiB on, the TLS layer closes connections to
 * free them.
 */
const WRITE_BYTES = { plain: 256 << 10, secured: 60 << 10 } as const;

/**
 * Adapts a socket for the etcd port's connections. It writes once per event-loop iteration, so later responses are
 * batched.
 */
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

  /**
   * Calls `onWritten` once: from `setImmediate` if the socket has taken the bytes by then, and otherwise when it does.
   * Only one write may be in flight, because `isBackedUp` belongs to it.
   */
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
    // A nextTick scheduled from a microtask runs after all other microtasks.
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
