/** Bounds the connections of a port: a process without file descriptors cannot reach its own disk. Who floods the port loses its own connections first. */
import type { Server, Socket } from "node:net";

/** The connections from one address, by their port there, oldest first. */
interface Host {
  readonly all: Map<number, Socket>;
  readonly unproven: Map<number, Socket>;
}

export class ConnectionLimit {
  readonly #most: number;
  readonly #mostUnproven: number;
  readonly #hosts = new Map<string, Host>();
  #count = 0;
  #unproven = 0;

  /** `mostUnproven`: an unfinished TLS handshake may hold 180 KiB. */
  constructor(most: number, mostUnproven = most) {
    this.#mostUnproven = mostUnproven;
    this.#most = most;
  }

  watch(server: Server): void {
    server.prependListener("connection", (socket) => this.#add(socket));
  }

  /** Says that a connection has carried a call that was let in: it goes after those that have not. */
  prove({ remoteAddress = "", remotePort = 0 }: Pick<Socket, "remoteAddress" | "remotePort">): void {
    if (this.#hosts.get(remoteAddress)?.unproven.delete(remotePort) === true) this.#unproven--;
  }

  /** The socket below TLS and HTTP/2. Destroying it does not wait for what it has still to send. */
  socketOf({ remoteAddress = "", remotePort = 0 }: Pick<Socket, "remoteAddress" | "remotePort">): Socket | undefined {
    return this.#hosts.get(remoteAddress)?.all.get(remotePort);
  }

  /** Ends all of them. */
  close(): void {
    for (const { all } of this.#hosts.values()) for (const socket of all.values()) socket.destroy();
  }

  #add(socket: Socket): void {
    const { remoteAddress = "", remotePort = 0 } = socket;
    const host: Host = this.#hosts.get(remoteAddress) ?? { all: new Map(), unproven: new Map() };
    this.#drop(host, remotePort);
    // Among hosts with as many, the one whose last connection is oldest loses: never the one that has just come.
    this.#hosts.delete(remoteAddress);
    this.#hosts.set(remoteAddress, host);
    host.all.set(remotePort, socket);
    host.unproven.set(remotePort, socket);
    socket.once("close", () => {
      if (host.all.get(remotePort) === socket) this.#drop(host, remotePort);
      if (this.#hosts.get(remoteAddress)?.all.size === 0) this.#hosts.delete(remoteAddress);
    });
    const kind = ++this.#unproven > this.#mostUnproven ? "unproven" : "all";
    if (++this.#count <= this.#most && kind === "all") return;
    const busiest = [...this.#hosts.values()].reduce((a, b) => (b[kind].size > a[kind].size ? b : a));
    const [oldest = 0] = (busiest.unproven.size > 0 ? busiest.unproven : busiest.all).keys();
    this.#drop(busiest, oldest);
  }

  #drop({ all, unproven }: Host, port: number): void {
    all.get(port)?.destroy();
    if (unproven.delete(port)) this.#unproven--;
    if (all.delete(port)) this.#count--;
  }
}
