/**
 * Decides when a peer campaigns. The core waits a random one to two election timeouts, but PreVote makes an early
 * campaign harmless, so:
 * - A follower campaigns a few ticks after its leader has been silent for one election timeout.
 * - A PreVote is retried soon, because the other voters may not have started, or their leader leases not have expired.
 * - A split vote is retried soon. An election without a rejection is not, because its votes may just be waiting for
 *   connections or disks.
 * - A peer that rejects a candidate for its shorter log campaigns itself.
 *
 * Peers with election priorities keep the core's timeouts, on which priorities depend.
 */
import type { RawNode } from "../../core/index.js";
import type { Message, PeerId } from "../../core/types.js";
import type { GroupHost, Membership } from "../group-host.js";

/** The delay between repeats of a campaign doubles. They end when it reaches this many quarters of a timeout. */
const MAX_DELAY_QUARTERS = 8;
/** Bounds the delay before the first repeat of a PreVote, so that a long election timeout does not prolong it. */
const PRE_VOTE_DELAY_TICKS = 3;

type CandidacyHost = Pick<GroupHost<unknown>, "limits" | "nowMs" | "tick" | "options" | "conditions">;

/** A campaign without an outcome yet. */
interface Campaign {
  readonly state: string;
  readonly term: number;
  readonly repeats: number;
  readonly repeatTick: number;
}

/** When one group's peer campaigns. */
export class CampaignPolicy {
  readonly #group: Membership;
  readonly #host: CandidacyHost;
  readonly #priority: number;
  /** The priorities last passed to the core. */
  #priorities: ReadonlyMap<PeerId, number> | undefined;
  #lastVoteRequestMs = -Infinity;
  /** Ticks that a silent leader is given beyond the election timeout; 0: not drawn yet. */
  #jitterTicks = 0;
  #campaign: Campaign | undefined;
  /** Whether a candidate with a shorter log has requested a vote since the last tick. */
  #sawLaggingCandidate = false;
  /** The last term in which a voter rejected this peer's vote request. */
  #refusedTerm = 0;

  /** `priority`: this peer's election priority, or -1 for none. */
  constructor(group: Membership, host: CandidacyHost, priority: number) {
    this.#group = group;
    this.#host = host;
    this.#priority = priority;
  }

  /**
   * Observes an incoming message, and returns whether to step it. Breaks the tie between two simultaneous
   * pre-candidates with equal logs: the one with the higher id ignores the other's request. It does so only in its
   * first attempt, because it may be unable to reach a quorum itself.
   */
  accepts(raw: RawNode, { type, term, from, index, logTerm, reject }: Message): boolean {
    if (type === "voteResp" && reject) this.#refusedTerm = term;
    if (type !== "preVote" && type !== "vote") return true;
    this.#lastVoteRequestMs = this.#host.nowMs;
    const lead = raw.compareLog(index, logTerm);
    if (lead > 0) this.#sawLaggingCandidate = true;
    const { id, state } = raw.basicStatus();
    const isFirstTime = (this.#campaign?.repeats ?? 0) === 0;
    return type !== "preVote" || lead !== 0 || state !== "preCandidate" || id < from || !isFirstTime;
  }

  /** Called before each tick. Expires the core's election timeout early if this peer should campaign now. */
  beforeTick(raw: RawNode): void {
    if (!this.#hasPriorities && this.#isDue(raw)) raw.expireElectionTimeout();
    if (raw.isElectionDue()) this.#syncPriorities(raw);
  }

  /**
   * Whether to campaign as soon as this request is rejected, instead of at the next tick. Of three voters, a candidate
   * with a shorter log is usually the spare follower of a dead leader, and only this peer can win. Call it before
   * {@link CampaignPolicy.accepts}.
   */
  shouldOvertake(raw: RawNode, { type, index, logTerm }: Message, voters: number): boolean {
    if (type !== "preVote" || voters !== 3 || this.#hasPriorities || this.#hasOtherCandidate) return false;
    const { state, lead } = raw.basicStatus();
    const isLeaderGone =
      raw.ticksSinceLeader >= this.#host.limits.electionTicks ||
      (lead === 0 && this.#host.options.readOnly !== "leaseBased");
    return state === "follower" && isLeaderGone && raw.compareLog(index, logTerm) > 0;
  }

  /** Whether to campaign for a group whose leader's process is gone. */
  shouldCampaign(raw: RawNode): "yes" | "no" | "later" {
    const { state, lead } = raw.basicStatus();
    if (state !== "follower" || lead !== 0) return "no";
    if (this.#hasPriorities) {
      // The core checks priorities only at an election timeout, so trigger one.
      raw.expireElectionTimeout();
      return "no";
    }
    return this.#hasOtherCandidate || this.#prefersOtherLeader ? "later" : "yes";
  }

  get #hasPriorities(): boolean {
    return this.#priority >= 0 || this.#group.members.priorities.size > 0;
  }

  /** Whether another candidate may be about to win. */
  get #hasOtherCandidate(): boolean {
    return this.#host.nowMs - this.#lastVoteRequestMs <= 2 * this.#host.limits.tickMs;
  }

  /**
   * Whether another member is better placed to lead. The core's own timeout still applies, in case that member is not
   * elected.
   */
  get #prefersOtherLeader(): boolean {
    return this.#host.conditions.prefersOtherLeader(this.#group);
  }

  /** Passes the members' current priorities to the core. `MemberList` replaces the map whenever they change. */
  #syncPriorities(raw: RawNode): void {
    if (this.#priorities === this.#group.members.priorities) return;
    this.#priorities = this.#group.members.priorities;
    raw.setPriorities(this.#priorities);
  }

  #isDue(raw: RawNode): boolean {
    const { state, term, lead } = raw.basicStatus();
    const sawLaggingCandidate = this.#sawLaggingCandidate;
    this.#sawLaggingCandidate = false;
    if (state === "preCandidate" || state === "candidate") return this.#isUndecided(state, term);
    this.#campaign = undefined;
    if (state === "leader") return false;
    const { electionTicks } = this.#host.limits;
    // With lease reads, the former leader may hold a lease from before this peer's restart for one election timeout.
    const isLeaseExpired = this.#host.options.readOnly !== "leaseBased" || raw.ticksSinceLeader >= electionTicks;
    if (lead === 0) return sawLaggingCandidate && isLeaseExpired;
    const overdue = raw.ticksSinceLeader + 1 - electionTicks;
    if (overdue <= 0) {
      this.#jitterTicks = 0;
      return false;
    }
    if (this.#jitterTicks === 0) this.#jitterTicks = 1 + this.#random(Math.ceil(electionTicks / 3));
    return (
      sawLaggingCandidate || (overdue >= this.#jitterTicks && !this.#hasOtherCandidate && !this.#prefersOtherLeader)
    );
  }

  /** Whether a campaign has to be repeated. */
  #isUndecided(state: string, term: number): boolean {
    const { tick } = this.#host;
    const campaign = this.#campaign;
    const isSame = campaign?.state === state && campaign.term === term;
    if (isSame && tick < campaign.repeatTick) return false;
    if (isSame && state === "candidate" && this.#refusedTerm !== term) return false;
    const repeats = isSame ? campaign.repeats + 1 : 0;
    const quarter = Math.ceil(this.#host.limits.electionTicks / 4);
    const first = state === "preCandidate" ? Math.min(quarter, PRE_VOTE_DELAY_TICKS) : quarter;
    const delay = (first + this.#random(first + 1)) * 2 ** repeats;
    const repeatTick = first * 2 ** repeats < MAX_DELAY_QUARTERS * quarter ? tick + delay : Infinity;
    this.#campaign = { state, term, repeats, repeatTick };
    return isSame;
  }

  #random(bound: number): number {
    return this.#host.options.rng.int(bound);
  }
}
