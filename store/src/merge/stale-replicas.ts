/**
 * Garbage-collects stale replicas of regions that were merged away. One remains if the local target skipped the commit
 * through a snapshot or was removed, or if the replica missed its own removal. Its region has no quorum left to tell
 * it, and it blocks its range. Only another store's merge tombstone counts as proof, so a rolled-back source is never
 * collected.
 */
import { overlaps, backoffMs } from "@rhea/common";
import { MergeMethods, type RegionFatesResponse } from "@rhea/proto";
import { descriptorFromProto, type RegionDescriptor } from "../format/descriptor.js";
import type { MergeTombstone } from "../format/merge-record.js";
import type { Region } from "../region/region.js";
import { MAX_STATUS_REGIONS } from "./merge-service.js";
import type { MergeStore } from "./merge-store.js";
import { CALL_TIMEOUT, StoreCalls } from "../base/store-calls.js";

/** How long a replica is suspect before other stores are queried. A learner never notices that its leader is gone. */
const TIMEOUT_MS = { likely: 1_000, leaderless: 10_000, learner: 600_000 } as const;
const MAX_BACKOFF_MS = 600_000;
/** Additional stores queried per round, round-robin, because the region's last members may all be unknown here. */
const OTHER_STORES = 16;
const CHECKS_PER_TICK = 200;

interface Suspect {
  readonly timeoutMs: number;
  checks: number;
  dueMs: number;
}

interface RegionStatuses {
  readonly merged: readonly MergeTombstone[];
  readonly live: readonly RegionDescriptor[];
}

export class StaleReplicas {
  /** The number of stale replicas destroyed since startup. */
  collected = 0;
  readonly #store: MergeStore;
  readonly #suspects = new Map<number, Suspect>();
  #cursor: Iterator<Region, undefined> | undefined;
  /** Regions that have blocked a newer, overlapping region since the last tick. */
  readonly #overlapping = new Set<number>();
  #nextStore = 0;
  #isQuerying = false;

  constructor(store: MergeStore) {
    this.#store = store;
  }

  onOverlap({ regionId }: Region): void {
    this.#overlapping.add(regionId);
  }

  /**
   * Called once a second. Checks the `changed` regions and a few more round-robin, because losing a leader raises no
   * event.
   */
  tick(changed: readonly Region[]): void {
    const { options, orphans, destroyer } = this.#store;
    if (options.knownStores === undefined) return;
    const nowMs = options.env.clock.monotonicMs();
    for (const { regionId } of [...changed, ...this.#nextRoundRobin()]) this.#check(regionId, nowMs);
    for (const regionId of orphans.keys()) this.#check(regionId, nowMs);
    if (this.#isQuerying) return;
    const due = new Set([...this.#overlapping].slice(0, MAX_STATUS_REGIONS));
    this.#overlapping.clear();
    for (const [regionId, suspect] of this.#suspects) {
      if (suspect.dueMs > nowMs || due.size >= MAX_STATUS_REGIONS || this.#check(regionId, nowMs) !== suspect) continue;
      suspect.dueMs = nowMs + backoffMs({ firstMs: suspect.timeoutMs, maxMs: MAX_BACKOFF_MS }, suspect.checks++);
      due.add(regionId);
    }
    if (due.size === 0) return;
    this.#isQuerying = true;
    destroyer.inBackground(this.#queryStores([...due]).finally(() => (this.#isQuerying = false)));
  }

  *#nextRoundRobin(): Generator<Region> {
    const { regions } = this.#store;
    for (let left = Math.min(CHECKS_PER_TICK, regions.size); left > 0; left--) {
      const region = this.#cursor?.next().value ?? (this.#cursor = regions.values()).next().value;
      if (region !== undefined) yield region;
    }
  }

  /** Updates whether a replica is suspect. */
  #check(regionId: number, nowMs: number): Suspect | undefined {
    const { regions, orphans } = this.#store;
    const region = regions.get(regionId);
    const timeoutMs = orphans.has(regionId) ? TIMEOUT_MS.leaderless : region && timeoutFor(region);
    if (timeoutMs === undefined) this.#suspects.delete(regionId);
    else if (this.#suspects.get(regionId)?.timeoutMs !== timeoutMs)
      this.#suspects.set(regionId, { timeoutMs, checks: 0, dueMs: nowMs + timeoutMs });
    return this.#suspects.get(regionId);
  }

  /** Destroys the local replica of a region that is proven merged. Its data is retained as for any removed peer. */
  async collect(tombstone: MergeTombstone): Promise<void> {
    const { regions, orphans, destroyer } = this.#store;
    const { regionId, epoch } = tombstone.source;
    const [region, orphan] = [regions.get(regionId), orphans.get(regionId)];
    if (this.#store.isClosing() || (region ?? orphan) === undefined || region?.state === "destroyed") return;
    this.collected++;
    if (region !== undefined) await destroyer.destroyMerged(region, tombstone);
    else if (orphan !== undefined) await destroyer.appendTombstone(regionId, orphan.peerId, epoch);
    orphans.delete(regionId);
  }

  async #queryStores(regionIds: readonly number[]): Promise<void> {
    const { regions, destroyer } = this.#store;
    const responses = await this.#query(regionIds);
    for (const tombstone of responses.flatMap(({ merged }) => merged))
      if (regionIds.includes(tombstone.source.regionId) && !this.#isAwaited(tombstone)) await this.collect(tombstone);
    const moved = new Map<Region, RegionDescriptor>();
    for (const now of responses.flatMap(({ live }) => live)) {
      const region = regions.get(now.regionId);
      if (region !== undefined && hasMovedAway(region, now)) moved.set(region, now);
    }
    for (const [region, now] of moved) await destroyer.destroyIfRemovedFrom(region, now);
  }

  /**
   * Whether the target's replica here has yet to apply the commit. It had the reservation on disk before that was
   * proposed.
   */
  #isAwaited({ source, into }: MergeTombstone): boolean {
    const target = this.#store.regions.get(into);
    return target?.state === "live" && target.mergeState?.source.regionId === source.regionId;
  }

  async #query(regionIds: readonly number[]): Promise<RegionStatuses[]> {
    const { options, regions } = this.#store;
    const stores = new Set(
      regionIds.flatMap((regionId) => regions.get(regionId)?.descriptor.peers ?? []).map(({ storeId }) => storeId),
    );
    const known = options.knownStores?.() ?? [];
    for (let n = Math.min(OTHER_STORES, known.length); n > 0; n--)
      stores.add(known[this.#nextStore++ % known.length]?.storeId ?? options.storeId);
    stores.delete(options.storeId);
    const calls = new StoreCalls(options);
    const request = { clusterId: options.clusterId, regionIds };
    const responses = await Promise.all(
      [...stores].map((id) =>
        calls.tryCall(id, (channel) => channel.unary(MergeMethods.Fates, request, CALL_TIMEOUT).then(statusesOf)),
      ),
    );
    calls.close();
    return responses.flatMap((response) => response ?? []);
  }
}

function statusesOf({ merged, live }: RegionFatesResponse): RegionStatuses {
  return {
    merged: merged.flatMap(({ source, into }) =>
      source === null ? [] : { source: descriptorFromProto(source), into },
    ),
    live: live.map(descriptorFromProto),
  };
}

/**
 * How long to wait before asking other stores about the replica. Undefined if nothing suggests that its region is gone.
 */
function timeoutFor(region: Region): number | undefined {
  if (region.state === "destroyed") return undefined;
  if (region.mergeState?.state === "frozen" || region.hasLeft) return TIMEOUT_MS.likely;
  if (region.leaderId === 0 || region.fault !== undefined || region.state === "awaiting") return TIMEOUT_MS.leaderless;
  return region.confState.learners.includes(region.peerId) ? TIMEOUT_MS.learner : undefined;
}

/**
 * A region that has grown on one side and split on the other may share no key with its former self. Removal checks
 * query by range, and would miss it.
 */
function hasMovedAway({ descriptor, peerId }: Region, now: RegionDescriptor): boolean {
  const isLater = now.epoch.version > descriptor.epoch.version;
  return isLater && !overlaps(now, descriptor) && !now.peers.some((peer) => peer.peerId === peerId);
}
