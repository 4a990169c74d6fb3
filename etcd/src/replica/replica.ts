/**
 * One keyspace's replica on one store: loads its index, applies committed entries, and owns the calls that it serves.
 * Its state derives from the stored rows, so it is recreated when a snapshot replaces them.
 */
import { isDeepStrictEqual } from "node:util";
import { RheaError, deferred, rateLimitedLogger, TransientSet, type Deferred, type Logger } from "@rhea/common";
import { WriteWindow, type QueueName, type Tenant } from "@rhea/common/admission";
import { KeyspaceCommand, TENANT_WEIGHT, weightOf } from "@rhea/proto";
import type { Status } from "../call.js";
import type { ReplicaCall } from "../replica-call.js";
import type { Committed, Group, Host, Row, RowIterator } from "../host.js";
import { ReplicaStats } from "../metrics/replica-stats.js";
import { Backlog } from "../replies/backlog.js";
import type { Outbox } from "../replies/outbox.js";
import { Reply } from "../replies/reply.js";
import { applyCommand, prefetchCommand } from "../state/commands.js";
import type { Version } from "../state/key-index.js";
import { KeyspaceState } from "../state/keyspace-state.js";
import type { VersionPrefetcher } from "../state/version-prefetcher.js";
import { Authorizer, requireAccess } from "../state/authorizer.js";
import { CODE, ERRORS, EtcdError } from "../status.js";
import { Bookmarks } from "../watch/bookmarks.js";
import { WatchHub } from "../watch/hub.js";
import type { WatchStream, WatchedReplica } from "../watch/stream.js";
import { perform, waitFor, type Work } from "../work.js";
import { FollowerCapacity } from "./follower-capacity.js";
import type { HeapGuard } from "./heap-guard.js";
import { IndexLoader } from "./index-loader.js";
import type { Passwords } from "./passwords.js";
import { COST_MS, Proposal, Proposals } from "./proposals.js";
import { LEADERLESS_MS, ReplicaHealth } from "./replica-health.js";
import { LeaderTasks } from "./leader-tasks.js";
import { OUTAGE_MS } from "./lease-expiry.js";

/** The tick interval of a replica without calls, leases or new entries. A long gap counts as an outage. */
const IDLE_TICK_MS = OUTAGE_MS / 2;
/** Estimated CPU time of reading a batch of rows, which the scheduler cannot measure. */
const SCAN_COST_MS = { slice: 0.05, row: 0.002, byte: 3 / 2 ** 20 } as const;

/** Once a renewal has waited this long in the log, the entries up to it inherit its priority. */
const INHERIT_PRIORITY_MS = 250;

interface Dependencies extends Pick<Replica, "host" | "tenant" | "passwords" | "heap" | "portUrlAt"> {
  readonly hasRemoteLeader: () => Promise<boolean>;
  readonly fetchIndexLimit: (storeId: number) => Promise<number>;
}

export class Replica implements WatchedReplica {
  readonly name: string;
  readonly group: Group;
  readonly host: Host;
  /** Rate-limited, for messages that clients can trigger at will. */
  readonly logger: Logger;
  readonly tenant: Tenant;
  readonly passwords: Passwords;
  readonly heap: HeapGuard;
  /** Resolves to a store's dedicated port for this keyspace; empty if it has none or does not respond. */
  readonly portUrlAt: (storeId: number) => Promise<string>;
  readonly followerCapacity: FollowerCapacity;
  readonly state: KeyspaceState;
  readonly health: ReplicaHealth;
  readonly backlog: Backlog;
  readonly stats: ReplicaStats;
  readonly calls = new TransientSet<Outbox>();
  readonly streams = new Set<WatchStream>();
  readonly hub: WatchHub;
  readonly proposals: Proposals;
  /** Renewals, expiries, sweeps and administrators' commands, which must not wait behind a tenant's flood of writes. */
  readonly urgent: Proposals;
  /** Running calls of etcd's Maintenance.Snapshot, counted to limit them. These are not raft snapshots. */
  snapshots = 0;
  /** Permission grants that are proposed but not applied. They count towards `MAX_PERMISSIONS`. */
  grants = 0;
  /** Auth changes that are proposed but not applied. While there are any, a caller may lose root before apply. */
  authChanges = 0;
  /** Users whose bcrypt hash is being added. */
  readonly rehashing = new Set<string>();
  /** The times of recent MoveLeader calls. */
  movesAtMs: number[] = [];
  /** An entry is half done: the state is ahead of the published rows. */
  isApplying = false;
  /** The prefetch that the current entry waits for, if any. */
  applyPrefetch: Promise<unknown> | undefined;
  readonly #leaderTasks: LeaderTasks;
  readonly #indexLoader = new IndexLoader(this);
  readonly #bookmarks: Bookmarks;
  /** Undefined once the state is in memory. */
  #loading: Promise<void> | undefined;
  #isClosed = false;
  /** Resolved when the next entry is applied, or none will be. */
  #nextEntry: Deferred | undefined;
  /** Reads that wait until the current entry is applied. */
  readonly #deferredReads: (() => void)[] = [];
  /**
   * Bytes that the current command may still write before its tenant is charged extra. Only the proposing store
   * charges.
   */
  #prechargedBytes = Infinity;
  /** Ticks before this time are skipped, unless the replica has calls. */
  #idleUntilMs = 0;

  constructor(name: string, group: Group, deps: Dependencies) {
    this.name = name;
    this.group = group;
    ({ host: this.host, tenant: this.tenant, passwords: this.passwords, heap: this.heap } = deps);
    this.portUrlAt = deps.portUrlAt;
    this.logger = rateLimitedLogger(this.host.logger, this.host.clock);
    this.stats = new ReplicaStats(group);
    this.backlog = new Backlog(this.tenant.budgets.responses);
    this.followerCapacity = new FollowerCapacity(group, this.host.storeId, deps.fetchIndexLimit);
    this.state = new KeyspaceState(group.rows, (bytes) => this.#chargeRow(bytes));
    this.state.prefetcher.onLoad = (rowCount) => this.tenant.charge(rowCount * SCAN_COST_MS.row);
    const onError = (error: unknown) => this.endCalls(this.statusOf(error));
    this.hub = new WatchHub({ ...deps, state: this.state, backlog: this.backlog, group, onError });
    this.#bookmarks = new Bookmarks(this.streams, this.tenant);
    this.backlog.onCapacity = () => this.hub.wake();
    this.proposals = new Proposals(group, this.tenant, this.host.clock, new WriteWindow());
    this.urgent = new Proposals(group, this.tenant, this.host.clock);
    this.#leaderTasks = new LeaderTasks(this, this.host.clock.monotonicMs());
    // Loading ends only once the entries committed meanwhile are applied.
    const onCaughtUp = () => this.#isClosed || group.setLoading(false);
    this.health = new ReplicaHealth({
      group,
      clock: this.host.clock,
      hasRemoteLeader: deps.hasRemoteLeader,
      onCaughtUp,
    });
    this.#loading = this.#load();
    this.#loading.catch((error: unknown) => this.#isClosed || group.fail(RheaError.from(error)));
  }

  get isServing(): boolean {
    return this.#loading === undefined && !this.#isClosed && this.group.isServing;
  }

  get leaderStoreId(): number {
    return this.group.leaderStoreId;
  }

  get isLearner(): boolean {
    return this.group.members.some(({ storeId, isLearner }) => storeId === this.host.storeId && isLearner);
  }

  get #isRenewalLate(): boolean {
    return this.urgent.renewalDelayMs > INHERIT_PRIORITY_MS;
  }

  /**
   * While this is true, the store delays deleting a removed replica for a limited time, so that the calls can finish.
   */
  get hasPinnedCalls(): boolean {
    return [...this.calls].some(({ isPinnedToReplica }) => isPinnedToReplica);
  }

  /** Whether this store is slow and the leader would serve a read sooner. Forwarding does not avoid a slow network. */
  prefersLeader(isRelayed = false): boolean {
    const cause = this.host.slowCause?.() ?? "";
    return cause !== "" && (cause !== "network" || isRelayed) && !this.group.isLeader && this.leaderStoreId !== 0;
  }

  lacksLeaderFor({ requiresLeader }: Pick<ReplicaCall, "requiresLeader">): boolean {
    return requiresLeader && this.isServing && this.health.isLeaderless && !this.health.isIsolated;
  }

  readonly read = (version: Version, loaded?: Uint8Array): Uint8Array => {
    this.group.noteRead(version.size);
    return this.state.read(version, loaded);
  };

  get prefetcher(): VersionPrefetcher {
    return this.state.prefetcher;
  }

  /** Encodes etcd's ResponseHeader: cluster ID (the keyspace's), member ID (the store's), revision and raft term. */
  header(revision: number): Reply {
    const { state, host, group } = this;
    return new Reply().number(1, state.record.id).number(2, host.storeId).number(3, revision).number(4, group.term);
  }

  /**
   * Applies the commands of one entry, calls `publish` when their rows are complete, and notifies the watchers. If it
   * returns a promise, the next entry must wait for it. An exception fails this peer.
   */
  apply(commands: readonly Committed[], timestamp: number, publish: () => void): Promise<void> | undefined {
    if (this.#loading !== undefined) return this.#loading.then(() => this.apply(commands, timestamp, publish));
    const outcome: { isDone: boolean; failure?: RheaError; waited?: Deferred } = { isDone: false };
    const finish = (): void => {
      outcome.isDone = true;
      outcome.waited?.resolve();
    };
    const fail = (error: unknown): void => {
      outcome.failure = RheaError.from(error);
      outcome.waited?.reject(outcome.failure);
      this.close();
    };
    const queue = this.#isRenewalLate ? "leases" : "apply";
    perform(this.tenant, this.#applyEntry(commands, timestamp, publish, finish), fail, { queue });
    if (outcome.failure !== undefined) throw outcome.failure;
    return outcome.isDone ? undefined : (outcome.waited = deferred()).promise;
  }

  /** Call before `prepareRead`. A forwarding store may have acknowledged writes that this replica lacks. */
  noteRequest({ isRelayed }: ReplicaCall): void {
    if (isRelayed === true && !this.group.isLeader && !this.health.isLeaderless) this.health.onServedElsewhere();
  }

  /**
   * Prepares a serializable read or a watch. Like an etcd member, the replica must have every write acknowledged
   * through its store, even before a restart.
   */
  *prepareRead(call: ReplicaCall): Work<Authorizer> {
    if (!this.health.hasCaughtUp) yield* this.health.catchUp();
    if (this.health.isLeaderless) this.health.checkIsolationIfDue();
    const authorizer = yield* this.prepareMemberCall(call);
    if (this.health.isIsolated) throw ERRORS.misdirected;
    return authorizer;
  }

  /** Prepares a call about this member, such as Status, which must work without a quorum. */
  *prepareMemberCall({ caller }: Pick<ReplicaCall, "caller">): Work<Authorizer> {
    const acknowledgedWrites = this.health.waitForAcknowledged();
    if (acknowledgedWrites !== undefined) yield acknowledgedWrites;
    try {
      return new Authorizer(this.state, caller);
    } catch {
      // The keyspace, its CA or the user may be newer than what is applied here.
      yield* this.health.catchUp();
      return new Authorizer(this.state, caller);
    }
  }

  /** Ends when another entry has been applied, or the replica serves no more. */
  *nextEntry(): Work<void> {
    yield (this.#nextEntry ??= deferred()).promise;
  }

  /**
   * Reads unversioned state, which is inconsistent during an entry, as soon as the current entry ends. The callback
   * must not throw.
   */
  *betweenEntries<T>(read: () => T): Work<T> {
    if (!this.isApplying) return read();
    return yield* waitFor(new Promise<T>((resolve) => this.#deferredReads.push(() => resolve(read()))));
  }

  /** Resolves at the keyspace's next time slice, for async work that is not a generator. */
  nextSlice(queue: QueueName = "long"): Promise<void> {
    this.tenant.charge(SCAN_COST_MS.slice, queue);
    return new Promise((resolve) => this.tenant.run(() => (resolve(), false), queue));
  }

  /** Reads the next rows of a scan, and charges them to the keyspace. */
  async nextRows(iterator: RowIterator, queue?: QueueName): Promise<readonly Row[]> {
    const rows = await iterator.next();
    this.tenant.charge(
      rows.reduce((sum, { value }) => sum + SCAN_COST_MS.row + value.length * SCAN_COST_MS.byte, 0),
      queue,
    );
    await this.nextSlice(queue);
    this.requireOpen();
    return rows;
  }

  /** Throws SHUTTING_DOWN once the replica is closed, to end its background work. */
  requireOpen(): void {
    if (!this.#isClosed) return;
    const error = new RheaError("SHUTTING_DOWN", `keyspace ${this.name}: its replica here is stopping`);
    // Read the stack now. Raft keeps a failed group's error, and an unread stack would retain this replica and its
    // index.
    throw Object.assign(error, { stack: error.stack });
  }

  statusOf(error: unknown): Status {
    if (error instanceof EtcdError) return error;
    const failure = RheaError.from(error);
    if (!this.isServing) return ERRORS.replicaGone;
    if (failure.code === "CORRUPTION") {
      this.group.fail(failure);
      return ERRORS.replicaGone;
    }
    this.logger.log("error", "a keyspace's call failed", { keyspace: this.name, error: failure.message });
    return { code: CODE.internal, message: `rhea: the call failed on store ${this.host.storeId}: see its log` };
  }

  tick(nowMs: number): void {
    if (nowMs < this.#idleUntilMs && this.calls.size === 0) return;
    if (!this.isServing) {
      this.#redirectCalls();
      return;
    }
    if (this.#isRenewalLate) this.tenant.moveJobs("apply", "leases");
    this.stats.tick();
    this.#tickStreams(nowMs);
    this.#bookmarks.tick(nowMs);
    this.state.clearRecentRows();
    this.state.prefetcher.tick(nowMs);
    this.hub.clearIdleHistory();
    this.backlog.tick(nowMs);
    this.#leaderTasks.tick(nowMs);
    this.#indexLoader.tick(nowMs);
    this.followerCapacity.tick(nowMs, this.state.heapBytes);
    if (this.calls.size + this.state.leases.size === 0 && this.health.tryIdle(nowMs, IDLE_TICK_MS))
      this.#idleUntilMs = nowMs + IDLE_TICK_MS;
  }

  /** A store may be holding up renewals of this keyspace's leases. */
  onRenewalsDelayed(): void {
    this.#leaderTasks.leases.postpone(this.host.clock.monotonicMs());
  }

  endCalls(status: Status): void {
    for (const stream of this.streams) stream.onShutdown(status);
    for (const call of this.calls) call.fail(status);
  }

  close(): void {
    if (!this.#isClosed && !this.health.hasCaughtUp) this.group.setLoading(false);
    if (!this.#isClosed) this.tenant.weight = TENANT_WEIGHT.default;
    this.#isClosed = true;
    this.#redirectCalls();
  }

  /** Sends open calls back to their routers. A cleanly removed replica finishes those that cannot be retried. */
  #redirectCalls(): void {
    for (const stream of this.streams) stream.onShutdown(ERRORS.replicaGone);
    for (const call of this.calls) {
      if (!call.isPinnedToReplica) call.fail(ERRORS.misdirected);
      else if (this.#isClosed || !this.group.hasLeft) call.fail(ERRORS.replicaGone);
    }
    this.#endWaits();
  }

  #endWaits(): void {
    while (this.#deferredReads.length > 0) this.#deferredReads.pop()?.();
    this.#nextEntry?.resolve();
    this.#nextEntry = undefined;
  }

  /** Watchers must not wait in silence while their keyspace makes progress elsewhere. */
  #tickStreams(nowMs: number): void {
    const { health, streams } = this;
    const isLeaderless = health.tick(nowMs, streams.size > 0);
    for (const stream of streams) {
      const { requiresLeader, isRelayed = false } = stream.outbox.call;
      // The store with the connection may reach a leader that this one does not.
      // Never fail over in the middle of a response: without a leader, no replica could complete it.
      const isIdle = stream.outbox.queuedBytes === 0 && nowMs - stream.beganMs >= LEADERLESS_MS;
      const shouldFailOver = isRelayed && !requiresLeader && isIdle;
      if (isLeaderless && (nowMs >= health.failoverAtMs || shouldFailOver)) stream.onShutdown(ERRORS.replicaGone);
      else if (isLeaderless && requiresLeader && !health.isIsolated) stream.outbox.fail(ERRORS.noLeader);
      else if (isIdle && this.prefersLeader(isRelayed)) stream.onShutdown(ERRORS.replicaGone);
      else stream.tick(nowMs);
    }
  }

  /** A short command can write long rows: a value that it copies, keys that it deletes, a role that it changes. */
  #chargeRow(bytes: number): void {
    const paid = Math.min(bytes, this.#prechargedBytes);
    this.#prechargedBytes -= paid;
    this.tenant.charge((bytes - paid) * COST_MS.byte, "apply");
  }

  async #load(): Promise<void> {
    await this.#indexLoader.load();
    this.#loading = undefined;
    this.#applyWeight();
    void this.health.probe();
  }

  #applyWeight(): void {
    if (!this.#isClosed) this.tenant.weight = weightOf(this.state.record.settings);
  }

  *#applyEntry(commands: readonly Committed[], timestamp: number, publish: () => void, finish: () => void): Work<void> {
    const { state } = this;
    const before = state.record;
    this.isApplying = true;
    this.#idleUntilMs = 0;
    let hasWaited = false;
    for (const [at, { command, featureLevel, proposer }] of commands.entries()) {
      if (at > 0) yield;
      const { action, request, caller, secret } = KeyspaceCommand.decode(command);
      const proposal = proposer instanceof Proposal ? proposer : undefined;
      const reply = proposal && Reply.withHeapLimit(this.host);
      const { record } = state;
      this.#prechargedBytes = proposal === undefined ? Infinity : command.length;
      const waitForRows = (loading: Promise<void>): Work<void> => {
        const later = hasWaited ? [] : commands.slice(at + 1);
        hasWaited = true;
        return this.#waitForRows(loading, later);
      };
      try {
        yield* applyCommand(action, { state, request, caller, secret, timestamp, featureLevel, reply, waitForRows });
        if (reply !== undefined) proposal?.answer(reply.field(1, this.header(state.revision)));
      } catch (error) {
        if (!(error instanceof EtcdError)) throw error;
        proposal?.answer(error);
      }
      // Reauthorize before the next command, which may recreate the keyspace or write data that a caller may no longer
      // see.
      if (state.record !== record) yield* this.#reauthorize(record);
      if (state.record.compactedRevision === record.compactedRevision) continue;
      for (const stream of this.streams) if (stream.preloadCompacted()) yield;
      for (const outbox of this.calls) outbox.onCompaction();
    }
    publish();
    this.stats.onApplied(commands.reduce((sum, { command }) => sum + command.length, 0));
    this.isApplying = false;
    this.hub.publish(state.takeChanges());
    if (state.record !== before) this.#applyWeight();
    if (state.record !== before) this.#leaderTasks.sweep();
    if (state.record.compactedRevision !== before.compactedRevision) this.#bookmarks.send();
    this.#endWaits();
    finish();
  }

  /** Also prefetches for the entry's later commands, so that the entry waits once instead of once per command. */
  *#waitForRows(loading: Promise<void>, later: readonly Committed[]): Work<void> {
    const loads = [loading];
    for (const { command } of later) {
      yield;
      const load = prefetchCommand(this.state, command);
      if (load !== undefined) loads.push(load);
    }
    yield (this.applyPrefetch = Promise.all(loads));
    this.applyPrefetch = undefined;
  }

  /** Ends the calls that are no longer authorized. */
  *#reauthorize(before: KeyspaceState["record"]): Work<void> {
    const { record } = this.state;
    const isSameAccess =
      record.isAuthEnabled === before.isAuthEnabled && isDeepStrictEqual(record.settings, before.settings);
    if (record.state !== before.state || !isSameAccess) {
      for (const outbox of this.calls) {
        try {
          if (outbox.call.caller !== null) requireAccess(this.state, outbox.call.caller);
        } catch {
          outbox.fail(ERRORS.accessChanged);
        }
      }
    }
    if (record.authRevision === before.authRevision && record.isAuthEnabled === before.isAuthEnabled) return;
    for (const stream of this.streams) {
      yield* stream.reauthorize();
      yield;
    }
  }
}
