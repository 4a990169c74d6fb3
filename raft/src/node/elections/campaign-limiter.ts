/**
 * Limits how many groups of a process campaign at once. If thousands campaigned together, the votes would arrive after
 * their election timeouts and none would win. Refused groups wait in a FIFO queue, so that groups that have lost their
 * quorum cannot starve the others.
 */
import type { RawNode } from "../../core/index.js";

/** Groups that may campaign at once in a process that keeps up with its ticks, and in one that does not. */
const MAX_CAMPAIGNS = 256;
const MAX_CAMPAIGNS_OVERLOADED = 32;
/** A campaign that has not been decided after this many ticks does not count any more. */
const UNDECIDED_TICKS = 3;

interface Candidate {
  readonly core: Pick<RawNode, "basicStatus" | "isElectionDue"> | undefined;
}

export class CampaignLimiter {
  readonly #since = new Map<Candidate, number>();
  /** The refused groups, oldest first. They may have found a leader since. */
  readonly #waiting = new Set<Candidate>();
  #limit = MAX_CAMPAIGNS;

  /**
   * Called before the groups are ticked. Frees the slots of finished campaigns and gives them to queued groups.
   * `isLate`: the process is overloaded.
   */
  onTick(tick: number, isLate: boolean): void {
    this.#limit = isLate ? MAX_CAMPAIGNS_OVERLOADED : Math.min(MAX_CAMPAIGNS, 2 * this.#limit);
    for (const [group, since] of this.#since) {
      const state = group.core?.basicStatus().state;
      const isUndecided = state === "candidate" || state === "preCandidate";
      if (!isUndecided || tick - since >= UNDECIDED_TICKS) this.#since.delete(group);
    }
    for (const group of this.#waiting) {
      if (this.#since.size >= this.#limit) break;
      this.#waiting.delete(group);
      if (group.core?.isElectionDue() === true) this.#since.set(group, tick);
    }
  }

  /** Takes a slot for the group. If none is free, queues the group and returns false. */
  tryStart(group: Candidate, tick: number): boolean {
    if (this.#since.size >= this.#limit && !this.#since.has(group)) {
      this.#waiting.add(group);
      return false;
    }
    this.#since.set(group, tick);
    return true;
  }
}
