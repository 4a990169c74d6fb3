/**
 * Speeds up the first election after a start. An existing leader makes contact within a heartbeat interval of
 * connecting. If a majority is connected and no leader does, as in a new or wholly restarted cluster, the group
 * campaigns without waiting for an election timeout.
 */
import type { Group } from "../group.js";
import type { Links } from "../messages/links.js";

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
  /** The tick at which each store was first seen connected. */
  readonly #connectedTicks = new Map<number, number>();

  constructor(options: FirstElectionOptions) {
    this.#options = options;
  }

  /** Adds a group that was restarted from the log, or belongs to a new cluster. */
  add(group: Group): void {
    this.#waiting.add(group);
  }

  remove(group: Group): void {
    this.#waiting.delete(group);
  }

  /**
   * Once per heartbeat interval: connects to the members' stores, and starts campaigns where a majority is connected
   * but no leader has made contact.
   */
  onHeartbeatTick(tick: number): void {
    if (this.#waiting.size === 0) return;
    const due: Group[] = [];
    for (const group of this.#waiting) {
      const status = group.core?.basicStatus();
      if (status === undefined) continue;
      if (status.lead !== 0 || status.state !== "follower") this.#waiting.delete(group);
      else if (this.#hasConnectedMajority(group, tick)) due.push(group);
    }
    for (const group of due) this.#waiting.delete(group);
    if (due.length > 0) this.#options.elect(due);
    if (this.#waiting.size === 0) this.#connectedTicks.clear();
  }

  #hasConnectedMajority(group: Group, tick: number): boolean {
    const connected = new Set([group.peerId]);
    for (const { peerId, storeId } of group.members.all) {
      if (peerId !== group.peerId && this.#isConnectedLongEnough(storeId, tick)) connected.add(peerId);
    }
    return group.core?.isMajority(connected) ?? false;
  }

  /** Whether a store has been connected for at least a heartbeat interval. */
  #isConnectedLongEnough(storeId: number, tick: number): boolean {
    const { links, heartbeatTicks } = this.#options;
    if (!links.isUp(storeId)) {
      this.#connectedTicks.delete(storeId);
      links.ping(storeId);
      return false;
    }
    const connectedTick = this.#connectedTicks.get(storeId);
    if (connectedTick === undefined) this.#connectedTicks.set(storeId, tick);
    return connectedTick !== undefined && tick - connectedTick >= heartbeatTicks;
  }
}
