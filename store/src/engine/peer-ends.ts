/** How peers of this store end: who is asked before, and in which order their traces go (docs/internals/data-safety.md). */
import { RheaError, sleep } from "@rhea/common";
import type { RaftHost, RaftLog } from "@rhea/raft";
import type { Epoch, RegionDescriptor } from "../format/descriptor.js";
import { applyStateKey, mergedKey, regionKey, sessionRange } from "../format/keys.js";
import type { MergeTombstone } from "../format/merge-record.js";
import { sealedJson } from "../format/region-record.js";
import type { GivenUp } from "../kept/given-up.js";
import { untilItMayEnd } from "../kept/idle-peer.js";
import type { Overlay } from "../overlay/overlay.js";
import type { Region } from "../region/region.js";
import type { StoreEngineOptions } from "./api.js";
import type { RangeIndex } from "./range-index.js";

/** Why a peer ended whose data are kept. */
const REMOVED = "it was removed from the region";
const MERGED = "its region was merged into another without this replica";
const FORKED = "it has acknowledged writes that the region went on without";
const REMOVED_HALFWAY = `${REMOVED} while its data was being replaced or deleted: some may be missing`;

/** A member that is only behind has applied the split by then. */
const IN_THE_WAY_MS = 500;
/** For a removed replica of a keyspace to finish its calls. */
const LAST_ANSWERS = { limitMs: 10_000, lookMs: 50 } as const;

/** What ending a peer takes of its store. */
interface Store {
  readonly options: StoreEngineOptions;
  readonly log: RaftLog;
  readonly overlay: Overlay;
  readonly ranges: RangeIndex<Region>;
  readonly givenUp: GivenUp;
  host(): RaftHost;
  isClosing(): boolean;
  fatal(error: RheaError): void;
  /** Nothing is left of the region's peer: another may come. */
  onGone(regionId: number): void;
}

export class PeerEnds {
  readonly #store: Store;
  readonly #questioned = new Set<Region>();

  constructor(store: Store) {
    this.#store = store;
  }

  /**
   * A peer keeps a younger region out of its range. If it was removed while this store was away, it will never hear of the split, and that
   * region runs with a replica too few: so its quorum is asked now, without waiting for PD to notice.
   */
  async endIfOutdated(region: Region): Promise<void> {
    if (this.#questioned.has(region)) return;
    this.#questioned.add(region);
    const { version } = region.descriptor.epoch;
    await sleep(this.#store.options.env.scheduler, IN_THE_WAY_MS);
    if (!this.#store.isClosing() && region.state !== "destroyed" && region.descriptor.epoch.version === version) {
      const { verdict } = await this.#store.givenUp.askOnce(region);
      if (verdict.kind === "removed") await this.#destroy(region, verdict.by.epoch);
    }
    this.#questioned.delete(region);
  }

  /** Ends a peer that somebody says was removed, once a quorum confirms it. One that has nothing yet gives up nothing, so nobody is asked. */
  async endIfRemoved(region: Region, epoch: Epoch, stores: readonly number[]): Promise<boolean> {
    const confirmed = this.hasNothing(region) ? epoch : await this.#store.givenUp.confirmRemoval(region, stores);
    if (confirmed === undefined) return false;
    await this.#destroyOnceAnswered(region, confirmed);
    return true;
  }

  /** Ends a peer if a quorum confirms its removal. `now`: its region as another store has it, with other keys than it knows of. */
  async endIfRemovedFrom(region: Region, { start, end, peers }: RegionDescriptor): Promise<void> {
    const { regionId, peerId, hasLeft, state } = region;
    const descriptor = { ...region.descriptor, start, end, peers };
    const { verdict } = await this.#store.givenUp.askOnce({ regionId, peerId, hasLeft, state, descriptor });
    if (verdict.kind === "removed") await this.#destroy(region, verdict.by.epoch);
  }

  /** Ends a peer whose region was merged away, and that no target here will take over. */
  async endMerged(region: Region, tombstone: MergeTombstone): Promise<void> {
    this.#store.overlay.put(mergedKey(region.regionId), sealedJson(tombstone));
    await this.#destroy(region, tombstone.source.epoch);
  }

  /** Ends a replica that a forced recovery did not choose. `epoch`: of the region that takes its keys. */
  async discard(region: Region, { confVer }: Epoch): Promise<void> {
    const epoch = { ...region.descriptor.epoch, confVer };
    // Data from before a reset is retained until it is dropped. With the new confVer it expires once a quorum holds the range.
    await this.#destroy(region, epoch, epoch);
  }

  /** Ends the group of a source that its target has taken over, once that is durable: until then a restart needs it. `finishMerges` does it after a crash. */
  async endAbsorbed({ regionId, descriptor }: Region): Promise<void> {
    const { overlay, options } = this.#store;
    const sessions = sessionRange(regionId);
    await overlay.flush();
    if (!this.#store.isClosing()) await options.kv.clearRange(sessions.start, sessions.end);
    if (this.#store.isClosing()) return;
    await this.#store.host().destroyGroup(regionId, descriptor.epoch);
    this.#store.onGone(regionId);
    options.onRegionChanged?.(regionId);
  }

  /** A peer whose snapshot is in its log, and will land, has acknowledged what is in it: it may vote by then. */
  hasNothing({ state, regionId }: Region): boolean {
    const log = this.#store.log.group(regionId);
    return state === "awaiting" && (log === undefined || (log.lastIndex === 0 && log.pendingInstall === undefined));
  }

  /**
   * Ends a peer that has applied its own removal. In a store it keeps its vote for a while: a member that has not heard of the removal, or forgot it
   * in a crash, counts in the old membership. PD's members know no other stores, and so have nobody to ask.
   */
  leave(region: Region): void {
    const { env, storeBook } = this.#store.options;
    if (storeBook === undefined) {
      env.scheduler.nextTurn(() => this.inBackground(this.#destroy(region, region.descriptor.epoch)));
      return;
    }
    region.failPending(
      new RheaError("REGION_NOT_FOUND", `region ${region.regionId} leaves store ${this.#store.options.storeId}`),
    );
    this.inBackground(this.endIdle(region));
  }

  async endIdle(region: Region): Promise<void> {
    const epoch = await untilItMayEnd(region, {
      ...this.#store.options.env,
      isIdle: () => !this.#store.isClosing() && (region.hasLeft || this.hasNothing(region)),
      ask: () => this.#store.givenUp.askOnce(region),
      onUnknown: () => this.#store.ranges.delete(region),
    });
    if (epoch !== undefined) await this.#destroyOnceAnswered(region, epoch);
  }

  /** Work that nobody waits for, and that fails only if a disk does or an invariant breaks. */
  inBackground(work: Promise<unknown>): void {
    work.catch((error: unknown) => this.#store.fatal(RheaError.from(error)));
  }

  /** etcd's clients cannot repeat a write, and only the replica that has proposed it will know its outcome. A confirmed removal holds for good. */
  async #destroyOnceAnswered(region: Region, epoch: Epoch): Promise<void> {
    const { limitMs, lookMs } = LAST_ANSWERS;
    for (let ms = 0; ms < limitMs && region.context.keyspaces.owesAnswers(region); ms += lookMs)
      await sleep(this.#store.options.env.scheduler, lookMs);
    await this.#destroy(region, epoch);
  }

  /** Tombstone first, then the records; what the range holds is kept for a while. */
  async #destroy(region: Region, epoch: Epoch, keptAs?: Epoch): Promise<void> {
    if (region.state === "destroyed" || this.#store.isClosing()) return;
    const wasLive = region.state === "live";
    let isLanding = false;
    this.#store.options.env.logger.log("info", "removing a peer: its region continues without it", {
      regionId: region.regionId,
      peerId: region.peerId,
      ...epoch,
      proof: this.hasNothing(region) ? "it holds nothing" : "the committed membership of this epoch",
    });
    region.state = "destroyed";
    region.failPending(
      new RheaError("REGION_NOT_FOUND", `region ${region.regionId} left store ${this.#store.options.storeId}`),
    );
    while (region.exclusive !== undefined) {
      // A snapshot may be landing on a range that was only claimed before.
      isLanding = true;
      await region.exclusive.catch(() => undefined);
    }
    const { confVer, version } = epoch;
    if (this.#store.host().group(region.regionId) === undefined) {
      await this.appendTombstone(region.regionId, region.peerId, epoch);
    } else {
      await this.#store.host().destroyGroup(region.regionId, { confVer, version });
    }
    if (keptAs !== undefined) region.setDescriptor({ ...region.descriptor, epoch: keptAs });
    await this.forget(region, wasLive ? "own" : isLanding ? "landed" : "none");
  }

  async appendTombstone(regionId: number, peerId: number, { confVer, version }: Epoch): Promise<void> {
    await this.#store.log.append([{ kind: "destroyed", groupId: regionId, peerId, confVer, version }]);
  }

  /** `data`: whether the range holds what the peer served, only a copy that had just come, or nothing of it. */
  async forget(region: Region, data: "own" | "landed" | "none"): Promise<void> {
    const { overlay, options } = this.#store;
    const { regionId } = region;
    region.state = "destroyed";
    const whole = overlay.get(mergedKey(regionId)) === undefined ? REMOVED : MERGED;
    overlay.forget(region);
    overlay.put(regionKey(regionId), undefined);
    overlay.put(applyStateKey(regionId), undefined);
    if (data === "own" && region.fault?.details.isOnlyCopy === true)
      this.#store.givenUp.kept.keep(region.stored(), FORKED, true);
    else if (data === "own" && region.revision > 0)
      this.#store.givenUp.kept.keep(region.stored(), region.isIncomplete ? REMOVED_HALFWAY : whole);
    else if (data === "landed" || region.isIncomplete) this.#store.givenUp.clears.add(region.descriptor);
    // A snapshot from after a merge may have begun to land where the source was.
    const grown =
      region.unfinished === "snapshot" && region.bond?.state === "reserved" ? region.bond.source : undefined;
    if (grown && this.#store.ranges.overlapping(grown).length === 0) this.#store.givenUp.clears.add(grown);
    this.#store.ranges.delete(region);
    await overlay.flush();
    const sessions = sessionRange(regionId);
    await options.kv.clearRange(sessions.start, sessions.end);
    // Not before: a new peer of the region would lose the sessions that came with its snapshot.
    this.#store.onGone(regionId);
    options.onRegionChanged?.(regionId);
  }
}
