import { deferred, MessageAssembler, sleep, retry, type Environment } from "@rhea/common";
import { toBytes } from "@rhea/proto";
import * as pb from "@rhea/proto/etcd";
import { WATCH_PATH, type Call, type Session } from "../call.js";
import { SUCCESS } from "../replica-call.js";
import { CODE, ERRORS, EtcdError, isOneOf } from "../status.js";

const RETRY_DELAY_MS = 250;

export interface ClientDependencies extends Pick<Session, "serve" | "tenant">, Pick<Environment, "scheduler"> {
  /** The store has shut down, so retries are pointless. */
  readonly isClosed: () => boolean;
}

type Credentials = Pick<Call, "token" | "requiresLeader">;

/**
 * The etcd client with which a Lock or Election call acts for its caller. Unlike the other etcd clients, it has no
 * connection or login: it calls the caller's session in process. Methods reject with an EtcdError.
 */
export class KeyspaceClient {
  readonly #dependencies: ClientDependencies;
  readonly #credentials: Credentials;
  readonly #signal: AbortSignal | undefined;

  /** `signal` cancels its calls, which then reject with the signal's reason. */
  constructor(dependencies: ClientDependencies, credentials: Credentials, signal?: AbortSignal) {
    this.#dependencies = dependencies;
    this.#credentials = credentials;
    this.#signal = signal;
  }

  /** A client whose calls finish even if the caller is gone. */
  withoutCancellation(): KeyspaceClient {
    return new KeyspaceClient(this.#dependencies, { token: this.#credentials.token, requiresLeader: false });
  }

  range(request: pb.RangeRequestInit): Promise<pb.RangeResponse> {
    return this.#call("/etcdserverpb.KV/Range", toBytes(pb.RangeRequest, request), pb.RangeResponse);
  }

  txn(request: pb.TxnRequestInit): Promise<pb.TxnResponse> {
    return this.#call("/etcdserverpb.KV/Txn", toBytes(pb.TxnRequest, request), pb.TxnResponse);
  }

  grantLease(ttl: number): Promise<pb.LeaseResponse> {
    return this.#call("/etcdserverpb.Lease/LeaseGrant", toBytes(pb.LeaseGrantRequest, { ttl }), pb.LeaseResponse);
  }

  /**
   * Watches until the first response with events. It has none if the watcher was cancelled, as by a compaction: read
   * the keys again.
   */
  async nextEvents(createRequest: pb.WatchCreateRequestInit): Promise<pb.WatchResponse> {
    const request = toBytes(pb.WatchRequest, { createRequest });
    const isFinal = ({ events, canceled }: pb.WatchResponse): boolean => canceled || events.length > 0;
    const response = await this.retry(() => this.#call(WATCH_PATH, request, pb.WatchResponse, isFinal));
    if (response.canceled) await this.#backOff();
    return response;
  }

  /** Repeats an idempotent operation while the keyspace is unavailable or overloaded. */
  async retry<T>(operation: () => Promise<T>, maxAttempts = Infinity): Promise<T> {
    return retry(operation, {
      attempts: maxAttempts,
      isRetryable: (_, thrown) => {
        this.#signal?.throwIfAborted();
        return this.#isTransient(thrown);
      },
      beforeRetry: () => this.#backOff(),
    });
  }

  #isTransient(error: unknown): boolean {
    if (!(error instanceof EtcdError) || this.#dependencies.isClosed()) return false;
    if (isOneOf(error, ERRORS.noLeader)) return !this.#credentials.requiresLeader;
    if (error.code === CODE.unavailable) return !isOneOf(error, ERRORS.foreignCertificate);
    return isOneOf(error, ERRORS.tooManyRequests);
  }

  #backOff(): Promise<void> {
    return sleep(this.#dependencies.scheduler, RETRY_DELAY_MS);
  }

  /** Resolves to the response of a unary call, or to the first one of a stream that `isFinal` accepts. */
  async #call<T>(
    path: string,
    request: Uint8Array,
    codec: { decode(bytes: Uint8Array): T },
    isFinal?: (response: T) => boolean,
  ): Promise<T> {
    const signal = this.#signal;
    signal?.throwIfAborted();
    const settled = deferred();
    const messages = new MessageAssembler();
    const state: { isOver: boolean; response?: T; error?: EtcdError } = { isOver: false };
    const listener = this.#dependencies.serve({
      path,
      token: this.#credentials.token,
      requiresLeader: this.#credentials.requiresLeader,
      timeoutMs: Infinity,
      hold: () => undefined,
      write: (piece) => {
        messages.push(piece);
        for (let message = messages.shift(); message !== undefined; message = messages.shift()) {
          const response = codec.decode(message);
          if (isFinal?.(response) === false) continue;
          state.response ??= response;
          if (isFinal !== undefined) settled.resolve();
        }
        return true;
      },
      end: ({ code, message, kind } = SUCCESS) => {
        state.isOver = true;
        if (code !== CODE.ok) state.error = new EtcdError(code, message, kind);
        settled.resolve();
      },
    });
    const onAbort = (): void => settled.resolve();
    signal?.addEventListener("abort", onAbort);
    this.#dependencies.tenant.run(() => {
      if (!state.isOver) listener.onMessage(request);
      return false;
    }, "network");
    await settled.promise;
    signal?.removeEventListener("abort", onAbort);
    if (!state.isOver) listener.onCancel();
    state.isOver = true;
    signal?.throwIfAborted();
    if (state.response === undefined)
      throw state.error ?? new EtcdError(CODE.internal, `rhea: ${path} sent no response`);
    return state.response;
  }
}
