/**
 * Opens the two ports of a store or PD member: the client port, and the peer port for raft and membership, which a
 * firewall can close to clients.
 */
import { splitAddress, withPort } from "./address.js";
import type { ConfigOf } from "./config.js";
import { RheaError } from "./errors.js";
import type { Logger } from "./logger.js";
import type { Net, RpcServer, ServerRules } from "./net.js";

/** The peer port's default offset from the client port. Not 1, because users put the next store there. */
export const RAFT_PORT_OFFSET = 1_000;

/** The configuration keys that stores and PD share. */
export const MEMBER_CONFIG = {
  advertiseAddress: {
    type: "string",
    format: "address",
    doc: "host:port to advertise; default: the listen address",
  },
  raftAddress: {
    type: "string",
    format: "address",
    doc: "host:port to listen on for raft and membership; default: the address with 1000 added to its port, or a free port",
  },
  advertiseRaftAddress: {
    type: "string",
    format: "address",
    doc: "host:port at which peers reach raft; default: the advertised host with raft's port",
  },
  dualStack: {
    type: "boolean",
    default: false,
    doc: "listen addresses on 0.0.0.0 also accept IPv6, if the kernel supports it",
  },
  "tls.caFile": {
    type: "string",
    isPath: true,
    doc: "PEM file of the CAs to verify peers with; set all three TLS files or none",
  },
  "tls.certFile": {
    type: "string",
    isPath: true,
    doc: "PEM file of this process's certificate; reloaded when it changes",
  },
  "tls.keyFile": { type: "string", isPath: true, doc: "PEM file of this process's private key" },
  "tls.allowWithoutRole": {
    type: "boolean",
    default: false,
    doc: "give full access to certificates without a role; use only while replacing them",
  },
  debugPages: {
    type: "boolean",
    doc: "serve /debug/ on the status port, to localhost only; default: only without TLS",
  },
  metricsTokenFile: {
    type: "string",
    isPath: true,
    doc: "file with the bearer token that /metrics requires for the series that name tenants; without it, they are served only without TLS",
  },
  clusterKeyFile: {
    type: "string",
    isPath: true,
    doc: "without TLS, on loopback: file of at least 16 random bytes, the same for all stores and PD members",
  },
  insecure: {
    type: "boolean",
    default: false,
    doc: "serve without TLS on any address; anyone who can reach a port has full access",
  },
} as const;

/** `address` is the client port's listen address. */
export type PortsConfig = Partial<ConfigOf<typeof MEMBER_CONFIG>> & {
  readonly address: string;
  readonly advertiseAddress: string | undefined;
};

/** Both ports, open. */
export interface MemberPorts {
  /** The bound address of the client port. */
  readonly bound: string;
  /** The addresses to advertise. */
  readonly advertised: { readonly address: string; readonly raftAddress: string };
  /** As {@link RpcServer.trustGuests}, on the clients' port alone. */
  trustGuests(authorities: ReadonlyMap<number, string>): void;
  close(graceMs: number): Promise<void>;
}

export interface MemberServices extends Pick<ServerRules, "isRevoked"> {
  readonly net: Net;
  readonly logger: Logger;
  /** Registers the services on each port. The peer port has all methods, because stores call each other there. */
  addTo(server: RpcServer): void;
  /** The CAs of guests (other clusters that share this PD), by cluster id. */
  readonly guests?: ReadonlyMap<number, string>;
  /** Set if peers have no way to discover a second port. */
  readonly hasOnePort?: boolean;
}

/** Listens. Throws UNAVAILABLE where an address is taken. */
export async function openMemberPorts(config: PortsConfig, services: MemberServices): Promise<MemberPorts> {
  const rules = { requiresRoles: config["tls.allowWithoutRole"] !== true, isRevoked: services.isRevoked };
  const clients = services.net.createServer(rules);
  if (services.guests !== undefined) clients.trustGuests?.(services.guests);
  const peers = services.hasOnePort === true ? undefined : services.net.createServer(rules);
  const close = async (graceMs: number) => {
    await Promise.all([clients.close(graceMs), peers?.close(graceMs)]);
  };
  let raftAddress = "";
  const refusal = (path: string) =>
    peers && new RheaError("PERMISSION_DENIED", `${path} is not served on the clients' port: call ${raftAddress}`);
  try {
    services.addTo(rejectPeerMethods(clients, refusal));
    const bound = await clients.listen(config.address);
    const address = config.advertiseAddress ?? bound;
    if (peers !== undefined) {
      services.addTo(peers);
      const raft = await (config.raftAddress === undefined
        ? listenOnDefaultPeerPort(peers, bound, services.logger)
        : peers.listen(config.raftAddress));
      const { host, port } = splitAddress(raft);
      const isOwnHost = ![splitAddress(bound).host, "0.0.0.0", "::"].includes(host);
      raftAddress = config.advertiseRaftAddress ?? (isOwnHost ? raft : withPort(address, port));
    }
    return { bound, advertised: { address, raftAddress }, trustGuests: (all) => clients.trustGuests?.(all), close };
  } catch (error) {
    await close(0);
    throw error;
  }
}

async function listenOnDefaultPeerPort(server: RpcServer, bound: string, logger: Logger): Promise<string> {
  const port = splitAddress(bound).port + RAFT_PORT_OFFSET;
  try {
    return await server.listen(withPort(bound, port > 65_535 ? 0 : port));
  } catch (error) {
    logger.log("warn", "raft is using a free port: set raftAddress for a fixed one", {
      why: RheaError.from(error).message,
    });
    return server.listen(withPort(bound, 0));
  }
}

function rejectPeerMethods(server: RpcServer, refusal: (path: string) => RheaError | undefined): RpcServer {
  return {
    unary: (method, handler) =>
      server.unary(method, (request, context) => {
        const error = method.isForPeers === true ? refusal(method.path) : undefined;
        return error === undefined ? handler(request, context) : Promise.reject(error);
      }),
    stream: (method, handler) =>
      server.stream(method, (stream) => {
        const error = method.isForPeers === true ? refusal(method.path) : undefined;
        if (error === undefined) handler(stream);
        else stream.close(error);
      }),
    listen: (address) => server.listen(address),
    close: (graceMs) => server.close(graceMs),
  };
}
