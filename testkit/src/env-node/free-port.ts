import { once } from "node:events";
import { createServer, type AddressInfo } from "node:net";

const returned = new Set<number>();

/** A port of loopback that was free a moment ago. None is returned twice, because it may not be bound yet. */
export async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  if (returned.has(port)) return freePort();
  returned.add(port);
  return port;
}
