/**
 * Creates, starts and removes peers (region replicas) in response to bootstrap, splits, raft messages and PD.
 *
 * A store has at most one peer per region, and their ranges must not overlap, because engine keys carry no region ID. A
 * destroyed peer leaves a tombstone in the raft log, and only a higher peer ID may follow it: the same peer would have
 * forgotten its votes. A peer that starts with data has durable records before its log begins, or a restart would find
 * a log without data.
 */
import { RheaError, toLatin1 } from "@rhea/common";
import { PeerRole } from "@rhea/proto";
import type { UnknownPeerMessage } from "@rhea/raft";
import { raftPeersOf, type RegionDescriptor } from "../format/descriptor.js";
import type { PeerTable } from "../peers/peer-table.js";
import { ownersAndMergeTargets } from "../region/merge/claims.js";
import { createRegionMachine } from "../region/region-machine.js";
import { Region, type ChildPlan, type RegionContext } from "../region/region.js";
import type { StoredRegion } from "../region/replicated-state.js";
import { FIRST_INDEX, FIRST_TERM } from "../region/split.js";
import type { InitialRegion, RegionHandle } from "../base/api.js";
import type { BackgroundTasks } from "./background-tasks.js";
import type { EngineParts } from "./engine-parts.js";
import { awaitingState, initialState } from "../peers/initial-region.js";
import { peerFault } from "../peers/startup-plan.js";

export class PeerLifecycle {
  readonly #parts: EngineParts;
  readonly #table: PeerTable;
  readonly #tasks: BackgroundTasks;
  readonly #context: RegionContext;
  readonly #isClosing: () => boolean;

  constructor(
    parts: EngineParts,
    table: PeerTable,
    tasks: BackgroundTasks,
    context: RegionContext,
    isClosing: () => boolean,
  ) {
    this.#parts = parts;
    this.#table = table;
    this.#tasks = tasks;
    this.#context = context;
    this.#isClosing = isClosing;
  }

  async createRegion(initial: InitialRegion): Promise<RegionHandle> {
    const known = this.#parts.log.group(initial.regionId);
    if (this.#table.regions.has(initial.regionId) || known !== undefined) {
      throw new RheaError("ALREADY_EXISTS", `region ${initial.regionId} is or was on store ${this.#context.storeId}`);
    }
    const state = initialState(initial, this.#context.storeId);
    const { descriptor } = state.record;
    await this.#context.evacuateRange(descriptor);
    const [owner] = this.#table.ranges.overlapping(descriptor);
    if (owner !== undefined) {
      throw new RheaError(
        "OPERATION_REFUSED",
        `region ${initial.regionId} cannot begin on store ${this.#context.storeId}: region ${owner.regionId} has keys of its range there`,
        { details: { regionId: initial.regionId } },
      );
    }
    const region = this.register(state);
    region.markRecordDirty();
    await this.#parts.overlay.flush();
    this.start(region, initial.voters.length === 1, true);
    return this.#table.handle(region);
  }

  async destroyPeer(regionId: number, peerId: number, proof: RegionDescriptor): Promise<boolean> {
    if (proof.regionId !== regionId || proof.peers.some((peer) => peer.peerId === peerId)) return false;
    const orphan = this.#table.orphans.get(regionId);
    if (orphan?.peerId === peerId) {
      await this.#tasks.destroyer.appendTombstone(regionId, peerId, proof.epoch);
      this.#table.orphans.delete(regionId);
      return true;
    }
    const region = this.#table.regions.get(regionId);
    if (region?.peerId !== peerId || proof.epoch.confVer <= region.descriptor.epoch.confVer) return false;
    return this.#tasks.destroyer.destroyIfRemoved(
      region,
      proof.epoch,
      proof.peers.map(({ storeId }) => storeId),
    );
  }

  /**
   * A store has one peer per region, so a message for a higher peer id suggests that the local peer was removed. Every
   * heartbeat may repeat it.
   */
  onNewerPeer({ groupId, toPeer, epoch, fromStore }: UnknownPeerMessage): void {
    const present = this.#table.regions.get(groupId);
    if (present === undefined || toPeer <= present.peerId || epoch.confVer <= present.descriptor.epoch.confVer) return;
    this.#parts.options.env.scheduler.nextTurn(() =>
      this.#tasks.destroyer.inBackground(this.#tasks.destroyer.destroyIfRemoved(present, epoch, [fromStore])),
    );
  }

  /** Creates an uninitialized peer for a raft message, if its range is free and its id is above any tombstone. */
  onUnknownPeer(message: UnknownPeerMessage): void {
    const { groupId, toPeer, epoch } = message;
    const present = this.#table.regions.get(groupId);
    if (present !== undefined) {
      this.onNewerPeer(message);
      return;
    }
    const lifecycle = this.#parts.log.group(groupId)?.lifecycle;
    if (lifecycle !== undefined && (lifecycle.state !== "destroyed" || lifecycle.peerId >= toPeer)) return;
    if (this.#isClosing() || this.#table.orphans.has(groupId)) return;
    const range = { start: toLatin1(message.startKey), end: toLatin1(message.endKey) };
    const overlapping = ownersAndMergeTargets(this.#table.ranges, range);
    for (const other of overlapping.filter(({ descriptor }) => descriptor.epoch.version < epoch.version)) {
      this.#tasks.destroyer.inBackground(this.#tasks.destroyer.destroyIfOutdated(other));
      this.#tasks.merges.staleReplicas.onOverlap(other);
    }
    if (overlapping.length > 0) return;
    const peers = [{ peerId: toPeer, storeId: this.#context.storeId, role: PeerRole.LEARNER }];
    const region = this.register(awaitingState({ regionId: groupId, ...range, epoch, peers }, toPeer));
    region.markRecordDirty();
    this.start(region, false, false);
    // Frees the range while the snapshot is in transit. Installing the snapshot waits for it.
    this.#tasks.retention.retained.evacuateRange(range).catch(() => undefined);
  }

  register(stored: StoredRegion, hasRange = true): Region {
    const region = new Region(this.#context, stored);
    this.#table.regions.set(region.regionId, region);
    if (hasRange) this.#table.ranges.add(region);
    return region;
  }

  /** Starts the peer's raft group. `startsLog` is for a bootstrap region or a split's child that has no log yet. */
  start(region: Region, campaignAtOnce: boolean, startsLog: boolean): void {
    const options = {
      groupId: region.regionId,
      peerId: region.peerId,
      stateMachine: createRegionMachine(region),
      applied: region.appliedIndex,
      appliedTerm: region.appliedTerm,
      confState: region.confState,
      peers: region.state === "live" ? raftPeersOf(region.descriptor) : [],
      campaignAtOnce,
    };
    const start = startsLog ? { index: FIRST_INDEX, term: FIRST_TERM } : undefined;
    try {
      region.node = this.#context.host.createGroup(options, start);
    } catch (error) {
      region.reportFault(RheaError.from(error));
    }
    this.#tasks.sizeChecker.note(region);
    // A peer without a record (confVer 0) reserves no range, and cannot check for its removal because it does not know
    // when it joined.
    const hasClaim = region.state === "awaiting" && region.descriptor.epoch.confVer > 0;
    if (hasClaim || region.hasLeft) this.#tasks.destroyer.inBackground(this.#tasks.destroyer.destroyIdle(region));
    this.#context.onChanged(region);
  }

  mayCreateChild({ descriptor, peerId }: ChildPlan): boolean {
    const { regionId } = descriptor;
    if (this.#table.regions.has(regionId) || this.#table.orphans.has(regionId)) return false;
    const lifecycle = this.#parts.log.group(regionId)?.lifecycle;
    return lifecycle === undefined || (lifecycle.state === "destroyed" && lifecycle.peerId < peerId);
  }

  markCorrupt(region: Region, reason: string): RheaError {
    const { regionId } = region;
    const error = peerFault(regionId, reason);
    region.reportFault(error);
    // Logs the corruption marker ("condemned") after the group has stopped, so it is the last record. An earlier crash
    // replays the entry.
    this.#parts.options.env.scheduler.nextTurn(() => {
      if (this.#isClosing()) return;
      this.#tasks.destroyer.inBackground(this.#parts.log.append([{ kind: "condemned", groupId: regionId, reason }]));
    });
    return error;
  }
}
