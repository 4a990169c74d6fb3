/**
 * The sender: takes operations, finds their region and store, and brings each to an answer within its deadline. Callers are the calls in
 * `calls/`; below it are the router and one connection per store. All state changes of an operation happen here, on the event loop,
 * never from within `send` of a stream.
 */
import { RheaError, type TimerHandle, errorFromWire } from "@rhea/common";
import type { KvResult } from "@rhea/proto";
import { backoffMs, type ClientEnvironment } from "../environment.js";
import type { ClientOptions } from "../options.js";
import type { KnownCluster } from "../known-cluster.js";
import type { Router } from "../routing/router.js";
import { toRoute, type Route } from "../routing/route.js";
import { chooseStore, type KnownStores } from "./choose-store.js";
import { ConcurrencyLimiter } from "./concurrency-limiter.js";
import type { Carrier, Operation } from "./operation.js";
import { LeaderSearches } from "./leader-search.js";
import { PassingMap } from "./transient-map.js";
import { isOverdue, ReplicaReads } from "./replica-reads.js";
import { Sessions } from "./session.js";
import { StoreConnection, addStats, type ConnectionStats } from "./store-connection.js";
import { describeFailure, noteFailure, withDoubt } from "./attempt-history.js";
import { codeAtTheEnd, isFinalForLookup, judge, judgeRead, leavesDoubt } from "./retry-policy.js";

/** Deadlines and back-offs are looked at this often while operations are outstanding. */
const TICK_MS = 20;
/** The same while one of them backs off. */
const FAST_TICK_MS = 5;
const MIN_BACKOFF_MS = 10;
/** Cap while a region has no leader or no reachable replica: an election takes less than a second. */
const MAX_BACKOFF_MS = 100;
/** Cap of the back-off from a busy store that names no time of its own. */
const MAX_BUSY_BACKOFF_MS = 1_000;
const MAX_ATTEMPT_TIMEOUT_FACTOR = 4;
/** How long an operation keeps away from a store that says nothing: the others elect a new leader meanwhile. */
const AVOID_MS = 1_500;
/** A stream on which a sign of life is owed for so long is given up for all that is on it. */
const SILENCE_MS = 500;
/** A look that comes so much too late means that this process stood still. */
const STALL_MS = 100;
/** Attempts one after the other without a pause. */
const MAX_HOPS = 8;

export interface SenderStats extends Readonly<ConnectionStats> {
  readonly outstanding: number;
  readonly retries: number;
  readonly sessions: number;
}

export class Sender {
  readonly sessions: Sessions;
  readonly #options: ClientOptions;
  readonly #env: ClientEnvironment;
  readonly #router: Router;
  readonly #cluster: KnownCluster;
  readonly #connections = new Map<number, StoreConnection>();
  readonly #stores: KnownStores = {
    leaderOf: (regionId) => this.#router.leaderOf(regionId),
    connectionTo: (storeId) => this.#connectionTo(storeId),
  };
  readonly #replicas: ReplicaReads;
  readonly #past: ConnectionStats = { messages: 0, operations: 0, streams: 0 };
  /** By {@link Operation.serial}. */
  readonly #outstanding = new PassingMap<number, Operation>();
  #serials = 0;
  readonly #limiter = new ConcurrencyLimiter();
  readonly #searches = new LeaderSearches({
    submit: (search) => {
      if (this.#closedWith === undefined) this.#start(search);
    },
    onFound: (search, regionId, silent) => this.#leave(search, regionId, silent),
  });
  #waiting = 0;
  #retries = 0;
  #turn = 0;
  #timer: TimerHandle | undefined;
  /** When the timer is due, monotonic ms. */
  #dueMs = 0;
  /** Whether the last look was put off. */
  #isCatchingUp = false;
  #closedWith: RheaError | undefined;
  readonly #onTick = (): void => this.#tick();
  readonly #onResult = (operation: Operation, result: KvResult, connection: StoreConnection): void =>
    this.#answer(operation, result, connection);
  readonly #onLost = (operation: Operation, error: RheaError, wasSent: boolean, from: StoreConnection): void => {
    if (operation.state === "done") return;
    if (wasSent && operation.isWrite && leavesDoubt(error.code)) operation.maybeApplied = true;
    // A store that refuses the protocol itself is not waited for.
    if (error.code === "VERSION_UNSUPPORTED") this.#reject(operation, error);
    else this.#failed(operation, error, from);
  };

  constructor(options: ClientOptions, env: ClientEnvironment, router: Router, cluster: KnownCluster) {
    this.#options = options;
    this.#env = env;
    this.#router = router;
    this.#cluster = cluster;
    this.#replicas = new ReplicaReads(options.labels, router, this.#stores);
    this.sessions = new Sessions(env.rng);
  }

  /**
   * Takes an operation. Throws, with nothing sent, when the client is closed (SHUTTING_DOWN), too much is outstanding (SERVER_BUSY) or
   * the signal has fired already (CANCELLED). `sinceMs`: when its call began, if that was earlier; `timeoutMs` counts from now all the same.
   */
  submit(operation: Operation, timeoutMs: number, signal: AbortSignal | undefined, sinceMs?: number): void {
    const now = this.#env.clock.monotonicMs();
    this.#admit(operation, signal);
    if (operation.priority !== "urgent") this.requireRoom(1);
    operation.startedMs = sinceMs ?? now;
    operation.timeoutMs = timeoutMs;
    operation.deadlineMs = now + timeoutMs;
    if (signal !== undefined) this.#watch(operation, signal);
    this.#start(operation, now);
  }

  /**
   * Takes an operation that continues `parent`: it has the parent's deadline, signal and doubts. Not held to the limit: others of the same call
   * may be applied already. Throws SHUTTING_DOWN, CANCELLED.
   */
  resubmit(operation: Operation, parent: Operation): void {
    operation.startedMs = parent.startedMs;
    operation.timeoutMs = parent.timeoutMs;
    operation.deadlineMs = parent.deadlineMs;
    operation.lastError = parent.lastError;
    operation.trail = parent.trail;
    operation.attempts = parent.attempts;
    operation.maybeApplied = parent.maybeApplied && operation.identity?.seq === parent.identity?.seq;
    this.#admit(operation, parent.signal);
    if (parent.signal !== undefined) this.#watch(operation, parent.signal);
    this.#start(operation);
  }

  /** How many operations `submit` would take now. */
  get room(): number {
    return this.#options.maxOutstanding - this.#outstanding.size;
  }

  /** Throws SERVER_BUSY unless `submit` would take so many operations now. */
  requireRoom(count: number): void {
    const { maxOutstanding } = this.#options;
    const { size } = this.#outstanding;
    if (size + count <= maxOutstanding) return;
    throw this.#limiter.onFull(size, maxOutstanding, count);
  }

  /** Throws where nothing is sent any more. */
  #admit(operation: Operation, signal: AbortSignal | undefined): void {
    if (this.#closedWith !== undefined) throw withDoubt(this.#closedWith, operation);
    if (signal?.aborted === true) {
      throw withDoubt(new RheaError("CANCELLED", "cancelled before it was sent", { cause: signal.reason }), operation);
    }
  }

  stats(): SenderStats {
    const sum = { ...this.#past };
    for (const connection of this.#connections.values()) addStats(sum, connection.stats);
    return { ...sum, outstanding: this.#outstanding.size, retries: this.#retries, sessions: this.sessions.count };
  }

  /** Rejects everything outstanding with SHUTTING_DOWN and closes all connections. */
  close(): void {
    if (this.#closedWith !== undefined) return;
    this.#closedWith = new RheaError("SHUTTING_DOWN", "the client was closed");
    this.#timer?.cancel();
    for (const operation of this.#outstanding.values()) {
      if (operation.state === "done") continue; // one before it has ended it
      this.#detach(operation);
      this.#reject(operation, describeFailure(operation, "SHUTTING_DOWN", "the client was closed"));
    }
    for (const connection of this.#connections.values()) connection.close(this.#closedWith);
    this.#connections.clear();
  }

  /** Rejects an operation with CANCELLED if it is still outstanding. */
  cancel(operation: Operation): void {
    if (this.#outstanding.get(operation.serial) !== operation) return;
    this.#detach(operation);
    this.#reject(operation, describeFailure(operation, "CANCELLED", "cancelled by the caller"));
  }

  #watch(operation: Operation, signal: AbortSignal): void {
    operation.signal = signal;
    operation.onAbort = () => this.cancel(operation);
    signal.addEventListener("abort", operation.onAbort, { once: true });
  }

  #start(operation: Operation, now?: number): void {
    operation.attemptTimeoutMs = this.#options.attemptTimeoutMs;
    this.#outstanding.set((operation.serial = ++this.#serials), operation);
    this.#arm();
    this.#attempt(operation, now);
  }

  #arm(): void {
    if (this.#timer === undefined) this.#armFor(this.#waiting > 0 ? FAST_TICK_MS : TICK_MS);
  }

  #armFor(delayMs: number): void {
    if (this.#closedWith !== undefined) return;
    this.#dueMs = this.#env.clock.monotonicMs() + delayMs;
    this.#timer = this.#env.scheduler.setTimer(delayMs, this.#onTick);
  }

  #tick(): void {
    this.#timer = undefined;
    const now = this.#env.clock.monotonicMs();
    // Answers that came while this process stood still are read before anybody is judged by the time that passed.
    this.#isCatchingUp = !this.#isCatchingUp && now - this.#dueMs > STALL_MS;
    if (this.#isCatchingUp) {
      this.#armFor(1);
      return;
    }
    for (const operation of this.#outstanding.values()) {
      // One before it may have ended it.
      if (this.#outstanding.get(operation.serial) !== operation) continue;
      if (now >= operation.deadlineMs) this.#expire(operation, now);
      else if (operation.state === "waiting") {
        if (now >= operation.wakeAtMs) this.#wake(operation);
      } else if (operation.isAside && operation.connection !== undefined) {
        if (isOverdue(operation, operation.connection, now)) this.#leaveReplica(operation, operation.connection, now);
      } else {
        const { connection } = operation;
        if (connection !== undefined && now >= operation.checkAtMs) this.#check(operation, connection, now);
        if (operation.connection !== undefined) this.#searches.look(operation, operation.connection, now);
      }
    }
    this.#limiter.tick(now, this.#outstanding.size);
    if (this.#outstanding.size > 0) this.#arm();
  }

  #expire(operation: Operation, now: number): void {
    if (operation.load !== undefined) this.#limiter.onDropped();
    if (operation.state === "sent" && operation.isWrite) operation.maybeApplied = true;
    const code = operation.state === "waiting" ? codeAtTheEnd(operation.lastError?.code) : "DEADLINE_EXCEEDED";
    if (operation.state === "routing") noteFailure(operation, 0, "no answer");
    else if (operation.connection !== undefined) noteFailure(operation, operation.connection.storeId, "no answer");
    this.#detach(operation);
    const elapsed = Math.round(now - operation.startedMs);
    this.#reject(operation, describeFailure(operation, code, `timed out after ${elapsed} ms`));
  }

  /**
   * Looks after an attempt that has waited for a while. A store that shows life has its reasons: a slow disk, much to do. Waiting in line there is
   * better than to begin anew, and a search finds out whether another one leads by now. One that says nothing at all is left.
   */
  #check(operation: Operation, connection: Carrier, now: number): void {
    const wasSent = operation.state === "sent";
    const halfMs = operation.attemptTimeoutMs / 2;
    const owedMs = connection.ping();
    const isSilent = owedMs >= halfMs;
    // Any replica can answer a stale read.
    const isBetterElsewhere = operation.isStale && wasSent && now - operation.sentAtMs >= operation.attemptTimeoutMs;
    if (!isSilent && !isBetterElsewhere) {
      operation.checkAtMs = now + halfMs - Math.max(0, owedMs);
      return;
    }
    operation.attemptTimeoutMs = Math.min(
      operation.attemptTimeoutMs * 2,
      this.#options.attemptTimeoutMs * MAX_ATTEMPT_TIMEOUT_FACTOR,
    );
    if (isSilent) {
      operation.avoided = connection.storeId;
      operation.avoidedSinceMs = now;
      operation.avoidedUntilMs = now + AVOID_MS;
    }
    const waitedMs = Math.round(now - operation.sentAtMs);
    if (isSilent && owedMs >= SILENCE_MS) {
      connection.silence(waitedMs); // comes back through onLost, for this operation and all others on it
      return;
    }
    connection.abandon(operation);
    if (wasSent && operation.isWrite) operation.maybeApplied = true;
    const error = new RheaError(
      "UNAVAILABLE",
      `region ${operation.route?.regionId ?? 0}: store ${connection.storeId} at ${connection.address} did not answer within ${waitedMs} ms`,
    );
    this.#failed(operation, error, connection);
  }

  /** Gives up on a replica that lags or is silent. Until its store has shown life, no other read prefers it. */
  #leaveReplica(operation: Operation, replica: Carrier, now: number): void {
    replica.ping();
    replica.abandon(operation);
    const what = `store ${replica.storeId} at ${replica.address} did not answer within ${Math.round(now - operation.sentAtMs)} ms`;
    this.#failed(operation, new RheaError("UNAVAILABLE", `region ${operation.route?.regionId ?? 0}: ${what}`), replica);
  }

  /**
   * Sends again what waits for a store's answer about a region when a command that was sent later has been answered: by the store that leads the
   * region now, or by this one, which has lost the earlier answers then, as it gives them in order.
   */
  #leave(search: Operation, regionId: number, silent: Carrier): void {
    const answeredFor = search.route?.regionId ?? regionId;
    const isSame = this.#router.leaderOf(answeredFor) === silent.storeId;
    if (isSame && answeredFor !== regionId) return;
    for (const operation of this.#outstanding.values()) {
      if (operation.connection !== silent || operation.route?.regionId !== regionId || operation.isStale) continue;
      if (isSame && !(operation.isWrite && operation.state === "sent" && operation.sentAtMs < search.startedMs))
        continue;
      if (operation.state === "sent" && operation.isWrite) operation.maybeApplied = true;
      noteFailure(operation, silent.storeId, "silent");
      silent.abandon(operation);
      operation.tried = operation.prefers = undefined;
      this.#again(operation);
    }
  }

  #wake(operation: Operation): void {
    this.#waiting--;
    operation.state = "idle";
    this.#attempt(operation);
  }

  /** Takes the operation off whatever it waits for. */
  #detach(operation: Operation): void {
    if (operation.state === "waiting") this.#waiting--;
    operation.connection?.abandon(operation);
  }

  #attempt(operation: Operation, now = this.#env.clock.monotonicMs()): void {
    const route = this.#router.get(operation.routeKey);
    if (route === undefined) {
      this.#lookUp(operation);
      return;
    }
    if (route !== operation.route) {
      operation.route = route;
      operation.tried = undefined;
    }
    if (operation.span !== undefined && !operation.span.fits(route)) {
      this.#handBack(operation, operation.span);
      return;
    }
    if (operation.priority === "sheddable" && operation.load === undefined && this.#shed(operation, route, now)) return;
    if (operation.command === undefined && operation.seal !== undefined && !this.#seal(operation, operation.seal))
      return;
    const connection = this.#choose(operation, route, now);
    if (connection === undefined || now < connection.restsUntilMs) {
      // Nobody who can be reached leads it. It may be somewhere else by now: ask, and go on trying here.
      this.#router.refresh(operation.routeKey, route);
      if (connection === undefined) this.#backOff(operation, MAX_BACKOFF_MS, 0);
      else this.#backOff(operation, MIN_BACKOFF_MS, connection.restsUntilMs - now);
      return;
    }
    if (operation.attempts++ > 0) this.#retries++;
    connection.enqueue(operation, now);
  }

  /** Rejects a new operation if its store is overloaded, and otherwise counts it there. */
  #shed(operation: Operation, route: Route, now: number): boolean {
    operation.load = this.#limiter.of(this.#router.leaderOf(route.regionId) ?? 0);
    const error = operation.load.rejection(now);
    operation.load.outstanding++;
    if (error === undefined) return false;
    this.#settle(operation);
    // In a later turn, so that a caller who retries at once cannot starve the event loop.
    this.#env.scheduler.nextTurn(() => operation.reject(error));
    return true;
  }

  #seal(operation: Operation, seal: (operation: Operation) => void): boolean {
    try {
      seal(operation);
      return true;
    } catch (error) {
      this.#reject(operation, RheaError.from(error));
      return false;
    }
  }

  #lookUp(operation: Operation): void {
    operation.state = "routing";
    operation.route = undefined;
    this.#router.lookup(operation.routeKey).then(
      () => {
        if (operation.state === "routing") this.#attempt(operation);
      },
      (error: unknown) => {
        if (operation.state !== "routing") return;
        const failure = RheaError.from(error);
        operation.lastError = failure;
        noteFailure(operation, 0, failure.code);
        if (isFinalForLookup(failure)) this.#reject(operation, failure);
        else this.#backOff(operation, MAX_BACKOFF_MS, 0);
      },
    );
  }

  #handBack(operation: Operation, span: NonNullable<Operation["span"]>): void {
    this.#outstanding.delete(operation.serial);
    this.#unwatch(operation);
    operation.state = "idle";
    span.divide(operation);
  }

  #choose(operation: Operation, route: Route, now: number): StoreConnection | undefined {
    const preferred = operation.prefers === undefined ? undefined : this.#replicas.choose(operation, route, now);
    operation.isAside = preferred !== undefined && preferred.storeId !== this.#router.leaderOf(route.regionId);
    const first = operation.isStale ? this.#turn++ : operation.attempts + operation.backoffs;
    const chosen = preferred ?? chooseStore(operation, route, this.#stores, first, now);
    operation.hint = 0;
    return chosen;
  }

  #connectionTo(storeId: number): StoreConnection | undefined {
    const known = this.#connections.get(storeId);
    const address = this.#router.addressOf(storeId);
    if (known !== undefined && (address === undefined || known.address === address || known.isSound)) return known;
    if (address === undefined) return undefined;
    if (known !== undefined) {
      this.#connections.delete(storeId);
      addStats(this.#past, known.stats);
      known.close(new RheaError("UNAVAILABLE", `store ${storeId} moved from ${known.address} to ${address}`));
    }
    const { net, clock, scheduler } = this.#env;
    const { maxMessageBytes, maxInflightPerStore, isBatching } = this.#options;
    const connection = new StoreConnection({
      storeId,
      address,
      net,
      clock,
      scheduler,
      maxMessageBytes,
      isBatching,
      cluster: this.#cluster,
      maxInflight: maxInflightPerStore,
      forRestore: this.#options.forRestore,
      clientId: this.sessions.current(clock.monotonicMs()).clientId,
      onResult: this.#onResult,
      onLost: this.#onLost,
    });
    this.#connections.set(storeId, connection);
    return connection;
  }

  #answer(operation: Operation, result: KvResult, connection: StoreConnection): void {
    if (result.error !== null) {
      this.#refused(operation, errorFromWire(result.error), connection);
      return;
    }
    if (operation.isWrite && operation.route !== undefined) {
      const { regionId } = operation.route;
      if (this.#router.leaderOf(regionId) !== connection.storeId) this.#router.setLeader(regionId, connection.storeId);
    }
    if (result.read !== null) this.#replicas.takeNews(operation, result.read);
    let value: unknown;
    try {
      value = operation.decode(result, operation);
    } catch (thrown) {
      // The outcome at apply travels inside the result; an error there is judged like any other.
      this.#refused(operation, RheaError.from(thrown), connection);
      return;
    }
    operation.load?.onServed(connection.lastReceivedMs - operation.startedMs);
    this.#settle(operation);
    operation.resolve(value as never);
  }

  #refused(operation: Operation, error: RheaError, connection: StoreConnection): void {
    const { issueAt } = error.details;
    if (issueAt !== undefined) {
      this.sessions.clockErrorMs = issueAt - this.#env.clock.wallMs();
      if (operation.reissue(issueAt)) {
        this.#again(operation);
        return;
      }
    }
    if (operation.isWrite && (error.details.maybeApplied === true || leavesDoubt(error.code)))
      operation.maybeApplied = true;
    this.#failed(operation, error, connection);
  }

  /** An attempt failed: the operation is off its connection. */
  #failed(operation: Operation, error: RheaError, from: Carrier): void {
    operation.lastError = error;
    noteFailure(operation, from.storeId, error.code);
    const { route } = operation;
    const verdict = operation.isWrite ? judge(error.code) : judgeRead(error.code);
    if (verdict === "final" || route === undefined) {
      this.#reject(operation, error);
      return;
    }
    if (operation.isAside && verdict !== "moved") {
      if (verdict === "absent") this.#router.refresh(operation.routeKey, route);
      // It is well, and has left only this read to its leader: a key was due to expire.
      const isHandedOn = error.code === "NOT_LEADER" && error.details.leader !== undefined;
      this.#fallBack(operation, route, from, isHandedOn);
      return;
    }
    switch (verdict) {
      case "not-leader":
        this.#notLeader(operation, route, error, from);
        return;
      case "moved":
        this.#moved(operation, route, error, from);
        return;
      case "busy":
        this.#backOff(operation, MAX_BUSY_BACKOFF_MS, error.details.retryAfterMs ?? 0);
        return;
      case "full":
        this.#backOff(operation, MAX_BACKOFF_MS, error.details.retryAfterMs ?? 0);
        return;
      case "again":
        this.#backOff(operation, MAX_BACKOFF_MS, 0);
        return;
      case "absent":
      case "unreachable":
        this.#router.clearLeader(route.regionId, from.storeId);
        this.#elsewhere(operation, from);
    }
  }

  #notLeader(operation: Operation, route: Route, error: RheaError, from: Carrier): void {
    this.#router.clearLeader(route.regionId, from.storeId);
    const { leader } = error.details;
    if (leader !== undefined && leader.storeId !== 0 && leader.storeId !== from.storeId) {
      this.#router.learnLeader(route.regionId, leader);
      operation.hint = leader.storeId;
      if (!route.replicas.some(({ storeId }) => storeId === leader.storeId)) {
        this.#router.refresh(operation.routeKey, route);
      }
    }
    this.#elsewhere(operation, from);
  }

  #moved(operation: Operation, route: Route, error: RheaError, from: Carrier): void {
    const regions = error.details.currentRegions ?? [];
    const leader = operation.isAside || operation.isStale ? this.#router.leaderOf(route.regionId) : from.storeId;
    for (const region of regions) this.#router.learnRegion(toRoute(region), leader);
    if (this.#router.get(operation.routeKey) !== route) this.#again(operation);
    else if (operation.isAside) this.#fallBack(operation, route, from);
    else {
      // Nothing newer: with regions the store lags behind what we know, without it does not say; then PD is asked.
      if (regions.length === 0) this.#router.evict(route);
      this.#elsewhere(operation, from);
    }
  }

  /** A preferred replica has failed: on to the leader. Whom that replica names as the leader may be as out of date as it is itself. */
  #fallBack(operation: Operation, route: Route, from: Carrier, isWell = false): void {
    if (!isWell) this.#replicas.passOver(route, from.storeId, this.#env.clock.monotonicMs());
    operation.prefers = undefined;
    this.#elsewhere(operation, from);
  }

  /** Tries another replica at once; backs off when all have failed. */
  #elsewhere(operation: Operation, from: Carrier): void {
    (operation.tried ??= []).push(from.storeId);
    this.#again(operation);
  }

  #again(operation: Operation): void {
    if (this.#closedWith !== undefined) {
      this.#reject(operation, describeFailure(operation, "SHUTTING_DOWN", "the client was closed"));
      return;
    }
    operation.state = "idle";
    if (++operation.hops > MAX_HOPS) this.#backOff(operation, MAX_BACKOFF_MS, 0);
    else this.#attempt(operation);
  }

  #backOff(operation: Operation, maxMs: number, minMs: number): void {
    const pauseMs = backoffMs(this.#env.rng, operation.backoffs++, MIN_BACKOFF_MS, maxMs);
    operation.hops = 0;
    operation.tried = undefined;
    operation.state = "waiting";
    operation.wakeAtMs = this.#env.clock.monotonicMs() + Math.max(pauseMs, minMs);
    this.#waiting++;
    this.#arm();
  }

  #unwatch(operation: Operation): void {
    if (operation.onAbort === undefined) return;
    operation.signal?.removeEventListener("abort", operation.onAbort);
    operation.onAbort = undefined;
  }

  #settle(operation: Operation): void {
    this.#outstanding.delete(operation.serial);
    operation.state = "done";
    if (operation.load !== undefined) operation.load.outstanding--;
    this.#unwatch(operation);
    const { identity } = operation;
    if (identity !== undefined) identity.session.end(identity.seq);
  }

  #reject(operation: Operation, error: RheaError): void {
    this.#settle(operation);
    operation.reject(withDoubt(error, operation));
  }
}
