/**
 * Reads from a running etcd for an import. Unlike `EtcdChannel`, which writes to Rhea's own keyspaces, it faces foreign
 * servers: it uses grpc-js, limits the size of responses, and checks that all endpoints belong to one cluster.
 */
import { isIP } from "node:net";
import { Client, Metadata, credentials, status, type ChannelCredentials, type ServiceError } from "@grpc/grpc-js";
import { RheaError, asBuffer, type ErrorCode } from "@rhea/common";
import { checkServerIdentity } from "@rhea/rpc";
import {
  AuthenticateRequest,
  AuthenticateResponse,
  WatchRequest,
  WatchResponse,
  type Event,
  type MessageCodec,
  type ResponseHeader,
  type WatchCreateRequestInit,
} from "@rhea/proto/etcd";
import type { CommandContext } from "../commands/context.js";
import { readFlagFile } from "./settings.js";

export interface FromOptions {
  readonly from: string;
  readonly fromCacert?: string;
  readonly fromCert?: string;
  readonly fromKey?: string;
  readonly fromUser?: string;
}

const MAX_RESPONSE_BYTES = 64 << 20;
const LOG_IN = "Auth/Authenticate";
const ROUNDS = 3;
const RETRY_DELAY_MS = 300;
/** Error codes by gRPC status. Any other status is OPERATION_REFUSED. */
const CODES: Partial<Record<status, ErrorCode>> = {
  [status.UNAVAILABLE]: "UNAVAILABLE",
  [status.DEADLINE_EXCEEDED]: "DEADLINE_EXCEEDED",
  [status.RESOURCE_EXHAUSTED]: "BATCH_TOO_LARGE",
  [status.OUT_OF_RANGE]: "COMPACTED",
  [status.PERMISSION_DENIED]: "PERMISSION_DENIED",
  [status.UNAUTHENTICATED]: "PERMISSION_DENIED",
  [status.UNIMPLEMENTED]: "VERSION_UNSUPPORTED",
};
const STALE_TOKEN = /invalid auth token|revision of auth store is old/;
const NEEDS_USER = /user name is empty|permission denied/;

const identity = (bytes: Buffer): Buffer => bytes;

/** Calls stay with one endpoint until it fails. They reject with a RheaError that has etcd's own text. */
export class EtcdClient {
  readonly #context: CommandContext;
  readonly #endpoints: readonly { readonly url: string; readonly client: Client }[];
  readonly #user: { readonly name: string; readonly password: string } | undefined;
  #nextIndex = 0;
  #token = "";
  #clusterId: number | undefined;

  /** Throws INVALID_ARGUMENT. Connects at the first call. */
  constructor(context: CommandContext, options: FromOptions) {
    this.#context = context;
    this.#user = userOf(options.fromUser, context.cli.env["RHEA_FROM_PASSWORD"]);
    const limits = { "grpc.max_receive_message_length": MAX_RESPONSE_BYTES };
    this.#endpoints = options.from
      .split(",")
      .map((url) => ({ url, ...endpointOf(context.cli.cwd, url, options) }))
      .map(({ url, address, security }) => ({
        url,
        client: new Client(address, security, { ...limits, ...sniOptions(address) }),
      }));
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
    request: { finish(): Uint8Array },
    responseCodec: Pick<MessageCodec<T, never>, "decode">,
  ): Promise<T & { header: ResponseHeader }> {
    const bytes = asBuffer(request.finish());
    const path = `/etcdserverpb.${method}`;
    return this.#withRetries(method, async (client, metadata, deadline) => {
      const reply = await new Promise<Buffer | undefined>((resolve, reject) => {
        client.makeUnaryRequest(path, identity, identity, bytes, metadata, { deadline }, (error, value) =>
          error === null ? resolve(value) : reject(error),
        );
      });
      const decoded = responseCodec.decode(reply ?? Buffer.alloc(0));
      const { header } = decoded;
      if (header === null) throw new Error("its answer has no header");
      if ((this.#clusterId ??= header.clusterId) !== header.clusterId)
        throw new Error("it is of another cluster than the endpoint before it");
      return { ...decoded, header };
    });
  }

  /**
   * Delivers watch events, revision by revision, until `onEvents` returns false. After a failure the watch restarts.
   */
  async watch(createRequest: WatchCreateRequestInit, onEvents: (events: readonly Event[]) => boolean): Promise<void> {
    await this.#withRetries("Watch/Watch", async (client, metadata, deadline) => {
      const stream = client.makeBidiStreamRequest("/etcdserverpb.Watch/Watch", identity, identity, metadata, {
        deadline,
      });
      // Cancelling the stream emits an error event, which must not end the process.
      stream.on("error", () => undefined);
      stream.write(asBuffer(WatchRequest.encode({ createRequest }).finish()));
      try {
        for await (const bytes of stream) {
          const { canceled, cancelReason, events } = WatchResponse.decode(bytes as Buffer);
          if (canceled) throw new Error(cancelReason === "" ? "the revision has been compacted" : cancelReason);
          if (events.length > 0 && !onEvents(events)) return;
        }
        throw new Error("it has ended the watch");
      } finally {
        stream.cancel();
      }
    });
  }

  async #withRetries<T>(
    method: string,
    attempt: (client: Client, metadata: Metadata, deadline: number) => Promise<T>,
  ): Promise<T> {
    const { cli, timeoutMs } = this.#context;
    for (let left = ROUNDS * this.#endpoints.length - 1; ; left--) {
      const [index, token] = [this.#nextIndex, method === LOG_IN ? "" : this.#token];
      const endpoint = this.#endpoints[index % this.#endpoints.length];
      if (endpoint === undefined) throw new RheaError("INVALID_ARGUMENT", "--from names no endpoint");
      const metadata = new Metadata();
      if (token !== "") metadata.set("token", token);
      try {
        return await attempt(endpoint.client, metadata, Date.now() + timeoutMs);
      } catch (cause) {
        const { code = status.UNKNOWN, message, details = message } = cause as Error & Partial<ServiceError>;
        const isTransient = code === status.UNAVAILABLE || code === status.DEADLINE_EXCEEDED;
        if (left > 0 && token !== "" && STALE_TOKEN.test(details)) await this.logIn();
        else if (left > 0 && isTransient) {
          this.#nextIndex = Math.max(this.#nextIndex, index + 1);
          await cli.sleep(RETRY_DELAY_MS);
        } else if (NEEDS_USER.test(details)) {
          const advice = "give --from-user or --from-cert of a user who may read all keys";
          throw new RheaError("PERMISSION_DENIED", `etcd at ${endpoint.url}: ${details}: ${advice}`, { cause });
        } else
          throw new RheaError(CODES[code] ?? "OPERATION_REFUSED", `etcd at ${endpoint.url}: ${details}`, { cause });
      }
    }
  }
}

function userOf(text: string | undefined, fromEnvironment: string | undefined) {
  if (text === undefined) return undefined;
  const [, name = "", password = fromEnvironment] = /^([^:]*)(?::(.*))?$/s.exec(text) ?? [];
  if (password !== undefined) return { name, password };
  throw new RheaError("INVALID_ARGUMENT", `--from-user ${name}: put the password in RHEA_FROM_PASSWORD`);
}

function hostOf(address: string): string {
  return address.replace(/^\[|\]?:\d+$/g, "");
}

/** The TLS server name (SNI) must not be an IP address, and grpc-js cannot omit it. */
function sniOptions(address: string) {
  return isIP(hostOf(address)) === 0 ? {} : { "grpc.ssl_target_name_override": "etcd.invalid" };
}

function endpointOf(cwd: string, url: string, options: FromOptions): { address: string; security: ChannelCredentials } {
  const refuse = (why: string) => new RheaError("INVALID_ARGUMENT", `--from ${JSON.stringify(url)}: ${why}`);
  const [, scheme, address] = /^(?:(https?):\/\/)?([^/\s]+:\d+)\/?$/.exec(url) ?? [];
  if (address === undefined) throw refuse("expected http://host:port or https://host:port");
  const file = (flag: string, path?: string) => (path === undefined ? null : readFlagFile(cwd, flag, path));
  const ca = file("--from-cacert", options.fromCacert);
  const [cert, key] = [file("--from-cert", options.fromCert), file("--from-key", options.fromKey)];
  if ((cert === null) !== (key === null)) throw refuse("--from-cert and --from-key go together");
  const hasFiles = ca !== null || cert !== null;
  if (scheme === "http" && hasFiles) throw refuse("certificates are given, so use https://");
  if (scheme !== "https" && !hasFiles) return { address, security: credentials.createInsecure() };
  try {
    const security = credentials.createSsl(ca, key, cert, {
      checkServerIdentity: (_indicated, certificate) => checkServerIdentity(hostOf(address), certificate),
    });
    return { address, security };
  } catch (thrown) {
    throw refuse(`the certificates cannot be used: ${RheaError.from(thrown).message}`);
  }
}
