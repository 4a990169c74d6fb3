/**
 * The network interface: unary calls and bidirectional streams of typed messages. `@rhea/rpc` implements it with gRPC,
 * and testkit in memory. Each channel is one connection, so traffic that must not share a flow-control window needs its
 * own channel.
 */

import type { Caller } from "./caller.js";

/** An RPC method's path, access rules and codecs. */
export interface RpcMethod<ReqInit, Req, ResInit, Res> {
  /** Full path, for instance `/rhea.Pd/AllocId`. */
  readonly path: string;
  readonly kind: "unary" | "stream";
  /** Roles whose certificates may call it; absent: all. */
  readonly callers?: readonly string[];
  /** Whether it belongs to raft or membership, which stores and PD serve on a port of their own. */
  readonly isForPeers?: boolean;
  /** Whether guests (other clusters that share a PD) may call it too. */
  readonly isForGuests?: boolean;
  /** Longer messages are refused unread; default 16 MiB. */
  readonly maxRequestBytes?: number;
  encodeRequest(message: ReqInit): Uint8Array;
  decodeRequest(bytes: Uint8Array): Req;
  encodeResponse(message: ResInit): Uint8Array;
  decodeResponse(bytes: Uint8Array): Res;
}

/** A stream's callbacks. They are never called from within `send`. */
export interface StreamListener<In> {
  onMessage(message: In): void;
  /**
   * Called exactly once, whichever side ended the stream; `error` is absent after a clean end. If nothing listens at
   * the address, it is a RheaError with `isConnectionRefused`, by which raft learns that a process is gone.
   */
  onClose(error: Error | undefined): void;
  /** Called when a stream whose `send` returned false has drained. */
  onDrain?(): void;
}

/** One end of a bidirectional stream. Messages arrive in order or the stream closes. */
export interface RpcStream<In, Out> {
  /** The other end's address, for messages and logs only. */
  readonly remote: string;
  /** At the server's end: who calls, as in {@link RpcContext}. */
  readonly caller?: Caller | undefined;
  /** Sets the listener. Messages that came before are delivered then. Called once. */
  listen(listener: StreamListener<In>): void;
  /**
   * Queues a message. Returns false above the high-water mark; the message is queued all the same. Ignored once closed.
   */
  send(message: Out): boolean;
  /** Bytes queued and not yet handed to the connection. */
  readonly queuedBytes: number;
  /** Server side only: applies backpressure while `isHeld`. Messages already received are still delivered. */
  hold?(isHeld: boolean): void;
  /** Ends the stream after what is queued; with `error` at once. */
  close(error?: Error): void;
}

/**
 * A client's connection to one address; connects lazily, reconnects by itself for later calls, re-resolving the name.
 */
export interface RpcChannel {
  readonly address: string;
  /**
   * Throws {@link RheaError} with the server's code, `UNAVAILABLE` for a broken connection, `DEADLINE_EXCEEDED` after
   * `timeoutMs`.
   */
  unary<ReqInit, Req, ResInit, Res>(
    method: RpcMethod<ReqInit, Req, ResInit, Res>,
    request: ReqInit,
    options: { timeoutMs: number; signal?: AbortSignal },
  ): Promise<Res>;
  stream<ReqInit, Req, ResInit, Res>(method: RpcMethod<ReqInit, Req, ResInit, Res>): RpcStream<Res, ReqInit>;
  /** Byte counters of the current connection, including partial messages. In-memory networks omit it. */
  traffic?(): { readonly received: number; readonly sent: number };
  close(): void;
}

/** What a handler may know about its caller. */
export interface RpcContext {
  readonly remote: string;
  /** The identity from its certificate or the cluster key. Absent if roles are not enforced. */
  readonly caller?: Caller | undefined;
}

/** Serves methods on one address. */
export interface RpcServer {
  /** True on a real network without TLS. */
  readonly isPlainText?: boolean;
  unary<ReqInit, Req, ResInit, Res>(
    method: RpcMethod<ReqInit, Req, ResInit, Res>,
    handler: (request: Req, context: RpcContext) => Promise<ResInit>,
  ): void;
  stream<ReqInit, Req, ResInit, Res>(
    method: RpcMethod<ReqInit, Req, ResInit, Res>,
    handler: (stream: RpcStream<Req, ResInit>) => void,
  ): void;
  /** Replaces the trusted CAs (PEM) of guest clusters, by cluster id. Absent on networks without TLS. */
  trustGuests?(authorities: ReadonlyMap<number, string>): void;
  /** Binds `host:port` (port 0 picks a free one) and returns the bound address. */
  listen(address: string): Promise<string>;
  /** Refuses new calls, waits up to `graceMs` for open unary calls, then closes all connections. */
  close(graceMs: number): Promise<void>;
}

/** How a server treats callers without a role, and revoked ones. */
export interface ServerRules {
  /** Whether callers need a role. Applies only if the server has a role itself. Default: no. */
  readonly requiresRoles?: boolean;
  /** Whether the caller's certificate is revoked. Asked at each call, and twice a second for each connection. */
  readonly isRevoked?: ((caller: Caller) => boolean) | undefined;
}

/** Makes channels and servers. */
export interface Net {
  /** True on a real network without TLS. */
  readonly isPlainText?: boolean;
  /** Opens a channel of its own connection to `host:port`. */
  connect(address: string): RpcChannel;
  createServer(rules?: ServerRules): RpcServer;
}

/** Files in PEM that secure a side's connections. They are read again when they change. */
export interface TlsFiles {
  /** The CAs that the other side's certificate may be signed by; several while a CA is being changed. */
  readonly caFile: string;
  /** The own certificate, followed by intermediate ones if there are any. */
  readonly certFile: string;
  /** The own private key. */
  readonly keyFile: string;
}

/** Whether only this machine can reach `host:port`. */
export function isLoopbackAddress(address: string): boolean {
  return /^(?:127(?:\.\d+){3}|localhost|\[::1\]):\d+$/.test(address);
}

/** Makes one unary call over a connection of its own. For calls that are too rare to keep a channel open. */
export async function callOnce<ReqInit, Req, ResInit, Res>(
  net: Net,
  address: string,
  method: RpcMethod<ReqInit, Req, ResInit, Res>,
  request: ReqInit,
  timeoutMs: number,
): Promise<Res> {
  const channel = net.connect(address);
  try {
    return await channel.unary(method, request, { timeoutMs });
  } finally {
    channel.close();
  }
}
