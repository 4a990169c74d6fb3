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

interface Watched {
  /** The TCP socket. */
  readonly socket: Socket;
  /** What HTTP/2 writes to, where that is another: TLS. */
  readonly secured?: Writable;
  /** Sends a ping, on the side that sends none by itself. */
  readonly ask?: () => void;
}

/** What the last look saw of a connection, and for how many looks it has heard nothing, and said nothing. */
interface Seen {
  read: number;
  sent: number;
  wasFull: boolean;
  deafLooks: number;
  muteLooks: number;
}

/** The connections of one network. Its timer runs while there are any, and keeps no process alive. */
export class SilenceWatch {
  readonly #watched = new Map<Watched, Seen>();
  #timer: NodeJS.Timeout | undefined;

  /** Watches a connection until it closes. */
  add(watched: Watched): void {
    if (watched.socket.destroyed) return;
    this.#watched.set(watched, { read: 0, sent: 0, wasFull: false, deafLooks: 0, muteLooks: 0 });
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
      note(watched.socket, seen);
      if (seen.deafLooks === (seen.read === 0 ? LOOKS.beforeFirstByte : LOOKS.silent)) reset(watched);
      // The peer's own ping may wait behind what it sends, and it needs to hear something too.
      else if (seen.deafLooks === LOOKS.ask || seen.muteLooks === LOOKS.ask) watched.ask?.();
    }
  }
}

/** HTTP/2 writes past the socket's own counters. Node's timeouts read the same fields. */
export function writesOf(socket: Socket): { readonly sent: number; readonly unsent: number } {
  const { _handle: handle } = socket as { _handle?: { bytesWritten: number; writeQueueSize: number } | null };
  const unsent = handle?.writeQueueSize ?? 0;
  return { sent: (handle?.bytesWritten ?? 0) - unsent, unsent };
}

function note(socket: Socket, seen: Seen): void {
  const { sent, unsent } = writesOf(socket);
  // Nothing more is read while bytes wait here for their turn, or while a write is unfinished. But a full kernel takes more only when the peer has answered.
  const waitsForTurn = socket.readableLength > 0 && unsent === 0;
  const isHeard = socket.bytesRead !== seen.read || waitsForTurn || (seen.wasFull && sent > seen.sent);
  seen.deafLooks = isHeard ? 0 : seen.deafLooks + 1;
  seen.muteLooks = sent === seen.sent ? seen.muteLooks + 1 : 0;
  seen.read = socket.bytesRead;
  seen.sent = sent;
  seen.wasFull = unsent > 0;
}

function reset({ socket, secured = socket }: Watched): void {
  // In the middle of a shutdown libuv refuses a reset, and Node would leave the descriptor open.
  if (secured.writableEnded && !secured.writableFinished) socket.destroy();
  else socket.resetAndDestroy();
}
