/**
 * Groups in which nothing happens rest: no ticks, no items in heartbeats. Digests of them, one exchange per pair of processes and heartbeat
 * interval, keep their leaderships alive. docs/internals/raft.md says why that is safe. Called by the host only.
 */
import type { HeartbeatAckItem, HeartbeatItem, ProcessHeartbeat, ProcessHeartbeatAck } from "@rhea/proto";
import type { Message, PeerId } from "../../core/types.js";
import type { HostLimits, HostStats } from "../api.js";
import type { Group } from "../group.js";
import type { Links } from "../messages/links.js";
import { FollowedSet, type FollowedEntry } from "./follower-set.js";
import { LedSet, type LedEntry } from "./leader-set.js";

/**
 * Groups that silence wakes with one tick, in a process that keeps up with its ticks and in one that does not. Thousands at once would make this process
 * silent in its turn: one long garbage collection then keeps all stores electing for minutes.
 */
const WAKES_PER_TICK = { usual: 128, late: 32 } as const;

/** What resting needs of the host. */
export interface QuietOptions {
  readonly limits: HostLimits;
  readonly links: Links;
  /** Ticks since the start. */
  readonly tick: () => number;
}

/** All groups of a host: who is awake, who rests with whom. */
export class QuietGroups {
  readonly #options: QuietOptions;
  readonly #awake = new Set<Group>();
  /** Groups that have come to rest, and may have a log to cut. */
  readonly #untidy = new Set<Group>();
  /** Stores whose offers of rest wait for this turn's answers. */
  readonly #offering = new Set<number>();
  /** By store: the turn in which its last digest was passed over for that. What still differs in a later turn does differ. */
  readonly #passedOver = new Map<number, number>();
  #turn = 0;
  #restingLeaders = 0;
  readonly #led = new Map<number, LedSet<Group>>();
  readonly #followed = new Map<number, FollowedSet<Group>>();

  constructor(options: QuietOptions) {
    this.#options = options;
  }

  /** Groups that want ticks. */
  get awake(): ReadonlySet<Group> {
    return this.#awake;
  }

  /** Groups that lead, and groups that apply a snapshot. It visits none that rests. */
  counts(): Pick<HostStats, "leaders" | "applyingSnapshots"> {
    const counts = { leaders: this.#restingLeaders, applyingSnapshots: 0 };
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
  upkeep(): void {
    for (const group of this.#awake) group.upkeep();
    for (const group of this.#untidy) {
      group.upkeep();
      if (group.truncatedIndex >= group.applied) this.#untidy.delete(group);
    }
  }

  /** A turn has answered all offers. */
  onTurn(): void {
    this.#turn++;
    if (this.#offering.size > 0) this.#offering.clear();
  }

  /** Ends a group's rest, and gives its core the time that has passed. `byStore`: a message from there is the reason. */
  wake(group: Group, byStore?: number): void {
    const { quiet, groupId } = group;
    const { rest } = quiet;
    if (rest === undefined) return;
    const tick = this.#options.tick();
    group.onWake();
    quiet.rest = undefined;
    this.#untidy.delete(group);
    this.#awake.add(group);
    if (rest.kind === "leads") {
      this.#restingLeaders--;
      for (const { set } of rest.entries) set.remove(groupId);
      for (const set of rest.away) set.away.delete(group);
      quiet.calmSince = tick;
      quiet.agreements = undefined;
      group.core?.resume(tick % this.#options.limits.heartbeatTicks);
      return;
    }
    const { entry, set } = rest;
    // What its leader's store sends for it shows that it is awake there.
    if (byStore === set.storeId) set.remove(groupId);
    else set.leave(entry);
    group.core?.resume(tick - set.entries.heardTick(entry));
  }

  // --- the leader's side ---

  /** Before a leader's round of heartbeats: lets its group rest if all others agreed, else decides whether this round offers it. */
  prepare(group: Group): void {
    const { quiet, core } = group;
    quiet.isOffering = false;
    if (core === undefined || !group.knownIsLeader) return;
    const tick = this.#options.tick();
    const { term, commit } = core.basicStatus();
    const { truncatedIndex } = group;
    const isSame = term === quiet.calmTerm && commit === quiet.calmCommit && truncatedIndex === quiet.calmTruncated;
    if (!isSame || !core.isSettled() || !group.mayRest) {
      quiet.calmTerm = term;
      quiet.calmCommit = commit;
      quiet.calmTruncated = truncatedIndex;
      quiet.calmSince = tick;
    }
    if (tick - quiet.calmSince < this.#options.limits.electionTicks) return;
    this.#tryToRest(group);
    quiet.isOffering = quiet.rest === undefined;
  }

  /** Whether a leader's heartbeat may be marked quiet. */
  offers(group: Group, message: Message): boolean {
    return group.quiet.isOffering && (group.core?.isFollowerSettled(message.to) ?? false);
  }

  /** Takes note of a follower's answer to a heartbeat; true if it says nothing new to a group that rests. */
  onAnswer(fromStore: number, incarnation: number, group: Group, item: HeartbeatAckItem): boolean {
    const { fromPeer, term, quietCommit: commit } = item;
    const { quiet } = group;
    if (quiet.rest !== undefined) {
      if (quiet.rest.kind !== "leads" || commit === 0) return false;
      return quiet.rest.entries.some((e) => e.follower === fromPeer && e.term === term && e.commit === commit);
    }
    const tick = this.#options.tick();
    if (commit === 0) quiet.agreements?.delete(fromPeer);
    else (quiet.agreements ??= new Map()).set(fromPeer, { storeId: fromStore, incarnation, term, commit, tick });
    return false;
  }

  /** Adds the digests to what leaves with this turn. */
  sendDigests(): void {
    for (const set of this.#led.values()) {
      if (set.hasNews) this.#options.links.outboxOf(set.storeId).setDigest(set.entries.digest(), set.takeWoken());
    }
  }

  /** Takes a store's answer to digests in. */
  onDigestAnswer(fromStore: number, incarnation: number, ack: ProcessHeartbeatAck): void {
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
    for (const groupId of woken) this.#dismiss(set, groupId);
    for (const { groupId } of items) this.#dismiss(set, groupId);
    return true;
  }

  /** Takes note that an item offers rest. */
  onItem(fromStore: number, incarnation: number, group: Group, item: HeartbeatItem): void {
    const { fromPeer: leader, term, commit, quiet } = item;
    group.quiet.offer = quiet ? { storeId: fromStore, incarnation, leader, term, commit } : undefined;
    if (quiet) this.#offering.add(fromStore);
  }

  /** After a heartbeat's items: compares digests and answers. */
  endHeartbeat(fromStore: number, { items, digest, sentMs }: ProcessHeartbeat): void {
    if (items.length === 0 && digest.length === 0) return;
    const set = this.#followed.get(fromStore);
    let comparison =
      digest.length > 0
        ? (set ?? new FollowedSet<Group>(fromStore, 0)).compare(digest, this.#options.tick())
        : undefined;
    // A busy process reads an offer and the next digest in one turn, which lists groups that will rest here when the turn ends. To wake their buckets
    // would keep it busy for good.
    const isEarly = comparison !== undefined && comparison.differing.length > 0 && this.#offering.has(fromStore);
    if (isEarly && (this.#passedOver.get(fromStore) ?? this.#turn) === this.#turn) {
      this.#passedOver.set(fromStore, this.#turn);
      comparison = undefined;
    } else if (comparison !== undefined) this.#passedOver.delete(fromStore);
    if (set !== undefined) for (const { groupId } of comparison?.groups ?? []) this.#dismiss(set, groupId);
    const [compared, differing] = [comparison !== undefined, comparison?.differing ?? []];
    const left = set?.left ?? [];
    // "All the same" rides on the next digest in the other direction. That is half of the messages of an idle cluster.
    const mayWait = items.length + differing.length + left.length === 0 && this.#led.get(fromStore)?.hasNews === true;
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
    const { quiet, core, groupId, peerId: follower } = group;
    const { offer } = quiet;
    quiet.offer = undefined;
    // The answer to a second heartbeat of one turn must not take the first back.
    if (quiet.rest?.kind === "follows") {
      const { entry } = quiet.rest;
      return message.to === entry.leader && message.term === entry.term ? entry.commit : 0;
    }
    if (offer === undefined || core === undefined || quiet.rest !== undefined) return 0;
    const { leader, term, commit, storeId, incarnation } = offer;
    const status = core.basicStatus();
    const isSame =
      message.to === leader &&
      message.term === term &&
      status.state === "follower" &&
      status.lead === leader &&
      status.term === term &&
      status.commit === commit;
    if (!isSame || !core.isSettled() || !group.mayRest) return 0;
    let set = this.#followed.get(storeId);
    if (set !== undefined && set.incarnation > incarnation) return 0;
    if (set === undefined) this.#followed.set(storeId, (set = new FollowedSet<Group>(storeId, incarnation)));
    const sinceTick = this.#options.tick();
    const entry: FollowedEntry<Group> = { group, groupId, leader, follower, term, commit, sinceTick, isResting: true };
    set.add(entry);
    quiet.rest = { kind: "follows", entry, set };
    this.#awake.delete(group);
    this.#untidy.add(group);
    return commit;
  }

  // --- both ---

  /** There is a connection to or from a store: who rests without it wakes. */
  onReachable(storeId: number): void {
    for (const group of [...(this.#led.get(storeId)?.away ?? [])]) this.wake(group);
  }

  /** A store was heard of in this life of it: what it agreed to in an earlier one is void. */
  onStore(storeId: number, incarnation: number): void {
    const led = this.#led.get(storeId);
    if (led !== undefined && led.incarnation < incarnation) for (const group of led.all()) this.wake(group);
    const followed = this.#followed.get(storeId);
    if (followed === undefined || followed.incarnation >= incarnation) return;
    for (const { groupId } of followed.entries.groups()) this.#dismiss(followed, groupId);
    this.#followed.delete(storeId);
  }

  /** After a tick: whoever was not renewed or confirmed for an election timeout wakes. Followers go first, as they have a leader to elect. */
  onTick(isLate: boolean): void {
    const { limits, tick } = this.#options;
    const now = tick();
    const most = this.#awake.size + (isLate ? WAKES_PER_TICK.late : WAKES_PER_TICK.usual);
    for (const set of this.#followed.values()) {
      for (const { groupId } of set.entries.silent(now, limits.electionTicks, most - this.#awake.size))
        this.#dismiss(set, groupId);
    }
    for (const set of this.#led.values())
      for (const group of set.entries.silent(now, limits.electionTicks, most - this.#awake.size)) this.wake(group);
  }

  /** Takes an entry out of a followed set, and wakes its group if it rests by it. */
  #dismiss(set: FollowedSet<Group>, groupId: number): void {
    const entry = set.entries.get(groupId);
    if (entry === undefined) return;
    if (entry.isResting) this.wake(entry.group, set.storeId);
    set.remove(groupId);
  }

  #tryToRest(group: Group): void {
    const { quiet, core, groupId, peerId } = group;
    const { calmTerm: term, calmCommit: commit } = quiet;
    if (core === undefined) return;
    const { voters, learners } = group.confState;
    // Not only those of the last round: busy followers answer every second one, and need not pick the same.
    const { electionTicks, heartbeatTicks } = this.#options.limits;
    const oldestTick = this.#options.tick() - Math.max(heartbeatTicks, electionTicks - heartbeatTicks);
    const resting = new Set<PeerId>([peerId]);
    const agreed: { readonly follower: PeerId; readonly set: LedSet<Group>; readonly incarnation: number }[] = [];
    const away: LedSet<Group>[] = [];
    for (const follower of [...voters, ...learners]) {
      if (follower === peerId) continue;
      const agreement = quiet.agreements?.get(follower);
      const isValid = agreement?.term === term && agreement.commit === commit && agreement.tick >= oldestTick;
      if (isValid && core.isFollowerSettled(follower)) {
        resting.add(follower);
        agreed.push({ follower, set: this.#ledSet(agreement.storeId), incarnation: agreement.incarnation });
        continue;
      }
      const storeId = group.storeOf(follower);
      if (storeId === 0 || !this.#options.links.isDown(storeId)) return;
      away.push(this.#ledSet(storeId));
    }
    if (!core.isMajority(resting)) return;
    const sinceTick = this.#options.tick();
    const entries: LedEntry<Group>[] = [];
    for (const { follower, set, incarnation } of agreed) {
      if (set.incarnation !== incarnation) {
        for (const other of set.all()) this.wake(other);
        set.incarnation = incarnation;
      }
      entries.push({ group, set, groupId, leader: peerId, follower, term, commit, sinceTick });
    }
    for (const entry of entries) entry.set.entries.add(entry);
    for (const set of away) set.away.add(group);
    quiet.rest = { kind: "leads", entries, away };
    this.#restingLeaders++;
    quiet.agreements = undefined;
    this.#awake.delete(group);
    this.#untidy.add(group);
  }

  #ledSet(storeId: number): LedSet<Group> {
    let set = this.#led.get(storeId);
    if (set === undefined) this.#led.set(storeId, (set = new LedSet<Group>(storeId)));
    return set;
  }
}
