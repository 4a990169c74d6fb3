/**
 * Routes one etcd call on the store that holds the client's connection, trying replicas until one serves it. A call
 * that is not idempotent is retried only if it is known not to have been applied, and no call is retried once its
 * response has started.
 */
import { backoffMs } from "@rhea/common";
import type { Tenant } from "@rhea/common/admission";
import { DEFAULT_KEYSPACE, type KeyspaceCaller } from "@rhea/proto";
import { KEEP_ALIVE_PATH, resumable, type Call, type CallListener, type Status } from "../call.js";
import type { ReplicaCall, Outcome } from "../replica-call.js";
import type { Host } from "../host.js";
import type { Method } from "../replica/methods.js";
import type { Replica } from "../replica/replica.js";
import { CODE, ERRORS, isOneOf } from "../status.js";
import type { Links } from "./link.js";
import type { Locator } from "./locator.js";
import { bytesToOpen } from "./flow-control.js";

/** etcd's request timeout. */
const REQUEST_TIMEOUT_MS = 7_000;
/**
 * After this time, an unanswered renewal or forwarded call checks for a new leader. Detecting a dead link takes
 * seconds, which could expire a lease.
 */
const LEADER_CHECK_MS = 500;
/**
 * How long a link may be silent while the local replica still follows that store. Raft usually notices a dead leader
 * sooner.
 */
const FOLLOWED_SILENCE_MS = 2_000;
/**
 * Retry backoff. It is longer for watches, of which thousands may wait out an outage, and for lookups that are charged
 * to no tenant.
 */
const BACKOFF_MS = { first: 2, max: 100, maxForWatch: 500, maxWithoutTenant: 1_000 } as const;
/** For frequent rejections. Otherwise clients that retry at once would keep the store busy with rejections. */
const REJECTION_DELAY_MS = 50;
/** Estimated CPU time per forwarded byte, which the scheduler cannot measure. */
const RELAY_MS = 5 / 2 ** 20;
/** Clients retry these UNAVAILABLE errors. A retry here would only replace the message with a timeout's. */
const SAME_ON_ALL_REPLICAS = [ERRORS.foreignCertificate, ERRORS.replacing, ERRORS.following];

/** What routing needs from the store. */
export interface RoutingContext {
  readonly host: Host;
  readonly links: Links;
  readonly locator: Locator;
  replicaOf(keyspace: string): Replica | undefined;
  serveLocally(call: ReplicaCall): CallListener;
  /** Creates the default keyspace, and resolves once it exists. Rejects with a Status. */
  createDefault(): Promise<void>;
  track(call: RoutedCall): void;
  forget(call: RoutedCall): void;
}

/** The keyspace and identity of a call. */
export interface Origin {
  readonly keyspace: string;
  readonly caller: KeyspaceCaller | null;
  /** None for an administrator. */
  readonly tenant?: Tenant;
}

/** One attempt at one replica. Its callbacks are ignored once it is abandoned. */
class Attempt implements ReplicaCall {
  readonly keyspace: string;
  readonly caller: KeyspaceCaller | null;
  readonly path: string;
  readonly requiresLeader: boolean;
  readonly storeId: number;
  readonly deadlineMs: number;
  listener: CallListener | undefined;
  routed: RoutedCall | undefined;

  constructor(routed: RoutedCall, storeId: number, deadlineMs: number) {
    this.deadlineMs = deadlineMs;
    ({ keyspace: this.keyspace, caller: this.caller } = routed.origin);
    ({ path: this.path, requiresLeader: this.requiresLeader } = routed.call);
    this.storeId = storeId;
    this.routed = routed;
  }

  write(bytes: Uint8Array): boolean {
    return this.routed?.onResponse(bytes) ?? true;
  }

  hold(isHeld: boolean): void {
    this.routed?.call.hold(isHeld);
  }

  end(outcome: Outcome): void {
    const { routed } = this;
    this.routed = undefined;
    routed?.onOutcome(this.storeId, outcome);
  }
}

export class RoutedCall implements CallListener {
  readonly call: Call;
  readonly origin: Origin;
  readonly method: Method;
  readonly #routing: RoutingContext;
  /** The request, kept for the next attempt. Undefined once the call cannot be retried. */
  #request: Uint8Array | undefined;
  #attempt: Attempt | undefined;
  #attempts = 0;
  #beganMs: number | undefined;
  #isOver = false;
  /** Set while the load shedder counts this call. */
  #shedder: Tenant["shedder"] | undefined;

  constructor(routing: RoutingContext, call: Call, origin: Origin, method: Method) {
    this.#routing = routing;
    this.call = call;
    this.origin = origin;
    this.method = method;
  }

  get #isWatch(): boolean {
    return this.method.service === undefined;
  }

  /**
   * Only the first request is kept for retries, so a watch must not send its second before it has a response. Routing
   * starts here and not at `onEnd`, which internal callers never send.
   */
  onMessage(request: Uint8Array): void {
    if (this.#isWatch) this.#attempt?.listener?.onMessage(request);
    if (this.#isOver || this.#beganMs !== undefined) return;
    this.#beganMs = this.#routing.host.clock.monotonicMs();
    const shedder = this.method.isSheddable && this.origin.tenant?.shedder;
    if (shedder?.tryBeginCall(this.method.needsLeader) === false) {
      const reject = (): void => this.end(ERRORS.tooManyRequests);
      if (shedder.isRejectingOften) this.#routing.host.scheduler.setTimer(REJECTION_DELAY_MS, reject);
      else reject();
      return;
    }
    this.#shedder = shedder;
    this.#request = request;
    this.#routing.track(this);
    this.#try();
  }

  onEnd(): void {
    if (this.#beganMs === undefined) this.end(ERRORS.malformed);
  }

  onDrain(): void {
    this.#attempt?.listener?.onDrain();
  }

  onCancel(): void {
    if (!this.#isOver) this.#finish(CODE.cancelled);
  }

  #finish(code: number): void {
    const { host } = this.#routing;
    host.onCallEnded?.(this.call.path, code, this.ageMs(host.clock.monotonicMs()));
    this.#shedder?.endCall(this.method.needsLeader, code === CODE.ok);
    this.#isOver = true;
    this.#request = undefined;
    this.#routing.forget(this);
    this.#cancelAttempt();
  }

  end(status: Status): void {
    if (this.#isOver) return;
    this.#finish(status.code);
    this.call.end(resumable(this.call.path, status));
  }

  ageMs(nowMs: number): number {
    return nowMs - (this.#beganMs ?? nowMs);
  }

  tick(nowMs: number): void {
    const ageMs = this.ageMs(nowMs);
    if (ageMs >= LEADER_CHECK_MS && ageMs < REQUEST_TIMEOUT_MS && this.#request !== undefined)
      void this.#followLeader(nowMs);
    if (ageMs >= this.call.timeoutMs) this.end(ERRORS.deadline);
    else if (ageMs < REQUEST_TIMEOUT_MS || this.#request === undefined) return;
    else if (this.#attempt === undefined) this.end(this.#withoutLeader());
    else if (!this.method.hasNoServerTimeout) {
      this.#routing.locator.setHint(this.origin.keyspace, 0);
      this.end(ERRORS.timeout);
    }
  }

  onResponse(bytes: Uint8Array): boolean {
    this.#request = undefined;
    // Other calls record this when they end.
    if (this.#isWatch && this.#attempt?.storeId !== this.#routing.host.storeId)
      this.#routing.replicaOf(this.origin.keyspace)?.health.onServedElsewhere();
    return this.call.write(bytes);
  }

  onOutcome(storeId: number, outcome: Outcome): void {
    const { locator, host } = this.#routing;
    const { keyspace } = this.origin;
    const { code, isMisdirected, isAbsent, leaderStoreId } = outcome;
    this.#attempt = undefined;
    if (storeId !== host.storeId) {
      if (leaderStoreId !== storeId || isMisdirected)
        locator.setHint(keyspace, leaderStoreId === storeId ? 0 : leaderStoreId);
      if (this.method.needsLeader || code === 0) this.#routing.replicaOf(keyspace)?.health.onServedElsewhere();
    }
    // Failing one renewal would end the stream that all of its client's leases share.
    const isRefusedRenewal = this.call.path === KEEP_ALIVE_PATH && isOneOf(outcome, ERRORS.tooManyRequests);
    const mayRetry =
      isRefusedRenewal ||
      isMisdirected ||
      (code === CODE.unavailable && this.method.isIdempotent && !isOneOf(outcome, ...SAME_ON_ALL_REPLICAS));
    if (this.#request === undefined || !(mayRetry || isAbsent)) this.end(outcome);
    else if (isAbsent) this.#onAbsent();
    else this.#tryLater();
  }

  #cancelAttempt(): void {
    const attempt = this.#attempt;
    this.#attempt = undefined;
    if (attempt === undefined) return;
    attempt.routed = undefined;
    attempt.listener?.onCancel();
  }

  /**
   * Redirects the call if the leader has changed. A call that needs the leader, other than a renewal, stays, since it
   * may have been applied, and only the hint is updated.
   */
  async #followLeader(nowMs: number): Promise<void> {
    const attempt = this.#attempt;
    const { locator, host } = this.#routing;
    const isRenewal = this.call.path === KEEP_ALIVE_PATH;
    if (attempt === undefined || (attempt.storeId === host.storeId && !isRenewal)) return;
    if (this.#isSlowButAlive(attempt.storeId, nowMs)) return;
    const found = await locator.recheckLeader(this.origin.keyspace);
    const isWaiting = this.#attempt === attempt && this.#request !== undefined;
    if (!isWaiting || typeof found !== "number" || found === attempt.storeId) return;
    locator.setHint(this.origin.keyspace, found);
    if (this.method.needsLeader && !isRenewal) return;
    this.#cancelAttempt();
    this.#forwardTo(found);
  }

  /** In an overload all calls are slow, and a search for each keyspace would cost more than serving them. */
  #isSlowButAlive(storeId: number, nowMs: number): boolean {
    const replica = this.#routing.replicaOf(this.origin.keyspace);
    const { host, links } = this.#routing;
    if ((replica?.leaderStoreId ?? storeId) !== storeId) return false;
    if (storeId === host.storeId) return true;
    const isFollowing = replica?.isServing === true && !replica.health.isIsolated;
    const silentMs = nowMs - (links.to(storeId)?.lastReceivedAtMs ?? -Infinity);
    return silentMs < (isFollowing ? FOLLOWED_SILENCE_MS : LEADER_CHECK_MS);
  }

  /** Go's client cancels its watchers on "no leader", so only watches that require a leader get that error. */
  #withoutLeader(): Status {
    return this.#isWatch && !this.call.requiresLeader ? ERRORS.timeout : ERRORS.noLeader;
  }

  /** Every second attempt bypasses the local replica, which may be partitioned or removed. */
  readonly #try = (): void => {
    if (this.#isOver) return;
    const { locator, host } = this.#routing;
    const { keyspace } = this.origin;
    const replica = this.#attempts++ % 2 === 0 ? this.#routing.replicaOf(keyspace) : undefined;
    // Only the first attempt avoids a slow replica, which may be the last one available.
    const isAvoided = this.#attempts === 1 && this.method.avoidsSlowStore === true && replica?.prefersLeader() === true;
    const isLocal = replica?.isServing === true && !isAvoided && (!this.method.needsLeader || replica.group.isLeader);
    const storeId = isLocal ? host.storeId : (replica?.leaderStoreId ?? 0) || locator.hint(keyspace);
    if (replica?.lacksLeaderFor(this.call) === true)
      void replica.health.checkIsolation().then((hasLeader) => (hasLeader ? this.#try() : this.end(ERRORS.noLeader)));
    else if (storeId !== 0) this.#forwardTo(storeId);
    else
      void locator.search(keyspace).then((found) => {
        if (typeof found === "number") locator.setHint(keyspace, found);
        if (found === "absent") this.#onAbsent();
        else if (found === "unknown") this.#tryLater();
        else this.#forwardTo(found);
      });
  };

  #tryLater(): void {
    if (this.#isOver) return;
    const nowMs = this.#routing.host.clock.monotonicMs();
    const { max, maxForWatch, maxWithoutTenant } = BACKOFF_MS;
    const maxMs = this.origin.tenant === undefined ? maxWithoutTenant : this.#isWatch ? maxForWatch : max;
    if (this.ageMs(nowMs) >= REQUEST_TIMEOUT_MS) this.end(this.#withoutLeader());
    else
      this.#routing.host.scheduler.setTimer(
        backoffMs({ firstMs: BACKOFF_MS.first, maxMs }, this.#attempts - 1),
        this.#try,
      );
  }

  /**
   * Forwarding is scheduled as tenant work: after a leader change thousands of calls retry at once, and would delay
   * other tenants on the link.
   */
  #forwardTo(storeId: number): void {
    const { tenant } = this.origin;
    if (tenant === undefined || storeId === this.#routing.host.storeId) this.#begin(storeId);
    else tenant.run(() => (this.#begin(storeId), false), this.call.path === KEEP_ALIVE_PATH ? "leases" : "network");
  }

  #begin(storeId: number): void {
    const [routing, request] = [this.#routing, this.#request];
    if (request === undefined) return;
    const link = storeId === routing.host.storeId ? undefined : routing.links.to(storeId);
    if (link?.state === "opening") {
      void link.opening.then(() => this.#forwardTo(storeId));
      return;
    }
    if (
      link === undefined &&
      (storeId !== routing.host.storeId || routing.replicaOf(this.origin.keyspace) === undefined)
    ) {
      routing.locator.setHint(this.origin.keyspace, 0);
      this.#tryLater();
      return;
    }
    if (link !== undefined)
      this.origin.tenant?.charge(RELAY_MS * (bytesToOpen(this.origin) + request.length), "network");
    const attempt = (this.#attempt = new Attempt(this, storeId, (this.#beganMs ?? 0) + this.call.timeoutMs));
    if (this.#attempts > 1) this.call.hold(false);
    attempt.listener = link === undefined ? routing.serveLocally(attempt) : link.serve(attempt);
    if (this.#attempt === attempt) attempt.listener.onMessage(request);
  }

  /** Without TLS, the default keyspace is created on first use. */
  #onAbsent(): void {
    const { keyspace, caller } = this.origin;
    if (keyspace !== DEFAULT_KEYSPACE || caller?.authority !== "") this.end(ERRORS.absent);
    else
      this.#routing.createDefault().then(
        () => this.#tryLater(),
        (status: unknown) => this.end(status as Status),
      );
  }
}
