/** Bounds the connections of a port: a process without file descriptors cannot reach its own disk. Who floods the port loses its own connections first. */
import type { Server, Socket } from "node:net";

type Remote = Pick<Socket, "remoteAddress" | "remotePort">;

const keyOf = ({ remoteAddress = "", remotePort = 0 }: Remote): string => `${remoteAddress} ${remotePort}`;

/** Up to so many sockets, by whose they are. Beyond that, who has most loses its oldest. */
class Pool {
  readonly #most: number;
  readonly #byHolder = new Map<string, Set<Socket>>();
  readonly #holders = new Map<Socket, string>();

  constructor(most: number) {
    this.#most = most;
  }

  add(socket: Socket, holder: string): void {
    const own = this.#byHolder.get(holder) ?? new Set();
    // Among holders with as many, the one whose last connection is oldest loses: never the one that has just come.
    this.#byHolder.delete(holder);
    this.#byHolder.set(holder, own.add(socket));
    this.#holders.set(socket, holder);
    if (this.#holders.size <= this.#most) return;
    const [oldest = socket] = [...this.#byHolder.values()].reduce((a, b) => (b.size > a.size ? b : a));
    this.delete(oldest);
    oldest.destroy();
  }

  /** Says whether it was there. */
  delete(socket: Socket): boolean {
    const holder = this.#holders.get(socket);
    if (holder === undefined) return false;
    const own = this.#byHolder.get(holder);
    own?.delete(socket);
    if (own?.size === 0) this.#byHolder.delete(holder);
    return this.#holders.delete(socket);
  }
}

/** Connections count for their address until they have carried a call, and from then on for their caller. Neither kind takes the other's room. */
export class ConnectionLimit {
  readonly #sockets = new Map<string, Socket>();
  readonly #unproven: Pool;
  readonly #proven: Pool;

  /** `mostUnproven` is part of `most`: an unfinished TLS handshake may hold 180 KiB. */
  constructor(most: number, mostUnproven = most) {
    this.#unproven = new Pool(mostUnproven);
    this.#proven = new Pool(most - mostUnproven);
  }

  watch(server: Server): void {
    server.prependListener("connection", (socket) => this.#add(socket));
  }

  /** Says that a connection has carried a call of `owner` that was let in. */
  prove(remote: Remote, owner: string): void {
    const socket = this.socketOf(remote);
    if (socket !== undefined && this.#unproven.delete(socket)) this.#proven.add(socket, owner);
  }

  /** The socket below TLS and HTTP/2. Destroying it does not wait for what it has still to send. */
  socketOf(remote: Remote): Socket | undefined {
    return this.#sockets.get(keyOf(remote));
  }

  /** Ends all of them. */
  close(): void {
    for (const socket of this.#sockets.values()) socket.destroy();
  }

  #add(socket: Socket): void {
    const key = keyOf(socket);
    this.#sockets.get(key)?.destroy();
    this.#sockets.set(key, socket);
    socket.once("close", () => {
      if (this.#sockets.get(key) === socket) this.#sockets.delete(key);
      this.#unproven.delete(socket);
      this.#proven.delete(socket);
    });
    this.#unproven.add(socket, socket.remoteAddress ?? "");
  }
}
