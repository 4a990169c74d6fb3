/**
 * Fails a Watch call over between replicas, unnoticed by the client. A client that resumed by itself would start at its
 * last event, which for a rarely written key is long compacted.
 */
import { withGrpcPrefix, type TimerHandle } from "@rhea/common";
import type { Tenant } from "@rhea/common/admission";
import { toBytes } from "@rhea/proto";
import { WatchRequest, WatchResponse } from "@rhea/proto/etcd";
import { resumable, type Call, type CallListener, type Status } from "../call.js";
import { checkFieldCount } from "../field-limit.js";
import type { Route } from "../routing/internal-calls.js";
import { SUCCESS } from "../replica-call.js";
import type { Host } from "../host.js";
import { ERRORS, EtcdError, decode, isOneOf } from "../status.js";
import { WatcherRegistry } from "./watcher-registry.js";
import { Responses } from "./responses.js";

/** Errors that concern the replica or the link rather than the call, and so trigger a failover. */
const REPLICA_ERRORS = [ERRORS.replicaGone, ERRORS.misdirected, ERRORS.connectionLost, ERRORS.stopped, ERRORS.timeout];
/** Backoff after an attempt that no replica accepted. */
const PAUSE_MS = 500;

interface Dependencies {
  readonly host: Pick<Host, "clock" | "scheduler">;
  readonly tenant: Tenant;
  readonly route: Route;
  /** Whether this store still takes the keyspace's watches. */
  readonly acceptsWatches: () => boolean;
  /** Whether this store reaches a leader. Never rejects. */
  readonly hasLeader: () => Promise<boolean>;
  /** Whether the call's token has expired since the call began. */
  readonly hasTokenExpired: () => boolean;
  readonly onFinished: () => void;
}

/** The stream to one replica. Until its first response, the router may still redirect it. */
interface Upstream {
  readonly listener: CallListener;
  hasResponse: boolean;
  isHeld: boolean;
}

export class WatchCall implements CallListener {
  readonly #call: Call;
  readonly #deps: Dependencies;
  readonly #registry: WatcherRegistry;
  readonly #responses: Responses;
  readonly #deadlineMs: number;
  #upstream: Upstream | undefined;
  /** `paused`: between two upstreams. */
  #state: "new" | "open" | "paused" | "over" = "new";
  #pause: TimerHandle | undefined;
  #isSending = false;

  constructor(call: Call, deps: Dependencies) {
    this.#call = call;
    this.#deps = deps;
    this.#registry = new WatcherRegistry(deps.tenant.budgets);
    this.#responses = new Responses(call, (head) => this.#registry.onResponse(head));
    this.#deadlineMs = deps.host.clock.monotonicMs() + call.timeoutMs;
  }

  onMessage(request: Uint8Array): void {
    if (this.#state === "over") return;
    if (this.#state === "new") this.#state = "open";
    try {
      checkFieldCount(this.#call.path, request);
      const decoded = decode(WatchRequest, request);
      // etcd cancels the new watcher, which Go's client never retries. After UNAVAILABLE it logs in and resumes all.
      if (decoded.createRequest !== null && this.#deps.hasTokenExpired()) throw ERRORS.streamTokenExpired;
      this.#registry.add(decoded);
    } catch (error) {
      this.#fail(error);
    }
    // The port already calls this as the tenant's scheduled work.
    if (!this.#isSending) this.#sendOne();
    if (this.#registry.hasUnsent) this.#call.hold(true);
  }

  /** A half-close leaves the watchers running. */
  onEnd(): void {
    if (this.#state === "new") this.end(ERRORS.malformed);
  }

  onDrain(): void {
    this.#upstream?.listener.onDrain();
  }

  onCancel(): void {
    this.#state = "over";
    this.#pause?.cancel();
    this.#upstream?.listener.onCancel();
    this.#registry.close();
    this.#deps.onFinished();
  }

  end(status: Status): void {
    if (this.#state === "over") return;
    if (isOneOf(status, ...REPLICA_ERRORS) || status === ERRORS.streamTokenExpired) this.#sendFinalProgress();
    this.onCancel();
    this.#call.end(resumable(this.#call.path, status));
  }

  /** The client is about to resume by itself, and an idle watcher's last event may be compacted. */
  #sendFinalProgress(): void {
    if (this.#responses.isPartlySent) return;
    for (const response of this.#registry.finalProgress())
      this.#call.write(withGrpcPrefix(toBytes(WatchResponse, response)));
  }

  #fail(error: unknown): void {
    if (!(error instanceof EtcdError)) throw error;
    this.end(error);
  }

  /** Deferred, because the replica must not be re-entered from its own callback. */
  #sendSoon(): void {
    if (this.#isSending || !this.#registry.hasUnsent) return;
    this.#isSending = true;
    const { host, tenant } = this.#deps;
    host.scheduler.nextTurn(() => tenant.run(() => (this.#isSending = this.#sendOne()), "long"));
  }

  /**
   * Sends the next request, and returns whether another may follow now. A new upstream gets only one until it responds,
   * because the router resends only a call's first request. Requests also wait while a torn (partly sent) response is
   * being completed.
   */
  #sendOne(): boolean {
    const [upstream, { torn }] = [this.#upstream, this.#responses];
    const isWaiting = upstream !== undefined && (!upstream.hasResponse || upstream.isHeld || torn !== undefined);
    const request = this.#state !== "open" || isWaiting ? undefined : this.#registry.nextRequest(torn);
    if (request === undefined) return false;
    if (!this.#registry.hasUnsent) this.#call.hold(false);
    // Only a create request opens an upstream. Cancel and progress requests have no effect without a watcher.
    if (request.createRequest !== undefined) this.#upstream ??= this.#openUpstream();
    this.#upstream?.listener.onMessage(toBytes(WatchRequest, request));
    return this.#registry.hasUnsent;
  }

  #openUpstream(): Upstream {
    const { path, token, requiresLeader } = this.#call;
    const listener = this.#deps.route({
      path,
      token,
      requiresLeader,
      timeoutMs: this.#deadlineMs - this.#deps.host.clock.monotonicMs(),
      write: (piece) => {
        upstream.hasResponse = true;
        return this.#take(piece);
      },
      hold: (isHeld) => {
        upstream.isHeld = isHeld;
        this.#sendSoon();
      },
      end: (status = SUCCESS) => this.#onUpstreamEnd(upstream, status),
    });
    const upstream: Upstream = { listener, hasResponse: false, isHeld: false };
    return upstream;
  }

  #take(piece: Uint8Array): boolean {
    try {
      this.#sendSoon();
      return this.#responses.forward(piece);
    } catch (error) {
      this.#fail(error);
      return true;
    }
  }

  #onUpstreamEnd({ hasResponse }: Upstream, status: Status): void {
    const { host, acceptsWatches, hasLeader } = this.#deps;
    const isLeaderless = hasResponse && isOneOf(status, ERRORS.noLeader);
    // All calls of a lost replica reach the next one at once, and may overload it.
    const isOverloaded = !hasResponse && status === resumable(this.#call.path, ERRORS.tooManyRequests);
    const canResume = this.#registry.hasResponse && acceptsWatches();
    if (!canResume || !(isLeaderless || isOverloaded || isOneOf(status, ...REPLICA_ERRORS))) {
      this.end(status);
      return;
    }
    [this.#state, this.#upstream] = ["paused", undefined];
    this.#responses.rewind();
    this.#registry.rewind(this.#responses.torn);
    if (isLeaderless) void hasLeader().then((isFound) => (isFound ? this.#resume() : this.end(status)));
    else this.#pause = host.scheduler.setTimer(hasResponse ? 0 : PAUSE_MS, () => this.#resume());
  }

  #resume(): void {
    if (this.#state !== "paused") return;
    this.#state = "open";
    this.#sendSoon();
  }
}
