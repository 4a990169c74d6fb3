import { EMPTY_BYTES, InvariantError, RheaError, invariant } from "@rhea/common";
import { applyConfChangeTo, restoreMembership, type ChangedMembership, type NewMemberOptions } from "./conf-change.js";
import { resolveRaftConfig, type RaftConfig, type ResolvedRaftConfig } from "./config.js";
import { payloadSize } from "./entry-size.js";
import { FIRST_RESET_TERM, generationOf } from "./generation.js";
import { makeMessage, waitsForStorage } from "./message.js";
import { ProgressTracker, voterIds } from "./tracker.js";
import { RaftLog } from "./raft-log.js";
import { Lease } from "./lease.js";
import { ReadOnlyQueue } from "./read-only.js";
import type { DropReason } from "./errors.js";
import type { EmitEvent } from "./unstable.js";
import { NO_PEER } from "./types.js";
import type { ConfChangeV2, Entry, HardState, Message, PeerId, RaftStateType, ReadState, Snapshot } from "./types.js";

/** The outcome of a step: anything but "ok" means that a proposal did not enter the log. */
export type RaftStepResult = "ok" | DropReason;

/** The kind of campaign: a pre-vote, a regular election, or one that the leader ordered to transfer leadership. */
export type CampaignType = "preElection" | "election" | "transfer";

/** Marks vote requests that a leader asked for: leases do not hold them up. Other builds compare these bytes. */
export const TRANSFER_CONTEXT: Uint8Array = Buffer.from("CampaignTransfer");

const NO_PRIORITIES: ReadonlyMap<PeerId, number> = new Map();

/**
 * The state of one peer and its transitions between roles. The steps of each role (step-leader, step-candidate,
 * step-follower) work on it, and `Raft` adds what drives them.
 */
export class Peer {
  readonly config: ResolvedRaftConfig;
  readonly id: PeerId;
  readonly log: RaftLog;
  readonly tracker = new ProgressTracker();
  readonly emit: EmitEvent;
  /** Invariant: never decreases, and a vote once cast in a term stays. */
  term = 0;
  vote: PeerId = NO_PEER;
  lead: PeerId = NO_PEER;
  state: RaftStateType = "follower";
  isLearner = false;
  /** Messages that may be sent at once. Invariant: none is addressed to this peer. */
  msgs: Message[] = [];
  /**
   * Messages that may be sent only once all state so far (term, vote, entries, snapshot, including writes in progress)
   * is durable: append and vote responses, refusals too, and the acknowledgements of a leader or candidate to itself.
   */
  msgsAfterAppend: Message[] = [];
  readStates: ReadState[] = [];
  readonly reads = new ReadOnlyQueue();
  /**
   * Reads that arrived before this leader committed an entry of its own term; until then it cannot know the commit
   * index.
   */
  postponedReads: Message[] = [];
  leadTransferee: PeerId = NO_PEER;
  /**
   * Whether this leader has told another peer to campaign at once, which makes leases unsafe for the rest of the term.
   */
  leaseForfeited = false;
  /** Present only if lease reads are configured. */
  readonly lease: Lease | undefined;
  /** Ticks since this peer started. */
  ticks = 0;
  /** The members' election priorities, as set by the host. An entry for this peer overrides its configured priority. */
  priorities: ReadonlyMap<PeerId, number> = NO_PRIORITIES;
  /** The number of election timeouts since this peer last knew a leader; counted only by peers with a priority. */
  timeoutsWithoutLeader = 0;
  /**
   * Whether this peer has run before, in which case it may have promised a leader not to vote within an election
   * timeout of its last heartbeat.
   */
  protected readonly hasRunBefore: boolean;
  /**
   * Invariant: at or beyond the index of the last membership change not applied; further changes wait until it is
   * applied.
   */
  pendingConfIndex = 0;
  /**
   * Commits up to this index are announced to followers at once. Later ones are piggybacked on the next append or
   * heartbeat.
   */
  eagerCommitIndex = 0;
  /** The leader's estimate, never too high, of the payload bytes in its uncommitted tail. */
  uncommittedBytes = 0;
  electionElapsed = 0;
  heartbeatElapsed = 0;
  /** Drawn from [electionTick, 2 * electionTick) each time this peer becomes a follower, candidate or leader. */
  randomizedElectionTimeout = 0;

  constructor(config: RaftConfig) {
    this.config = resolveRaftConfig(config);
    this.id = this.config.id;
    const { onEvent } = config;
    this.emit = onEvent && ((event) => onEvent({ ...event, id: this.id }));
    const { storage, applied, maxCommittedSizePerReady } = this.config;
    const { readOnlyOption, electionTick } = this.config;
    this.lease = readOnlyOption === "leaseBased" ? new Lease(electionTick) : undefined;
    this.log = new RaftLog(storage, maxCommittedSizePerReady, this.emit, this.config.applyUnstable);
    const { hardState, confState } = storage.initialState();
    this.hasRunBefore = hardState.term > 0;
    const last = this.log.last();
    this.adoptMembership(restoreMembership(confState, this.newMemberOptions()));
    if (hardState.term !== 0 || hardState.vote !== 0 || hardState.commit !== 0) this.#loadHardState(hardState);
    if (applied > 0) this.log.appliedTo(applied, 0);
    this.becomeFollower(this.term, NO_PEER);
    this.emit?.({
      kind: "started",
      voters: voterIds(this.tracker.conf),
      term: this.term,
      commit: this.log.committed,
      applied: this.log.applied,
      last,
    });
  }

  /** Queues a message, with this peer as its sender and its term where the type wants one. */
  send(fields: Partial<Message> & Pick<Message, "type" | "to">): void {
    const { type } = fields;
    let term = fields.term ?? 0;
    if (type === "vote" || type === "voteResp" || type === "preVote" || type === "preVoteResp") {
      if (term === 0) throw new InvariantError(`peer ${this.id}: ${type} needs a term`);
    } else {
      if (term !== 0)
        throw new InvariantError(`peer ${this.id}: ${type} carries term ${term}, but its term is not free to choose`);
      // A forwarded proposal or read counts in whatever term its receiver leads.
      if (type !== "prop" && type !== "readIndex") term = this.term;
    }
    const from = fields.from ?? NO_PEER;
    const message = makeMessage(fields, from === NO_PEER ? this.id : from, term);
    if (waitsForStorage(type)) {
      this.msgsAfterAppend.push(message);
    } else {
      if (message.to === this.id) throw new InvariantError(`peer ${this.id}: ${type} is addressed to itself`);
      this.msgs.push(message);
    }
  }

  /** Appends a leader's entries, giving them term and index; false when the limit on uncommitted bytes refuses them. */
  appendEntries(entries: readonly Entry[]): boolean {
    if (this.state !== "leader") throw new InvariantError(`peer ${this.id}: a ${this.state} cannot create entries`);
    if (!this.#increaseUncommitted(payloadSize(entries))) {
      this.emit?.({ kind: "proposalOverLimit" });
      return false;
    }
    const next = this.log.lastIndex() + 1;
    const { term } = this;
    const index = this.log.append(
      entries.map((e, i): Entry => ({ term, index: next + i, type: e.type, data: e.data })),
    );
    this.eagerCommitIndex = index;
    // The leader acknowledges its own entries only once they are stored, like everybody else.
    this.send({ type: "appResp", to: this.id, index });
    return true;
  }

  becomeFollower(term: number, lead: PeerId): void {
    this.#reset(term);
    this.lead = lead;
    if (lead !== NO_PEER) this.timeoutsWithoutLeader = 0;
    this.state = "follower";
    this.emit?.({ kind: "becameFollower", term: this.term });
  }

  becomeCandidate(): void {
    if (this.state === "leader") throw new InvariantError(`peer ${this.id}: a leader cannot become candidate`);
    this.#reset(this.term + 1);
    this.vote = this.id;
    this.state = "candidate";
    this.emit?.({ kind: "becameCandidate", term: this.term });
  }

  /** Changes neither term nor vote. */
  becomePreCandidate(): void {
    if (this.state === "leader") throw new InvariantError(`peer ${this.id}: a leader cannot become pre-candidate`);
    this.tracker.votes.clear();
    this.lead = NO_PEER;
    this.state = "preCandidate";
    this.emit?.({ kind: "becamePreCandidate", term: this.term });
  }

  becomeLeader(): void {
    invariant(this.state === "candidate", `peer ${this.id}: a ${this.state} cannot become leader`);
    invariant(this.vote === this.id, `peer ${this.id}: won term ${this.term}, but voted for ${this.vote}`);
    this.#reset(this.term);
    this.lead = this.id;
    this.timeoutsWithoutLeader = 0;
    this.state = "leader";
    const self = this.tracker.get(this.id);
    if (self === undefined) throw new InvariantError(`peer ${this.id}: won an election without being a member`);
    self.becomeReplicate();
    self.recentActive = true;
    // There may be a membership change in the tail: waiting for all of it is safe, and cheaper than scanning it.
    this.pendingConfIndex = this.log.lastIndex();
    if (!this.appendEntries([{ term: 0, index: 0, type: "normal", data: EMPTY_BYTES }])) {
      throw new InvariantError(`peer ${this.id}: the empty entry of a new leader was refused`);
    }
    this.emit?.({ kind: "becameLeader", term: this.term });
  }

  /** Starts an election, unless this peer leads already or must not. */
  hup(type: CampaignType): void {
    if (this.state === "leader") {
      this.emit?.({ kind: "campaignIgnoredAsLeader" });
    } else if (!this.isPromotable() || this.#lacksReset()) {
      this.emit?.({ kind: "campaignIgnoredUnpromotable" });
    } else if (this.log.hasUnappliedConfChange()) {
      this.emit?.({ kind: "campaignIgnoredPendingConfChange", term: this.term });
    } else {
      this.emit?.({ kind: "electionStarted", term: this.term });
      this.campaign(type);
    }
  }

  /** Asks all voters for their vote, or whether they would give it. */
  campaign(type: CampaignType): void {
    const isPreVote = type === "preElection";
    if (isPreVote) this.becomePreCandidate();
    else this.becomeCandidate();
    const term = isPreVote ? this.term + 1 : this.term;
    const request = isPreVote ? "preVote" : "vote";
    const last = this.log.last();
    const commit = isPreVote && this.config.commitWithPreVote ? this.log.committed : 0;
    const rejectHint = commit === 0 ? 0 : this.log.term(commit);
    for (const to of voterIds(this.tracker.conf)) {
      if (to === this.id) {
        this.send({ type: isPreVote ? "preVoteResp" : "voteResp", to, term });
        continue;
      }
      this.emit?.({ kind: "voteRequested", last, type: request, to, term: this.term });
      const context = type === "transfer" ? TRANSFER_CONTEXT : undefined;
      this.send({ type: request, to, term, index: last.index, logTerm: last.term, commit, rejectHint, context });
    }
  }

  /** Whether this peer may be elected: a voter, with no snapshot still to be installed. */
  isPromotable(): boolean {
    const self = this.tracker.get(this.id);
    return self !== undefined && !self.isLearner && this.log.unstable.snapshot === undefined;
  }

  /**
   * Whether this peer has yet to apply a forced reset of the group: it would campaign in an abandoned configuration.
   */
  #lacksReset(): boolean {
    const { log, term } = this;
    return term >= FIRST_RESET_TERM && generationOf(log.term(log.applied)) !== generationOf(term);
  }

  /**
   * Moves the commit index as far as a quorum allows; only entries of the current term commit by counting (thesis
   * 3.6.2).
   */
  maybeCommit(): boolean {
    if (this.state !== "leader") throw new InvariantError(`peer ${this.id}: a ${this.state} cannot commit by counting`);
    return this.log.maybeCommit(this.tracker.committedIndex(), this.term);
  }

  hasCommittedInTerm(): boolean {
    return this.log.term(this.log.committed) === this.term;
  }

  /** Returns why a change cannot be applied to the membership in effect, or undefined if it can. */
  whyConfChangeDoesNotFit(change: ConfChangeV2): string | undefined {
    try {
      applyConfChangeTo(this.tracker, this.newMemberOptions(), change);
      return undefined;
    } catch (error) {
      if (error instanceof RheaError && error.code === "OPERATION_REFUSED") return error.message;
      throw error;
    }
  }

  protected adoptMembership({ conf, progress }: ChangedMembership): void {
    this.tracker.replace(conf, progress);
    this.emit?.({ kind: "membershipSwitched", conf });
    this.isLearner = this.tracker.get(this.id)?.isLearner ?? false;
  }

  /**
   * Replaces the log and membership with a snapshot's. Returns false if the snapshot has nothing new or does not list
   * this peer.
   */
  restore(snapshot: Snapshot): boolean {
    const { index, term, confState } = snapshot.metadata;
    if (index <= this.log.committed) return false;
    if (this.state !== "follower") {
      this.emit?.({ kind: "snapshotOnNonFollower" });
      this.becomeFollower(this.term + 1, NO_PEER);
      return false;
    }
    // Whoever is in learnersNext is also in votersOutgoing.
    const members = [confState.voters, confState.learners, confState.votersOutgoing];
    if (!members.some((ids) => ids.includes(this.id))) {
      this.emit?.({ kind: "snapshotWithoutSelf", conf: confState });
      return false;
    }
    if (this.log.matchesTerm(index, term)) {
      const last = this.log.last();
      this.emit?.({ kind: "snapshotFastForwarded", commit: this.log.committed, last, snapshot: { index, term } });
      this.log.commitTo(index);
      return false;
    }
    this.log.restore(snapshot);
    this.tracker.votes.clear();
    this.adoptMembership(restoreMembership(confState, this.newMemberOptions()));
    this.emit?.({ kind: "logRestored", commit: this.log.committed, last: this.log.last(), snapshot: { index, term } });
    return true;
  }

  #reset(term: number): void {
    // Returning to an earlier term would allow a second vote in it.
    if (term < this.term) throw new InvariantError(`peer ${this.id}: term ${this.term} cannot go back to ${term}`);
    if (this.term !== term) {
      this.term = term;
      this.vote = NO_PEER;
    }
    this.lead = NO_PEER;
    this.electionElapsed = 0;
    this.heartbeatElapsed = 0;
    const { electionTick, random } = this.config;
    this.randomizedElectionTimeout = electionTick + random(electionTick);
    this.leadTransferee = NO_PEER;
    this.leaseForfeited = false;
    this.lease?.void();
    this.tracker.votes.clear();
    const last = this.log.lastIndex();
    for (const pr of this.tracker.members) pr.reset(last + 1, pr.id === this.id ? last : 0);
    this.pendingConfIndex = 0;
    this.uncommittedBytes = 0;
    this.reads.clear();
    this.postponedReads = [];
  }

  /** Adds to the uncommitted size; an empty tail accepts any size, and empty payload always fits. */
  #increaseUncommitted(bytes: number): boolean {
    const total = this.uncommittedBytes + bytes;
    if (this.uncommittedBytes > 0 && bytes > 0 && total > this.config.maxUncommittedEntriesSize) return false;
    this.uncommittedBytes = total;
    return true;
  }

  #loadHardState({ term, vote, commit }: HardState): void {
    const last = this.log.lastIndex();
    if (commit < this.log.committed || commit > last) {
      throw new InvariantError(
        `peer ${this.id}: stored commit ${commit} is not within [${this.log.committed}, ${last}]`,
      );
    }
    this.log.committed = commit;
    this.term = term;
    this.vote = vote;
  }

  protected newMemberOptions(): NewMemberOptions {
    const { maxInflightMsgs, maxInflightBytes, loadOf } = this.config;
    return { lastIndex: this.log.lastIndex(), maxInflightMsgs, maxInflightBytes, loadOf };
  }
}
