/**
 * Limits how many groups of a process campaign at once. When thousands have no leader, all would ask at the same time, and the answers would
 * come when they are of no use any more: nobody would ever win. Who was refused waits in a line: thousands that cannot win, as most of their
 * voters are gone, must not keep others from it.
 */
import type { RawNode } from "../../core/index.js";

/** Groups that may campaign at once in a process that keeps up with its ticks, and in one that does not. */
const USUAL_CAMPAIGNS = 256;
const LATE_CAMPAIGNS = 32;
/** A campaign that has not been decided after this many ticks does not count any more. */
const UNDECIDED_TICKS = 3;

/** A group, as far as its campaigns go. */
interface Candidate {
  readonly core: Pick<RawNode, "basicStatus" | "isElectionDue"> | undefined;
}

/** The campaigns that are going on. */
export class CampaignLimiter {
  readonly #since = new Map<Candidate, number>();
  /** Who was refused, the first one first; it may have found a leader meanwhile. */
  readonly #waiting = new Set<Candidate>();
  #limit = USUAL_CAMPAIGNS;

  /** At each tick, before groups ask: forgets what is decided, and keeps the room for those that wait. `isLate`: the process does not keep up. */
  onTick(tick: number, isLate: boolean): void {
    this.#limit = isLate ? LATE_CAMPAIGNS : Math.min(USUAL_CAMPAIGNS, 2 * this.#limit);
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

  /** Asks whether a group may campaign now; if so, it counts. If not, its turn comes at a later tick, if its election is due then. */
  tryStart(group: Candidate, tick: number): boolean {
    if (this.#since.size >= this.#limit && !this.#since.has(group)) {
      this.#waiting.add(group);
      return false;
    }
    this.#since.set(group, tick);
    return true;
  }
}
