/** Elections that wait for no timeout: after a leader's process is gone, and after a start of all processes. PreVote keeps the impatient harmless. */
import type { Rng, Scheduler } from "@rhea/common";
import type { HostLimits } from "../api.js";
import { FirstElection } from "./first-election.js";
import type { Group } from "../group.js";
import type { Links } from "../messages/links.js";
import { TakeOver } from "./take-over.js";

/** What this needs of its host. */
export interface SuccessionOptions {
  readonly rng: Rng;
  readonly scheduler: Scheduler;
  readonly limits: HostLimits;
  readonly links: Links;
  readonly groups: () => Iterable<Group>;
  /** Whether this process takes leaderships. */
  readonly takesLeadership: () => boolean;
  /** Whether a group may campaign now: not while too many do. */
  readonly mayCampaign: (group: Group) => boolean;
  /** Runs a step in the host's care. */
  readonly run: (step: () => void) => void;
}

/** Lets groups without a leader elect one. */
export class Succession {
  readonly #options: SuccessionOptions;
  readonly #takeOver: TakeOver;
  readonly #first: FirstElection;

  constructor(options: SuccessionOptions) {
    this.#options = options;
    const { rng, scheduler, limits, links, mayCampaign, run } = options;
    this.#takeOver = new TakeOver({ rng, scheduler, mayCampaign, run, tickMs: limits.tickMs });
    const elect = (groups: readonly Group[]): void => this.#elect(groups);
    this.#first = new FirstElection({ links, heartbeatTicks: limits.heartbeatTicks, elect });
  }

  /** A group that was stored here begins, and does not know whether somebody leads it. */
  add(group: Group): void {
    this.#first.add(group);
  }

  /** A group ends here. */
  remove(group: Group): void {
    this.#first.remove(group);
  }

  /** Once per heartbeat interval. */
  onBeat(tick: number): void {
    this.#first.onBeat(tick);
  }

  /** A process is gone for certain: whoever follows a leader there looks for another. */
  onGone(storeId: number): void {
    const orphans: Group[] = [];
    for (const group of this.#options.groups()) if (group.forgetLeader(storeId)) orphans.push(group);
    this.#elect(orphans);
  }

  close(): void {
    this.#takeOver.close();
  }

  #elect(groups: readonly Group[]): void {
    if (this.#options.takesLeadership()) this.#takeOver.begin(groups);
  }
}
