/**
 * Calls PD: finds its leader, follows leader hints, and retries within a deadline. Used by the admin API, the router
 * and timestamps.
 */
import { RheaError, backoffMs, isUnknownCall, isWrongEndpoint, sleep } from "@rhea/common";
import type { RpcChannel, RpcMethod } from "@rhea/common";
import { PdMethods } from "@rhea/proto";
import { OPENING_MS, type ClientEnvironment } from "../environment.js";
import type { KnownCluster } from "../known-cluster.js";
import type { CallOptions } from "../options.js";

/** Timeout of one attempt, after which the next member is tried. */
const ATTEMPT_TIMEOUT_MS = 3_000;
const BACKOFF = { firstMs: 20, maxMs: 300 };

/** Fills in a call's default timeout. */
export type WithTimeout = (options: CallOptions | undefined) => CallOptions & { timeoutMs: number };

export class PdClient {
  /**
   * For every request: names the cluster as soon as it is known. Its id is filled in during the first call, after the
   * request was built, so requests must hold this object and not a copy.
   */
  readonly header: KnownCluster;
  /** For the calls that a superseded restore must not make; 0 for other clients. */
  readonly restoreEpoch: number;
  readonly #env: ClientEnvironment;
  /** Configured members first, then those learned from hints. */
  readonly #addresses: string[];
  readonly #channels = new Map<string, RpcChannel>();
  /** When each channel was made, until a `call` on it succeeds. */
  readonly #openedMs = new WeakMap<RpcChannel, number>();
  /** The index in `#addresses` of the presumed leader, shared by all calls. It stays valid: the list only grows. */
  #leader = 0;
  #isClosed = false;

  constructor(env: ClientEnvironment, addresses: readonly string[], cluster: KnownCluster, restoreEpoch = 0) {
    this.#env = env;
    this.#addresses = [...addresses];
    this.header = cluster;
    this.restoreEpoch = restoreEpoch;
  }

  /** Whether any address is known. */
  get isConfigured(): boolean {
    return this.#addresses.length > 0;
  }

  /**
   * Calls PD's leader, and retries on broken connections, leader changes and retryable errors; all of PD's calls are
   * idempotent. An address that belongs to another cluster or service is skipped. Rejects with PD's error,
   * CLUSTER_MISMATCH if there are only such addresses, or DEADLINE_EXCEEDED naming what was tried.
   */
  call<ReqInit, Req, ResInit, Res>(
    method: RpcMethod<ReqInit, Req, ResInit, Res>,
    request: ReqInit,
    options: CallOptions & { readonly timeoutMs: number },
  ): Promise<Res> {
    return this.atLeader(method.path, options, (channel, limits) => channel.unary(method, request, limits));
  }

  /** As {@link PdClient.call}, for any work on a member's channel. `path` names it in errors. */
  async atLeader<Res>(
    path: string,
    options: CallOptions & { readonly timeoutMs: number },
    work: (channel: RpcChannel, limits: { timeoutMs: number; signal?: AbortSignal }) => Promise<Res>,
  ): Promise<Res> {
    if (!this.isConfigured) {
      throw new RheaError("INVALID_ARGUMENT", `${path}: no PD address was given (option pd)`);
    }
    const { clock } = this.#env;
    const deadlineMs = clock.monotonicMs() + options.timeoutMs;
    const foreignServers = new Map<string, RheaError>();
    let last: RheaError | undefined;
    for (let attempt = 1; ; attempt++) {
      if (this.#isClosed) throw new RheaError("SHUTTING_DOWN", "the client was closed");
      const address = this.#addresses[this.#leader % this.#addresses.length] ?? "";
      const remainingMs = Math.max(1, deadlineMs - clock.monotonicMs());
      try {
        const channel = this.#channel(address);
        const limits = {
          timeoutMs: Math.min(remainingMs, ATTEMPT_TIMEOUT_MS),
          ...(options.signal === undefined ? {} : { signal: options.signal }),
        };
        if (this.header.clusterId === 0) {
          const { clusterId } = await channel.unary(PdMethods.ClusterInfo, { header: this.header }, limits);
          this.header.observe(clusterId, "PD");
        }
        const response = await work(channel, limits);
        this.#openedMs.delete(channel);
        return response;
      } catch (thrown) {
        const error = RheaError.from(thrown);
        if (options.signal?.aborted === true) throw error;
        if (isWrongEndpoint(error)) foreignServers.set(address, error);
        else if (!this.#isRetryable(error)) throw error;
        if (this.#addresses.every((one) => foreignServers.has(one))) throw this.#noPdError(path, foreignServers);
        // If the call's own deadline cut this attempt short, keep the previous error, which is more informative.
        if (last === undefined || error.code !== "DEADLINE_EXCEEDED" || remainingMs >= ATTEMPT_TIMEOUT_MS) last = error;
        const isHint = this.#follow(error, address);
        const leftMs = deadlineMs - clock.monotonicMs();
        // Only the first hints are followed at once, because members may point at each other during an election.
        const pauseMs = isHint && attempt < 4 ? 0 : backoffMs(BACKOFF, attempt - 1, this.#env.rng);
        if (leftMs <= pauseMs) throw this.#timeoutError(path, options.timeoutMs, attempt, last);
        if (pauseMs > 0) await sleep(this.#env.scheduler, pauseMs);
      }
    }
  }

  /** Calls any process of the cluster, once. Rejects with its error, UNAVAILABLE, DEADLINE_EXCEEDED. */
  async callAt<ReqInit, Req, ResInit, Res>(
    address: string,
    method: RpcMethod<ReqInit, Req, ResInit, Res>,
    request: ReqInit,
    { timeoutMs, signal }: CallOptions & { readonly timeoutMs: number },
  ): Promise<Res> {
    if (this.#isClosed) throw new RheaError("SHUTTING_DOWN", "the client was closed");
    try {
      return await this.#channel(address).unary(method, request, { timeoutMs, ...(signal && { signal }) });
    } catch (cause) {
      if (!(cause instanceof RheaError && isUnknownCall(cause))) throw cause;
      throw new RheaError(cause.code, `upgrade the server at ${address}: ${cause.message}`, {
        cause,
        details: cause.details,
      });
    }
  }

  /** Adds member addresses, in case the configured ones disappear. */
  learn(addresses: readonly string[]): void {
    for (const address of addresses) {
      if (address !== "" && !this.#addresses.includes(address)) this.#addresses.push(address);
    }
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Closes all channels; calls that wait reject. */
  close(): void {
    this.#isClosed = true;
    for (const channel of this.#channels.values()) channel.close();
    this.#channels.clear();
  }

  #channel(address: string): RpcChannel {
    return this.#channels.getOrInsertComputed(address, () => {
      const channel = this.#env.net.connect(address);
      this.#openedMs.set(channel, this.#env.clock.monotonicMs());
      return channel;
    });
  }

  #isRetryable(error: RheaError): boolean {
    // PD returns this about the request's own region and key, so a retry cannot help.
    if (error.code === "KEY_NOT_IN_REGION") return false;
    return error.retryable || error.code === "DEADLINE_EXCEEDED" || error.code === "CANCELLED";
  }

  /** Switches to the member that the error names, or to the next one. Returns whether it named one. */
  #follow(error: RheaError, from: string): boolean {
    const isUnresponsive =
      error.code === "UNAVAILABLE" || error.code === "DEADLINE_EXCEEDED" || error.code === "CANCELLED";
    if (isUnresponsive || isWrongEndpoint(error)) {
      // A fresh channel connects at once; the old one might sit in its own back-off.
      if (error.code !== "DEADLINE_EXCEEDED" || !this.#isOpening(from)) {
        this.#channels.get(from)?.close();
        this.#channels.delete(from);
      }
      this.#advanceFrom(from);
      return false;
    }
    if (error.code !== "PD_NOT_LEADER") return false;
    const hint = error.details.leader?.address;
    if (hint === undefined || hint === from) {
      this.#advanceFrom(from);
      return false;
    }
    let index = this.#addresses.indexOf(hint);
    if (index < 0) index = this.#addresses.push(hint) - 1;
    this.#leader = index;
    return true;
  }

  /**
   * Only the first call that fails at an address advances: if each did, concurrent calls could wrap around to the same
   * member.
   */
  #advanceFrom(address: string): void {
    if (this.#addresses[this.#leader] === address) this.#leader = (this.#leader + 1) % this.#addresses.length;
  }

  /**
   * A channel that is still connecting is kept: when many clients connect at once, restarting handshakes slows all of
   * them.
   */
  #isOpening(address: string): boolean {
    const channel = this.#channels.get(address);
    const openedMs = channel && this.#openedMs.get(channel);
    return openedMs !== undefined && this.#env.clock.monotonicMs() < openedMs + OPENING_MS;
  }

  #noPdError(path: string, foreignServers: ReadonlyMap<string, RheaError>): RheaError {
    const errors = [...foreignServers.values()];
    const mismatch = errors.find(({ code }) => code === "CLUSTER_MISMATCH");
    const reasons = [...foreignServers].map(([address, { message }]) => `${address}: ${message}`).join("; ");
    const advice =
      mismatch === undefined ? ": check that this is PD's address, and that PD is not an older version" : "";
    return new RheaError(mismatch?.code ?? "VERSION_UNSUPPORTED", `${path}: ${reasons}${advice}`, {
      cause: mismatch ?? errors[0],
    });
  }

  /** The operator reports the `cause` in place of this error, so it must be the unwrapped error of an attempt. */
  #timeoutError(path: string, timeoutMs: number, attempts: number, last: RheaError): RheaError {
    const isUnresponsive = last.code === "UNAVAILABLE" || last.code === "DEADLINE_EXCEEDED";
    // An earlier attempt may have taken effect, whatever the last one was told.
    const outcome = isUnresponsive ? "no answer from PD" : "not confirmed by PD";
    return new RheaError(
      "DEADLINE_EXCEEDED",
      `${path}: ${outcome} (${this.#addresses.join(", ")}) within ${timeoutMs} ms, ${attempts} attempts; last error: ${last.code}: ${last.message}`,
      { cause: last },
    );
  }
}
