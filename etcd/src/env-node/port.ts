/** The port on which a store speaks gRPC to etcd's clients: who gets in, for how long, and how it closes. */
import { readFileSync } from "node:fs";
import { createServer, type Server, type Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { getHeapStatistics } from "node:v8";
import { EMPTY_BYTES, RheaError, seldomLogger } from "@rhea/common";
import type { Logger, TimerHandle, TlsFiles } from "@rhea/common";
import { ConnectionLimit, listenOn, nodeClock, nodeScheduler } from "@rhea/common/env-node";
import { DEFAULT_KEYSPACE } from "@rhea/proto";
import type { Authenticator, Session, Status } from "../call.js";
import { pagesOf } from "../front/pages.js";
import { Connection } from "../http2/connection.js";
import { http1Answer, readGreeting } from "../http2/greeting.js";
import { KeyspaceLoad, Load } from "../http2/load.js";
import { LOOK_MS, PER_KEYSPACE, PORT_HEAP_RATIO } from "../http2/limits.js";
import type { Time } from "../http2/ping-answers.js";
import { GRPC } from "../http2/protocol.js";
import { Signatures, readClientCertificate } from "./client-certificate.js";
import { Http1Connection } from "./http1-connection.js";
import { SocketLink } from "./socket-link.js";
import { createTlsListener, type TlsListener } from "./tls-listener.js";

export interface EtcdPortOptions {
  /** host:port; port 0 takes a free one. */
  readonly address: string;
  /** The server's certificate. Clients are not judged by the CA file, but by `authenticator`. */
  readonly tls: TlsFiles | undefined;
  readonly authenticator: Authenticator;
  readonly logger: Logger;
}

export interface EtcdPort {
  /** host:port as bound. */
  readonly address: string;
  /** Sends clients elsewhere and lets open calls finish. After `graceMs` they end with UNAVAILABLE, and half a second later all sockets are closed. */
  close(graceMs: number): Promise<void>;
}

const CONNECTIONS = 32_768;
/** Connections that have not reached a keyspace yet: how many, and for how long. */
const STRANGERS = { connections: 512, timeoutMs: 10_000 } as const;
const TCP_KEEPALIVE_MS = 60_000;
const LINGER_MS = 500;
const STOPPED: Status = { code: GRPC.unavailable, message: "etcdserver: server stopped" };
const EXPIRED: Status = {
  code: GRPC.unavailable,
  message: "the client's certificate has expired, or its CA was removed",
};

/** For how long a connection with TLS may stay. Afterwards it would still take its keyspace's room. */
interface Pass {
  /** Unix time. */
  endsMs: number;
  isLockedOut(): Promise<boolean>;
}

/** Leaves half of the process's file descriptors to its disk and its other ports. */
function mostConnections(): number {
  if (process.platform !== "linux") return CONNECTIONS;
  const files = /^Max open files +(\d+)/m.exec(readFileSync("/proc/self/limits", "latin1"))?.[1];
  return Math.max(STRANGERS.connections + 64, Math.min(CONNECTIONS, Number(files ?? Infinity) / 2));
}

class Port {
  readonly #authenticator: Authenticator;
  readonly #logger: Logger;
  readonly #time: Time;
  readonly #tls: TlsListener | undefined;
  readonly #server: Server;
  readonly #limit = new ConnectionLimit(mostConnections(), STRANGERS.connections);
  /** By their TCP socket, with the timer that ends them. */
  readonly #strangers = new Map<Socket, TimerHandle>();
  readonly #connections = new Map<Connection | Http1Connection, Pass | undefined>();
  readonly #keyspaces = new Map<string, KeyspaceLoad>();
  readonly #load = new Load("the port", PORT_HEAP_RATIO * getHeapStatistics().heap_size_limit);
  readonly #signatures = new Signatures();
  #lookTimer: TimerHandle | undefined;
  #closed: Promise<void> | undefined;

  constructor({ tls, authenticator, logger }: EtcdPortOptions, time: Time) {
    this.#authenticator = authenticator;
    this.#logger = seldomLogger(logger, time.clock);
    this.#time = time;
    this.#tls = tls && createTlsListener(tls, this.#logger, (remote, why) => this.#logRefusal(remote, why));
    this.#server = this.#tls?.server ?? createServer({ noDelay: true });
    this.#limit.watch(this.#server);
    this.#server.on("connection", (tcp) => this.#onAccepted(tcp));
    this.#tls?.server.on("secureConnection", (socket) => void this.#onSecured(socket));
  }

  async listen(address: string): Promise<string> {
    try {
      const bound = await listenOn(this.#server, address, "the etcd port");
      this.#server.on("error", ({ message }) => this.#logRefusal(undefined, message));
      this.#look();
      return bound;
    } catch (error) {
      this.#tls?.release();
      throw error;
    }
  }

  close(graceMs: number): Promise<void> {
    return (this.#closed ??= this.#close(graceMs));
  }

  async #close(graceMs: number): Promise<void> {
    const { scheduler } = this.#time;
    const closed = new Promise((resolve) => this.#server.close(resolve));
    for (const tcp of this.#strangers.keys()) tcp.destroy();
    for (const connection of this.#connections.keys()) connection.drain();
    let timer = scheduler.setTimer(graceMs, () => {
      for (const connection of this.#connections.keys()) connection.stop(STOPPED);
      timer = scheduler.setTimer(LINGER_MS, () => this.#limit.close());
    });
    await closed;
    // The server does not wait for its sockets' last events.
    for (const connection of this.#connections.keys()) connection.destroy();
    timer.cancel();
    this.#lookTimer?.cancel();
    this.#tls?.release();
  }

  #onAccepted(tcp: Socket): void {
    const timer = this.#time.scheduler.setTimer(STRANGERS.timeoutMs, () =>
      this.#refuse(tcp, `it has not reached a keyspace within ${STRANGERS.timeoutMs} ms`),
    );
    this.#strangers.set(tcp, timer);
    // "close" follows each error.
    tcp.on("error", () => undefined).once("close", () => this.#forgetStranger(tcp));
    if (this.#tls === undefined) this.#greet(tcp, tcp, (name) => this.#authenticator.enter(name ?? DEFAULT_KEYSPACE));
  }

  /** Nothing reads from the socket until the authenticator has answered. */
  async #onSecured(socket: TLSSocket): Promise<void> {
    const tcp = this.#limit.socketOf(socket);
    if (tcp === undefined || socket.destroyed) return;
    try {
      const certificate = readClientCertificate(socket.getPeerCertificate(), this.#time.clock, this.#signatures);
      const session = await this.#authenticator.admit(certificate);
      if (!isOpen(socket) || !isOpen(tcp)) return;
      this.#tls?.charge(socket, session.keyspace);
      this.#greet(socket, tcp, () => session, {
        endsMs: certificate.expiresMs,
        isLockedOut: () => session.isLockedOut(),
      });
    } catch (error) {
      // Without a word: a Go client that has seen HTTP/2's settings would connect again without a pause.
      this.#refuse(tcp, RheaError.from(error).message);
    }
  }

  #greet(socket: Socket, tcp: Socket, enter: (keyspace: string | undefined) => Session, pass?: Pass): void {
    let bytes = EMPTY_BYTES;
    const onData = (chunk: Buffer): void => {
      if (!isOpen(tcp)) return;
      bytes = Buffer.concat([bytes, chunk]);
      const greeting = readGreeting(bytes, socket === tcp);
      if (greeting.kind === "unfinished") return;
      bytes = EMPTY_BYTES;
      socket.off("data", onData);
      // It is closed when the peer has read its answer. One that goes on talking is not read, and runs out of time.
      try {
        if (greeting.kind === "refused") socket.once("data", () => socket.pause()).end(http1Answer(greeting.page));
        else this.#open(socket, tcp, greeting.kind, enter(greeting.keyspace), pass).receive(greeting.rest);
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
    session: Session,
    pass?: Pass,
  ): Connection | Http1Connection {
    const name = session.keyspace;
    const keyspace = this.#keyspaces.get(name) ?? new KeyspaceLoad(this.#load);
    if (keyspace.connections >= PER_KEYSPACE.connections)
      throw new RheaError("SERVER_BUSY", `keyspace ${name} has ${keyspace.connections} connections here: close some`);
    const means = { pages: pagesOf(session, residentBytes), load: keyspace, logger: this.#logger, time: this.#time };
    // HTTP/1.1 has no ping with which to detect that a watcher or a lock waiter is gone.
    if (protocol === "http1") tcp.setKeepAlive(true, TCP_KEEPALIVE_MS);
    const connection = new (protocol === "http1" ? Http1Connection : Connection)(
      new SocketLink(socket, tcp),
      session,
      means,
    );
    keyspace.connections++;
    this.#keyspaces.set(name, keyspace);
    this.#connections.set(connection, pass);
    this.#forgetStranger(tcp);
    this.#limit.prove(tcp, name);
    socket.on("data", (chunk: Buffer) => connection.receive(chunk)).on("end", () => connection.destroy());
    tcp.once("close", () => {
      connection.destroy();
      this.#connections.delete(connection);
      if (--keyspace.connections === 0) this.#keyspaces.delete(name);
    });
    return connection;
  }

  #look(): void {
    const nowMs = this.#time.clock.wallMs();
    for (const [connection, pass] of this.#connections) {
      if (pass !== undefined) void checkPass(connection, pass, nowMs);
      connection.look();
    }
    this.#lookTimer = this.#time.scheduler.setTimer(LOOK_MS, () => this.#look());
  }

  #forgetStranger(tcp: Socket): void {
    this.#strangers.get(tcp)?.cancel();
    this.#strangers.delete(tcp);
  }

  #refuse(tcp: Socket, why: string): void {
    this.#logRefusal(tcp.remoteAddress, why);
    tcp.destroy();
  }

  #logRefusal(remote: string | undefined, why: string): void {
    this.#logger.log("warn", "refused a connection to the etcd port", { remote, why });
  }
}

/** The client may have a new certificate by now. Its calls get a moment to finish. */
async function checkPass(connection: Connection | Http1Connection, pass: Pass, nowMs: number): Promise<void> {
  if (nowMs < pass.endsMs && (await pass.isLockedOut())) pass.endsMs = nowMs;
  if (nowMs >= pass.endsMs + 2 * LOOK_MS) connection.destroy();
  else if (nowMs >= pass.endsMs + LOOK_MS) connection.stop(EXPIRED);
  else if (nowMs >= pass.endsMs) connection.drain();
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
  return { address: await port.listen(options.address), close: (graceMs) => port.close(graceMs) };
}
