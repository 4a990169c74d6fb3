/**
 * Why the algorithm is safe (thesis, figure 3.2), and where each rule is enforced:
 *
 * - Election safety: a term has at most one leader. A peer votes once per term (`#handleVoteRequest`), its vote leaves
 *   only when it is durable (`Peer.msgsAfterAppend`), and any two quorums share a voter.
 * - Leader append-only: a leader adds entries only after its last index (`Peer.appendEntries`).
 * - Log matching: logs that agree on an entry's index and term agree on all entries up to it. The term's only leader
 *   wrote that entry once, and a follower appends only after a matching entry (`RaftLog.maybeAppend`).
 * - Leader completeness: a leader has every entry committed in earlier terms. Its voters include one that stored the
 *   entry, which refuses a candidate with an older log (`RaftLog.isUpToDate`). This needs the rule that only entries of
 *   the leader's own term commit by counting (`Peer.maybeCommit`).
 * - State machine safety: all peers apply the same entry at an index. Only committed entries are applied, and those are
 *   never replaced (`RaftLog.append`).
 *
 * Quorums also overlap across a membership change. A leader has one change pending at a time (`pendingConfIndex`), a
 * change of several voters passes through a joint configuration, and a peer does not campaign while a committed change
 * is unapplied (`Peer.hup`).
 *
 * All this assumes that storage keeps what it has acknowledged, which the host checks after a restart
 * (`../stale-disk`). A forced reset gives up these guarantees for the history that it abandons (`generation.ts`).
 */
import { EMPTY_BYTES } from "@rhea/common";
import { applyConfChangeTo, restoreMembership, type ChangedMembership } from "./conf-change.js";
import { entriesSize, payloadSize } from "./entry-size.js";
import { generationOf } from "./generation.js";
import { makeMessage } from "./message.js";
import { Peer, TRANSFER_CONTEXT, type RaftStepResult } from "./peer.js";
import { allowsCampaign } from "./priority.js";
import { releaseConfirmedReads } from "./reads.js";
import { broadcastAppend, maybeSendAppend } from "./replication.js";
import { stepCandidate } from "./step-candidate.js";
import { stepFollower } from "./step-follower.js";
import { stepLeader } from "./step-leader.js";
import { voterIds } from "./tracker.js";
import { NO_PEER, type ConfChangeV2, type ConfState, type Entry, type Message, type Snapshot } from "./types.js";

const HUP = makeMessage({ type: "hup" });
const BEAT = makeMessage({ type: "beat" });
const CHECK_QUORUM = makeMessage({ type: "checkQuorum" });

/**
 * The consensus algorithm (Ongaro's thesis): what ticks, messages and membership changes do to a peer. Terms and votes
 * are checked here, in every role; the rest goes to the role's step. Hosts use it through `RawNode`.
 */
export class Raft extends Peer {
  /**
   * Advances the clock by one tick. `mayCampaign` false: an election timeout waits for a later tick, while this peer is
   * free to vote for others.
   */
  tick(mayCampaign = true): void {
    this.ticks++;
    this.electionElapsed++;
    if (this.state === "leader") {
      this.#tickLeader();
    } else if (mayCampaign && this.electionElapsed >= this.randomizedElectionTimeout && this.isPromotable()) {
      this.electionElapsed = 0;
      // Forget the leader even if this peer does not campaign. Otherwise the restarted timer would make it reject other
      // candidates on behalf of a silent leader.
      this.lead = NO_PEER;
      if (allowsCampaign(this)) this.step(HUP);
    }
  }

  /** Handles any message. */
  step(m: Message): RaftStepResult {
    if (m.type === "preVote") this.#learnCommit(m);
    if (m.term > this.term) {
      if (!this.#acceptHigherTerm(m)) return "ok";
    } else if (m.term < this.term && m.term !== 0) {
      this.#refuseLowerTerm(m);
      return "ok";
    }
    switch (m.type) {
      case "hup":
        this.hup(this.config.preVote ? "preElection" : "election");
        return "ok";
      case "storageAppendResp":
        if (m.index !== 0) this.log.unstable.stableTo(m.index, m.logTerm);
        if (m.snapshot !== undefined) this.#appliedSnapshot(m.snapshot);
        return "ok";
      case "storageApplyResp": {
        const last = m.entries.at(-1);
        if (last === undefined) return "ok";
        this.#appliedTo(last.index, entriesSize(m.entries));
        this.uncommittedBytes = Math.max(0, this.uncommittedBytes - payloadSize(m.entries));
        return "ok";
      }
      case "vote":
      case "preVote":
        this.#handleVoteRequest(m);
        return "ok";
      default:
        if (this.state === "leader") return stepLeader(this, m);
        return this.state === "follower" ? stepFollower(this, m) : stepCandidate(this, m);
    }
  }

  applyConfChange(change: ConfChangeV2): ConfState {
    return this.#switchMembership(applyConfChangeTo(this.tracker, this.newMemberOptions(), change));
  }

  /** Takes a whole configuration into effect, whatever the present one: for a committed forced reset. */
  resetMembership(conf: ConfState): ConfState {
    return this.#switchMembership(restoreMembership(conf, this.newMemberOptions()));
  }

  /** Switches to a new membership, like etcd's switchToConfig. */
  #switchMembership(membership: ChangedMembership): ConfState {
    const { conf } = membership;
    this.adoptMembership(membership);
    if ((this.tracker.get(this.id) === undefined || this.isLearner) && this.state === "leader") {
      if (this.config.stepDownOnRemoval) this.becomeFollower(this.term, NO_PEER);
      return conf;
    }
    if (this.state !== "leader" || conf.voters.length === 0) return conf;
    if (this.maybeCommit()) {
      broadcastAppend(this);
    } else {
      // New members should not have to wait for a heartbeat or a proposal to hear from their leader.
      for (const pr of this.tracker.members) if (pr.id !== this.id) maybeSendAppend(this, pr, false);
    }
    releaseConfirmedReads(this);
    if (this.leadTransferee !== NO_PEER && !voterIds(conf).includes(this.leadTransferee)) this.leadTransferee = NO_PEER;
    return conf;
  }

  #tickLeader(): void {
    this.heartbeatElapsed++;
    if (this.electionElapsed >= this.config.electionTick) {
      this.electionElapsed = 0;
      if (this.config.checkQuorum) this.step(CHECK_QUORUM);
      // A transfer that did not succeed within an election timeout is off, and the leader takes proposals again.
      this.leadTransferee = NO_PEER;
      if (!this.#isLeader()) return;
    }
    if (this.heartbeatElapsed >= this.config.heartbeatTick) {
      this.heartbeatElapsed = 0;
      this.step(BEAT);
    }
  }

  #isLeader(): boolean {
    return this.state === "leader";
  }

  /**
   * Adopts the commit index in a pre-vote request, if this log has that entry. The sender must be in this peer's term:
   * with a commit from a later term, this peer could tell the current term's leader that conflicting entries match.
   */
  #learnCommit({ term, commit, rejectHint: commitTerm }: Message): void {
    if (this.lead !== NO_PEER || this.state === "candidate" || term - 1 !== this.term) return;
    if (!this.log.maybeCommit(commit, commitTerm)) return;
    if (this.state === "preCandidate" && this.log.hasUnappliedConfChange()) this.becomeFollower(this.term, NO_PEER);
  }

  /** Adopts a higher term; false when the message must not be examined further. */
  #acceptHigherTerm(m: Message): boolean {
    if (m.type === "vote" || m.type === "preVote") {
      const forced = m.context !== undefined && Buffer.compare(m.context, TRANSFER_CONTEXT) === 0;
      const inLease =
        this.config.checkQuorum &&
        ((this.lead !== NO_PEER && this.electionElapsed < this.config.electionTick) || this.#mayHaveGrantedLease());
      if (inLease && !forced) {
        const elapsed = this.#mayHaveGrantedLease() ? this.ticks : this.electionElapsed;
        const remainingTicks = this.config.electionTick - elapsed;
        this.emit?.({ kind: "voteIgnoredInLease", remainingTicks, ...this.#voteDetails(m) });
        return false;
      }
    }
    // A pre-vote asks about a term nobody is in yet, and so does its grant.
    if (m.type === "preVote" || (m.type === "preVoteResp" && !m.reject)) return true;
    this.emit?.({ kind: "higherTermReceived", term: this.term, type: m.type, from: m.from, messageTerm: m.term });
    const fromLeader = m.type === "app" || m.type === "heartbeat" || m.type === "snap";
    this.becomeFollower(m.term, fromLeader ? m.from : NO_PEER);
    return true;
  }

  /** Whether a leader may still rely on a response that this peer sent before it restarted. */
  #mayHaveGrantedLease(): boolean {
    return this.hasRunBefore && this.lease !== undefined && this.ticks < this.config.electionTick;
  }

  #refuseLowerTerm(m: Message): void {
    if (generationOf(m.term) !== generationOf(this.term) && m.type !== "storageAppendResp") {
      // The sender's history was abandoned in a forced reset. A response would let it adopt the current term and
      // continue.
      this.emit?.({ kind: "lowerTermIgnored", term: this.term, type: m.type, from: m.from, messageTerm: m.term });
    } else if ((this.config.checkQuorum || this.config.preVote) && (m.type === "heartbeat" || m.type === "app")) {
      // This peer may have raised its term while it was cut off, and now neither wins elections nor follows: let the
      // leader know the term. (Without checkQuorum and preVote its vote requests would do that.)
      this.send({ type: "appResp", to: m.from });
    } else if (m.type === "preVote") {
      this.emit?.({ kind: "voteRejected", ...this.#voteDetails(m) });
      this.send({ type: "preVoteResp", to: m.from, term: this.term, reject: true });
    } else if (m.type === "storageAppendResp") {
      // Entries written in an earlier term may have been replaced since, with their replacement still being written:
      // they do not count as stable. A snapshot holds committed state and does.
      if (m.index !== 0)
        this.emit?.({ kind: "staleAppendRespIgnored", term: this.term, type: m.type, messageTerm: m.term });
      if (m.snapshot !== undefined) this.#appliedSnapshot(m.snapshot);
    } else {
      this.emit?.({ kind: "lowerTermIgnored", term: this.term, type: m.type, from: m.from, messageTerm: m.term });
    }
  }

  /**
   * Casts or refuses a vote. Learners vote too: the candidate may know of a promotion that this peer has not learned of
   * yet.
   */
  #handleVoteRequest(m: Message): void {
    const canVote =
      this.vote === m.from ||
      (this.vote === NO_PEER && this.lead === NO_PEER) ||
      (m.type === "preVote" && m.term > this.term);
    const type = m.type === "vote" ? "voteResp" : "preVoteResp";
    if (!canVote || !this.log.isUpToDate(m.index, m.logTerm)) {
      this.emit?.({ kind: "voteRejected", ...this.#voteDetails(m) });
      this.send({ type, to: m.from, term: this.term, reject: true });
      return;
    }
    this.emit?.({ kind: "voteCast", ...this.#voteDetails(m) });
    // The message's term, not ours: they differ for a pre-vote, and the candidate ignores terms that are not its own.
    this.send({ type, to: m.from, term: m.term });
    if (m.type === "vote") {
      this.electionElapsed = 0;
      this.vote = m.from;
    }
  }

  #voteDetails(m: Message) {
    const candidateLast = { index: m.index, term: m.logTerm };
    return { last: this.log.last(), vote: this.vote, type: m.type, from: m.from, candidateLast, term: this.term };
  }

  #appliedTo(index: number, bytes: number): void {
    const applied = Math.max(index, this.log.applied);
    this.log.appliedTo(applied, bytes);
    const { conf } = this.tracker;
    if (!conf.autoLeave || applied < this.pendingConfIndex || this.state !== "leader") return;
    // An empty payload means "leave the joint configuration", and passes any size limit. A leadership transfer does
    // block it; then the next applied entry, or the next leader, tries again.
    const leave: Entry = { term: 0, index: 0, type: "confChangeV2", data: EMPTY_BYTES };
    const result = this.step(makeMessage({ type: "prop", entries: [leave] }));
    this.emit?.({ kind: result === "ok" ? "autoLeaveInitiated" : "autoLeaveNotInitiated", conf });
  }

  #appliedSnapshot(snapshot: Snapshot): void {
    this.log.unstable.stableSnapshotTo(snapshot.metadata.index);
    this.#appliedTo(snapshot.metadata.index, 0);
  }
}
