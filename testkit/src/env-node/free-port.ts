import { once } from "node:events";
import { createServer, type AddressInfo, type Server } from "node:net";
import type { Closers } from "@rhea/common";

const returned = new Set<number>();

/** Listens on a free port of 127.0.0.1, and returns it. `closers` closes the server and its connections. */
export async function listenOnLoopback(server: Server, closers?: Closers): Promise<number> {
  if (closers !== undefined) closers.keep(server).on("connection", (socket) => closers.add(() => socket.destroy()));
  await once(server.listen(0, "127.0.0.1"), "listening");
  return (server.address() as AddressInfo).port;
}

/** A port of loopback that was free a moment ago. None is returned twice, because it may not be bound yet. */
export async function freePort(): Promise<number> {
  const server = createServer();
  const port = await listenOnLoopback(server);
  await once(server.close(), "close");
  if (returned.has(port)) return freePort();
  returned.add(port);
  return port;
}
