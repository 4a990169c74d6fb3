/** Bounds the connections of a port: a process without file descriptors cannot reach its own disk. Who floods the port loses its own connections first. */
import type { Server, Socket } from "node:net";

/** The connections from one address, by their port there, oldest first. */
interface Host {
  readonly all: Map<number, Socket>;
  readonly unproven: Map<number, Socket>;
}

/** See the file's header. */
export class ConnectionLimit {
  readonly #most: number;
  readonly #hosts = new Map<string, Host>();
  #count = 0;

  constructor(most: number) {
    this.#most = most;
  }

  watch(server: Server): void {
    server.on("connection", (socket) => this.#add(socket));
  }

  /** Says that a connection has carried a call that was let in: it goes after those that have not. */
  prove({ remoteAddress = "", remotePort = 0 }: Pick<Socket, "remoteAddress" | "remotePort">): void {
    this.#hosts.get(remoteAddress)?.unproven.delete(remotePort);
  }

  /** Ends all of them. */
  close(): void {
    for (const { all } of this.#hosts.values()) for (const socket of all.values()) socket.destroy();
  }

  #add(socket: Socket): void {
    const { remoteAddress = "", remotePort = 0 } = socket;
    const host: Host = this.#hosts.get(remoteAddress) ?? { all: new Map(), unproven: new Map() };
    this.#drop(host, remotePort);
    this.#hosts.set(remoteAddress, host);
    host.all.set(remotePort, socket);
    host.unproven.set(remotePort, socket);
    socket.once("close", () => {
      if (host.all.get(remotePort) === socket) this.#drop(host, remotePort);
      if (this.#hosts.get(remoteAddress)?.all.size === 0) this.#hosts.delete(remoteAddress);
    });
    if (++this.#count <= this.#most) return;
    const hosts = [...this.#hosts.values()];
    // Some room stays for those that have had no time to prove anything.
    const kind = hosts.reduce((sum, { unproven }) => sum + unproven.size, 0) > this.#most / 8 ? "unproven" : "all";
    const busiest = hosts.reduce((a, b) => (b[kind].size > a[kind].size ? b : a));
    const [oldest = 0] = (busiest.unproven.size > 0 ? busiest.unproven : busiest.all).keys();
    this.#drop(busiest, oldest);
  }

  #drop({ all, unproven }: Host, port: number): void {
    all.get(port)?.destroy();
    unproven.delete(port);
    if (all.delete(port)) this.#count--;
  }
}
