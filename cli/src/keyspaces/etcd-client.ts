/**
 * Calls a running etcd for an import. Unlike `EtcdChannel`, which writes to Rhea's own keyspaces, it faces foreign
 * servers: it uses grpc-js, limits the size of responses, and checks that all endpoints belong to one cluster.
 */
import { addAbortSignal } from "node:stream";
import { Metadata, status, type Client, type ServiceError } from "@grpc/grpc-js";
import { RheaError, asBuffer, type ErrorCode } from "@rhea/common";
import {
  AlarmRequest,
  AlarmResponse,
  AuthenticateRequest,
  AuthenticateResponse,
  Empty,
  HeaderResponse,
  WatchRequest,
  WatchResponse,
  type AlarmRequestInit,
  type MessageCodec,
  type ResponseHeader,
  type WatchCreateRequestInit,
} from "@rhea/proto/etcd";
import { isTransient, type CommandContext } from "../commands/context.js";
import {
  callUnary,
  grpcClientOf,
  identity,
  parseEndpoints,
  readCredentials,
  type CredentialOptions,
  type Credentials,
  type Endpoint,
} from "./etcd-endpoint.js";

export interface FromOptions extends CredentialOptions<"from"> {
  readonly from: string;
}

const MAX_RESPONSE_BYTES = 64 << 20;
const LOG_IN = "Auth/Authenticate";
const ROUNDS = 3;
const TICKS_PER_TIMEOUT = 4;
const RETRY_DELAY_MS = 300;
const CHANNEL_OPTIONS = {
  "grpc.max_receive_message_length": MAX_RESPONSE_BYTES,
  "grpc.max_reconnect_backoff_ms": 1_000,
  "grpc-node.flow_control_window": 4 << 20,
} as const;
/**
 * Error codes by gRPC status. Any other status is OPERATION_REFUSED. Callers branch on these: CORRUPTION proves that a
 * cutover's alarm stops writes, and BATCH_TOO_LARGE makes them ask for smaller responses.
 */
const CODES: Partial<Record<status, ErrorCode>> = {
  [status.UNAVAILABLE]: "UNAVAILABLE",
  // A stopping member ends its calls with these too.
  [status.CANCELLED]: "UNAVAILABLE",
  [status.INTERNAL]: "UNAVAILABLE",
  [status.DATA_LOSS]: "CORRUPTION",
  [status.DEADLINE_EXCEEDED]: "DEADLINE_EXCEEDED",
  [status.RESOURCE_EXHAUSTED]: "BATCH_TOO_LARGE",
  [status.NOT_FOUND]: "NOT_FOUND",
  [status.OUT_OF_RANGE]: "COMPACTED",
  [status.PERMISSION_DENIED]: "PERMISSION_DENIED",
  [status.UNAUTHENTICATED]: "PERMISSION_DENIED",
  [status.UNIMPLEMENTED]: "VERSION_UNSUPPORTED",
};
const STALE_TOKEN = /invalid auth token|revision of auth store is old/;
const NEEDS_USER = /user name is empty|permission denied/;

interface Encoded {
  finish(): Uint8Array;
}
type Decoder<T> = Pick<MessageCodec<T, never>, "decode">;
type Member = Endpoint & { readonly client: Client };

/** Calls stay with one endpoint until it fails. They reject with a RheaError that has etcd's own text. */
export class EtcdClient {
  readonly #context: CommandContext;
  readonly #endpoints: readonly Member[];
  readonly #user: Credentials["user"];
  #nextIndex = 0;
  #token = "";
  #clusterId: number | undefined;

  /** Throws INVALID_ARGUMENT. Connects at the first call. */
  constructor(context: CommandContext, options: FromOptions) {
    this.#context = context;
    const { user, certificates } = readCredentials(context, "from", options);
    this.#user = user;
    this.#endpoints = parseEndpoints("--from", options.from, certificates).map((endpoint) => ({
      ...endpoint,
      client: grpcClientOf(endpoint, CHANNEL_OPTIONS),
    }));
  }

  /** Where the next call goes. */
  get endpoint(): Member {
    const endpoint = this.#endpoints[this.#nextIndex % this.#endpoints.length];
    if (endpoint === undefined) throw new RheaError("INVALID_ARGUMENT", "--from names no endpoint");
    return endpoint;
  }

  close(): void {
    for (const { client } of this.#endpoints) client.close();
  }

  /** Gets a token if a user was given, and returns whether etcd has authentication on. */
  async logIn(): Promise<boolean> {
    try {
      // etcd 3.4 has no call that only reports the auth status.
      const request = AuthenticateRequest.encode(this.#user ?? {});
      this.#token = (await this.call(LOG_IN, request, AuthenticateResponse)).token;
      return true;
    } catch (thrown) {
      const { message } = RheaError.from(thrown);
      if (message.includes("authentication is not enabled")) return false;
      if (this.#user === undefined && message.includes("authentication failed")) return true;
      throw thrown;
    }
  }

  /** `method`: such as `KV/Range`. It must be harmless to repeat. */
  async call<T extends { header: ResponseHeader | null }>(
    method: string,
    request: Encoded,
    responseCodec: Decoder<T>,
  ): Promise<T & { header: ResponseHeader }> {
    return this.#withRetries(method, (send) => this.#checked(send(method, request), responseCodec));
  }

  /**
   * etcd 3.4 sends no header with alarms. So each attempt first checks the cluster with another call to the same
   * endpoint, which also keeps a wrong entry of `--from` from being fenced.
   */
  alarm(request: AlarmRequestInit): Promise<AlarmResponse> {
    const method = "Maintenance/Alarm";
    return this.#withRetries(method, async (send) => {
      await this.#checked(send("Cluster/MemberList", Empty.encode({})), HeaderResponse);
      return AlarmResponse.decode(await send(method, AlarmRequest.encode(request)));
    });
  }

  /**
   * The responses of one watcher, of which a compacted one is the last. Progress requests tell an idle watch from a
   * dead connection. Fails as {@link EtcdClient.stream} does.
   */
  async *watch(createRequest: WatchCreateRequestInit, signal?: AbortSignal): AsyncGenerator<WatchResponse> {
    const ping = asBuffer(WatchRequest.encode({ progressRequest: {} }).finish());
    const request = WatchRequest.encode({ createRequest });
    for await (const response of this.stream("Watch/Watch", request, WatchResponse, signal, ping)) {
      const { canceled, cancelReason, compactRevision } = response;
      if (canceled && compactRevision === 0) {
        const code = STALE_TOKEN.test(cancelReason) ? "UNAVAILABLE" : "OPERATION_REFUSED";
        throw new RheaError(code, `etcd has canceled the watch: ${cancelReason}`);
      }
      yield response;
      if (canceled) return;
    }
    throw new RheaError("UNAVAILABLE", "etcd has ended the watch");
  }

  /**
   * A streaming call, which fails if etcd is silent for the timeout. It is not retried, so make another call first:
   * that finds a live endpoint and renews the token.
   */
  async *stream<T extends { header: ResponseHeader | null }>(
    method: string,
    request: Encoded,
    responseCodec: Decoder<T>,
    signal?: AbortSignal,
    ping?: Buffer,
  ): AsyncGenerator<T> {
    const { index, client, metadata } = this.#route(method);
    const { timeoutMs } = this.#context;
    // A partitioned member then ends the stream.
    metadata.set("hasleader", "true");
    const stream = client.makeBidiStreamRequest(`/etcdserverpb.${method}`, identity, identity, metadata);
    // Cancelling the stream emits an error event, which must not end the process.
    stream.on("error", () => undefined);
    stream.write(asBuffer(request.finish()));
    if (ping === undefined) stream.end();
    let silentTicks = 0;
    const timer = setInterval(() => {
      if (++silentTicks > TICKS_PER_TIMEOUT)
        stream.destroy(Object.assign(new Error(`no response for ${timeoutMs} ms`), { code: status.DEADLINE_EXCEEDED }));
      else if (ping !== undefined && silentTicks > 1) stream.write(ping);
    }, timeoutMs / TICKS_PER_TIMEOUT);
    try {
      for await (const bytes of signal === undefined ? stream : addAbortSignal(signal, stream)) {
        const response = responseCodec.decode(bytes as Buffer);
        if (response.header !== null) this.#checkCluster(response.header);
        // The consumer's time does not count.
        silentTicks = -Infinity;
        yield response;
        silentTicks = 0;
      }
    } catch (cause) {
      throw signal?.aborted === true ? new RheaError("CANCELLED", "interrupted") : this.#onFailure(index, cause);
    } finally {
      clearInterval(timer);
      stream.cancel();
    }
  }

  async #checked<T extends { header: ResponseHeader | null }>(response: Promise<Buffer>, codec: Decoder<T>) {
    const decoded = codec.decode(await response);
    const { header } = decoded;
    if (header === null) throw new Error("its answer has no header");
    this.#checkCluster(header);
    return { ...decoded, header };
  }

  #checkCluster({ clusterId }: ResponseHeader): void {
    if ((this.#clusterId ??= clusterId) !== clusterId)
      throw new Error("it is of another cluster than the endpoint before it");
  }

  #route(method: string): { index: number; client: Client; metadata: Metadata } {
    const metadata = new Metadata();
    if (this.#token !== "" && method !== LOG_IN) metadata.set("token", this.#token);
    return { index: this.#nextIndex, client: this.endpoint.client, metadata };
  }

  /** Converts the error, and moves on to the next endpoint if this one is unreachable. */
  #onFailure(index: number, cause: unknown): RheaError {
    const { code = status.UNKNOWN, message, details = message } = cause as Error & Partial<ServiceError>;
    const what = `etcd at ${this.#endpoints[index % this.#endpoints.length]?.url ?? ""}: ${details}`;
    if (NEEDS_USER.test(details)) {
      const advice = "give --from-user or --from-cert of a user with the root role";
      return new RheaError("PERMISSION_DENIED", `${what}: ${advice}`, { cause });
    }
    const error = new RheaError(CODES[code] ?? "OPERATION_REFUSED", what, { cause });
    if (isTransient(error)) this.#nextIndex = Math.max(this.#nextIndex, index + 1);
    return error;
  }

  async #withRetries<T>(
    method: string,
    attempt: (send: (method: string, request: Encoded) => Promise<Buffer>) => Promise<T>,
  ): Promise<T> {
    const { cli, timeoutMs } = this.#context;
    for (let left = ROUNDS * this.#endpoints.length - 1; ; left--) {
      const { index, client, metadata } = this.#route(method);
      try {
        return await attempt((name, request) =>
          callUnary(client, `/etcdserverpb.${name}`, asBuffer(request.finish()), metadata, Date.now() + timeoutMs),
        );
      } catch (cause) {
        const error = this.#onFailure(index, cause);
        if (left > 0 && method !== LOG_IN && STALE_TOKEN.test(error.message)) await this.logIn();
        else if (left > 0 && isTransient(error)) await cli.sleep(RETRY_DELAY_MS);
        else throw error;
      }
    }
  }
}
