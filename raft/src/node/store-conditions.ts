/**
 * The conditions that stores report with their heartbeats (stopping, low on disk space, loading), and their effect on
 * leadership and replication. A stopping store accepts no leadership. A store that is low on space leads only if no
 * other voter has enough, because a group can proceed without a follower but not without its leader. A peer that is
 * still loading its state is no transfer target. A report is valid for one incarnation of its store.
 */
import type { ProcessCondition } from "@rhea/proto";
import type { Message, PeerId } from "../core/types.js";
import type { DiskSpace } from "./api.js";
import { CommitWatermark } from "./commit-watermark.js";
import type { Group } from "./group.js";
import type { Membership } from "./group-host.js";
import { tryTransferLeadership } from "./elections/leader-transfer.js";
import type { Links } from "./messages/links.js";

interface Condition {
  /** It is about to stop. */
  readonly isLeaving: boolean;
  readonly space: DiskSpace;
  /** The ids of groups whose state machines cannot serve there yet. */
  readonly loading: ReadonlySet<number>;
}

/** Assumed for a store that has reported nothing. */
const HEALTHY: Condition = { isLeaving: false, space: "enough", loading: new Set() };

export interface StoreConditionsOptions {
  /** This process's store. */
  readonly storeId: number;
  readonly links: Links;
  readonly groups: () => Iterable<Group>;
  /** Schedules a Ready cycle, in which links send what they have. */
  readonly schedule: () => void;
  /** A voter that is silent for longer counts as down. */
  readonly activeWithinMs: number;
}

/** This process's condition, and those that the other stores reported. */
export class StoreConditions {
  readonly #options: StoreConditionsOptions;
  #own = HEALTHY;
  readonly #others = new Map<number, { readonly incarnation: number; readonly condition: Condition }>();
  /** Only for groups with a peer on a store that is out of disk space. */
  readonly #watermarks = new WeakMap<Group, CommitWatermark>();

  constructor(options: StoreConditionsOptions) {
    this.#options = options;
    // Overwrite any earlier report: a previous boot that never joined a group had the same incarnation.
    options.links.broadcastCondition({});
  }

  /** Whether this process may campaign and accepts leader transfers. */
  get takesLeadership(): boolean {
    return !this.#own.isLeaving;
  }

  /** Updates the local condition and broadcasts it. */
  change(condition: Partial<Condition>): void {
    this.#own = { ...this.#own, ...condition };
    const { isLeaving: leaving, space, loading } = this.#own;
    this.#options.links.broadcastCondition({
      leaving,
      loading: [...loading],
      lowSpace: space !== "enough",
      noSpace: space === "none",
    });
    this.#options.schedule();
    this.onHeartbeatTick();
  }

  setLoading(groupId: number, isLoading: boolean): void {
    if (this.#own.loading.has(groupId) === isLoading) return;
    const loading = new Set(this.#own.loading);
    if (isLoading) loading.add(groupId);
    else loading.delete(groupId);
    this.change({ loading });
  }

  isLoading(storeId: number, groupId: number): boolean {
    return this.#of(storeId).loading.has(groupId);
  }

  /** Whether one of its members is loading. */
  hasLoading({ groupId, members }: Membership): boolean {
    return members.all.some(({ storeId }) => this.isLoading(storeId, groupId));
  }

  /** Records a store's report. Aborts leader transfers to it if it no longer accepts leadership. */
  onReport(storeId: number, incarnation: number, reported: ProcessCondition): void {
    const { leaving, lowSpace, noSpace } = reported;
    const loading = reported.loading.length === 0 ? HEALTHY.loading : new Set(reported.loading);
    const couldLead = this.mayTransferTo(storeId);
    const space = noSpace ? "none" : lowSpace ? "low" : "enough";
    this.#others.set(storeId, { incarnation, condition: { isLeaving: leaving, space, loading } });
    if (couldLead && !this.mayTransferTo(storeId))
      for (const group of this.#options.groups()) group.admin.abortTransferTo(storeId);
  }

  /** Discards the report of an earlier incarnation of the store. */
  onStore(storeId: number, incarnation: number): void {
    const known = this.#others.get(storeId);
    if (known !== undefined && known.incarnation < incarnation) this.#others.delete(storeId);
  }

  /** Transfers leadership of the groups that another store is better placed to lead. */
  onHeartbeatTick(): void {
    if (this.#own.space === "enough" && this.#own.loading.size === 0) return;
    for (const group of this.#options.groups()) {
      if (group.knownIsLeader && this.prefersOtherLeader(group)) {
        tryTransferLeadership(group, this.#options.activeWithinMs, ({ hasSpace }) => hasSpace);
      }
    }
  }

  /** For a stalled disk: transfers every group's leadership to a voter that has the whole log. */
  evictLeaders(): void {
    for (const group of this.#options.groups()) {
      tryTransferLeadership(group, this.#options.activeWithinMs, ({ peerId }, core) => core.isFollowerSettled(peerId));
    }
  }

  /** Whether another voter should lead: this store is low on space or loading, and that voter's store is neither. */
  prefersOtherLeader({ groupId, members }: Membership): boolean {
    if (this.#own.space === "enough" && !this.#own.loading.has(groupId)) return false;
    const isEligible = (storeId: number) =>
      this.hasSpace(storeId) && this.mayTransferTo(storeId) && !this.isLoading(storeId, groupId);
    return members.all.some(({ role, storeId }) => role === "voter" && isEligible(storeId));
  }

  /**
   * Whether a store may be a transfer target. It must be reachable and not stopping, and have space unless this store
   * lacks it too or is stopping.
   */
  mayTransferTo(storeId: number): boolean {
    const { isLeaving, space } = this.#own;
    if (this.#of(storeId).isLeaving || this.#options.links.isDown(storeId)) return false;
    return this.hasSpace(storeId) || space !== "enough" || isLeaving;
  }

  /** Whether a store has enough disk space, according to its last report. */
  hasSpace(storeId: number): boolean {
    return this.#of(storeId).space === "enough";
  }

  /**
   * Whether the voters with enough disk space are not a majority, so that further writes would fill the others' disks.
   */
  isShortOfSpace({ members }: Group): boolean {
    if (this.#own.space === "enough" && this.#others.size === 0) return false;
    const voters = members.all.filter(({ role }) => role === "voter");
    const withSpace = voters.filter(({ storeId }) => this.hasSpace(storeId));
    return withSpace.length < voters.length && withSpace.length * 2 <= voters.length;
  }

  /**
   * Whether to withhold entries or a snapshot from a peer whose disk is almost full, because the group has a healthy
   * majority without it. Health is measured by stored entries, since a store with a hung disk still acks heartbeats.
   * That majority may be slower than the full store, which would otherwise get every entry. A leader whose own disk
   * hangs transfers leadership instead.
   */
  withholds(group: Group, { type, entries, to }: Message): boolean {
    if (type !== "snap" && (type !== "app" || entries.length === 0)) return false;
    if (this.#of(group.storeOf(to)).space !== "none") return false;
    const status = group.core?.status();
    if (status === undefined) return false;
    const requiredIndex = this.#watermarkOf(group).requiredIndex(status, group.host.nowMs);
    if (requiredIndex === Infinity) return false;
    const others = new Set<PeerId>();
    for (const { peerId, storeId } of group.members.all) {
      const isActive = group.silentMs(peerId) <= this.#options.activeWithinMs;
      const keepsUp = peerId === group.peerId || (status.progress.get(peerId)?.match ?? -1) >= requiredIndex;
      if (isActive && keepsUp && this.#of(storeId).space !== "none") others.add(peerId);
    }
    return group.core?.isMajority(others) ?? false;
  }

  #watermarkOf(group: Group): CommitWatermark {
    return this.#watermarks.getOrInsertComputed(group, () => new CommitWatermark(this.#options.activeWithinMs));
  }

  #of(storeId: number): Condition {
    if (storeId === this.#options.storeId) return this.#own;
    return this.#others.get(storeId)?.condition ?? HEALTHY;
  }
}
