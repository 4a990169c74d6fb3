import { deferred, withGrpcPrefix, type Deferred, type TimerHandle } from "@rhea/common";
import type { MemoryBudget, Tenant } from "@rhea/common/admission";
import { toBytes } from "@rhea/proto";
import type { MessageCodec } from "@rhea/proto/etcd";
import { CALL_BYTES, type Call, type CallListener, type Status } from "../call.js";
import { checkFieldCount } from "../field-limit.js";
import { SUCCESS } from "../replica-call.js";
import { CODE, ERRORS, EtcdError, hasEtcdText } from "../status.js";
import { KeyspaceClient, type ClientDependencies } from "./keyspace-client.js";

/** Node fires a timer with a longer delay at once. */
const MAX_TIMER_MS = 2 ** 31 - 1;

export interface ServiceMethod {
  /** The call ends when this settles. */
  readonly handle: (call: ServiceCall, request: Uint8Array) => Promise<void>;
  /**
   * It may wait indefinitely. Its memory counts as a watcher's, so that waiters cannot crowd out the request that
   * releases them.
   */
  readonly isLongLived: boolean;
}

interface Dependencies extends ClientDependencies {
  readonly tenant: Tenant;
  readonly onFinished: () => void;
}

/**
 * Runs the handler of one Lock, Election or Health call, and gives it cancellation, a deadline and backpressure.
 * `Keyspaces` creates it.
 */
export class ServiceCall implements CallListener {
  readonly client: KeyspaceClient;
  readonly #call: Call;
  readonly #method: ServiceMethod;
  readonly #onFinished: () => void;
  readonly #reservation: MemoryBudget;
  readonly #deadline: TimerHandle | undefined;
  readonly #abort = new AbortController();
  readonly #aborted = deferred();
  #drained: Deferred | undefined;
  /**
   * Decides who calls `#finish`, which must run once: `end` before the handler has started, and afterwards the handler
   * when it settles.
   */
  #hasStarted = false;

  constructor(call: Call, method: ServiceMethod, dependencies: Dependencies) {
    const { tenant, scheduler, onFinished } = dependencies;
    this.client = new KeyspaceClient(dependencies, call, this.#abort.signal);
    this.#call = call;
    this.#method = method;
    this.#onFinished = onFinished;
    this.#reservation = tenant.budgets[method.isLongLived ? "watchers" : "requests"].child();
    if (call.timeoutMs <= MAX_TIMER_MS)
      this.#deadline = scheduler.setTimer(call.timeoutMs, () => this.end(ERRORS.deadline));
  }

  get isLongLived(): boolean {
    return this.#method.isLongLived;
  }

  /** Waits until the call is cancelled, times out or is ended by the store, and rejects with that status. */
  async untilAborted(): Promise<void> {
    await this.#aborted.promise;
    this.#abort.signal.throwIfAborted();
  }

  /**
   * Throws if the call was aborted. Await {@link drained} before sending another response. Lock and Campaign rely on
   * that exception to remove the key of a caller that has gone (wait-queue.ts).
   */
  send<Init>(codec: MessageCodec<unknown, Init>, response: Init): void {
    this.#abort.signal.throwIfAborted();
    if (!this.#call.write(withGrpcPrefix(toBytes(codec, response)))) this.#drained = deferred();
  }

  async drained(): Promise<void> {
    await this.#drained?.promise;
  }

  onMessage(request: Uint8Array): void {
    if (this.#hasStarted || this.#abort.signal.aborted) return;
    this.#hasStarted = true;
    this.#run(request).then(
      () => this.#finish(SUCCESS),
      (error: unknown) => this.#finish(statusOf(error)),
    );
  }

  onEnd(): void {
    if (!this.#hasStarted) this.end(ERRORS.malformed);
  }

  onDrain(): void {
    this.#drained?.resolve();
  }

  onCancel(): void {
    this.end({ code: CODE.cancelled, message: "context canceled" });
  }

  /** Aborts the handler. The client gets the status once the handler has cleaned up. */
  end(status: Status): void {
    if (this.#abort.signal.aborted) return;
    this.#abort.abort(new EtcdError(status.code, status.message, status.kind));
    this.#aborted.resolve();
    this.#drained?.resolve();
    if (!this.#hasStarted) this.#finish(status);
  }

  async #run(request: Uint8Array): Promise<void> {
    // A lock's name recurs in each key and range of its transaction.
    if (!this.#reservation.tryReserve(CALL_BYTES + 8 * request.length)) throw ERRORS.tooManyRequests;
    checkFieldCount(this.#call.path, request);
    await this.#method.handle(this, request);
  }

  #finish(status: Status): void {
    this.#deadline?.cancel();
    this.#reservation.release();
    this.#onFinished();
    this.#call.end(status);
  }
}

/** In these services etcd reports its KV errors as UNKNOWN. Those that a client should retry keep their code here. */
function statusOf(error: unknown): Status {
  if (!(error instanceof EtcdError)) return { code: CODE.internal, message: String(error) };
  const { code, message, kind } = error;
  const isRetryable = code === CODE.unavailable || code === CODE.resourceExhausted || code === CODE.unauthenticated;
  return hasEtcdText(error) && !isRetryable ? { code: CODE.unknown, message, kind } : error;
}
