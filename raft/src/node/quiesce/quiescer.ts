/**
 * Groups in which nothing happens rest: no ticks, no items in heartbeats. Digests of them, one exchange per pair of processes and heartbeat
 * interval, keep their leaderships alive. docs/internals/raft.md says why that is safe. Called by the host only.
 */
import type { HeartbeatAckItem, HeartbeatItem, ProcessHeartbeat, ProcessHeartbeatAck } from "@rhea/proto";
import type { Message, PeerId } from "../../core/types.js";
import type { HostLimits, HostStats } from "../api.js";
import type { Group } from "../group.js";
import type { Links } from "../messages/links.js";
import { FollowerSet, type FollowerEntry } from "./follower-set.js";
import { LeaderSet, type LeaderEntry } from "./leader-set.js";

/**
 * Groups that silence wakes with one tick, in a process that keeps up with its ticks and in one that does not. Thousands at once would make this process
 * silent in its turn: one long garbage collection then keeps all stores electing for minutes.
 */
const WAKES_PER_TICK = { usual: 128, late: 32 } as const;

/** What resting needs of the host. */
export interface QuiescerOptions {
  readonly limits: HostLimits;
  readonly links: Links;
  /** Ticks since the start. */
  readonly tick: () => number;
}

/** All groups of a host: who is awake, who rests with whom. */
export class Quiescer {
  readonly #options: QuiescerOptions;
  readonly #awake = new Set<Group>();
  /** Groups that have come to rest, and may have a log to cut. */
  readonly #awaitingTruncation = new Set<Group>();
  /** Stores whose offers of rest wait for this turn's answers. */
  readonly #offering = new Set<number>();
  /** By store: the turn in which its last digest was passed over for that. What still differs in a later turn does differ. */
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

  /** Groups that lead, and groups that apply a snapshot. It visits none that rests. */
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

  /** About once a second. A group that rests is left alone once its log is cut. */
  maintain(): void {
    for (const group of this.#awake) group.maintain();
    for (const group of this.#awaitingTruncation) {
      group.maintain();
      if (group.truncatedIndex >= group.applied) this.#awaitingTruncation.delete(group);
    }
  }

  /** A turn has answered all offers. */
  onCycleEnd(): void {
    this.#cycle++;
    if (this.#offering.size > 0) this.#offering.clear();
  }

  /** Ends a group's rest, and gives its core the time that has passed. `byStore`: a message from there is the reason. */
  wake(group: Group, byStore?: number): void {
    const { quiescence, groupId } = group;
    const { quiesced } = quiescence;
    if (quiesced === undefined) return;
    const tick = this.#options.tick();
    group.contacts.onUnquiesce();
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
    // What its leader's store sends for it shows that it is awake there.
    if (byStore === set.storeId) set.remove(groupId);
    else set.leave(entry);
    group.core?.resume(tick - set.entries.heardTick(entry));
  }

  // --- the leader's side ---

  /** Before a leader's round of heartbeats: lets its group rest if all others agreed, else decides whether this round offers it. */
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

  /** Whether a leader's heartbeat may be marked quiet. */
  offers(group: Group, message: Message): boolean {
    return group.quiescence.isOffering && (group.core?.isFollowerSettled(message.to) ?? false);
  }

  /** Takes note of a follower's answer to a heartbeat; true if it says nothing new to a group that rests. */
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

  /** Adds the digests to what leaves with this turn. */
  sendDigests(): void {
    for (const set of this.#led.values()) {
      if (set.needsDigest) this.#options.links.outboxOf(set.storeId).setDigest(set.entries.digest(), set.takeWoken());
    }
  }

  /** Takes a store's answer to digests in. */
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

  // --- the follower's side ---

  /** Before a heartbeat's items: false if it comes from an earlier life of its store. */
  beginHeartbeat(fromStore: number, incarnation: number, { items, woken }: ProcessHeartbeat): boolean {
    this.onStore(fromStore, incarnation);
    const set = this.#followed.get(fromStore);
    if (set === undefined) return true;
    if (set.incarnation > incarnation) return false;
    for (const groupId of woken) this.#evict(set, groupId);
    for (const { groupId } of items) this.#evict(set, groupId);
    return true;
  }

  /** Takes note that an item offers rest. */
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
    // A busy process reads an offer and the next digest in one turn, which lists groups that will rest here when the turn ends. To wake their buckets
    // would keep it busy for good.
    const isEarly = comparison !== undefined && comparison.differing.length > 0 && this.#offering.has(fromStore);
    if (isEarly && (this.#skippedInCycle.get(fromStore) ?? this.#cycle) === this.#cycle) {
      this.#skippedInCycle.set(fromStore, this.#cycle);
      comparison = undefined;
    } else if (comparison !== undefined) this.#skippedInCycle.delete(fromStore);
    if (set !== undefined) for (const { groupId } of comparison?.groups ?? []) this.#evict(set, groupId);
    const [compared, differing] = [comparison !== undefined, comparison?.differing ?? []];
    const left = set?.left ?? [];
    // "All the same" rides on the next digest in the other direction. That is half of the messages of an idle cluster.
    const mayWait =
      items.length + differing.length + left.length === 0 && this.#led.get(fromStore)?.needsDigest === true;
    const { links } = this.#options;
    (mayWait ? links.laterOutboxOf(fromStore) : links.outboxOf(fromStore)).answer({
      sentMs,
      compared,
      differing,
      left,
    });
  }

  /** When a follower answers a heartbeat: lets its group rest if the heartbeat offered it. Returns the commit index at which it rests, or 0. */
  agree(group: Group, message: Message): number {
    const { quiescence, core, groupId, peerId: follower } = group;
    const { offer } = quiescence;
    quiescence.offer = undefined;
    // The answer to a second heartbeat of one turn must not take the first back.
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

  // --- both ---

  /** There is a connection to or from a store: who rests without it wakes. */
  onReachable(storeId: number): void {
    for (const group of [...(this.#led.get(storeId)?.unreachable ?? [])]) this.wake(group);
  }

  /** A store was heard of in this life of it: what it agreed to in an earlier one is void. */
  onStore(storeId: number, incarnation: number): void {
    const led = this.#led.get(storeId);
    if (led !== undefined && led.incarnation < incarnation) for (const group of led.all()) this.wake(group);
    const followed = this.#followed.get(storeId);
    if (followed === undefined || followed.incarnation >= incarnation) return;
    for (const { groupId } of followed.entries.groups()) this.#evict(followed, groupId);
    this.#followed.delete(storeId);
  }

  /** After a tick: whoever was not renewed or confirmed for an election timeout wakes. Followers go first, as they have a leader to elect. */
  onTick(isLate: boolean): void {
    const { limits, tick } = this.#options;
    const now = tick();
    const most = this.#awake.size + (isLate ? WAKES_PER_TICK.late : WAKES_PER_TICK.usual);
    for (const set of this.#followed.values()) {
      for (const { groupId } of set.entries.silent(now, limits.electionTicks, most - this.#awake.size))
        this.#evict(set, groupId);
    }
    for (const set of this.#led.values())
      for (const group of set.entries.silent(now, limits.electionTicks, most - this.#awake.size)) this.wake(group);
  }

  /** Takes an entry out of a followed set, and wakes its group if it rests by it. */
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
    // Not only those of the last round: busy followers answer every second one, and need not pick the same.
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
    let set = this.#led.get(storeId);
    if (set === undefined) this.#led.set(storeId, (set = new LeaderSet<Group>(storeId)));
    return set;
  }
}
