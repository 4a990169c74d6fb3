/**
 * The gRPC server of stores and PD members. It authenticates and authorizes each call before reading any message, and
 * applies per-caller limits. A guest is another cluster that shares this PD and has its own CAs.
 */
import type { X509Certificate } from "node:crypto";
import type { Http2Session, Http2Stream } from "node:http2";
import type { Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import type { PeerCertificate, TLSSocket } from "node:tls";
import * as grpc from "@grpc/grpc-js";
import {
  RheaError,
  asBuffer,
  auditActorOf,
  auditAddressOf,
  callerOf,
  callerUri,
  refusalOf,
  type AuditActor,
  type AuditLog,
  type Caller,
  type Logger,
  type RpcContext,
  type RpcMethod,
  type RpcServer,
  type RpcStream,
  type ServerRules,
} from "@rhea/common";
import { AUTHOR_HEADER, isGatewayCertificate, withAuthor } from "../auth/author.js";
import { RevocationGuard } from "../auth/revocation-guard.js";
import { authorizeRoleless } from "../auth/roleless-policy.js";
import { CallFlows, type CallFlow } from "../limits/call-flow.js";
import { limitCalls } from "../limits/call-limit.js";
import { PROOF_HEADER, type ClusterKey } from "../auth/cluster-key.js";
import { ConnectionLimit } from "../limits/connection-limit.js";
import { ReceiveWindows } from "../limits/receive-windows.js";
import { ServerSecurity } from "../internals/grpc-credentials.js";
import { listenersOf, streamOf } from "../internals/grpc-js.js";
import { beforeDestroy } from "../internals/node-streams.js";
import { GrpcStream, MAX_MESSAGE_BYTES, identity, toStatus } from "./grpc-stream.js";
import { TcpListeners } from "./tcp-listeners.js";
import { GuestTrust } from "../auth/guest-trust.js";
import type { CaFile } from "../tls/ca-file.js";
import { throttleTlsReads } from "../tls/read-throttle.js";
import { checkServerIdentity } from "../tls/server-identity.js";
import type { KeepaliveMonitor } from "./keepalive-monitor.js";
import type { TlsSource } from "../tls/tls-source.js";

type Call = grpc.ServerDuplexStream<Buffer, Buffer>;
type MethodRules = Pick<
  RpcMethod<never, never, never, never>,
  "path" | "kind" | "callers" | "isForGuests" | "maxRequestBytes"
>;

/** Calls of one connection at a time; further ones wait at the caller. */
const CALLS_PER_CONNECTION = 256;
const CONNECTIONS = 4_096;
const UNAUTHENTICATED_CONNECTIONS = 384;
/** If a call ends with more unsent bytes than this, its connection is closed. */
const LEFT_OVER_BYTES = 4_096;
const LINGER_MS = 500;

interface Options extends ServerRules {
  readonly source: TlsSource | undefined;
  readonly key: ClusterKey | undefined;
  readonly logger: Logger;
  readonly keepalive: KeepaliveMonitor;
  readonly onRefused: ((path: string) => void) | undefined;
  readonly audit?: AuditLog | undefined;
}

function ownerOf(certificate: PeerCertificate | undefined, cas: CaFile | undefined): Caller | undefined {
  const named = callerOf(certificate?.subjectaltname);
  if (certificate === undefined || named === undefined || named.role === "") return named;
  if (named.role !== "store" && named.role !== "pd") {
    const isGateway = named.role === "client" && isGatewayCertificate(certificate.subjectaltname);
    return { ...named, notBeforeMs: cas?.issuedAtMs(certificate.raw) ?? 0, ...(isGateway && { isGateway }) };
  }
  return { ...named, servesAt: (host) => checkServerIdentity(host, certificate) === undefined };
}

/**
 * The account for TLS read throttling. Undefined for this cluster's stores and PD members, because raft is never
 * throttled.
 */
function readAccountOf(caller: Caller | RheaError | undefined, self: Caller | undefined): string | undefined {
  if (caller === undefined || caller instanceof RheaError) return "";
  const isMember = caller.clusterId === self?.clusterId && (caller.role === "store" || caller.role === "pd");
  return isMember ? undefined : callerUri(caller);
}

/** The account for a call's memory. Names are unique only within a cluster. */
function memoryAccountOf(caller: Caller): string {
  return caller.isGuest === true ? callerUri(caller) : `${caller.role} ${caller.name}`;
}

function fail(call: Call, error: unknown): void {
  if (!call.writableEnded) call.emit("error", toStatus(error));
}

export class GrpcServer implements RpcServer {
  readonly #server = new grpc.Server({
    "grpc.max_receive_message_length": MAX_MESSAGE_BYTES,
    "grpc.max_send_message_length": MAX_MESSAGE_BYTES,
    "grpc.max_concurrent_streams": CALLS_PER_CONNECTION,
  });
  readonly #options: Options;
  readonly #security: ServerSecurity | undefined;
  readonly #guests: GuestTrust;
  readonly #revocations: RevocationGuard | undefined;
  readonly #flows = new CallFlows();
  readonly #connections = new ConnectionLimit(CONNECTIONS, UNAUTHENTICATED_CONNECTIONS);
  /** Each session's identity, cached because parsing a certificate takes longer than most calls. */
  readonly #identities = new WeakMap<Http2Session, Caller | RheaError | undefined>();
  /** The CAs of users and administrators. Members keep their connections, whose end would fail relayed etcd calls. */
  readonly #issuers = new WeakMap<Caller, X509Certificate>();
  readonly #onEnded = (owner: string, why: string): void =>
    this.#options.logger.log("warn", "ended a connection", { owner, why });
  readonly #windows = new ReceiveWindows(this.#onEnded);
  readonly #listeners = new TcpListeners();
  #injector: grpc.ConnectionInjector | undefined;
  #openCalls = 0;
  /** Set during shutdown. */
  #onIdle: (() => void) | undefined;

  constructor(options: Options) {
    this.#options = options;
    this.#security = options.source === undefined ? undefined : new ServerSecurity(options.source);
    this.#guests = new GuestTrust(options.logger);
    const isRevoked = (caller: Caller) => options.isRevoked?.(caller) === true || this.#hasLostIssuer(caller);
    if (options.source !== undefined)
      this.#revocations = new RevocationGuard(isRevoked, (session, caller) => {
        this.#onEnded(callerUri(caller), "its certificate is revoked, or its CA is retired");
        (this.#connections.socketOf(session.socket) ?? session).destroy();
      });
  }

  get isPlainText(): boolean {
    return this.#options.source === undefined;
  }

  trustGuests(authorities: ReadonlyMap<number, string>): void {
    if (this.#security !== undefined && this.#guests.set(authorities))
      this.#security.trustAlso(this.#guests.all().flatMap(({ anchors }) => anchors));
  }

  unary<ReqInit, Req, ResInit, Res>(
    method: RpcMethod<ReqInit, Req, ResInit, Res>,
    handler: (request: Req, context: RpcContext) => Promise<ResInit>,
  ): void {
    // A unary method that is open to clients must be safe to repeat, because it may be refused after it ran.
    const isLookup = method.callers?.includes("client") === true;
    const decode = (bytes: Buffer): Req => {
      try {
        return method.decodeRequest(bytes);
      } catch (cause) {
        throw new RheaError("INVALID_ARGUMENT", `${method.path}: malformed request`, { cause });
      }
    };
    const respond = async (call: Call, bytes: Buffer, context: RpcContext, flow: CallFlow): Promise<void> => {
      this.#openCalls++;
      const stream = streamOf(call);
      try {
        flow.requireResponseCapacity();
        const result = await handler(decode(bytes), context);
        // Other responses may have filled the budget meanwhile. Only lookups are rechecked: a mutation must not be
        // refused after it took effect.
        if (isLookup) flow.requireResponseCapacity();
        const response = asBuffer(method.encodeResponse(result));
        flow.countResponse(response.length);
        if (call.writable) call.write(response, () => call.end());
      } catch (error) {
        fail(call, error);
      }
      // The response and status are sent asynchronously, and `close` must wait for them.
      if (!stream.destroyed) await new Promise((resolve) => stream.once("close", resolve));
      if (--this.#openCalls === 0) this.#onIdle?.();
    };
    this.#register(method, (call, context, flow) => {
      flow.listen((bytes) => {
        const work = (): void => {
          if (call.writable) void respond(call, bytes, context, flow);
        };
        // A tiny request can fetch megabytes of routes. Run concurrently, all responses would be built before the first
        // is counted.
        if (isLookup) flow.runThrottled(work);
        else work();
      });
    });
  }

  stream<ReqInit, Req, ResInit, Res>(
    method: RpcMethod<ReqInit, Req, ResInit, Res>,
    handler: (stream: RpcStream<Req, ResInit>) => void,
  ): void {
    this.#register(method, (call, context, flow) => {
      const stream = new GrpcStream<Req, ResInit>(
        { ...context, flow },
        call,
        (message) => method.encodeResponse(message),
        (bytes) => method.decodeRequest(bytes),
        (error) => fail(call, error),
      );
      call.on("cancelled", () => {
        stream.close(new RheaError("CANCELLED", `${context.remote}: the stream broke`));
      });
      handler(stream);
    });
  }

  /**
   * Registers every method as a stream, which is identical on the wire. grpc-js would report a unary call only after
   * reading its request.
   */
  #register(method: MethodRules, serve: (call: Call, context: RpcContext, flow: CallFlow) => void): void {
    const { path, kind, maxRequestBytes = MAX_MESSAGE_BYTES } = method;
    const enter = (call: Call): void => {
      if (streamOf(call).destroyed) return;
      const remote = call.getPeer();
      const decision = this.#authorize(call, method);
      const caller = decision instanceof RheaError ? undefined : decision;
      const owner = caller === undefined ? remote.replace(/:\d+$/, "") : memoryAccountOf(caller);
      const flow = this.#flows.open(streamOf(call), {
        path,
        maxRequestBytes,
        isUnary: kind === "unary",
        owner,
        reauthorize: decision === undefined ? () => this.#authorizeRoleless(call, method) : undefined,
        onAbort: (error) => {
          if (this.#onIdle === undefined)
            this.#options.logger.log("warn", "refused a call", { remote, why: error.message });
          fail(call, error);
        },
      });
      if (decision instanceof RheaError) {
        this.#options.onRefused?.(path);
        this.#auditRefusedCall(call, path, decision);
        flow.abort(decision);
      } else if (call.writable) {
        const { session } = streamOf(call);
        if (session?.destroyed === false) {
          this.#connections.markAuthenticated(session.socket, owner);
          this.#watchConnection(call, session.socket);
          if (kind !== "unary" && method.callers?.includes("client") === false) this.#windows.markMember(session);
          else this.#windows.markAuthenticated(streamOf(call), owner);
        }
        const author = call.metadata.get(AUTHOR_HEADER)[0]?.toString();
        serve(call, { remote, caller: caller && withAuthor(caller, author) }, flow);
        // Resume only once the service is listening, because messages and the end of the call may have arrived already.
        queueMicrotask(() => call.resume());
      }
    };
    this.#server.register(path, enter, identity, identity, "bidi");
  }

  #monitorKeepalive(session: Http2Session): void {
    const socket = this.#connections.socketOf(session.socket);
    const ping = (): void => {
      if (!session.destroyed) session.ping(() => undefined);
    };
    if (socket !== undefined) this.#options.keepalive.add({ socket, ping });
  }

  /**
   * Closes the connection if a call ends with much unsent data, which the socket would otherwise retain outside any
   * budget.
   */
  #watchConnection(call: Call, { remoteAddress, remotePort }: Socket): void {
    const from = { remoteAddress, remotePort };
    const stream = streamOf(call);
    const endIfUnread = (): void => {
      if (stream.writableLength > LEFT_OVER_BYTES) setImmediate(() => this.#connections.socketOf(from)?.destroy());
    };
    call.once("close", endIfUnread);
    beforeDestroy(stream, endIfUnread);
  }

  #auditRefusedCall(call: Call, path: string, { code }: RheaError): void {
    if (this.#options.audit === undefined) return;
    const caller = this.#authenticate(call);
    const actor = auditActorOf({ remote: call.getPeer(), caller: caller instanceof RheaError ? undefined : caller });
    this.#auditRefusal(actor, path.replace("/rhea.", ""), code);
  }

  #auditRefusal(actor: AuditActor, operation: string, code: string): void {
    this.#options.audit?.record({ api: "native", ...actor, operation, outcome: "denied", code });
  }

  /** `limitCalls` has removed all headers but those in its `HEADERS`, so a new credential must be listed there. */
  #authenticate(call: Call): Caller | RheaError | undefined {
    const { source, key } = this.#options;
    return source === undefined
      ? key?.callerOf(call.metadata.get(PROOF_HEADER)[0]?.toString())
      : this.#sessionIdentity(streamOf(call).session);
  }

  #authorize(call: Call, method: MethodRules): Caller | RheaError | undefined {
    const { source, key } = this.#options;
    const authenticated = this.#authenticate(call);
    if (authenticated === undefined) return this.#authorizeRoleless(call, method);
    const own = source?.material.owner ?? key?.owner;
    // Its cluster or CA may be trusted later, and identities are cached per connection, so make it reconnect.
    const isUnknown =
      authenticated instanceof RheaError ||
      (authenticated.isGuest !== true && this.#guests.of(authenticated.clusterId) !== undefined);
    const { session } = streamOf(call);
    if (source !== undefined && isUnknown) session?.close();
    if (authenticated instanceof RheaError) return authenticated;
    const revoked = session && this.#revocations?.check(session, authenticated);
    return revoked ?? refusalOf(method, authenticated, own) ?? authenticated;
  }

  /** Returns the certificate's identity, provided that it is signed by a CA of the cluster that it names. */
  #verifiedIdentity(socket: TLSSocket): Caller | RheaError | undefined {
    const certificate = socket.getPeerCertificate() as PeerCertificate | undefined;
    const ofGuest = this.#guests.of(callerOf(certificate?.subjectaltname)?.clusterId);
    const cas = ofGuest ?? this.#options.source?.material.cas;
    const named = ownerOf(certificate, cas);
    // With guests, OpenSSL has accepted the CAs of all clusters.
    const isAccepted = this.#guests.hadGuests ? cas?.issuerOf(socket) !== undefined : cas?.accepts(socket) === true;
    if (isAccepted) return named === undefined || ofGuest === undefined ? named : { ...named, isGuest: true };
    const who = named === undefined ? "no cluster" : callerUri(named);
    return new RheaError(
      "PERMISSION_DENIED",
      `the caller's certificate names ${who}, but ${cas?.describeRefusal(socket) ?? "there is no CA"}`,
    );
  }

  #casOf({ isGuest, clusterId }: Caller): CaFile | undefined {
    return isGuest === true ? this.#guests.of(clusterId) : this.#options.source?.material.cas;
  }

  #hasLostIssuer(caller: Caller): boolean {
    const issuer = this.#issuers.get(caller);
    return issuer !== undefined && this.#casOf(caller)?.hasIssuer(issuer) === false;
  }

  #sessionIdentity(session: Http2Session | undefined): Caller | RheaError | undefined {
    if (session === undefined || this.#security === undefined) return undefined;
    if (!this.#identities.has(session)) {
      const socket = session.socket as TLSSocket;
      const caller = socket.authorized ? this.#verifiedIdentity(socket) : undefined;
      this.#identities.set(session, caller);
      if (!(caller instanceof RheaError) && caller?.notBeforeMs !== undefined) {
        const issuer = this.#casOf(caller)?.issuerOf(socket);
        if (issuer !== undefined) this.#issuers.set(caller, issuer);
      }
    }
    return this.#identities.get(session);
  }

  #authorizeRoleless(call: Call, method: MethodRules): Caller | RheaError | undefined {
    const { source, key } = this.#options;
    if (source === undefined) return key && authorizeRoleless(this.#options, method, key.owner, key.stranger);
    const decision = authorizeRoleless(this.#options, method, source.material.owner);
    // Make the client reconnect, since it may have a certificate with a role by now.
    if (decision instanceof RheaError) streamOf(call).session?.close();
    return decision;
  }

  listen(address: string): Promise<string> {
    const injector = (this.#injector ??= this.#createInjector());
    return this.#listeners.listen(address, (socket) => injector.injectConnection(socket));
  }

  /** Creates the HTTP/2 server behind the listening sockets, with its limits. */
  #createInjector(): grpc.ConnectionInjector {
    const injector = this.#server.createConnectionInjector(this.#security ?? grpc.ServerCredentials.createInsecure());
    for (const listener of listenersOf(this.#server)) {
      const { source } = this.#options;
      if (source !== undefined) {
        throttleTlsReads(listener, {
          trusted: () => [source.material.cas, ...this.#guests.all()].flatMap(({ certificates }) => certificates),
          ownerOf: (socket) => readAccountOf(this.#verifiedIdentity(socket), source.material.owner),
          onRefused: (remote, why) => {
            this.#options.logger.log("warn", "refused a handshake", { remote, why });
            this.#auditRefusal(
              { user: "", address: auditAddressOf({ remoteAddress: remote }) },
              "connect",
              "PERMISSION_DENIED",
            );
          },
          onEnded: this.#onEnded,
        });
      }
      this.#connections.watch(listener);
      listener.on("session", (session: Http2Session) => this.#monitorKeepalive(session));
      limitCalls(
        listener,
        (session) => {
          const caller = this.#sessionIdentity(session);
          return caller === undefined || caller instanceof RheaError
            ? (session.socket.remoteAddress ?? "")
            : callerUri(caller);
        },
        this.#onEnded,
        (session) => this.#connections.socketOf(session.socket),
      );
      listener.prependListener("stream", (stream: Http2Stream) => this.#windows.track(stream));
    }
    return injector;
  }

  async close(graceMs: number): Promise<void> {
    const closed = Promise.all([this.#listeners.close(), new Promise((resolve) => this.#server.tryShutdown(resolve))]);
    if (this.#openCalls > 0) {
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, graceMs);
        this.#onIdle = () => {
          // A client discards a response if a reset follows it immediately. Ending the streams first lets the
          // connection close gracefully.
          this.#flows.abort(new RheaError("UNAVAILABLE", "the server is shutting down"));
          void Promise.race([closed, sleep(LINGER_MS, undefined, { ref: false })]).then(() => {
            clearTimeout(timer);
            resolve();
          });
        };
      });
    }
    this.#server.forceShutdown();
    // gRPC does not end a connection whose handshake was under way, and would wait for it.
    await Promise.race([closed, sleep(LINGER_MS, undefined, { ref: false })]);
    this.#connections.close();
    this.#flows.close();
    this.#windows.close();
    this.#revocations?.close();
    this.#security?.release();
  }
}
