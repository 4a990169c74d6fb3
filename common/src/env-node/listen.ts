import type { Server } from "node:net";
import { splitAddress, withPort } from "../address.js";
import { RheaError } from "../errors.js";

/**
 * Listens on host:port, and returns that with the port that was bound. Throws UNAVAILABLE, with `what` as the subject
 * of its message. The port is this process's own: workers of `node:cluster` would otherwise share it.
 */
export async function listenOn(server: Server, address: string, what: string): Promise<string> {
  await new Promise<void>((resolve, reject) => {
    server.on("error", (cause) => {
      const message = `${what} cannot listen on ${address}: ${cause.message}: choose another address`;
      reject(new RheaError("UNAVAILABLE", message, { cause }));
    });
    server.listen({ ...splitAddress(address), exclusive: true }, resolve);
  });
  const bound = server.address();
  return withPort(address, typeof bound === "object" && bound !== null ? bound.port : 0);
}
