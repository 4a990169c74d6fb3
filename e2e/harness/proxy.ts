/** TCP proxies in the test's own process. Tests only. */
import { once } from "node:events";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";

let served = 0;

export interface Listener {
  /** `host:port` */
  readonly address: string;
  /** Ends its connections too. */
  close(): void;
}

/** Listens on a free port of loopback. */
export async function listen(onConnection: (socket: Socket) => void): Promise<Listener> {
  const sockets = new Set<Socket>();
  const server = createServer({ noDelay: true }, (socket) => {
    sockets.add(socket);
    // "close" follows each error.
    socket.on("error", () => undefined).once("close", () => sockets.delete(socket));
    onConnection(socket);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    address: `127.0.0.1:${(server.address() as AddressInfo).port}`,
    close() {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}

/** Connects to `host:port`; with a keyspace, to that one of a store without TLS. */
export function dial(address: string, keyspace?: string): Socket {
  const { hostname: host, port } = new URL(`http://${address}`);
  const socket = connect({ host, port: Number(port), noDelay: true });
  if (keyspace !== undefined) socket.write(`KEYSPACE ${keyspace}\n`);
  return socket;
}

/** Passes bytes both ways. An orderly end is passed on after the last byte, a broken connection at once. */
export function join(near: Socket, far: Socket): void {
  near.pipe(far).pipe(near);
  far.on("error", () => near.destroy());
  near.once("close", () => far.destroy());
}

/**
 * A keyspace for clients that know nothing of keyspaces. As with a Service, each new connection goes to the next of the
 * `endpoints` of that moment.
 */
export function serveKeyspace(keyspace: string, endpoints: () => readonly string[]): Promise<Listener> {
  // Most clients connect once, and not all should meet the same store.
  let turn = served++;
  return listen((near) => {
    const all = endpoints();
    const endpoint = all[turn++ % all.length];
    if (endpoint === undefined) near.resetAndDestroy();
    else join(near, dial(endpoint, keyspace));
  });
}
