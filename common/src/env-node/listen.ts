import type { Server } from "node:net";
import { RheaError } from "../errors.js";

/**
 * Listens on host:port, and returns that with the port that was bound. Throws UNAVAILABLE, with `what` as the subject
 * of its message. The port is this process's own: workers of `node:cluster` would otherwise share it.
 */
export async function listenOn(server: Server, address: string, what: string): Promise<string> {
  const split = address.lastIndexOf(":");
  const host = address.slice(0, split);
  await new Promise<void>((resolve, reject) => {
    server.on("error", (cause) => {
      const message = `${what} cannot listen on ${address}: ${cause.message}: choose another address`;
      reject(new RheaError("UNAVAILABLE", message, { cause }));
    });
    const port = Number(address.slice(split + 1));
    server.listen({ port, host: host.replace(/^\[|\]$/g, ""), exclusive: true }, resolve);
  });
  const bound = server.address();
  return `${host}:${typeof bound === "object" && bound !== null ? bound.port : 0}`;
}
