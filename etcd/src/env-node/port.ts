/**
 * A store's listeners for etcd clients: the shared port and keyspaces' dedicated ports. It authenticates, limits and
 * drains their connections.
 */
import { createServer, type Server, type Socket } from "node:net";
import { getHeapStatistics } from "node:v8";
import { EMPTY_BYTES, RheaError, rateLimitedLogger, auditAddressOf } from "@rhea/common";
import type { AuditEvent, AuditLog, Logger, TimerHandle, TlsFiles } from "@rhea/common";
import { listenOn, maxOpenFiles, nodeClock, nodeScheduler } from "@rhea/common/env-node";
import { ConnectionLimit } from "@rhea/rpc";
import { DEFAULT_KEYSPACE } from "@rhea/proto";
import { auditedSession } from "../audit/audited-session.js";
import type { Authenticator, Pages, Session, Status } from "../call.js";
import type { KeyspaceRoutes } from "../routing/keyspace-routes.js";
import { pagesOf } from "../routing/pages.js";
import { Connection } from "../http2/connection.js";
import { detectProtocol } from "../http2/detect-protocol.js";
import { KeyspaceUsage, MemoryAccount } from "../http2/memory-account.js";
import { TICK_MS, PER_KEYSPACE, PORT_HEAP_RATIO } from "../http2/limits.js";
import type { Time } from "../http2/ping-acks.js";
import { CODE, ERRORS } from "../status.js";
import { AcceptBatch } from "./accept-batch.js";
import { SignatureCache, readClientCertificate } from "./client-certificate.js";
import { Http1Connection } from "./http1-connection.js";
import { SocketLink } from "./socket-link.js";
import { TlsListener, type Handshake } from "./tls-listener.js";

export interface EtcdPortOptions {
  /** host:port; port 0 takes a free one. */
  readonly address: string;
  /** The server's certificate. Its CA file is not used for clients, because each keyspace has its own CAs. */
  readonly tls: TlsFiles | undefined;
  readonly authenticator: Authenticator;
  readonly logger: Logger;
  readonly audit?: AuditLog | undefined;
  /** Dedicated ports are opened on the host of `address`. */
  readonly routes?: KeyspaceRoutes;
}

export interface EtcdPort {
  /** host:port as bound. */
  readonly address: string;
  /** Asks the clients to use a new connection for further calls. Open calls continue. */
  drainConnections(): void;
  /**
   * Sends clients elsewhere and lets open calls finish. After `graceMs` they end with UNAVAILABLE, and half a second
   * later all sockets are closed.
   */
  close(graceMs: number): Promise<void>;
}

const CONNECTIONS = 32_768;
/** Limits for connections that have not reached a keyspace yet. */
const UNAUTHENTICATED = { connections: 512, timeoutMs: 10_000 } as const;
const TCP_KEEPALIVE_MS = 60_000;
/** How long a refused connection stays open. If it closed at once, a Go client would reconnect without backoff. */
const REFUSED_MS = 2_000;
const LINGER_MS = 500;
const EXPIRED: Status = {
  code: CODE.unavailable,
  message: "the client's certificate has expired, or its access was revoked",
};

/**
 * How long a TLS connection stays authorized. It is then closed, because it would still count against its keyspace's
 * limits.
 */
interface Authorization {
  /** Unix time. */
  endsMs: number;
  isLockedOut(): Promise<boolean>;
}

/** The result of authenticating a connection. */
interface Client {
  readonly session: Session;
  readonly authorization?: Authorization;
  /** The common name of its certificate. */
  readonly user?: string | undefined;
  /** Set if the connection is served only to report this error. */
  readonly refusal?: Status;
}

/** Leaves half of the process's file descriptors to its disk and its other ports. */
function maxConnections(): number {
  return Math.max(UNAUTHENTICATED.connections + 64, Math.min(CONNECTIONS, (maxOpenFiles() ?? Infinity) / 2));
}

class Port {
  readonly #authenticator: Authenticator;
  readonly #logger: Logger;
  readonly #audit: AuditLog | undefined;
  readonly #time: Time;
  readonly #tls: TlsListener | undefined;
  readonly #servers: Server[] = [];
  readonly #limit = new ConnectionLimit(maxConnections(), UNAUTHENTICATED.connections);
  /** Connections that have not reached a keyspace yet: each TCP socket with the timer that closes it. */
  readonly #unauthenticated = new Map<Socket, TimerHandle>();
  readonly #connections = new Map<Connection | Http1Connection, Authorization | undefined>();
  readonly #keyspaces = new Map<string, KeyspaceUsage>();
  readonly #load = new MemoryAccount("the port", PORT_HEAP_RATIO * getHeapStatistics().heap_size_limit);
  readonly #signatures = new SignatureCache();
  readonly #accepts: AcceptBatch;
  #tickTimer: TimerHandle | undefined;
  #closed: Promise<void> | undefined;

  constructor({ tls, authenticator, logger, audit, routes }: EtcdPortOptions, time: Time) {
    this.#authenticator = authenticator;
    this.#logger = rateLimitedLogger(logger, time.clock);
    this.#audit = audit;
    this.#time = time;
    this.#accepts = new AcceptBatch(time.clock);
    this.#tls =
      tls &&
      new TlsListener(tls, {
        logger: this.#logger,
        keyspaceOf: (serverName) => routes?.keyspaceOf(serverName),
        clientCas: (keyspace) => authenticator.clientCas(keyspace),
        tcpOf: (socket) => this.#limit.socketOf(socket),
        onSecured: (handshake) => void this.#onSecured(handshake),
        onRefused: (remote, why) => {
          this.#logRefusal(remote, why);
          if (remote !== undefined) this.#auditRefusal({ address: auditAddressOf({ remoteAddress: remote }) });
        },
      });
  }

  async listen({ address, routes }: EtcdPortOptions): Promise<string> {
    try {
      for (const [keyspace, port] of routes?.ports ?? [])
        await this.#listenOn(address.replace(/\d+$/, String(port)), keyspace);
      const bound = await this.#listenOn(address, undefined);
      this.#tick();
      return bound;
    } catch (error) {
      await this.close(0);
      throw error;
    }
  }

  async #listenOn(address: string, keyspace: string | undefined): Promise<string> {
    // Under TLS, a paused socket must stop reading at once.
    const server = createServer({ noDelay: true, ...(this.#tls && { highWaterMark: 1 }) });
    this.#limit.watch(server);
    server.on("connection", (tcp) => this.#onAccepted(tcp, keyspace));
    const bound = await listenOn(
      server,
      address,
      keyspace === undefined ? "the etcd port" : `the port of keyspace ${keyspace}`,
    );
    this.#servers.push(server.on("error", ({ message }) => this.#logRefusal(undefined, message)));
    return bound;
  }

  /** HTTP/1.1 has no GOAWAY, and closing an idle connection could fail a request that is on its way. */
  drainConnections(): void {
    for (const connection of this.#connections.keys()) if (connection instanceof Connection) connection.drain();
  }

  close(graceMs: number): Promise<void> {
    return (this.#closed ??= this.#close(graceMs));
  }

  async #close(graceMs: number): Promise<void> {
    const { scheduler } = this.#time;
    const closed = Promise.all(this.#servers.map((server) => new Promise((resolve) => server.close(resolve))));
    for (const tcp of this.#unauthenticated.keys()) tcp.destroy();
    for (const connection of this.#connections.keys()) connection.drain();
    let timer = scheduler.setTimer(graceMs, () => {
      for (const connection of this.#connections.keys()) connection.stop(ERRORS.stopped);
      timer = scheduler.setTimer(LINGER_MS, () => this.#limit.close());
    });
    await closed;
    // The server does not wait for its sockets' last events.
    for (const connection of this.#connections.keys()) connection.destroy();
    timer.cancel();
    this.#tickTimer?.cancel();
    this.#tls?.release();
  }

  #onAccepted(tcp: Socket, dedicatedTo: string | undefined): void {
    const timer = this.#time.scheduler.setTimer(UNAUTHENTICATED.timeoutMs, () =>
      this.#refuse(tcp, `it has not reached a keyspace within ${UNAUTHENTICATED.timeoutMs} ms`),
    );
    this.#unauthenticated.set(tcp, timer);
    if (this.#tls !== undefined) this.#accepts.add(tcp);
    // "close" follows each error.
    tcp.on("error", () => undefined).once("close", () => this.#cancelDeadline(tcp));
    if (this.#tls === undefined)
      this.#detectProtocol(tcp, tcp, (line) => ({ session: this.#enterPlaintext(line, dedicatedTo) }));
    else this.#tls.accept(tcp, dedicatedTo).catch((error: unknown) => this.#refuse(tcp, RheaError.from(error).message));
  }

  /** `line` is what `rheactl keyspace proxy` sends first: a keyspace's name, and optionally the proxy's URL. */
  #enterPlaintext(line: string | undefined, dedicatedTo: string | undefined): Session {
    if (dedicatedTo === undefined) {
      const [keyspace = DEFAULT_KEYSPACE, proxyUrl = ""] = line?.split(/ (?=http:)/) ?? [];
      return this.#authenticator.enter(keyspace, { proxyUrl });
    }
    if (line !== undefined) throw new RheaError("PERMISSION_DENIED", `this port serves only keyspace ${dedicatedTo}`);
    return this.#authenticator.enter(dedicatedTo, { isDedicatedPort: true });
  }

  /** Nothing reads from the socket until the authenticator has answered and the batch of accepts has ended. */
  async #onSecured({ socket, tcp, selected, chargeTo }: Handshake): Promise<void> {
    this.#accepts.onSecured(tcp);
    const address = auditAddressOf(tcp);
    let certificate: ReturnType<typeof readClientCertificate>;
    try {
      certificate = readClientCertificate(
        socket.getPeerCertificate(),
        this.#time.clock,
        this.#signatures,
        selected?.verification,
      );
      const session = await this.#authenticator.admit(certificate, selected?.keyspace, selected?.route);
      await this.#accepts.untilEnded();
      if (!isOpen(socket) || !isOpen(tcp)) return;
      chargeTo(session.keyspace);
      const authorization = { endsMs: certificate?.expiresMs ?? Infinity, isLockedOut: () => session.isLockedOut() };
      this.#detectProtocol(socket, tcp, () => ({ session, authorization, user: certificate?.commonName }));
    } catch (error) {
      const { code, message } = RheaError.from(error);
      this.#logRefusal(tcp.remoteAddress, message);
      const refusal = { code: CODE.permissionDenied, message: `rhea: ${message}` };
      if (code === "PERMISSION_DENIED") {
        this.#auditRefusal({
          address,
          claimedUser: certificate?.commonName,
          keyspace: selected?.keyspace ?? certificate?.issuer,
        });
        this.#detectProtocol(socket, tcp, () => ({ session: this.#authenticator.refuse(refusal), refusal }));
      } else {
        // After a transient failure, the client should back off and try another store.
        tcp.destroy();
      }
    }
  }

  #detectProtocol(socket: Socket, tcp: Socket, enter: (keyspaceLine: string | undefined) => Client): void {
    let bytes = EMPTY_BYTES;
    const onData = (chunk: Buffer): void => {
      if (!isOpen(tcp)) return;
      bytes = Buffer.concat([bytes, chunk]);
      const detected = detectProtocol(bytes, socket === tcp);
      if (detected.kind === "unfinished") return;
      bytes = EMPTY_BYTES;
      socket.off("data", onData);
      // The socket closes when the peer has read the response. A peer that keeps sending is paused and times out.
      try {
        if (detected.kind === "refused") socket.once("data", () => socket.pause()).end(detected.response);
        else this.#open(socket, tcp, detected.kind, enter(detected.keyspace)).receive(detected.rest);
      } catch (error) {
        this.#refuse(tcp, RheaError.from(error).message);
      }
    };
    socket.on("data", onData);
  }

  #open(
    socket: Socket,
    tcp: Socket,
    protocol: "http1" | "http2",
    { session, authorization, user = "", refusal }: Client,
  ): Connection | Http1Connection {
    const name = session.keyspace;
    const keyspace = this.#keyspaces.get(name) ?? new KeyspaceUsage(this.#load);
    if (keyspace.connections >= PER_KEYSPACE.connections)
      throw new RheaError("SERVER_BUSY", `keyspace ${name} has ${keyspace.connections} connections here: close some`);
    const pages = refusal === undefined ? pagesOf(session, residentBytes) : forbidden(refusal);
    const dependencies = { pages, load: keyspace, logger: this.#logger, time: this.#time };
    // HTTP/1.1 has no ping with which to detect that a watcher or a lock waiter is gone.
    if (protocol === "http1") tcp.setKeepAlive(true, TCP_KEEPALIVE_MS);
    const connection = new (protocol === "http1" ? Http1Connection : Connection)(
      new SocketLink(socket, tcp),
      // A refused connection was recorded as a whole.
      this.#audit === undefined || refusal !== undefined
        ? session
        : auditedSession(session, this.#audit, { user, address: auditAddressOf(tcp) }),
      dependencies,
    );
    keyspace.connections++;
    this.#keyspaces.set(name, keyspace);
    this.#connections.set(connection, authorization);
    this.#cancelDeadline(tcp);
    if (refusal === undefined) this.#limit.markAuthenticated(tcp, name);
    else this.#closeRefused(tcp, connection);
    socket.on("data", (chunk: Buffer) => connection.receive(chunk)).on("end", () => connection.destroy());
    tcp.once("close", () => {
      connection.destroy();
      this.#connections.delete(connection);
      if (--keyspace.connections === 0) this.#keyspaces.delete(name);
    });
    return connection;
  }

  /** Until it closes, a refused connection still counts against the limit for unauthenticated peers. */
  #closeRefused(tcp: Socket, connection: Connection | Http1Connection): void {
    const after = (ms: number, run: () => void) =>
      this.#unauthenticated.set(tcp, this.#time.scheduler.setTimer(ms, run));
    after(REFUSED_MS, () => {
      after(LINGER_MS, () => tcp.destroy());
      connection.drain();
    });
  }

  #tick(): void {
    const nowMs = this.#time.clock.wallMs();
    for (const [connection, authorization] of this.#connections) {
      if (authorization !== undefined) void checkAuthorization(connection, authorization, nowMs);
      connection.tick();
    }
    this.#tickTimer = this.#time.scheduler.setTimer(TICK_MS, () => this.#tick());
  }

  #cancelDeadline(tcp: Socket): void {
    this.#unauthenticated.get(tcp)?.cancel();
    this.#unauthenticated.delete(tcp);
  }

  #refuse(tcp: Socket, why: string): void {
    this.#logRefusal(tcp.remoteAddress, why);
    tcp.destroy();
  }

  #auditRefusal(peer: Pick<AuditEvent, "address" | "claimedUser" | "keyspace">): void {
    this.#audit?.record({
      api: "etcd",
      user: "",
      ...peer,
      operation: "connect",
      outcome: "denied",
      code: "PERMISSION_DENIED",
    });
  }

  #logRefusal(remote: string | undefined, why: string): void {
    this.#logger.log("warn", "refused a connection to the etcd port", { remote, why });
  }
}

/**
 * Drains and then closes a connection that is no longer authorized. The client may reconnect with a new certificate.
 */
async function checkAuthorization(
  connection: Connection | Http1Connection,
  authorization: Authorization,
  nowMs: number,
): Promise<void> {
  if (nowMs < authorization.endsMs && (await authorization.isLockedOut())) authorization.endsMs = nowMs;
  if (nowMs >= authorization.endsMs + 2 * TICK_MS) connection.destroy();
  else if (nowMs >= authorization.endsMs + TICK_MS) connection.stop(EXPIRED);
  else if (nowMs >= authorization.endsMs) connection.drain();
}

function forbidden({ message }: Status): Pages {
  return (_target, onPage) => {
    onPage({ httpStatus: 403, type: "text/plain; charset=utf-8", body: `${message}\n` });
    return () => undefined;
  };
}

function residentBytes(): number {
  return process.memoryUsage.rss();
}

function isOpen(socket: Socket): boolean {
  return !socket.destroyed;
}

/** Throws UNAVAILABLE where the address is taken, and INVALID_CONFIG for TLS files that cannot be used. */
export async function openEtcdPort(
  options: EtcdPortOptions,
  time: Time = { clock: nodeClock, scheduler: nodeScheduler },
): Promise<EtcdPort> {
  const port = new Port(options, time);
  return {
    address: await port.listen(options),
    drainConnections: () => port.drainConnections(),
    close: (graceMs) => port.close(graceMs),
  };
}
