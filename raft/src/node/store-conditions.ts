/**
 * What each process says it can take on. A process that stops takes no leadership. One that is short of disk space leads only where nobody has
 * more room: a leader takes writes, and its groups can go on without it. Nor is a group handed to a peer that is still loading its state.
 * What was said holds for that life of the process.
 */
import type { ProcessCondition } from "@rhea/proto";
import type { Message, PeerId } from "../core/types.js";
import type { DiskSpace } from "./api.js";
import { CommitWatermark } from "./commit-watermark.js";
import type { Group } from "./group.js";
import type { Membership } from "./group-host.js";
import { tryTransferLeadership } from "./elections/leader-transfer.js";
import type { Links } from "./messages/links.js";

/** What a process can take on. */
interface Condition {
  /** It is about to stop. */
  readonly isLeaving: boolean;
  readonly space: DiskSpace;
  /** The ids of groups whose state machines cannot serve there yet. */
  readonly loading: ReadonlySet<number>;
}

/** Of a process that has said nothing. */
const HEALTHY: Condition = { isLeaving: false, space: "enough", loading: new Set() };

/** What this needs of its host. */
export interface StoreConditionsOptions {
  /** This process's store. */
  readonly storeId: number;
  readonly links: Links;
  readonly groups: () => Iterable<Group>;
  /** Asks for a turn, in which links send what they have. */
  readonly schedule: () => void;
  /** A voter not heard of for longer does not count as one that is there. */
  readonly activeWithinMs: number;
}

/** This process's condition, and what the others said of theirs. */
export class StoreConditions {
  readonly #options: StoreConditionsOptions;
  #own = HEALTHY;
  readonly #others = new Map<number, { readonly incarnation: number; readonly condition: Condition }>();
  /** Of groups with a peer on a process that has next to no disk space. */
  readonly #watermarks = new WeakMap<Group, CommitWatermark>();

  constructor(options: StoreConditionsOptions) {
    this.#options = options;
    // What an earlier start of this process said may still count: one that took part in nothing had the same incarnation.
    options.links.broadcastCondition({});
  }

  /** Whether this process may be elected, and takes leaderships that others hand over. */
  get takesLeadership(): boolean {
    return !this.#own.isLeaving;
  }

  /** Takes note of a change in this process and tells the others. */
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

  /** Takes in what a store said of itself. A leadership that was on its way to one that takes none stays here. */
  onReport(storeId: number, incarnation: number, reported: ProcessCondition): void {
    const { leaving, lowSpace, noSpace } = reported;
    const loading = reported.loading.length === 0 ? HEALTHY.loading : new Set(reported.loading);
    const couldLead = this.mayTransferTo(storeId);
    const space = noSpace ? "none" : lowSpace ? "low" : "enough";
    this.#others.set(storeId, { incarnation, condition: { isLeaving: leaving, space, loading } });
    if (couldLead && !this.mayTransferTo(storeId))
      for (const group of this.#options.groups()) group.admin.abortTransferTo(storeId);
  }

  /** A store was heard of in this life of it: what it said in an earlier one is void. */
  onStore(storeId: number, incarnation: number): void {
    const known = this.#others.get(storeId);
    if (known !== undefined && known.incarnation < incarnation) this.#others.delete(storeId);
  }

  /** Once per heartbeat interval: gives away what another process had better lead. */
  onHeartbeatTick(): void {
    if (this.#own.space === "enough" && this.#own.loading.size === 0) return;
    for (const group of this.#options.groups()) {
      if (group.knownIsLeader && this.yields(group)) {
        tryTransferLeadership(group, this.#options.activeWithinMs, ({ hasSpace }) => hasSpace);
      }
    }
  }

  /** Nothing can be written here at present: offers all leaderships to voters that have the whole log. */
  evictLeaders(): void {
    for (const group of this.#options.groups()) {
      tryTransferLeadership(group, this.#options.activeWithinMs, ({ peerId }, core) => core.isFollowerSettled(peerId));
    }
  }

  /** Whether this process is short of disk space or loading, and another voter's is neither: that one had better lead. */
  yields({ groupId, members }: Membership): boolean {
    if (this.#own.space === "enough" && !this.#own.loading.has(groupId)) return false;
    const isFit = (storeId: number) =>
      this.hasSpace(storeId) && this.mayTransferTo(storeId) && !this.isLoading(storeId, groupId);
    return members.all.some(({ role, storeId }) => role === "voter" && isFit(storeId));
  }

  /** Whether leaderships may be handed to a store: not while it stops or cannot be reached, nor from one with room to one without. */
  mayTransferTo(storeId: number): boolean {
    const { isLeaving, space } = this.#own;
    if (this.#of(storeId).isLeaving || this.#options.links.isDown(storeId)) return false;
    return this.hasSpace(storeId) || space !== "enough" || isLeaving;
  }

  /** Whether a store has enough disk space, as far as it said. */
  hasSpace(storeId: number): boolean {
    return this.#of(storeId).space === "enough";
  }

  /** Whether the voters with enough disk space are no majority: what is written now fills up the others. */
  isShortOfSpace({ members }: Group): boolean {
    if (this.#own.space === "enough" && this.#others.size === 0) return false;
    const voters = members.all.filter(({ role }) => role === "voter");
    const withSpace = voters.filter(({ storeId }) => this.hasSpace(storeId));
    return withSpace.length < voters.length && withSpace.length * 2 <= voters.length;
  }

  /**
   * Whether a message for a peer is better held back: its process has next to no disk space, and would stop with the last of it, while the
   * group has a majority without it. That majority has to prove itself by what it stores: heartbeats are answered also where the disk hangs.
   * It may well be slower than the full process, which would else get every entry. A leader whose own disk hangs gives up by itself.
   */
  withholds(group: Group, { type, entries, to }: Message): boolean {
    if (type !== "snap" && (type !== "app" || entries.length === 0)) return false;
    if (this.#of(group.storeOf(to)).space !== "none") return false;
    const status = group.core?.status();
    if (status === undefined) return false;
    const due = this.#watermarkOf(group).due(status, group.host.nowMs);
    if (due === Infinity) return false;
    const others = new Set<PeerId>();
    for (const { peerId, storeId } of group.members.all) {
      const isThere = group.silentMs(peerId) <= this.#options.activeWithinMs;
      const keepsUp = peerId === group.peerId || (status.progress.get(peerId)?.match ?? -1) >= due;
      if (isThere && keepsUp && this.#of(storeId).space !== "none") others.add(peerId);
    }
    return group.core?.isMajority(others) ?? false;
  }

  #watermarkOf(group: Group): CommitWatermark {
    let watermark = this.#watermarks.get(group);
    if (watermark === undefined)
      this.#watermarks.set(group, (watermark = new CommitWatermark(this.#options.activeWithinMs)));
    return watermark;
  }

  #of(storeId: number): Condition {
    if (storeId === this.#options.storeId) return this.#own;
    return this.#others.get(storeId)?.condition ?? HEALTHY;
  }
}
