/**
 * Decides when a group's peer asks to be elected. The core does so at its election timeout, a random one of up to two. PreVote makes asking
 * harmless, so a host need not be that patient:
 * - A leader that has been silent for an election timeout is replaced a tick to a few later.
 * - The question whether this peer would be elected is repeated soon: whoever was asked may not have missed the leader for long enough yet.
 * - So is an election in which a vote went to another: while the old leader is silent, two candidates who share the other votes would both wait
 *   for its vote. An election without a refusal goes on: answers wait for connections and disks, and a repetition would void them.
 * - Who refuses a candidate because it has more of the log stands for election itself.
 * Peers with priorities keep to the core's timeouts, by which priorities are judged.
 */
import type { RawNode } from "../../core/index.js";
import type { Message, PeerId } from "../../core/types.js";
import type { GroupHost, Membership } from "../group-host.js";

/** How often a campaign is repeated before the next election timeout, each time after twice as long. */
const MAX_REPEATS = 3;

type CandidacyHost = Pick<GroupHost<unknown>, "limits" | "nowMs" | "tick" | "options" | "conditions">;

/** A campaign without an outcome yet. */
interface Campaign {
  readonly state: string;
  readonly term: number;
  readonly repeats: number;
  readonly repeatTick: number;
}

/** When one group's peer campaigns. */
export class Candidacy {
  readonly #group: Membership;
  readonly #host: CandidacyHost;
  readonly #priority: number;
  /** What the core was told. */
  #priorities: ReadonlyMap<PeerId, number> | undefined;
  #candidateHeardMs = -Infinity;
  /** Ticks that a silent leader is given beyond the election timeout; 0: not drawn yet. */
  #jitterTicks = 0;
  #campaign: Campaign | undefined;
  /** A candidate asked that cannot win against this peer. */
  #sawLaggingCandidate = false;
  /** The last term in which a vote that this peer asked for went to another. */
  #refusedTerm = 0;

  /** `priority`: of this peer; -1: not judged. */
  constructor(group: Membership, host: CandidacyHost, priority: number) {
    this.#group = group;
    this.#host = host;
    this.#priority = priority;
  }

  /**
   * Takes note of other candidates and of refusals. False for a question that is better left without an answer: it comes from an equal at the
   * same moment, and of two that ask each other one has to go first. Only the first time: this one may be unable to win, as it may not reach all
   * that the other reaches.
   */
  accepts(raw: RawNode, { type, term, from, index, logTerm, reject }: Message): boolean {
    if (type === "voteResp" && reject) this.#refusedTerm = term;
    if (type !== "preVote" && type !== "vote") return true;
    this.#candidateHeardMs = this.#host.nowMs;
    const lead = raw.compareLog(index, logTerm);
    if (lead > 0) this.#sawLaggingCandidate = true;
    const { id, state } = raw.basicStatus();
    const isFirstTime = (this.#campaign?.repeats ?? 0) === 0;
    return type !== "preVote" || lead !== 0 || state !== "preCandidate" || id < from || !isFirstTime;
  }

  /** Before each tick: makes it an election timeout where this peer need not wait for the core's. */
  beforeTick(raw: RawNode): void {
    if (!this.#hasPriorities && this.#isDue(raw)) raw.expireElectionTimeout();
    if (raw.isElectionDue()) this.#syncPriorities(raw);
  }

  /** Whether to campaign for a group whose leader's process is gone. */
  shouldCampaign(raw: RawNode): "yes" | "no" | "later" {
    const { state, lead } = raw.basicStatus();
    if (state !== "follower" || lead !== 0) return "no";
    if (this.#hasPriorities) {
      // Who has the right to go first is asked at an election timeout only: this one has come.
      raw.expireElectionTimeout();
      return "no";
    }
    return this.#hasRival || this.#yields ? "later" : "yes";
  }

  get #hasPriorities(): boolean {
    return this.#priority >= 0 || this.#group.members.priorities.size > 0;
  }

  /** Whether another candidate may be about to win. */
  get #hasRival(): boolean {
    return this.#host.nowMs - this.#candidateHeardMs <= 2 * this.#host.limits.tickMs;
  }

  /** Whether another member had better be elected; the core's own timeout comes all the same, in case it is not. */
  get #yields(): boolean {
    return this.#host.conditions.yields(this.#group);
  }

  /** Lets the core know the members' priorities before it judges by them. */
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
    // With lease reads a restarted peer may owe its former leader an election timeout without another.
    const isFree = this.#host.options.readOnly !== "leaseBased" || raw.ticksSinceLeader >= electionTicks;
    if (lead === 0) return sawLaggingCandidate && isFree;
    const overdue = raw.ticksSinceLeader + 1 - electionTicks;
    if (overdue <= 0) {
      this.#jitterTicks = 0;
      return false;
    }
    if (this.#jitterTicks === 0) this.#jitterTicks = 1 + this.#random(Math.ceil(electionTicks / 3));
    return sawLaggingCandidate || (overdue >= this.#jitterTicks && !this.#hasRival && !this.#yields);
  }

  /** Whether a campaign has to be repeated. */
  #isUndecided(state: string, term: number): boolean {
    const { tick } = this.#host;
    const campaign = this.#campaign;
    const isSame = campaign?.state === state && campaign.term === term;
    if (isSame && (tick < campaign.repeatTick || campaign.repeats >= MAX_REPEATS)) return false;
    if (isSame && state === "candidate" && this.#refusedTerm !== term) return false;
    const repeats = isSame ? campaign.repeats + 1 : 0;
    const quarter = Math.ceil(this.#host.limits.electionTicks / 4);
    const repeatTick = tick + (quarter + this.#random(quarter + 1)) * 2 ** repeats;
    this.#campaign = { state, term, repeats, repeatTick };
    return isSame;
  }

  #random(bound: number): number {
    return this.#host.options.rng.int(bound);
  }
}
