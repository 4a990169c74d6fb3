/**
 * Quiesces idle groups, like CockroachDB's quiescence and TiKV's hibernate regions: they get no ticks and send no
 * heartbeats. A leader offers to quiesce in a heartbeat, and followers agree in their responses. After that, each pair
 * of stores exchanges one digest (bucketed hashes) of its quiesced groups per heartbeat interval. A mismatch or silence
 * wakes the groups. Called by the host; see docs/internals/raft.md.
 *
 * Invariant: a group is in `awake` exactly if its `quiescence.quiesced` is undefined. Anything that changes a quiesced
 * group must call `wake` first. A matching digest then proves what heartbeats would: the sender still leads those
 * groups in those terms. It never advances a commit index or confirms a read.
 */
import type { HeartbeatAckItem, HeartbeatItem, ProcessHeartbeat, ProcessHeartbeatAck } from "@rhea/proto";
import type { Message, PeerId } from "../../core/types.js";
import type { HostLimits, HostStats } from "../api.js";
import type { Group } from "../group.js";
import type { Links } from "../messages/links.js";
import { FollowerSet, type FollowerEntry } from "./follower-set.js";
import { LeaderSet, type LeaderEntry } from "./leader-set.js";

/**
 * The most groups that a silent store wakes per tick, normally and when ticks are late. Waking thousands would stall
 * this process too, so that one long GC pause would keep all stores electing for minutes.
 */
const WAKES_PER_TICK = { usual: 128, late: 32 } as const;

export interface QuiescerOptions {
  readonly limits: HostLimits;
  readonly links: Links;
  /** Ticks since the start. */
  readonly tick: () => number;
}

/** Tracks which of a host's groups are awake, and with which stores the others are quiesced. */
export class Quiescer {
  readonly #options: QuiescerOptions;
  readonly #awake = new Set<Group>();
  /** Quiesced groups whose log is not fully truncated yet. */
  readonly #awaitingTruncation = new Set<Group>();
  /** Stores whose offers to quiesce will be answered in this Ready cycle. */
  readonly #offering = new Set<number>();
  /**
   * By store: the cycle in which its digest was skipped because of pending offers. A mismatch in a later cycle is real.
   */
  readonly #skippedInCycle = new Map<number, number>();
  #cycle = 0;
  #quiescedLeaders = 0;
  readonly #led = new Map<number, LeaderSet<Group>>();
  readonly #followed = new Map<number, FollowerSet<Group>>();

  constructor(options: QuiescerOptions) {
    this.#options = options;
  }

  /** Groups that want ticks. */
  get awake(): ReadonlySet<Group> {
    return this.#awake;
  }

  /** Counts leaders and groups that are applying a snapshot, without iterating over quiesced groups. */
  counts(): Pick<HostStats, "leaders" | "applyingSnapshots"> {
    const counts = { leaders: this.#quiescedLeaders, applyingSnapshots: 0 };
    for (const { knownIsLeader, isInstalling } of this.#awake) {
      if (knownIsLeader) counts.leaders++;
      if (isInstalling) counts.applyingSnapshots++;
    }
    return counts;
  }

  add(group: Group): void {
    this.#awake.add(group);
  }

  /** The group leaves this process, or does nothing any more. */
  remove(group: Group): void {
    this.wake(group);
    this.#awake.delete(group);
  }

  /** Called about once a second. Skips quiesced groups once their log is truncated. */
  maintain(): void {
    for (const group of this.#awake) group.maintain();
    for (const group of this.#awaitingTruncation) {
      group.maintain();
      if (group.truncatedIndex >= group.applied) this.#awaitingTruncation.delete(group);
    }
  }

  /** Called when a Ready cycle has responded to all offers. */
  onCycleEnd(): void {
    this.#cycle++;
    if (this.#offering.size > 0) this.#offering.clear();
  }

  /**
   * Unquiesces a group and accounts for the skipped ticks in its core. `byStore` is the sender, if a message caused it.
   */
  wake(group: Group, byStore?: number): void {
    const { quiescence, groupId } = group;
    const { quiesced } = quiescence;
    if (quiesced === undefined) return;
    const tick = this.#options.tick();
    group.activity.onUnquiesce();
    quiescence.quiesced = undefined;
    this.#awaitingTruncation.delete(group);
    this.#awake.add(group);
    if (quiesced.kind === "leads") {
      this.#quiescedLeaders--;
      for (const { set } of quiesced.entries) set.remove(groupId);
      for (const set of quiesced.unreachable) set.unreachable.delete(group);
      quiescence.idleSince = tick;
      quiescence.agreements = undefined;
      group.core?.resume(tick % this.#options.limits.heartbeatTicks);
      return;
    }
    const { entry, set } = quiesced;
    // A message from the leader's store shows that the group is already awake there.
    if (byStore === set.storeId) set.remove(groupId);
    else set.leave(entry);
    group.core?.resume(tick - set.entries.lastContactTick(entry));
  }

  /**
   * On a leader, before a heartbeat round: quiesces the group if all reachable followers have agreed, else decides
   * whether to offer it.
   */
  prepare(group: Group): void {
    const { quiescence, core } = group;
    quiescence.isOffering = false;
    if (core === undefined || !group.knownIsLeader) return;
    const tick = this.#options.tick();
    const { term, commit } = core.basicStatus();
    const { truncatedIndex } = group;
    const isSame =
      term === quiescence.idleTerm && commit === quiescence.idleCommit && truncatedIndex === quiescence.idleTruncated;
    if (!isSame || !core.isSettled() || !group.mayQuiesce) {
      quiescence.idleTerm = term;
      quiescence.idleCommit = commit;
      quiescence.idleTruncated = truncatedIndex;
      quiescence.idleSince = tick;
    }
    if (tick - quiescence.idleSince < this.#options.limits.electionTicks) return;
    this.#tryQuiesce(group);
    quiescence.isOffering = quiescence.quiesced === undefined;
  }

  /** Whether this heartbeat offers to quiesce. */
  offers(group: Group, message: Message): boolean {
    return group.quiescence.isOffering && (group.core?.isFollowerSettled(message.to) ?? false);
  }

  /**
   * On a leader: records a heartbeat response. Returns true if the group is quiesced and the response changes nothing.
   */
  onHeartbeatAck(fromStore: number, incarnation: number, group: Group, item: HeartbeatAckItem): boolean {
    const { fromPeer, term, quietCommit: commit } = item;
    const { quiescence } = group;
    if (quiescence.quiesced !== undefined) {
      if (quiescence.quiesced.kind !== "leads" || commit === 0) return false;
      return quiescence.quiesced.entries.some((e) => e.follower === fromPeer && e.term === term && e.commit === commit);
    }
    const tick = this.#options.tick();
    if (commit === 0) quiescence.agreements?.delete(fromPeer);
    else (quiescence.agreements ??= new Map()).set(fromPeer, { storeId: fromStore, incarnation, term, commit, tick });
    return false;
  }

  /** Queues a digest for each store with quiesced followers. */
  sendDigests(): void {
    for (const set of this.#led.values()) {
      if (set.needsDigest) this.#options.links.outboxOf(set.storeId).setDigest(set.entries.digest(), set.takeWoken());
    }
  }

  /**
   * On the leaders' store: wakes the groups that a digest response reports as woken or mismatched, and renews the
   * others.
   */
  onDigestAck(fromStore: number, incarnation: number, ack: ProcessHeartbeatAck): void {
    const set = this.#led.get(fromStore);
    if (set?.incarnation !== incarnation) return;
    for (const groupId of ack.left) {
      const entry = set.entries.get(groupId);
      if (entry !== undefined) this.wake(entry.group);
    }
    if (!ack.compared) return;
    const differing = new Set(ack.differing);
    for (const bucket of differing) for (const { group } of set.entries.entriesOf(bucket)) this.wake(group);
    set.confirmAllBut(differing, this.#options.tick());
  }

  /**
   * On the followers' store, before a heartbeat's per-group items. Returns false if it is from an earlier incarnation
   * of the sender.
   */
  beginHeartbeat(fromStore: number, incarnation: number, { items, woken }: ProcessHeartbeat): boolean {
    this.onStore(fromStore, incarnation);
    const set = this.#followed.get(fromStore);
    if (set === undefined) return true;
    if (set.incarnation > incarnation) return false;
    for (const groupId of woken) this.#evict(set, groupId);
    for (const { groupId } of items) this.#evict(set, groupId);
    return true;
  }

  /** Records whether a heartbeat item offers to quiesce. */
  onItem(fromStore: number, incarnation: number, group: Group, item: HeartbeatItem): void {
    const { fromPeer: leader, term, commit, quiet: isOffered } = item;
    group.quiescence.offer = isOffered ? { storeId: fromStore, incarnation, leader, term, commit } : undefined;
    if (isOffered) this.#offering.add(fromStore);
  }

  /** After a heartbeat's items: compares digests and answers. */
  endHeartbeat(fromStore: number, { items, digest, sentMs }: ProcessHeartbeat): void {
    if (items.length === 0 && digest.length === 0) return;
    const set = this.#followed.get(fromStore);
    let comparison =
      digest.length > 0
        ? (set ?? new FollowerSet<Group>(fromStore, 0)).compare(digest, this.#options.tick())
        : undefined;
    // A busy process may read an offer and the next digest in one cycle, so the digest covers groups that quiesce here
    // only when the cycle ends. Waking their buckets would keep the process busy indefinitely.
    const isEarly = comparison !== undefined && comparison.differing.length > 0 && this.#offering.has(fromStore);
    if (isEarly && (this.#skippedInCycle.get(fromStore) ?? this.#cycle) === this.#cycle) {
      this.#skippedInCycle.set(fromStore, this.#cycle);
      comparison = undefined;
    } else if (comparison !== undefined) this.#skippedInCycle.delete(fromStore);
    if (set !== undefined) for (const { groupId } of comparison?.groups ?? []) this.#evict(set, groupId);
    const [compared, differing] = [comparison !== undefined, comparison?.differing ?? []];
    const left = set?.left ?? [];
    // An ack without differences is piggybacked on the next digest in the other direction, which halves an idle
    // cluster's messages.
    const mayWait =
      items.length + differing.length + left.length === 0 && this.#led.get(fromStore)?.needsDigest === true;
    const { links } = this.#options;
    (mayWait ? links.piggybackOutboxOf(fromStore) : links.outboxOf(fromStore)).addHeartbeatAck({
      sentMs,
      compared,
      differing,
      left,
    });
  }

  /**
   * On a follower that responds to a heartbeat: quiesces the group if that was offered. Returns the commit index at
   * which it is quiesced, or 0.
   */
  agree(group: Group, message: Message): number {
    const { quiescence, core, groupId, peerId: follower } = group;
    const { offer } = quiescence;
    quiescence.offer = undefined;
    // The response to a second heartbeat in the same cycle must not revoke the first.
    if (quiescence.quiesced?.kind === "follows") {
      const { entry } = quiescence.quiesced;
      return message.to === entry.leader && message.term === entry.term ? entry.commit : 0;
    }
    if (offer === undefined || core === undefined || quiescence.quiesced !== undefined) return 0;
    const { leader, term, commit, storeId, incarnation } = offer;
    const status = core.basicStatus();
    const isSame =
      message.to === leader &&
      message.term === term &&
      status.state === "follower" &&
      status.lead === leader &&
      status.term === term &&
      status.commit === commit;
    if (!isSame || !core.isSettled() || !group.mayQuiesce) return 0;
    let set = this.#followed.get(storeId);
    if (set !== undefined && set.incarnation > incarnation) return 0;
    if (set === undefined) this.#followed.set(storeId, (set = new FollowerSet<Group>(storeId, incarnation)));
    const sinceTick = this.#options.tick();
    const entry: FollowerEntry<Group> = { group, groupId, leader, follower, term, commit, sinceTick, isQuiesced: true };
    set.add(entry);
    quiescence.quiesced = { kind: "follows", entry, set };
    this.#awake.delete(group);
    this.#awaitingTruncation.add(group);
    return commit;
  }

  /** Wakes the groups that quiesced while this store was unreachable. */
  onReachable(storeId: number): void {
    for (const group of [...(this.#led.get(storeId)?.unreachable ?? [])]) this.wake(group);
  }

  /** Wakes the groups that quiesced with an earlier incarnation of this store. */
  onStore(storeId: number, incarnation: number): void {
    const led = this.#led.get(storeId);
    if (led !== undefined && led.incarnation < incarnation) for (const group of led.all()) this.wake(group);
    const followed = this.#followed.get(storeId);
    if (followed === undefined || followed.incarnation >= incarnation) return;
    for (const { groupId } of followed.entries.groups()) this.#evict(followed, groupId);
    this.#followed.delete(storeId);
  }

  /**
   * Wakes the groups that no digest has confirmed for an election timeout. Followers go first, because they must elect
   * a leader.
   */
  onTick(isLate: boolean): void {
    const { limits, tick } = this.#options;
    const now = tick();
    const max = this.#awake.size + (isLate ? WAKES_PER_TICK.late : WAKES_PER_TICK.usual);
    for (const set of this.#followed.values()) {
      for (const { groupId } of set.entries.expired(now, limits.electionTicks, max - this.#awake.size))
        this.#evict(set, groupId);
    }
    for (const set of this.#led.values())
      for (const group of set.entries.expired(now, limits.electionTicks, max - this.#awake.size)) this.wake(group);
  }

  /** Removes a group from the set, and wakes it if it is still quiesced. */
  #evict(set: FollowerSet<Group>, groupId: number): void {
    const entry = set.entries.get(groupId);
    if (entry === undefined) return;
    if (entry.isQuiesced) this.wake(entry.group, set.storeId);
    set.remove(groupId);
  }

  #tryQuiesce(group: Group): void {
    const { quiescence, core, groupId, peerId } = group;
    const { idleTerm: term, idleCommit: commit } = quiescence;
    if (core === undefined) return;
    const { voters, learners } = group.confState;
    // Accept agreements from earlier rounds too: busy followers may respond only to every second round, and not to the
    // same one.
    const { electionTicks, heartbeatTicks } = this.#options.limits;
    const oldestTick = this.#options.tick() - Math.max(heartbeatTicks, electionTicks - heartbeatTicks);
    const agreeing = new Set<PeerId>([peerId]);
    const agreed: { readonly follower: PeerId; readonly set: LeaderSet<Group>; readonly incarnation: number }[] = [];
    const unreachable: LeaderSet<Group>[] = [];
    for (const follower of [...voters, ...learners]) {
      if (follower === peerId) continue;
      const agreement = quiescence.agreements?.get(follower);
      const isValid = agreement?.term === term && agreement.commit === commit && agreement.tick >= oldestTick;
      if (isValid && core.isFollowerSettled(follower)) {
        agreeing.add(follower);
        agreed.push({ follower, set: this.#leaderSet(agreement.storeId), incarnation: agreement.incarnation });
        continue;
      }
      const storeId = group.storeOf(follower);
      if (storeId === 0 || !this.#options.links.isDown(storeId)) return;
      unreachable.push(this.#leaderSet(storeId));
    }
    if (!core.isMajority(agreeing)) return;
    const sinceTick = this.#options.tick();
    const entries: LeaderEntry<Group>[] = [];
    for (const { follower, set, incarnation } of agreed) {
      if (set.incarnation !== incarnation) {
        for (const other of set.all()) this.wake(other);
        set.incarnation = incarnation;
      }
      entries.push({ group, set, groupId, leader: peerId, follower, term, commit, sinceTick });
    }
    for (const entry of entries) entry.set.entries.add(entry);
    for (const set of unreachable) set.unreachable.add(group);
    quiescence.quiesced = { kind: "leads", entries, unreachable };
    this.#quiescedLeaders++;
    quiescence.agreements = undefined;
    this.#awake.delete(group);
    this.#awaitingTruncation.add(group);
  }

  #leaderSet(storeId: number): LeaderSet<Group> {
    return this.#led.getOrInsertComputed(storeId, () => new LeaderSet<Group>(storeId));
  }
}
