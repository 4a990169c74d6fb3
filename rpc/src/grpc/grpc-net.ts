/** Implements `Net` over grpc-js: the client channel, and the factory that every real process calls. */
import * as grpc from "@grpc/grpc-js";
import {
  RheaError,
  asBuffer,
  rateLimitedLogger,
  silentLogger,
  type Logger,
  type Net,
  type RpcChannel,
  type RpcMethod,
  type RpcStream,
  type TlsFiles,
  type AuditLog,
} from "@rhea/common";
import { nodeClock } from "@rhea/common/env-node";
import { AUTHOR_HEADER } from "../auth/author.js";
import { PROOF_HEADER, type ClusterKey } from "../auth/cluster-key.js";
import { ChannelSecurity } from "../internals/grpc-credentials.js";
import { GrpcServer } from "./grpc-server.js";
import { GrpcStream, MAX_MESSAGE_BYTES, detailsOf, fromStatus, identity } from "./grpc-stream.js";
import { PING_MS, KeepaliveMonitor } from "./keepalive-monitor.js";
import { writesOf } from "../internals/node-streams.js";
import { TlsSource } from "../tls/tls-source.js";

/**
 * After this long without a response, a connection attempt restarts from name resolution. When packets to a deleted pod
 * are dropped, grpc-js would wait for the kernel's timeout of 127 s.
 */
const CONNECT_TIMEOUT_MS = 2_000;
/** The timeout once TCP has connected. It is longer, because the peer exists and may be busy. */
const HANDSHAKE_TIMEOUT_MS = 6_000;

const CHANNEL_OPTIONS: grpc.ChannelOptions = {
  "grpc.max_receive_message_length": MAX_MESSAGE_BYTES,
  "grpc.max_send_message_length": MAX_MESSAGE_BYTES,
  // Pings keep traffic flowing on idle connections. KeepaliveMonitor detects dead ones well before gRPC's timeout.
  "grpc.keepalive_time_ms": PING_MS,
  "grpc.keepalive_timeout_ms": 20_000,
  "grpc.keepalive_permit_without_calls": 1,
  // The name is resolved again after each failed attempt: this bounds how late a moved process is found.
  "grpc.initial_reconnect_backoff_ms": 100,
  "grpc.max_reconnect_backoff_ms": 1_000,
  "grpc.dns_min_time_between_resolutions_ms": 1_000,
  "grpc.use_local_subchannel_pool": 1,
  "grpc.enable_retries": 0,
  "grpc.enable_channelz": 0,
  "grpc.enable_http_proxy": 0,
  "grpc.service_config_disable_resolution": 1,
  "grpc-node.flow_control_window": 4 * 1024 * 1024,
};

class GrpcChannel implements RpcChannel {
  readonly address: string;
  readonly #dial: (address: string) => string;
  readonly #security: ChannelSecurity;
  readonly #key: ClusterKey | undefined;
  readonly #author: string | undefined;
  #dialled: string;
  #client: grpc.Client;
  /** Runs while calls wait for a connection. */
  #connectTimer: NodeJS.Timeout | undefined;
  #isWatched = false;
  #isClosed = false;

  constructor(
    address: string,
    security: ChannelSecurity,
    { key, author }: GrpcNetOptions,
    dial: (address: string) => string,
  ) {
    this.#key = key;
    this.#author = author;
    this.address = address;
    this.#dial = dial;
    this.#security = security;
    this.#dialled = dial(address);
    this.#client = this.#open();
  }

  #open(): grpc.Client {
    const name = { "grpc.default_authority": this.address };
    return new grpc.Client(this.#dialled, this.#security, { ...CHANNEL_OPTIONS, ...name });
  }

  #headers(): grpc.Metadata {
    const headers = new grpc.Metadata();
    if (this.#key !== undefined) headers.set(PROOF_HEADER, this.#key.proof());
    if (this.#author !== undefined) headers.set(AUTHOR_HEADER, this.#author);
    return headers;
  }

  /** Returns the client, and starts the connect timeout if it is not connected. */
  #ready(): grpc.Client {
    if (this.#isClosed) return this.#client;
    const state = this.#client.getChannel().getConnectivityState(false);
    if (state === grpc.connectivityState.READY) return this.#client;
    const dialled = this.#dial(this.address);
    if (dialled !== this.#dialled) {
      this.#dialled = dialled;
      this.#reconnect();
    }
    if (!this.#isWatched) this.#watch(this.#client);
    this.#wait(CONNECT_TIMEOUT_MS);
    return this.#client;
  }

  #watch(client: grpc.Client): void {
    this.#isWatched = true;
    const channel = client.getChannel();
    channel.watchConnectivityState(channel.getConnectivityState(false), Infinity, () => {
      if (client !== this.#client || this.#isClosed) return;
      const state = channel.getConnectivityState(false);
      if (state !== grpc.connectivityState.READY) {
        this.#watch(client);
        return;
      }
      this.#isWatched = false;
      this.#stopWaiting();
      this.#security.established();
    });
  }

  #wait(delayMs: number): void {
    if (this.#connectTimer !== undefined) return;
    const beganMs = performance.now();
    const client = this.#client;
    this.#connectTimer = setTimeout(() => {
      this.#connectTimer = undefined;
      const { progress } = this.#security;
      const isResponding = progress === "handshake" || progress === "preface";
      if (isResponding && delayMs === CONNECT_TIMEOUT_MS) this.#wait(HANDSHAKE_TIMEOUT_MS - CONNECT_TIMEOUT_MS);
      else if (client.getChannel().getConnectivityState(false) === grpc.connectivityState.READY) return;
      // The timer fired late, so this process was paused or busy and may not have read the response yet.
      else if (performance.now() - beganMs > 2 * delayMs) this.#wait(delayMs);
      else this.#reconnect();
    }, delayMs);
    this.#connectTimer.unref();
  }

  #stopWaiting(): void {
    clearTimeout(this.#connectTimer);
    this.#connectTimer = undefined;
  }

  /** Replaces the client, which resolves the name again. Waiting calls fail with UNAVAILABLE. */
  #reconnect(): void {
    this.#stopWaiting();
    this.#isWatched = false;
    const hung = this.#client;
    this.#client = this.#open();
    hung.close();
    this.#security.abandon();
  }

  #toError(error: grpc.ServiceError, what: string): RheaError {
    if (error.code !== grpc.status.UNAVAILABLE) return fromStatus(error, what);
    const where = this.#dialled === this.address ? "" : ` (dialled as ${this.#dialled})`;
    let details = detailsOf(error);
    const { closeReason } = this.#security;
    if (details === "Channel closed before call started" && !this.#isClosed) {
      const why = closeReason === undefined ? "nothing answers there" : `in an earlier attempt, ${closeReason}`;
      details = `no connection within ${String(CONNECT_TIMEOUT_MS)} ms: ${why}`;
    } else if (closeReason !== undefined && !/ECONNREFUSED|UNREACH|resolution/.test(details)) {
      details = closeReason;
    }
    const failure = fromStatus(error, `${what}${where}`, details);
    // Without a cause, the error is the server's answer.
    if (failure.cause === undefined) return failure;
    const isConnectionRefused = details.includes("ECONNREFUSED");
    const { isCertificateRefused } = this.#security;
    return new RheaError(failure.code, failure.message, {
      cause: error,
      details: {
        ...(isConnectionRefused && { isConnectionRefused }),
        ...(isCertificateRefused && { isCertificateRefused }),
      },
    });
  }

  unary<ReqInit, Req, ResInit, Res>(
    method: RpcMethod<ReqInit, Req, ResInit, Res>,
    request: ReqInit,
    options: { timeoutMs: number; signal?: AbortSignal },
  ): Promise<Res> {
    return new Promise((resolve, reject) => {
      const call = this.#ready().makeUnaryRequest(
        method.path,
        identity,
        identity,
        asBuffer(method.encodeRequest(request)),
        this.#headers(),
        { deadline: Date.now() + options.timeoutMs },
        (error, response) => {
          options.signal?.removeEventListener("abort", onAbort);
          if (error !== null) reject(this.#toError(error, `${method.path} at ${this.address}`));
          else if (response === undefined)
            reject(new RheaError("INTERNAL", `${method.path} at ${this.address}: no answer`));
          else {
            try {
              resolve(method.decodeResponse(response));
            } catch (cause) {
              reject(
                new RheaError("INVALID_ARGUMENT", `${method.path} at ${this.address}: malformed answer`, { cause }),
              );
            }
          }
        },
      );
      const onAbort = (): void => {
        reject(new RheaError("CANCELLED", `${method.path} at ${this.address}: cancelled by the caller`));
        call.cancel();
      };
      if (options.signal?.aborted === true) onAbort();
      else options.signal?.addEventListener("abort", onAbort, { once: true });
    });
  }

  stream<ReqInit, Req, ResInit, Res>(method: RpcMethod<ReqInit, Req, ResInit, Res>): RpcStream<Res, ReqInit> {
    const call = withoutStacks(() =>
      this.#ready().makeBidiStreamRequest(method.path, identity, identity, this.#headers()),
    );
    return new GrpcStream(
      { remote: this.address },
      call,
      (message: ReqInit) => method.encodeRequest(message),
      (bytes) => method.decodeResponse(bytes),
      () => {
        call.cancel();
      },
      (error) => this.#toError(error, this.address),
    );
  }

  traffic(): { received: number; sent: number } {
    const { socket } = this.#security;
    return { received: socket?.bytesRead ?? 0, sent: socket === undefined ? 0 : writesOf(socket).sent };
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#stopWaiting();
    this.#client.close();
    this.#security.release();
  }
}

/** Options of {@link grpcNet}. */
export interface GrpcNetOptions {
  /** Mutual TLS 1.3 for every channel and server; absent: plain text. The files are read again when they change. */
  readonly tls?: TlsFiles | undefined;
  /** Authenticates stores and PD members when TLS is off. Without either, anyone who reaches a port has full access. */
  readonly key?: ClusterKey | undefined;
  /** For the gateway: the person or job for whom it calls. @internal */
  readonly author?: string | undefined;
  /** Called with the method's path when a server refuses a call because of the caller's identity. */
  readonly onRefused?: ((path: string) => void) | undefined;
  /** Receives those refusals, and refused TLS handshakes. @internal */
  readonly audit?: AuditLog | undefined;
  /**
   * Maps a logical address to the one to connect to, for tunnels. Called before each connection. Certificates are
   * checked against the logical address.
   */
  readonly dial?: ((address: string) => string) | undefined;
  /** Receives certificate reloads, invalid files and refused calls. */
  readonly logger?: Logger | undefined;
  /** How often the TLS files are polled. Default: 1,000. */
  readonly reloadMs?: number | undefined;
}

/**
 * The network of real processes: gRPC, at most 16 MiB a message. Each channel has a connection of its own.
 *
 * @throws RheaError INVALID_CONFIG for TLS files that cannot be read or do not fit together.
 */
export function grpcNet(options: GrpcNetOptions = {}): Net {
  const source = options.tls === undefined ? undefined : new TlsSource(options.tls, options);
  const logger = rateLimitedLogger(options.logger ?? silentLogger, nodeClock);
  const dial = options.dial ?? ((address: string) => address);
  const { key, onRefused, audit } = options;
  const keepalive = new KeepaliveMonitor();
  return {
    isPlainText: source === undefined,
    connect: (address) => new GrpcChannel(address, new ChannelSecurity(address, source, keepalive), options, dial),
    createServer: (rules = {}) => new GrpcServer({ source, key, logger, onRefused, audit, keepalive, ...rules }),
  };
}

/**
 * grpc-js retains an Error for each open call. Its stack trace would retain every object on the calling stack, such as
 * a closed replica and its index.
 */
function withoutStacks<T>(run: () => T): T {
  const { stackTraceLimit } = Error;
  // It does not throw where an application has frozen `Error`.
  Reflect.set(Error, "stackTraceLimit", 0);
  try {
    return run();
  } finally {
    Reflect.set(Error, "stackTraceLimit", stackTraceLimit);
  }
}
