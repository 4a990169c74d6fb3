/**
 * Starts elections without waiting for a timeout: when a leader's process is known to be dead, and after a cluster
 * restart. PreVote makes that safe.
 */
import type { Rng, Scheduler, TimerHandle } from "@rhea/common";
import type { HostLimits } from "../api.js";
import { FirstElection } from "./first-election.js";
import type { Group } from "../group.js";
import type { Links } from "../messages/links.js";

/** The campaigns are spread over this many steps, a fraction of a tick apart. */
const STEPS = 8;
/** How often a group checks again while another candidate is campaigning. */
const ATTEMPTS = 6;

export interface FastFailoverOptions {
  readonly rng: Rng;
  readonly scheduler: Scheduler;
  readonly limits: HostLimits;
  readonly links: Links;
  readonly groups: () => Iterable<Group>;
  /** Whether this process takes leaderships. */
  readonly takesLeadership: () => boolean;
  /** Whether a group may campaign now: not while too many do. */
  readonly mayCampaign: (group: Group) => boolean;
  /** Runs a step on the host's loop, which refreshes the time and treats exceptions as fatal. */
  readonly run: (step: () => void) => void;
}

/** Lets groups without a leader elect one. */
export class FastFailover {
  readonly #options: FastFailoverOptions;
  readonly #timers = new Set<TimerHandle>();
  readonly #first: FirstElection;

  constructor(options: FastFailoverOptions) {
    this.#options = options;
    const { limits, links } = options;
    const elect = (groups: readonly Group[]): void => this.#elect(groups);
    this.#first = new FirstElection({ links, heartbeatTicks: limits.heartbeatTicks, elect });
  }

  /** Adds a group that starts with its process and does not know its leader. */
  add(group: Group): void {
    this.#first.add(group);
  }

  remove(group: Group): void {
    this.#first.remove(group);
  }

  onHeartbeatTick(tick: number): void {
    this.#first.onHeartbeatTick(tick);
  }

  /** Called when a store's process is known to be dead. The groups that it led elect new leaders. */
  onGone(storeId: number): void {
    const leaderless: Group[] = [];
    for (const group of this.#options.groups()) if (group.forgetLeader(storeId)) leaderless.push(group);
    this.#elect(leaderless);
  }

  close(): void {
    for (const timer of this.#timers) timer.cancel();
    this.#timers.clear();
  }

  #elect(groups: readonly Group[]): void {
    if (this.#options.takesLeadership()) this.#tryCampaigns(groups, ATTEMPTS);
  }

  /** Lets groups campaign, spread over about a tick; again later where another candidate was heard from meanwhile. */
  #tryCampaigns(leaderless: readonly Group[], attempts: number): void {
    if (attempts === 0 || leaderless.length === 0) return;
    const { rng, limits } = this.#options;
    const steps = new Map<number, Group[]>();
    for (const candidate of leaderless) {
      const step = rng.int(STEPS);
      steps.getOrInsert(step, []).push(candidate);
    }
    for (const [step, batch] of steps) {
      this.#schedule(((step + 1) * limits.tickMs) / STEPS, () => {
        const waiting: Group[] = [];
        for (const candidate of batch) {
          const decision =
            candidate.core === undefined ? "no" : candidate.campaignPolicy.shouldCampaign(candidate.core);
          if (decision === "later") waiting.push(candidate);
          else if (decision === "no") continue;
          else if (this.#options.mayCampaign(candidate)) candidate.campaign();
          else candidate.core?.expireElectionTimeout(); // retried at a later tick
        }
        this.#tryCampaigns(waiting, attempts - 1);
      });
    }
  }

  #schedule(delayMs: number, step: () => void): void {
    const timer = this.#options.scheduler.setTimer(delayMs, () => {
      this.#timers.delete(timer);
      this.#options.run(step);
    });
    this.#timers.add(timer);
  }
}
