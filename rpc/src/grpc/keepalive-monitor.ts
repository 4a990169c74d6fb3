/**
 * Resets connections on which nothing arrives. After a partition heals, TCP's exponential backoff can stall a
 * connection for as long again, while a new one works immediately. This stands in for TCP_USER_TIMEOUT, which Node
 * cannot set. It resets rather than closes, because the kernel would otherwise retransmit stale data for minutes.
 */
import type { Socket } from "node:net";
import type { Writable } from "node:stream";
import { writesOf } from "../internals/node-streams.js";

/**
 * The client's ping interval. Keep it well below `TIMEOUT_TICKS.silent` ticks, after which an idle connection is reset.
 */
export const PING_MS = 1_000;
/** Timeouts count ticks instead of elapsed time, so that a pause of this process does not expire them. */
const TICK_MS = 500;
const TIMEOUT_TICKS = { ping: 3, silent: 7, beforeFirstByte: 20 } as const;

interface Watched {
  /** The TCP or Unix socket. */
  readonly socket: Socket;
  /** The TLS socket on top of it, if any. */
  readonly secured?: Writable;
  /** Sends a ping. Only servers set it, since clients ping periodically. */
  readonly ping?: () => void;
}

/** A connection's counters at the last tick, and the ticks since it last received and sent. */
interface Activity {
  read: number;
  sent: number;
  wasFull: boolean;
  ticksSinceRead: number;
  ticksSinceWrite: number;
}

/**
 * Monitors the connections of one `Net`. Its timer runs only while there are any, and does not keep the process alive.
 */
export class KeepaliveMonitor {
  readonly #watched = new Map<Watched, Activity>();
  #timer: NodeJS.Timeout | undefined;

  /** Watches a connection until it closes. */
  add(watched: Watched): void {
    if (watched.socket.destroyed) return;
    this.#watched.set(watched, { read: 0, sent: 0, wasFull: false, ticksSinceRead: 0, ticksSinceWrite: 0 });
    this.#timer ??= setInterval(() => this.tick(), TICK_MS).unref();
    watched.socket.once("close", () => {
      this.#watched.delete(watched);
      if (this.#watched.size > 0) return;
      clearInterval(this.#timer);
      this.#timer = undefined;
    });
  }

  /** Called twice a second. */
  tick(): void {
    for (const [watched, seen] of this.#watched) {
      sample(watched.socket, seen);
      if (seen.ticksSinceRead === (seen.read === 0 ? TIMEOUT_TICKS.beforeFirstByte : TIMEOUT_TICKS.silent))
        reset(watched);
      // The peer's ping may be queued behind its data, and its own monitor needs incoming traffic too.
      else if (seen.ticksSinceRead === TIMEOUT_TICKS.ping || seen.ticksSinceWrite === TIMEOUT_TICKS.ping)
        watched.ping?.();
    }
  }
}

function sample(socket: Socket, seen: Activity): void {
  const { sent, unsent } = writesOf(socket);
  // Reading stops while input is throttled or a write is pending. A full send buffer that drains also proves that the
  // peer is alive.
  const isThrottled = socket.readableLength > 0 && unsent === 0;
  const isAlive = socket.bytesRead !== seen.read || isThrottled || (seen.wasFull && sent > seen.sent);
  seen.ticksSinceRead = isAlive ? 0 : seen.ticksSinceRead + 1;
  seen.ticksSinceWrite = sent === seen.sent ? seen.ticksSinceWrite + 1 : 0;
  seen.read = socket.bytesRead;
  seen.sent = sent;
  seen.wasFull = unsent > 0;
}

function reset({ socket, secured = socket }: Watched): void {
  // In the middle of a shutdown libuv refuses a reset, and Node would leave the descriptor open.
  const isShuttingDown = secured.writableEnded && !secured.writableFinished;
  // Node throws at a reset of a Unix socket, which has no port.
  if (isShuttingDown || socket.localPort === undefined) socket.destroy();
  else socket.resetAndDestroy();
}
