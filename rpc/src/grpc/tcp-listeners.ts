/**
 * The listening sockets of a gRPC server. grpc-js can bind by itself, but not exclusively, so workers of `node:cluster`
 * would share one port.
 */
import { lookup } from "node:dns/promises";
import { createServer, type Server, type Socket } from "node:net";
import { RheaError, joinAddress, splitAddress } from "@rhea/common";
import { listenOn } from "@rhea/common/env-node";

export class TcpListeners {
  readonly #servers: Server[] = [];
  #isClosed = false;

  /**
   * Listens on one port of every IP address of a host, and returns `host:port` with that port. One address is enough,
   * because `localhost` may resolve to ::1 on a machine without IPv6. Throws UNAVAILABLE.
   */
  async listen(address: string, onConnection: (socket: Socket) => void): Promise<string> {
    const refusal = (why: string, cause?: unknown): RheaError =>
      new RheaError("UNAVAILABLE", `cannot listen on ${address}: ${why}`, { cause });
    const { host, port: wantedPort } = splitAddress(address);
    if (host === "" || !(wantedPort <= 65_535)) throw refusal("it is not host:port with a port in 0..65535");
    const ips = await lookup(host, { all: true }).catch((cause: unknown) => {
      throw refusal(RheaError.from(cause).message, cause);
    });
    let port: number | undefined;
    let failure: unknown;
    for (const ip of new Set(ips.map((one) => one.address))) {
      const server = createServer(onConnection);
      try {
        port = splitAddress(await listenOn(server, joinAddress(ip, port ?? wantedPort), "the gRPC server")).port;
        this.#servers.push(server);
      } catch (error) {
        failure ??= RheaError.from(error).cause;
      }
    }
    if (this.#isClosed) {
      await this.close();
      throw refusal("the server is closed");
    }
    if (port === undefined) throw refusal(RheaError.from(failure).message, failure);
    return joinAddress(host, port);
  }

  /** Frees the ports at once, and resolves when their connections have ended. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all(this.#servers.splice(0).map((server) => new Promise((resolve) => server.close(resolve))));
  }
}
