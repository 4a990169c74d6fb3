/**
 * Elections after a start of the process. Groups that were stored here do not know whether somebody leads them. A leader shows itself within a
 * heartbeat interval once there is a connection; where none does, as when all processes were restarted, a majority need not wait for an
 * election timeout.
 */
import type { Group } from "../group.js";
import type { Links } from "../messages/links.js";

/** What this needs of its host. */
export interface FirstElectionOptions {
  readonly links: Links;
  readonly heartbeatTicks: number;
  /** Lets groups without a leader campaign. */
  readonly elect: (groups: readonly Group[]) => void;
}

/** The groups that have known no leader since the process began. */
export class FirstElection {
  readonly #options: FirstElectionOptions;
  readonly #waiting = new Set<Group>();
  /** Ticks at which connections stood first. */
  readonly #reachedTicks = new Map<number, number>();

  constructor(options: FirstElectionOptions) {
    this.#options = options;
  }

  /** A group that was stored here begins. */
  add(group: Group): void {
    this.#waiting.add(group);
  }

  /** A group ends here, perhaps without having known a leader. */
  remove(group: Group): void {
    this.#waiting.delete(group);
  }

  /** Once per heartbeat interval: connects to the members' stores, and lets groups campaign whose majority was silent for long enough. */
  onHeartbeatTick(tick: number): void {
    if (this.#waiting.size === 0) return;
    const due: Group[] = [];
    for (const group of this.#waiting) {
      const status = group.core?.basicStatus();
      if (status === undefined) continue;
      if (status.lead !== 0 || status.state !== "follower") this.#waiting.delete(group);
      else if (this.#hasSilentMajority(group, tick)) due.push(group);
    }
    for (const group of due) this.#waiting.delete(group);
    if (due.length > 0) this.#options.elect(due);
    if (this.#waiting.size === 0) this.#reachedTicks.clear();
  }

  #hasSilentMajority(group: Group, tick: number): boolean {
    const asked = new Set([group.peerId]);
    for (const { peerId, storeId } of group.members.all) {
      if (peerId !== group.peerId && this.#isSilent(storeId, tick)) asked.add(peerId);
    }
    return group.core?.isMajority(asked) ?? false;
  }

  /** Whether a store has been connected for more than a heartbeat interval. */
  #isSilent(storeId: number, tick: number): boolean {
    const { links, heartbeatTicks } = this.#options;
    if (!links.isUp(storeId)) {
      this.#reachedTicks.delete(storeId);
      links.ping(storeId);
      return false;
    }
    const reachedTick = this.#reachedTicks.get(storeId);
    if (reachedTick === undefined) this.#reachedTicks.set(storeId, tick);
    return reachedTick !== undefined && tick - reachedTick >= heartbeatTicks;
  }
}
