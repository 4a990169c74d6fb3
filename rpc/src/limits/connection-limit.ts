/**
 * Limits a port's connections, so that a flood cannot exhaust the file descriptors needed for disk I/O. The heaviest
 * user is evicted first.
 */
import type { Server, Socket } from "node:net";

type Remote = Pick<Socket, "remoteAddress" | "remotePort">;

/** Only for TCP. Unix sockets would all have the same key, and each would evict the one before. */
const keyOf = ({ remoteAddress = "", remotePort = 0 }: Remote): string => `${remoteAddress} ${remotePort}`;

/** A bounded set of sockets. When it is full, the holder with the most sockets loses its oldest. */
class Pool {
  readonly #max: number;
  readonly #byHolder = new Map<string, Set<Socket>>();
  readonly #holders = new Map<Socket, string>();

  constructor(max: number) {
    this.#max = max;
  }

  add(socket: Socket, holder: string): void {
    const own = this.#byHolder.get(holder) ?? new Set();
    // Reinserted, so that a tie evicts the holder that connected least recently.
    this.#byHolder.delete(holder);
    this.#byHolder.set(holder, own.add(socket));
    this.#holders.set(socket, holder);
    if (this.#holders.size <= this.#max) return;
    const [oldest = socket] = [...this.#byHolder.values()].reduce((a, b) => (b.size > a.size ? b : a));
    this.delete(oldest);
    oldest.destroy();
  }

  /** Returns whether the socket was in the pool. */
  delete(socket: Socket): boolean {
    const holder = this.#holders.get(socket);
    if (holder === undefined) return false;
    const own = this.#byHolder.get(holder);
    own?.delete(socket);
    if (own?.size === 0) this.#byHolder.delete(holder);
    return this.#holders.delete(socket);
  }
}

/**
 * Connections count against their IP address until their first authorized call, and then against their caller. The two
 * pools are separate.
 */
export class ConnectionLimit {
  readonly #sockets = new Map<string, Socket>();
  readonly #unauthenticated: Pool;
  readonly #authenticated: Pool;

  /**
   * `maxUnauthenticated` is part of `max`: an unfinished TLS handshake may hold 180 KiB. The default leaves no room for
   * authenticated connections, so `markAuthenticated` would then destroy the socket.
   */
  constructor(max: number, maxUnauthenticated = max) {
    this.#unauthenticated = new Pool(maxUnauthenticated);
    this.#authenticated = new Pool(max - maxUnauthenticated);
  }

  /** On a TLS server, call it after `throttleTlsReads`, which gives earlier listeners a wrapper without an address. */
  watch(server: Server): void {
    server.prependListener("connection", (socket) => this.#add(socket));
  }

  /** Records that a connection has carried an authorized call from `owner`. */
  markAuthenticated(remote: Remote, owner: string): void {
    const socket = this.socketOf(remote);
    if (socket !== undefined && this.#unauthenticated.delete(socket)) this.#authenticated.add(socket, owner);
  }

  /** The underlying TCP socket. Destroying it discards unsent data. */
  socketOf(remote: Remote): Socket | undefined {
    return this.#sockets.get(keyOf(remote));
  }

  /** Destroys all connections. */
  close(): void {
    for (const socket of this.#sockets.values()) socket.destroy();
  }

  #add(socket: Socket): void {
    const key = keyOf(socket);
    this.#sockets.get(key)?.destroy();
    this.#sockets.set(key, socket);
    socket.once("close", () => {
      if (this.#sockets.get(key) === socket) this.#sockets.delete(key);
      this.#unauthenticated.delete(socket);
      this.#authenticated.delete(socket);
    });
    this.#unauthenticated.add(socket, socket.remoteAddress ?? "");
  }
}
