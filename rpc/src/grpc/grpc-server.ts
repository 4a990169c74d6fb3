/** A gRPC server. Every call comes in by one door, where its caller is judged before a byte of its messages is read. */
import type { Http2Session, ServerHttp2Stream } from "node:http2";
import type { Server, Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import type { PeerCertificate, TLSSocket } from "node:tls";
import * as grpc from "@grpc/grpc-js";
import {
  RheaError,
  asBuffer,
  callerOf,
  callerUri,
  refusalOf,
  type Caller,
  type Logger,
  type RpcContext,
  type RpcMethod,
  type RpcServer,
  type RpcStream,
  type ServerRules,
} from "@rhea/common";
import { nodeClock } from "@rhea/common/env-node";
import { Doorkeeper } from "../auth/roleless-policy.js";
import { CallFlows, type CallFlow } from "../limits/call-flow.js";
import { gateCalls } from "../limits/call-limit.js";
import { PROOF_HEADER, type ClusterKey } from "../auth/cluster-key.js";
import { ConnectionLimit } from "../limits/connection-limit.js";
import { ServerSecurity } from "./grpc-security.js";
import { GrpcStream, MAX_MESSAGE_BYTES, identity, toStatus } from "./grpc-stream.js";
import { GuestTrust, isVouchedFor } from "../auth/guest-trust.js";
import { throttleTlsReads } from "../tls/read-throttle.js";
import { checkServerIdentity } from "../tls/server-identity.js";
import type { SilenceWatch } from "./keepalive-monitor.js";
import type { TlsSource } from "../tls/tls-source.js";

type Call = grpc.ServerDuplexStream<Buffer, Buffer>;
type Row = Pick<RpcMethod<never, never, never, never>, "path" | "kind" | "callers" | "isForGuests" | "maxRequestBytes">;

/** Calls of one connection at a time; further ones wait at the caller. */
const CALLS_PER_CONNECTION = 256;
const CONNECTIONS = 4_096;
const UNPROVEN_CONNECTIONS = 384;
/** Unsent bytes with which a call may end and leave its connection to the others. */
const LEFT_OVER_BYTES = 4_096;
/** With HTTP/2's 64 KiB for each round trip, heartbeats would wait seconds behind one large entry. Clients keep that: it bounds what they make us hold. */
const MEMBER_WINDOW_BYTES = 8 << 20;
const LINGER_MS = 500;

interface Options extends ServerRules {
  readonly source: TlsSource | undefined;
  readonly key: ClusterKey | undefined;
  readonly logger: Logger;
  readonly silence: SilenceWatch;
  readonly onRefused: ((path: string) => void) | undefined;
}

/** gRPC (1.14) tells nothing of a message before it has all of it, so this reaches below its API. Every test of a server fails if that moves. */
function streamOf(call: Call): ServerHttp2Stream {
  return (call as unknown as { call: { stream: ServerHttp2Stream } }).call.stream;
}

/** Nor does it tell of connections. */
function listenersOf(server: grpc.Server): Iterable<Server> {
  return (server as unknown as { http2Servers: Map<Server, unknown> }).http2Servers.keys();
}

function ownerOf(certificate: PeerCertificate | undefined): Caller | undefined {
  const named = callerOf(certificate?.subjectaltname);
  if (certificate === undefined || (named?.role !== "store" && named?.role !== "pd")) return named;
  return { ...named, servesAt: (host) => checkServerIdentity(host, certificate) === undefined };
}

/** The stores and PD of this cluster are read without a limit: raft must not wait. */
function readerOf(caller: Caller | RheaError | undefined, self: Caller | undefined): string | undefined {
  if (caller === undefined || caller instanceof RheaError) return "";
  const isMember = caller.clusterId === self?.clusterId && (caller.role === "store" || caller.role === "pd");
  return isMember ? undefined : callerUri(caller);
}

/** Whose share of memory a call takes. Names are unique in one cluster only. */
function shareOf(caller: Caller): string {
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
  readonly #doorkeeper: Doorkeeper;
  readonly #guests: GuestTrust;
  readonly #flows = new CallFlows();
  readonly #connections = new ConnectionLimit(CONNECTIONS, UNPROVEN_CONNECTIONS);
  /** Reading a certificate takes longer than most calls. */
  readonly #certified = new WeakMap<Http2Session, Caller | RheaError | undefined>();
  readonly #widened = new WeakSet<Http2Session>();
  #openCalls = 0;
  /** Set while it closes. */
  #onIdle: (() => void) | undefined;

  constructor(options: Options) {
    this.#options = options;
    this.#security = options.source === undefined ? undefined : new ServerSecurity(options.source);
    this.#doorkeeper = new Doorkeeper(nodeClock, options);
    this.#guests = new GuestTrust(options.logger);
  }

  trustGuests(authorities: ReadonlyMap<number, string>): void {
    if (this.#security !== undefined && this.#guests.set(authorities))
      this.#security.trustAlso(this.#guests.all().map(String));
  }

  unary<ReqInit, Req, ResInit, Res>(
    method: RpcMethod<ReqInit, Req, ResInit, Res>,
    handler: (request: Req, context: RpcContext) => Promise<ResInit>,
  ): void {
    const isLookup = method.callers?.includes("client") === true;
    const decode = (bytes: Buffer): Req => {
      try {
        return method.decodeRequest(bytes);
      } catch (cause) {
        throw new RheaError("INVALID_ARGUMENT", `${method.path}: malformed request`, { cause });
      }
    };
    const answer = async (call: Call, bytes: Buffer, context: RpcContext, flow: CallFlow): Promise<void> => {
      this.#openCalls++;
      const stream = streamOf(call);
      try {
        flow.requireRoomToAnswer();
        const result = await handler(decode(bytes), context);
        // Others may have been answered meanwhile. A call that changes something must never be refused after the fact.
        if (isLookup) flow.requireRoomToAnswer();
        const response = asBuffer(method.encodeResponse(result));
        flow.countAnswer(response.length);
        if (call.writable) call.write(response, () => call.end());
      } catch (error) {
        fail(call, error);
      }
      // Answer and status leave in later turns, and `close` must not cut them.
      if (!stream.destroyed) await new Promise((resolve) => stream.once("close", resolve));
      if (--this.#openCalls === 0) this.#onIdle?.();
    };
    this.#register(method, (call, context, flow) => {
      flow.listen((bytes) => {
        const work = (): void => {
          if (call.writable) void answer(call, bytes, context, flow);
        };
        // A few bytes can ask for megabytes of routes. Side by side, all answers would be built before the first is counted.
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

  /** All as streams, which is the same on the wire: of a unary call gRPC would tell only when it has read the request. */
  #register(method: Row, serve: (call: Call, context: RpcContext, flow: CallFlow) => void): void {
    const { path, kind, maxRequestBytes = MAX_MESSAGE_BYTES } = method;
    const enter = (call: Call): void => {
      if (streamOf(call).destroyed) return;
      const remote = call.getPeer();
      const verdict = this.#judge(call, method);
      const caller = verdict instanceof RheaError ? undefined : verdict;
      const owner = caller === undefined ? remote.replace(/:\d+$/, "") : shareOf(caller);
      const flow = this.#flows.open(streamOf(call), {
        path,
        maxRequestBytes,
        isUnary: kind === "unary",
        owner,
        judgeAgain: verdict === undefined ? () => this.#judgeUnproven(call, method) : undefined,
        onCut: (error) => {
          if (this.#onIdle === undefined)
            this.#options.logger.log("warn", "refused a call", { remote, why: error.message });
          fail(call, error);
        },
      });
      if (verdict instanceof RheaError) {
        this.#options.onRefused?.(path);
        flow.cut(verdict);
      } else if (call.writable) {
        const { session } = streamOf(call);
        if (session?.destroyed === false) {
          this.#connections.prove(session.socket, owner);
          this.#watchConnection(call, session.socket);
          if (kind !== "unary" && method.callers?.includes("client") === false) this.#widen(session);
        }
        serve(call, { remote, caller }, flow);
        // After the service listens: messages and the end of the call may be here already.
        queueMicrotask(() => call.resume());
      }
    };
    this.#server.register(path, enter, identity, identity, "bidi");
  }

  #watchSilence(session: Http2Session): void {
    const socket = this.#connections.socketOf(session.socket);
    const ask = (): void => {
      if (!session.destroyed) session.ping(() => undefined);
    };
    if (socket !== undefined) this.#options.silence.add({ socket, ask });
  }

  #widen(session: Http2Session): void {
    if (this.#widened.has(session)) return;
    this.#widened.add(session);
    session.settings({ initialWindowSize: MEMBER_WINDOW_BYTES });
    session.setLocalWindowSize(MEMBER_WINDOW_BYTES);
  }

  /** A call that ends counts against no limit any more, but its socket would keep what nobody has read of it for good. */
  #watchConnection(call: Call, { remoteAddress, remotePort }: Socket): void {
    const from = { remoteAddress, remotePort };
    const stream = streamOf(call);
    const endIfUnread = (): void => {
      if (stream.writableLength > LEFT_OVER_BYTES) setImmediate(() => this.#connections.socketOf(from)?.destroy());
    };
    call.once("close", endIfUnread);
    // By then Node 24 has forgotten what was unsent.
    const destroy = stream.destroy.bind(stream);
    stream.destroy = (error) => {
      endIfUnread();
      return destroy(error);
    };
  }

  #judge(call: Call, method: Row): Caller | RheaError | undefined {
    const { source, key } = this.#options;
    const proven =
      source === undefined
        ? key?.callerOf(call.metadata.get(PROOF_HEADER)[0]?.toString())
        : this.#certifiedOn(streamOf(call).session);
    if (proven === undefined) return this.#judgeUnproven(call, method);
    const own = source?.material.owner ?? key?.owner;
    // Its cluster or its CA may be admitted later, which only a new connection shows.
    const isUnknown =
      proven instanceof RheaError || (proven.isGuest !== true && this.#guests.of(proven.clusterId) !== undefined);
    if (source !== undefined && isUnknown) streamOf(call).session?.close();
    return proven instanceof RheaError ? proven : (refusalOf(method, proven, own) ?? proven);
  }

  /** Who a certificate names, if a CA that may speak for that cluster has signed it. */
  #vouchedOn(socket: TLSSocket): Caller | RheaError | undefined {
    if (!this.#guests.hadGuests) return ownerOf(socket.getPeerCertificate());
    const certificate = socket.getPeerCertificate(true);
    const named = ownerOf(certificate);
    const ofGuest = this.#guests.of(named?.clusterId);
    if (isVouchedFor(certificate, ofGuest ?? this.#options.source?.material.trusted ?? []))
      return named === undefined || ofGuest === undefined ? named : { ...named, isGuest: true };
    const who = named === undefined ? "no cluster" : callerUri(named);
    return new RheaError(
      "PERMISSION_DENIED",
      `the caller's certificate names ${who}, and its CA may not vouch for that`,
    );
  }

  #certifiedOn(session: Http2Session | undefined): Caller | RheaError | undefined {
    if (session === undefined || this.#security === undefined) return undefined;
    if (!this.#certified.has(session)) {
      const socket = session.socket as TLSSocket;
      this.#certified.set(session, socket.authorized ? this.#vouchedOn(socket) : undefined);
    }
    return this.#certified.get(session);
  }

  #judgeUnproven(call: Call, method: Row): Caller | RheaError | undefined {
    const { source, key } = this.#options;
    if (source === undefined) return key && this.#doorkeeper.judge(method, key.owner, key.stranger);
    const verdict = this.#doorkeeper.judge(method, source.material.owner);
    // It may have a certificate with a role by now, which only a new connection shows.
    if (verdict instanceof RheaError) streamOf(call).session?.close();
    return verdict;
  }

  listen(address: string): Promise<string> {
    const onEnded = (owner: string, why: string) =>
      this.#options.logger.log("warn", "ended a connection", { owner, why });
    return new Promise((resolve, reject) => {
      this.#server.bindAsync(address, this.#security ?? grpc.ServerCredentials.createInsecure(), (error, port) => {
        for (const listener of listenersOf(this.#server)) {
          const { source } = this.#options;
          if (source !== undefined) {
            throttleTlsReads(listener, {
              trusted: () => [...source.material.trusted, ...this.#guests.all()],
              ownerOf: (socket) => readerOf(this.#vouchedOn(socket), source.material.owner),
              onRefused: (remote, why) => this.#options.logger.log("warn", "refused a handshake", { remote, why }),
              onEnded,
            });
          }
          this.#connections.watch(listener);
          listener.on("session", (session: Http2Session) => this.#watchSilence(session));
          gateCalls(
            listener,
            (session) => {
              const caller = this.#certifiedOn(session);
              return caller === undefined || caller instanceof RheaError
                ? (session.socket.remoteAddress ?? "")
                : callerUri(caller);
            },
            onEnded,
            (session) => this.#connections.socketOf(session.socket),
          );
        }
        if (error === null) resolve(`${address.slice(0, address.lastIndexOf(":"))}:${String(port)}`);
        else reject(new RheaError("UNAVAILABLE", `cannot listen on ${address}: ${error.message}`, { cause: error }));
      });
    });
  }

  async close(graceMs: number): Promise<void> {
    const closed = new Promise<void>((resolve) => {
      this.#server.tryShutdown(() => {
        resolve();
      });
    });
    if (this.#openCalls > 0) {
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, graceMs);
        this.#onIdle = () => {
          // A caller drops what it has just received if its connection is reset right after. One without calls ends in good order.
          this.#flows.cut(new RheaError("UNAVAILABLE", "the server is shutting down"));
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
    this.#security?.release();
  }
}
