/**
 * One replica (peer) of a region, a key range replicated by one raft group. Holds its in-memory state and request
 * queues, and persists its metadata atomically with its writes.
 */
import { InvariantError, type RheaError, type KeyRange } from "@rhea/common";
import { CommandKind, FenceMode, type Command } from "@rhea/proto";
import type { CommittedEntry, ConfState, RaftHost, RaftNode } from "@rhea/raft";
import { ChangedKeys } from "../key-tracking/changed-keys.js";
import type { TrackingBudget } from "../key-tracking/tracking-budget.js";
import type { ChangeLogs } from "../changelog/change-logs.js";
import { RegionChanges } from "./watch/region-changes.js";
import { WatchWaits } from "./watch/watch-waits.js";
import type { RegionState } from "../base/api.js";
import type { DiskReservations } from "../base/disk-reservations.js";
import type { RangeIndex } from "../base/range-index.js";
import { ExpiryHint } from "./expiry/expiry-hint.js";
import type { ExpiryIndexes } from "./expiry/expiry-indexes.js";
import type { Epoch, RegionDescriptor } from "../format/descriptor.js";
import { encodeEntry } from "../format/entry.js";
import { applyStateKey, regionKey, sessionKey } from "../format/keys.js";
import type { MergeState } from "../format/merge-state.js";
import { encodeApplyState, encodeRegionRecord, type RegionFence } from "../format/region-record.js";
import type { ApplyState, HistoryClock, RegionRecord } from "../format/region-record.js";
import type { KvEngine } from "../kv/engine.js";
import type { KeySample } from "../overlay/key-sample.js";
import type { LocalRecord, OverlayParticipant } from "../overlay/overlay.js";
import type { ReadonlySessions } from "../sessions/region-sessions.js";
import type { RangeTombstones } from "../tombstones/range-tombstones.js";
import type { PinnedStates } from "./verify/pinned-states.js";
import { notServedError } from "./epoch-errors.js";
import { RegionLoad } from "./load.js";
import { RegionSize } from "./size/region-size.js";
import { LockWaits } from "./lock-waits.js";
import { SharedProposal } from "./shared-proposal.js";
import type { ReadonlyPolicies } from "./policies/policy-index.js";
import { ProposalQueue } from "./proposals.js";
import { ReadQueue } from "./reads.js";
import { RecentWrites } from "./snapshot-reads/recent-writes.js";
import type { ReadonlyRegionTime } from "./region-time.js";
import { ReplicatedState, type StoredRegion } from "./replicated-state.js";
import type { PendingCommand } from "./reply-sink.js";
import type { RegionView, StoreView } from "./view.js";
import { IntentIndex, type ReadonlyIntents } from "./transactions/intent-index.js";
import { Reservations } from "./transactions/reservations.js";
import { IntentWaitQueue } from "./transactions/wait-queue.js";

/** What is kept with the rows of a peer that has ended. */
export type RetainedRegion = Pick<StoredRegion, "record" | "applied"> & { readonly sessions: ReadonlySessions };

/** A child region that a split creates on this store. */
export interface ChildPlan {
  readonly descriptor: RegionDescriptor;
  readonly peerId: number;
}

/** The store's merges as its regions see them. */
export interface RegionMerges {
  /** Applied here, since the start. */
  readonly counts: { merged: number; rolledBack: number };
  readonly isClosed: boolean;
  /** See `RegionHandle.merge`. */
  merge(target: Region, source: RegionDescriptor, epoch: Epoch): Promise<void>;
  /** Called when a merge commit is applied, to clean up the source's raft group. */
  onMerged(source: Region): void;
  /**
   * Destroys the merge source if the target skips the commit through a snapshot. Call it before installing that
   * snapshot.
   */
  freeRange(target: Region, incoming: RegionDescriptor): Promise<void>;
}

/** One entry's commands. `pending` is set if they were proposed on this store. */
export type KeyspaceCommands = readonly {
  readonly command: Command;
  readonly featureLevel: number;
  readonly pending: PendingCommand | undefined;
}[];

/** The store's keyspaces as its regions see them. */
export interface RegionKeyspaces {
  /** Applies an entry of a keyspace's commands, and sets the applied index. */
  apply(region: Region, entry: CommittedEntry, commands: KeyspaceCommands): void | Promise<void>;
  /** Unloads the region's keyspace, before its rows are replaced. */
  forget(region: Region): void;
  /** Loads its keyspace from the rows, unless it is loaded. `savedIndex` came with them from another replica. */
  reconcile(region: Region, savedIndex?: Uint8Array): void;
  /** The file of its keyspace's saved index, which is never ahead of the rows in the engine. */
  savedIndexOf(region: Region): Promise<Uint8Array | undefined> | undefined;
  /** No lease of its keyspace ends before this region time. Infinity: there is none. */
  earliestLeaseEnd(region: Region): number;
  /** Whether it has calls that no other replica could finish. */
  hasPinnedCalls(region: Region): boolean;
}

/** The store as its regions see it. The store engine provides it, and is called back through it. */
export interface RegionContext extends StoreView {
  readonly kv: KvEngine;
  readonly sample: KeySample;
  readonly tombstones: RangeTombstones;
  readonly ranges: RangeIndex<Region>;
  readonly diskReservations: DiskReservations;
  readonly host: RaftHost;
  readonly changeLogs: ChangeLogs;
  readonly expiryIndexes: ExpiryIndexes;
  readonly trackingBudget: TrackingBudget;
  readonly merges: RegionMerges;
  readonly keyspaces: RegionKeyspaces;
  /** States pinned for replica consistency checks. */
  readonly pinnedStates: PinnedStates;
  /** Called when an applied entry proves that the cluster has reached this feature level. */
  onFeatureLevel(level: number): void;
  /** Whether a split may create this child here: no tombstone, corruption marker or existing peer prevents it. */
  mayCreateChild(plan: ChildPlan): boolean;
  /** Registers and starts a child whose records are durable. */
  startChild(child: Region, campaign: boolean): void;
  /**
   * Retains data that no local region owns any more. Persisted with the next batch. `reason` is a clause for
   * `rheactl kept`.
   */
  retain(stored: RetainedRegion, reason: string): void;
  /** Resolves when the range has no data of former regions and no hidden rows. Call it before writing there. */
  evacuateRange(range: KeyRange): Promise<void>;
  /** This peer is no member any more: destroys it once the members can do without its vote. */
  destroyRemoved(region: Region): void;
  onLeadership(region: Region, isLeader: boolean, term: number): void;
  onChanged(region: Region): void;
  /** Called when the region's applied state is added to an engine batch. */
  onStored(region: Region): void;
  onFault(region: Region, error: RheaError): void;
  /** Durably marks the peer as corrupt. Called during apply, which must throw the returned error. */
  markCorrupt(region: Region, reason: string): RheaError;
  /** Commands applied, errors answered: for metrics. */
  onApplied(commands: number): void;
  /** Called once for each CMD_INVOKE that is applied, and not for its retries. */
  onInvoked(command: Command): void;
  /** Called when this store stops applying the log of a range. */
  onInvocationsMissed(range: KeyRange): void;
  onSnapshotApplied(range: KeyRange): void;
}

/** What a peer derives from its stored records besides the replicated state, and may differ from other replicas in. */
interface LocalState {
  /** Only apply starts and stops the recording, but each peer has changelogs of its own. */
  readonly changes: RegionChanges;
  readonly expiries: ExpiryHint;
  /** Invariant: durableIndex <= appliedIndex. */
  durableIndex: number;
  logStarted: boolean;
  isRecordDirty: boolean;
  isRecordDurable: boolean;
}

/**
 * A region's peer. Its replicated state is read-only here: an entry changes it through {@link Region.beginEntry} and
 * {@link Region.advance}, and a snapshot through {@link Region.replaceState}. {@link Region.overrideDescriptor} and
 * {@link Region.onAbsorbed} are for a peer that follows no log. The fields are this peer's own.
 */
export class Region implements RegionView, OverlayParticipant {
  readonly context: RegionContext;
  readonly regionId: number;
  readonly peerId: number;
  readonly proposals: ProposalQueue;
  readonly reads: ReadQueue;
  readonly reservations: Reservations = new Reservations(this);
  readonly lockWaits: LockWaits = new LockWaits(this);
  readonly watchWaits: WatchWaits = new WatchWaits(this);
  readonly intentWaits: IntentWaitQueue = new IntentWaitQueue(this);
  readonly recentWrites: RecentWrites = new RecentWrites(this);
  isAheadOfRevision = false;
  readonly load: RegionLoad = new RegionLoad();
  readonly size: RegionSize;
  /** For incremental backups, which rely on every change to a row raising `revision`. */
  readonly changedKeys: ChangedKeys;
  /** Proposals that renew the lease under which changes are recorded for watches. */
  readonly renewals: RegionView["renewals"];
  state: RegionState;
  node: RaftNode | undefined;
  /** Why this peer has failed. */
  fault: RheaError | undefined;
  /** Direct engine work on the range is in progress: apply, reads and snapshots wait for it. */
  exclusive: Promise<void> | undefined;
  /**
   * Set if a snapshot install or range deletion was interrupted. Data is partly missing until that operation is redone.
   */
  unfinished: "snapshot" | "deletion" | undefined;
  leaderId = 0;
  /** When this peer began to lead or its members changed last, monotonic ms. */
  membersSinceMs: number;
  readonly #clockAdvance: SharedProposal;
  #replicated: ReplicatedState;
  #local: LocalState;
  /** When this peer last saw a session go, or took over a state whose past it does not know. Monotonic ms. */
  #forgotAtMs: number;

  constructor(context: RegionContext, stored: StoredRegion) {
    const { record, applied } = stored;
    this.context = context;
    this.regionId = record.descriptor.regionId;
    this.peerId = record.peerId;
    this.state = record.awaitingSnapshot ? "awaiting" : "live";
    this.#replicated = new ReplicatedState(this, stored);
    this.#local = this.#localStateOf(stored);
    this.unfinished = unfinishedIn(stored);
    this.size = new RegionSize(context.sample, () => this.descriptor, applied);
    this.proposals = new ProposalQueue(this);
    this.reads = new ReadQueue(this);
    this.changedKeys = new ChangedKeys(context.trackingBudget);
    this.#clockAdvance = new SharedProposal(this.proposals);
    this.renewals = { plain: new SharedProposal(this.proposals), withPrevious: new SharedProposal(this.proposals) };
    this.membersSinceMs = this.#forgotAtMs = context.env.clock.monotonicMs();
  }

  #localStateOf({ record, applied }: StoredRegion): LocalState {
    return {
      changes: new RegionChanges(this, record.recording),
      expiries: new ExpiryHint(applied.earliestExpiry),
      durableIndex: applied.index,
      logStarted: record.logStarted,
      isRecordDirty: false,
      isRecordDurable: true,
    };
  }

  /** Replaced on a change, never mutated: sweep cursors and the proposal queue compare it or its epoch by identity. */
  get descriptor(): RegionDescriptor {
    return this.#replicated.descriptor;
  }

  get confState(): ConfState {
    return this.#replicated.confState;
  }

  /** Set while the region is part of a merge. */
  get mergeState(): MergeState | undefined {
    return this.#replicated.mergeState;
  }

  /** Replaced on a change, never mutated. */
  get fence(): RegionFence | undefined {
    return this.#replicated.fence;
  }

  get appliedIndex(): number {
    return this.#replicated.appliedIndex;
  }

  get appliedTerm(): number {
    return this.#replicated.appliedTerm;
  }

  get revision(): number {
    return this.#replicated.revision;
  }

  get sequenceFloor(): number {
    return this.#replicated.sequenceFloor;
  }

  get time(): ReadonlyRegionTime {
    return this.#replicated.time;
  }

  get historyClock(): HistoryClock | undefined {
    return this.#replicated.historyClock;
  }

  get sessions(): ReadonlySessions {
    return this.#replicated.sessions;
  }

  get intents(): ReadonlyIntents {
    return this.#replicated.intents;
  }

  get policies(): ReadonlyPolicies {
    return this.#replicated.policies;
  }

  get changes(): RegionChanges {
    return this.#local.changes;
  }

  get expiries(): ExpiryHint {
    return this.#local.expiries;
  }

  get durableIndex(): number {
    return this.#local.durableIndex;
  }

  /** Whether it is the source of a merge, and serves nothing. */
  get isFrozen(): boolean {
    return this.mergeState?.state === "frozen";
  }

  /** Whether its cluster is not the primary, so that it serves no client. */
  get isFenced(): boolean {
    return this.fence !== undefined && this.fence.mode !== FenceMode.FENCE_OPEN;
  }

  /** Whether this peer has applied its own removal: it only votes now, for members that have not. */
  get hasLeft(): boolean {
    return this.state === "live" && !this.descriptor.peers.some(({ peerId }) => peerId === this.peerId);
  }

  /** Whether data are partly gone: nobody may read them. */
  get isIncomplete(): boolean {
    return this.unfinished !== undefined;
  }

  /**
   * Whether range, epoch, members and merge state are on disk as they are here. Other stores rely on it to commit
   * merges and delete data.
   */
  get isRecordDurable(): boolean {
    return this.#local.isRecordDurable;
  }

  get isLeader(): boolean {
    return this.state === "live" && this.fault === undefined && this.node?.isLeader === true;
  }

  /** Whether this peer leads, but has yet to apply the entry that began its term. */
  get isCatchingUp(): boolean {
    return this.isLeader && this.appliedTerm < (this.node?.term ?? 0);
  }

  get leader(): { readonly peerId: number; readonly storeId: number } | undefined {
    const peer = this.descriptor.peers.find(({ peerId }) => peerId === this.leaderId);
    return peer === undefined ? undefined : { peerId: peer.peerId, storeId: peer.storeId };
  }

  /** The group's node. Throws REGION_NOT_FOUND before it has started and after it has gone. */
  requireNode(): RaftNode {
    if (this.node !== undefined && this.state !== "destroyed" && !this.hasLeft) return this.node;
    throw notServedError(this);
  }

  /** For how long the region has forgotten no session, at least. */
  rememberedMs(): number {
    this.#noteForgetting();
    return Math.floor(this.context.env.clock.monotonicMs() - this.#forgotAtMs);
  }

  #noteForgetting(): void {
    if (this.#replicated.sessions.takeHasForgotten()) this.#forgotAtMs = this.context.env.clock.monotonicMs();
  }

  /** Advances region time with a no-op entry, or joins one in flight, whose timestamp may be older. */
  advanceClock(): Promise<void> {
    return this.#clockAdvance.run({ kind: CommandKind.CMD_NOOP });
  }

  /**
   * Takes the timestamp and level of the entry that is about to be applied. `isOwn`: it was proposed here.
   * `change` may be stored before the entry counts as applied, so repeating it must change nothing.
   */
  beginEntry(timestamp: number, isOwn: boolean, featureLevel = 0, change?: (state: ReplicatedState) => void): void {
    const { time, sessions } = this.#replicated;
    change?.(this.#replicated);
    time.advance(timestamp, isOwn);
    sessions.keys.migrate(featureLevel, time.timestamp);
  }

  /** Runs an entry's change and counts the entry as applied. Throws InvariantError if it is not the next one. */
  advance({ index, term }: Pick<CommittedEntry, "index" | "term">, change?: (state: ReplicatedState) => void): void {
    const state = this.#replicated;
    if (index !== state.appliedIndex + 1 || term < state.appliedTerm) {
      const applied = `${state.appliedIndex} of term ${state.appliedTerm}`;
      throw new InvariantError(`region ${this.regionId}: entry ${index} of term ${term} after applied ${applied}`);
    }
    change?.(state);
    this.#noteForgetting();
    if (term !== state.appliedTerm) this.proposals.resume();
    state.appliedIndex = index;
    state.appliedTerm = term;
    this.unfinished = undefined;
    this.changes.endEntry();
    this.proposals.onApplied();
    // The overlay waits for the log before it writes a batch, so the group's log record is durable before this flag.
    if (!this.#local.logStarted) this.#local.logStarted = this.#local.isRecordDirty = true;
    if (this.state !== "destroyed") this.context.overlay.markDirty(this);
  }

  /**
   * Changes the descriptor outside the log. That is safe only where no other replica must agree: before a peer's first
   * snapshot, after its destruction, or in a forced recovery.
   */
  overrideDescriptor(descriptor: RegionDescriptor, { endsMerge = false } = {}): void {
    if (endsMerge) this.#replicated.setMergeState(undefined);
    this.#replicated.overrideDescriptor(descriptor);
  }

  /** Ends the source of a committed merge. Its blocked requests fail now, and are retried at the target. */
  onAbsorbed(): void {
    this.state = "destroyed";
    this.#replicated.intents = new IntentIndex();
    this.intentWaits.wake();
  }

  /** Stores the region's record with the next batch. */
  markRecordDirty(): void {
    this.#local.isRecordDirty = true;
    this.#local.isRecordDurable = false;
    this.context.overlay.markDirty(this);
    this.context.overlay.requestFlush();
  }

  /** Takes the state of an installed snapshot, which is durable already. */
  replaceState(stored: StoredRegion): void {
    const { applied } = stored;
    this.watchWaits.wakeAll();
    this.#replicated = new ReplicatedState(this, stored);
    this.#forgotAtMs = this.context.env.clock.monotonicMs();
    this.#local = this.#localStateOf(stored);
    this.unfinished = unfinishedIn(stored);
    this.size.reset({ bytes: applied.approximateSize, keys: applied.approximateKeys }, true);
    this.intentWaits.wake();
    this.changedKeys.clear(applied.revision);
    if (this.state !== "destroyed") this.state = "live";
    this.context.ranges.touch();
    this.context.onStored(this);
  }

  applyState(): ApplyState {
    return {
      index: this.appliedIndex,
      term: this.appliedTerm,
      revision: this.revision,
      timestamp: this.time.timestamp,
      approximateSize: this.size.bytes,
      approximateKeys: this.size.keys,
      sizeState: this.size.storedState,
      earliestExpiry: this.expiries.earliest,
      ...(this.sequenceFloor > 0 && { sequenceFloor: this.sequenceFloor }),
      ...(this.historyClock && { historyClock: this.historyClock }),
    };
  }

  record(): RegionRecord {
    return {
      descriptor: this.descriptor,
      peerId: this.peerId,
      confState: this.confState,
      logStarted: this.#local.logStarted,
      awaitingSnapshot: this.state === "awaiting",
      halfDeletedAt: this.unfinished === "deletion" ? this.appliedIndex : undefined,
      recording: this.changes.stored(),
      mergeState: this.mergeState,
      fence: this.fence,
    };
  }

  /** All that is stored of the peer, as it is now. */
  stored(): RetainedRegion {
    return { record: this.record(), applied: this.applyState(), sessions: this.sessions };
  }

  collect(put: (key: string, value: LocalRecord) => void): () => void {
    const index = this.appliedIndex;
    this.context.onStored(this);
    if (this.#local.isRecordDirty) put(regionKey(this.regionId), encodeRegionRecord(this.record()));
    this.#local.isRecordDirty = false;
    put(applyStateKey(this.regionId), encodeApplyState(this.applyState()));
    for (const [clientId, record] of this.#replicated.sessions.takeDirty())
      put(sessionKey(this.regionId, clientId), record);
    return () => {
      this.#local.durableIndex = Math.max(this.#local.durableIndex, index);
      if (!this.#local.isRecordDirty) this.#local.isRecordDurable = true;
    };
  }

  /**
   * Runs work that changes the range over several engine batches, after flushing the overlay. Reads and snapshots wait
   * for it. This is not a mutex: calls must not overlap, so only apply and snapshot installs use it.
   */
  async runExclusive(work: () => Promise<void>): Promise<void> {
    const done = (async () => {
      await this.context.overlay.flush();
      await work();
    })();
    this.exclusive = done;
    try {
      await done;
    } finally {
      this.exclusive = undefined;
    }
  }

  /** Marks this peer as failed. It steps down, and PD replaces it. */
  reportFault(error: RheaError): void {
    if (this.fault !== undefined) return;
    const leads = this.isLeader;
    this.fault = error;
    this.context.onFault(this, error);
    if (!leads) return;
    try {
      // Applying anything now throws the fault, and the host ends a group whose state machine throws: others elect a
      // leader.
      const { epoch } = this.descriptor;
      this.requireNode().apply({ data: encodeEntry({ timestamp: this.time.timestamp, ...epoch, commands: [] }) });
    } catch {
      // No longer the leader: nothing to give up.
    }
  }

  /** Fails queued requests and wakes parked reads. */
  failPending(error: RheaError): void {
    this.proposals.failAll(error);
    this.reads.failAll(error);
    this.lockWaits.wakeAll();
    this.reservations.wakeAll();
    this.watchWaits.wakeAll();
  }
}

function unfinishedIn({ record, applied }: StoredRegion): Region["unfinished"] {
  return record.halfDeletedAt === applied.index ? "deletion" : undefined;
}
