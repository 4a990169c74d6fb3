/**
 * Resets connections on which nothing arrives. TCP doubles its wait after each lost packet, so a connection stays silent for up to as long again as the
 * network was cut; a new one works at once. This stands in for TCP_USER_TIMEOUT, which Node cannot set. A reset, because after a close the kernel would go on
 * sending what is stale by then, for minutes.
 */
import type { Socket } from "node:net";
import type { Writable } from "node:stream";

/** How often the side that dialled sends a ping. */
export const PING_MS = 1_000;
/** Time is counted in looks, so that a process which stood still blames nobody. */
const LOOK_MS = 500;
const LOOKS = { ask: 3, silent: 7, beforeFirstByte: 20 } as const;

/** A connection to watch. */
interface Watched {
  /** The TCP socket. */
  readonly socket: Socket;
  /** What HTTP/2 writes to, where that is another: TLS. */
  readonly secured?: Writable;
  /** Sends a ping, for a peer that sends none by itself. */
  readonly ask?: () => void;
}

/** The connections of one network. Its timer runs while there are any, and keeps no process alive. */
export class SilenceWatch {
  readonly #watched = new Map<Watched, { bytesRead: number; looks: number }>();
  #timer: NodeJS.Timeout | undefined;

  /** Watches a connection until it closes. */
  add(watched: Watched): void {
    if (watched.socket.destroyed) return;
    this.#watched.set(watched, { bytesRead: 0, looks: 0 });
    this.#timer ??= setInterval(() => this.look(), LOOK_MS).unref();
    watched.socket.once("close", () => {
      this.#watched.delete(watched);
      if (this.#watched.size > 0) return;
      clearInterval(this.#timer);
      this.#timer = undefined;
    });
  }

  /** Called twice a second. */
  look(): void {
    for (const [watched, seen] of this.#watched) {
      const { bytesRead, readableLength } = watched.socket;
      // Bytes that wait here for their turn keep later ones from being read.
      seen.looks = bytesRead === seen.bytesRead && readableLength === 0 ? seen.looks + 1 : 0;
      seen.bytesRead = bytesRead;
      if (seen.looks === (bytesRead === 0 ? LOOKS.beforeFirstByte : LOOKS.silent)) reset(watched);
      else if (seen.looks === LOOKS.ask) watched.ask?.();
    }
  }
}

function reset({ socket, secured = socket }: Watched): void {
  // In the middle of a shutdown libuv refuses a reset, and Node would leave the descriptor open.
  if (secured.writableEnded && !secured.writableFinished) socket.destroy();
  else socket.resetAndDestroy();
}
