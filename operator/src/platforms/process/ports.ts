/**
 * Picks loopback ports for the processes of a local cluster.
 *
 * A port is probed, not reserved, so another program may take it before the process listens.
 */
import { randomInt } from "node:crypto";
import { createServer } from "node:net";
import { networkInterfaces } from "node:os";
import { RAFT_PORT_OFFSET, RheaError } from "@rhea/common";

/**
 * Below the ephemeral range of Linux and macOS, so that no outgoing connection takes a port while its owner restarts.
 */
const FREE_FIRST = 20_000;
const FREE_END = 32_000;
const MAX_PORT = 65_535;
const ATTEMPTS = 200;

/** The address every local process listens on. */
export const HOST = hasOnlyIpv6Loopback() ? "::1" : "127.0.0.1";

function hasOnlyIpv6Loopback(): boolean {
  try {
    const addresses = Object.values(networkInterfaces()).flatMap((all = []) => all.map(({ address }) => address));
    return addresses.includes("::1") && !addresses.includes("127.0.0.1");
  } catch {
    return false; // some sandboxes forbid listing interfaces
  }
}

/** Joins {@link HOST} and a port. */
export function localAddress(port: number): string {
  return HOST === "::1" ? `[${HOST}]:${port}` : `${HOST}:${port}`;
}

/** Whether a port can be listened on now. */
export function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", () => resolve(false));
    server.listen({ port, host: HOST, exclusive: true }, () => server.close(() => resolve(true)));
  });
}

/**
 * Picks a port: the first of `preferred` that is free, else a random free one.
 *
 * @param taken ports that belong to processes of this cluster that may not run at the moment
 * @throws {RheaError} UNAVAILABLE if none is found
 */
export async function pickPort(preferred: readonly number[], taken: ReadonlySet<number>): Promise<number> {
  for (const port of preferred) {
    if (port <= MAX_PORT && !taken.has(port) && (await isFree(port))) return port;
  }
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const port = randomInt(FREE_FIRST, FREE_END);
    // A member's raft port is RAFT_PORT_OFFSET above its client port, so every second block of that size is left to
    // raft.
    if (Math.floor(port / RAFT_PORT_OFFSET) % 2 === 1) continue;
    if (!taken.has(port) && (await isFree(port))) return port;
  }
  throw new RheaError("UNAVAILABLE", `no free port among ${ATTEMPTS} tried in ${FREE_FIRST}..${FREE_END}`);
}
