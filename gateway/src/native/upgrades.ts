/** The gateway's two WebSockets: native calls, and a tunnel to its own TLS listener (docs/internals/logins.md). */
import type { IncomingMessage, Server } from "node:http";
import type { Duplex } from "node:stream";
import { auditAddressOf, type AuditLog } from "@rhea/common";
import { MAX_FRAME_BYTES, TUNNEL_MESSAGE_BYTES, TUNNEL_PATH, type ConnectionLimit } from "@rhea/rpc";
import { WebSocketServer, createWebSocketStream } from "ws";
import { rawResponse } from "../http/connections.js";
import { shuttingDown, type Exchanges } from "../http/exchange.js";
import { Problem } from "../http/problem.js";
import { ClusterAddresses } from "./cluster-addresses.js";
import { Relay } from "./relay.js";

/** Sets a connection apart from the one that carries it, in the limits and in the audit log. */
const TUNNELLED = "/tunnel";

interface Dependencies {
  readonly exchanges: Exchanges;
  readonly connections: ConnectionLimit;
  readonly audit: AuditLog | undefined;
}

export function addUpgrades(server: Server, { exchanges, connections, audit }: Dependencies): void {
  const sockets = (maxPayload: number) => new WebSocketServer({ noServer: true, clientTracking: false, maxPayload });
  const [native, tunnels] = [sockets(MAX_FRAME_BYTES), sockets(TUNNEL_MESSAGE_BYTES)];
  const addresses = new ClusterAddresses(exchanges.config);

  const relay = async (request: IncomingMessage, socket: Duplex, head: Buffer): Promise<void> => {
    const login = await exchanges.authenticator.authenticate(request);
    const { remoteAddress = "", remotePort } = request.socket;
    for (const address of [remoteAddress, remoteAddress.replace(TUNNELLED, "")])
      connections.markAuthenticated({ remoteAddress: address, remotePort }, login.user);
    if (addresses.isEmpty) await addresses.refresh(login);
    if (exchanges.phase === "stopping") throw shuttingDown();
    native.handleUpgrade(request, socket, head, (ws) => new Relay(ws, { exchanges, addresses, request, login }));
  };

  const tunnel = async (request: IncomingMessage, socket: Duplex, head: Buffer): Promise<void> => {
    const { remoteAddress = "", remotePort } = request.socket;
    // Without TLS, a web page could send any Host and Origin inside it.
    if (exchanges.authenticator.scheme !== "https" || "origin" in request.headers || remoteAddress.endsWith(TUNNELLED))
      throw new Problem("PERMISSION_DENIED", "a tunnel needs TLS, and is not for web pages or other tunnels");
    tunnels.handleUpgrade(request, socket, head, (ws) => {
      const inner = createWebSocketStream(ws);
      const address = { remoteAddress: remoteAddress + TUNNELLED, remotePort };
      ws.on("close", () => inner.destroy());
      server.emit("connection", Object.assign(inner, address, { setNoDelay: () => inner }));
    });
  };

  server.on("upgrade", (request, socket, head) => {
    socket.on("error", () => socket.destroy());
    const address = auditAddressOf(request.socket);
    (request.url === TUNNEL_PATH ? tunnel : relay)(request, socket, head).catch((error: unknown) => {
      const problem = Problem.from(error);
      const { status, code, caller } = problem;
      if (status === 401 || status === 403)
        audit?.record({ api: "http", user: "", ...caller, address, operation: "connect", outcome: "denied", code });
      socket.end(rawResponse(problem), () => socket.destroy());
    });
  });
}
