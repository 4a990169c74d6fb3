/**
 * Destroys local peers (region replicas) safely: confirms the removal with a quorum, writes the tombstone, deletes the
 * metadata, and retains the data (docs/internals/data-safety.md). It does without that confirmation for an
 * uninitialized peer, after a merge or forced recovery, and in some cases for a peer that has applied its own removal
 * (see `leave`).
 */
import { RheaError, sleep } from "@rhea/common";
import type { RaftHost, RaftLog } from "@rhea/raft";
import type { Epoch, RegionDescriptor } from "../format/descriptor.js";
import { applyStateKey, mergedKey, regionKey, sessionRange } from "../format/keys.js";
import type { MergeTombstone } from "../format/merge-record.js";
import { encodeJsonRecord } from "../format/region-record.js";
import type { RetentionManager } from "../retention/retention-manager.js";
import { waitUntilDestroyable } from "../retention/idle-peer.js";
import type { Overlay } from "../overlay/overlay.js";
import type { Region } from "../region/region.js";
import type { StoreEngineOptions } from "../base/api.js";
import type { RangeIndex } from "../base/range-index.js";

/** Reasons stored with retained data. */
const REMOVED = "it was removed from the region";
const MERGED = "its region was merged into another without this replica";
const FORKED = "it has acknowledged writes that the region went on without";
const REMOVED_HALFWAY = `${REMOVED} while its data was being replaced or deleted: some may be missing`;

/**
 * How long to wait before checking an overlapping peer. A member that is merely lagging applies the split in this time.
 */
const OVERLAP_GRACE_MS = 500;
/** How long a removed keyspace replica may take to finish its calls. */
const DRAIN = { limitMs: 10_000, pollMs: 50 } as const;

/** The parts of the store that destroying a peer needs. */
interface Store {
  readonly options: StoreEngineOptions;
  readonly log: RaftLog;
  readonly overlay: Overlay;
  readonly ranges: RangeIndex<Region>;
  readonly retention: RetentionManager;
  host(): RaftHost;
  isClosing(): boolean;
  fatal(error: RheaError): void;
  /** Called when the peer is fully destroyed, so a new peer of the region may be created. */
  onGone(regionId: number): void;
}

export class PeerDestroyer {
  readonly #store: Store;
  readonly #checking = new Set<Region>();

  constructor(store: Store) {
    this.#store = store;
  }

  /**
   * Handles a peer that overlaps a newer region. If it was removed while this store was down, it never learns of the
   * split and blocks the new region's replica. So its quorum is queried now, without waiting for PD.
   */
  async destroyIfOutdated(region: Region): Promise<void> {
    if (this.#checking.has(region)) return;
    this.#checking.add(region);
    const { version } = region.descriptor.epoch;
    await sleep(this.#store.options.env.scheduler, OVERLAP_GRACE_MS);
    if (!this.#store.isClosing() && region.state !== "destroyed" && region.descriptor.epoch.version === version) {
      const { membership } = await this.#store.retention.checkMembership(region);
      if (membership.kind === "removed") await this.#destroy(region, membership.by.epoch);
    }
    this.#checking.delete(region);
  }

  /**
   * Destroys a peer that was reported as removed, once a quorum confirms it. An uninitialized peer needs no
   * confirmation.
   */
  async destroyIfRemoved(region: Region, epoch: Epoch, stores: readonly number[]): Promise<boolean> {
    const confirmed = this.isUninitialized(region) ? epoch : await this.#store.retention.confirmRemoval(region, stores);
    if (confirmed === undefined) return false;
    await this.#destroyAfterDrain(region, confirmed);
    return true;
  }

  /**
   * Destroys a peer if a quorum confirms its removal. `now`: its region as another store has it, with other keys than
   * it knows of.
   */
  async destroyIfRemovedFrom(region: Region, { start, end, peers }: RegionDescriptor): Promise<void> {
    const { regionId, peerId, hasLeft, state } = region;
    const descriptor = { ...region.descriptor, start, end, peers };
    const { membership } = await this.#store.retention.checkMembership({
      regionId,
      peerId,
      hasLeft,
      state,
      descriptor,
    });
    if (membership.kind === "removed") await this.#destroy(region, membership.by.epoch);
  }

  /** Destroys a peer whose region was merged away, and that no target here will take over. */
  async destroyMerged(region: Region, tombstone: MergeTombstone): Promise<void> {
    this.#store.overlay.put(mergedKey(region.regionId), encodeJsonRecord(tombstone));
    await this.#destroy(region, tombstone.source.epoch);
  }

  /** Destroys a replica that a forced recovery did not choose. `epoch`: of the region that takes its keys. */
  async discard(region: Region, { confVer }: Epoch): Promise<void> {
    const epoch = { ...region.descriptor.epoch, confVer };
    // Data from before a reset is retained until it is dropped. With the new confVer it expires once a quorum holds the
    // range.
    await this.#destroy(region, epoch, epoch);
  }

  /**
   * Destroys the group of a source that its target has taken over, once that is durable: until then a restart needs it.
   * `finishMerges` does it after a crash.
   */
  async destroyMergeSource({ regionId, descriptor }: Region): Promise<void> {
    const { overlay, options } = this.#store;
    const sessions = sessionRange(regionId);
    await overlay.flush();
    if (!this.#store.isClosing()) await options.kv.clearRange(sessions.start, sessions.end);
    if (this.#store.isClosing()) return;
    await this.#store.host().destroyGroup(regionId, descriptor.epoch);
    this.#store.onGone(regionId);
    options.onRegionChanged?.(regionId);
  }

  /**
   * A peer with a pending snapshot install counts as initialized, because it has acknowledged that snapshot and may
   * already be a voter.
   */
  isUninitialized({ state, regionId }: Region): boolean {
    const log = this.#store.log.group(regionId);
    return state === "awaiting" && (log === undefined || (log.lastIndex === 0 && log.pendingInstall === undefined));
  }

  /**
   * Handles a peer that has applied its own removal. It keeps voting for a while, because other members may still use
   * the old configuration. PD's embedded engine knows no other stores to query, and destroys it at once.
   */
  leave(region: Region): void {
    const { env, knownStores } = this.#store.options;
    region.context.onInvocationsMissed(region.descriptor);
    if (knownStores === undefined) {
      env.scheduler.nextTurn(() => this.inBackground(this.#destroy(region, region.descriptor.epoch)));
      return;
    }
    region.failPending(
      new RheaError("REGION_NOT_FOUND", `region ${region.regionId} leaves store ${this.#store.options.storeId}`),
    );
    this.inBackground(this.destroyIdle(region));
  }

  async destroyIdle(region: Region): Promise<void> {
    const epoch = await waitUntilDestroyable(region, {
      ...this.#store.options.env,
      isIdle: () => !this.#store.isClosing() && (region.hasLeft || this.isUninitialized(region)),
      checkMembership: () => this.#store.retention.checkMembership(region),
      onUnknown: () => this.#store.ranges.delete(region),
    });
    if (epoch !== undefined) await this.#destroyAfterDrain(region, epoch);
  }

  /** Work that nobody waits for, and that fails only if a disk does or an invariant breaks. */
  inBackground(work: Promise<unknown>): void {
    work.catch((error: unknown) => this.#store.fatal(RheaError.from(error)));
  }

  /**
   * Lets a keyspace's calls finish first, because etcd clients cannot safely retry a write, and only the proposing
   * replica learns its outcome. A confirmed removal is permanent, so it needs no second check after the wait.
   */
  async #destroyAfterDrain(region: Region, epoch: Epoch): Promise<void> {
    const { limitMs, pollMs } = DRAIN;
    for (let ms = 0; ms < limitMs && region.context.keyspaces.hasPinnedCalls(region); ms += pollMs)
      await sleep(this.#store.options.env.scheduler, pollMs);
    await this.#destroy(region, epoch);
  }

  /**
   * Writes the tombstone to the raft log before it deletes the records. After a crash in between, startup finishes the
   * destruction; in the other order it would find a log without data. The range's data is retained for a while.
   */
  async #destroy(region: Region, epoch: Epoch, retainedEpoch?: Epoch): Promise<void> {
    if (region.state === "destroyed" || this.#store.isClosing()) return;
    const wasLive = region.state === "live";
    if (wasLive && !region.hasLeft) region.context.onInvocationsMissed(region.descriptor);
    let isInstalling = false;
    this.#store.options.env.logger.log("info", "removing a peer: its region continues without it", {
      regionId: region.regionId,
      peerId: region.peerId,
      ...epoch,
      proof: this.isUninitialized(region) ? "it holds nothing" : "the committed membership of this epoch",
    });
    region.state = "destroyed";
    region.failPending(
      new RheaError("REGION_NOT_FOUND", `region ${region.regionId} left store ${this.#store.options.storeId}`),
    );
    while (region.exclusive !== undefined) {
      // A snapshot may be installing on a range that was only claimed before.
      isInstalling = true;
      await region.exclusive.catch(() => undefined);
    }
    const { confVer, version } = epoch;
    if (this.#store.host().group(region.regionId) === undefined) {
      await this.appendTombstone(region.regionId, region.peerId, epoch);
    } else {
      await this.#store.host().destroyGroup(region.regionId, { confVer, version });
    }
    if (retainedEpoch !== undefined) region.overrideDescriptor({ ...region.descriptor, epoch: retainedEpoch });
    await this.forget(region, wasLive ? "own" : isInstalling ? "installed" : "none");
  }

  async appendTombstone(regionId: number, peerId: number, { confVer, version }: Epoch): Promise<void> {
    await this.#store.log.append([{ kind: "destroyed", groupId: regionId, peerId, confVer, version }]);
  }

  /**
   * Deletes the peer's metadata. `data` says what its range holds: data that it served, a snapshot that was just
   * installed, or nothing.
   */
  async forget(region: Region, data: "own" | "installed" | "none"): Promise<void> {
    const { overlay, options } = this.#store;
    const { regionId } = region;
    region.state = "destroyed";
    const whole = overlay.get(mergedKey(regionId)) === undefined ? REMOVED : MERGED;
    overlay.forget(region);
    overlay.put(regionKey(regionId), undefined);
    overlay.put(applyStateKey(regionId), undefined);
    if (data === "own" && region.fault?.details.isOnlyCopy === true)
      this.#store.retention.retained.retain(region.stored(), FORKED, true);
    else if (data === "own" && region.revision > 0)
      this.#store.retention.retained.retain(region.stored(), region.isIncomplete ? REMOVED_HALFWAY : whole);
    else if (data === "installed" || region.isIncomplete) this.#store.retention.clears.add(region.descriptor);
    // A snapshot from after a merge may have begun to install where the source was.
    const grown =
      region.unfinished === "snapshot" && region.mergeState?.state === "reserved"
        ? region.mergeState.source
        : undefined;
    if (grown && this.#store.ranges.overlapping(grown).length === 0) this.#store.retention.clears.add(grown);
    this.#store.ranges.delete(region);
    await overlay.flush();
    const sessions = sessionRange(regionId);
    await options.kv.clearRange(sessions.start, sessions.end);
    // Signal this last, or the cleanup above could delete the sessions that a new peer of the region got with its
    // snapshot.
    this.#store.onGone(regionId);
    options.onRegionChanged?.(regionId);
  }
}
