/**
 * PD's region tree: all regions, ordered by start key. Invariants: ranges never overlap; a region's confVer and version
 * never fall.
 *
 * Leaders report independently, so reports arrive in any order. Splits and merges raise the version, so the higher
 * version wins where ranges overlap. For example, region 2 splits at "m" and its child reports first:
 *
 *     put                  outcome            map afterwards
 *     region 2 [a, z) v1   stored             2 [a, z)
 *     region 7 [m, z) v2   stored, evicts 2   7 [m, z), and a hole at [a, m)
 *     region 2 [a, z) v1   stale              unchanged (a delayed report)
 *     region 2 [a, m) v2   stored             2 [a, m), 7 [m, z)
 */
import { createOrderedMap, type OrderedMap } from "@rhea/common";
import type { StoreStats } from "@rhea/proto";
import { hasLoad, RegionHistory, type HistoryView } from "./region-history.js";
import {
  peerById,
  pendingSince,
  rangeCovers,
  rangesOverlap,
  type RegionDescriptor,
  type RegionView,
} from "./region.js";

/** A region counts at least this much (bytes) when stores are compared by size. */
const MIN_REGION_SCORE = 8 * 1024 * 1024;

const NONE_PENDING: readonly number[] = [];

type Mutable<T> = { -readonly [K in keyof T]: T[K] };
type RegionRecord = Mutable<RegionView>;

/** What a leader's report says beside the descriptor. */
export type RegionReportFields = Omit<
  RegionView,
  keyof RegionDescriptor | "quietSinceMs" | "steadySinceMs" | "pendingSinceMs" | "splitVersion"
>;

/** What is known of a region before its first report. */
export const UNREPORTED: RegionReportFields = {
  leaderPeerId: 0,
  leaderStoreId: 0,
  term: 0,
  downPeerIds: [],
  pendingPeerIds: [],
  caughtUpPeerIds: [],
  approximateSize: 0,
  approximateKeys: 0,
  bytesWritten: 0,
  bytesRead: 0,
  keysWritten: 0,
  keysRead: 0,
  intervalMs: 0,
  mergingWith: 0,
  reportedAtMs: -1,
};

/**
 * Totals over the regions of one store. The sets are the map's own, not copies: a scheduler's cursor
 * (region-cursors.ts) starts over whenever it is given a different set.
 */
export interface StoreUsage {
  /** Regions with a peer here, learners included. */
  readonly regionIds: ReadonlySet<number>;
  readonly leaderRegionIds: ReadonlySet<number>;
  /** Sum over the peers here of {@link regionScore}. */
  readonly sizeScore: number;
  /** Sum of the regions' approximate sizes. */
  readonly bytes: number;
}

interface UsageRecord extends StoreUsage {
  readonly regionIds: Set<number>;
  readonly leaderRegionIds: Set<number>;
  sizeScore: number;
  bytes: number;
}

export type PutOutcome =
  | { readonly kind: "stored"; readonly region: RegionView; readonly evicted: readonly RegionView[] }
  | { readonly kind: "unchanged"; readonly region: RegionView }
  /** `by`: the region that makes it stale (itself, or one that overlaps and is not older). */
  | { readonly kind: "stale"; readonly by: RegionDescriptor };

/** How a descriptor compares with the map. */
export type Classification =
  | Exclude<PutOutcome, { kind: "stored" }>
  | { readonly kind: "newer"; readonly evicts: readonly RegionView[] };

/** What a region adds to a store's size score, in bytes. */
export function regionScore(region: { readonly approximateSize: number }): number {
  return Math.max(region.approximateSize, MIN_REGION_SCORE);
}

const NO_IDS: ReadonlySet<number> = new Set();
const NO_USAGE: StoreUsage = { regionIds: NO_IDS, leaderRegionIds: NO_IDS, sizeScore: 0, bytes: 0 };

/** Read access to {@link RegionMap}. */
export interface RegionsView {
  readonly size: number;
  readonly history: HistoryView;
  get(regionId: number): RegionView | undefined;
  /** The region whose range holds the key. */
  find(key: string): RegionView | undefined;
  /** The region whose range ends where this key begins. */
  endingAt(key: string): RegionView | undefined;
  /** Regions that overlap [startKey, endKey) in order, at most `limit`. */
  scan(startKey: string, endKey: string, limit: number): RegionView[];
  /** Whether its leader reports a merge in progress. */
  isMerging(regionId: number): boolean;
  usage(storeId: number): StoreUsage;
  /** Counts the peers removed from the store. Store statistics from before the last removal are outdated. */
  peerRemovals(storeId: number): number;
  /** How many regions have been reported since this PD member became leader. */
  readonly reportedCount: number;
  classify(descriptor: RegionDescriptor): Classification;
  /** The first range, if any, that no region covers. */
  findHole(): { readonly startKey: string; readonly endKey: string } | undefined;
}

/** The region map with its per-store index. Pure structure: no clock, no I/O. */
export class RegionMap implements RegionsView {
  readonly history = new RegionHistory();
  readonly #byStart: OrderedMap<RegionRecord> = createOrderedMap();
  readonly #byId = new Map<number, RegionRecord>();
  readonly #usage = new Map<number, UsageRecord>();
  readonly #peerRemovals = new Map<number, number>();
  readonly #merging = new Set<number>();
  #reportedCount = 0;

  get size(): number {
    return this.#byId.size;
  }

  get reportedCount(): number {
    return this.#reportedCount;
  }

  get(regionId: number): RegionView | undefined {
    return this.#byId.get(regionId);
  }

  find(key: string): RegionView | undefined {
    const region = this.#byStart.getPairOrNextLower(key)?.[1];
    return region !== undefined && (region.endKey === "" || key < region.endKey) ? region : undefined;
  }

  endingAt(key: string): RegionView | undefined {
    const region = this.#byStart.nextLowerPair(key)?.[1];
    return region?.endKey === key ? region : undefined;
  }

  scan(startKey: string, endKey: string, limit: number): RegionView[] {
    const found: RegionView[] = [];
    const first = this.find(startKey);
    if (first !== undefined && limit > 0) found.push(first);
    for (const [start, region] of this.#byStart.entries(startKey)) {
      if (found.length >= limit || (endKey !== "" && start >= endKey)) break;
      if (region !== first) found.push(region);
    }
    return found;
  }

  isMerging(regionId: number): boolean {
    return this.#merging.has(regionId);
  }

  usage(storeId: number): StoreUsage {
    return this.#usage.get(storeId) ?? NO_USAGE;
  }

  peerRemovals(storeId: number): number {
    return this.#peerRemovals.get(storeId) ?? 0;
  }

  findHole(): { startKey: string; endKey: string } | undefined {
    let covered = "";
    for (const [start, region] of this.#byStart.entries()) {
      if (start !== covered) return { startKey: covered, endKey: start };
      covered = region.endKey;
    }
    return this.#byStart.size === 0 || covered !== "" ? { startKey: covered, endKey: "" } : undefined;
  }

  /**
   * Inserts a descriptor. It replaces its own older one and evicts overlapping regions of a lower version; it is stale
   * if its own epoch fell or an overlapping region's version is not lower.
   */
  put(descriptor: RegionDescriptor): PutOutcome {
    const classification = this.classify(descriptor);
    if (classification.kind !== "newer") return classification;
    for (const other of classification.evicts) {
      this.remove(other.regionId);
      this.history.recordEviction(other, descriptor);
    }
    this.history.clearEviction(descriptor.regionId);
    const own = this.#byId.get(descriptor.regionId);
    return { kind: "stored", region: this.#replace(own, descriptor), evicted: classification.evicts };
  }

  /** Says what {@link RegionMap.put} would do, without doing it. */
  classify(descriptor: RegionDescriptor): Classification {
    const own = this.#byId.get(descriptor.regionId);
    if (own !== undefined) {
      if (descriptor.version < own.version || descriptor.confVer < own.confVer) return { kind: "stale", by: own };
      if (descriptor.version === own.version && descriptor.confVer === own.confVer)
        return { kind: "unchanged", region: own };
    }
    const successor = this.history.outdatedBy(descriptor);
    if (successor !== undefined) return { kind: "stale", by: successor };
    const evicts: RegionView[] = [];
    for (const other of this.#overlaps(descriptor)) {
      if (other === own) continue;
      if (other.version >= descriptor.version) return { kind: "stale", by: other };
      evicts.push(other);
    }
    return { kind: "newer", evicts };
  }

  /** Drops a region. Returns whether it was there. */
  remove(regionId: number): boolean {
    const region = this.#byId.get(regionId);
    if (region === undefined) return false;
    this.#unindex(region);
    for (const { storeId } of region.peers) this.#countPeerRemoval(storeId);
    this.#byId.delete(regionId);
    this.#merging.delete(regionId);
    this.#byStart.delete(region.startKey);
    if (region.reportedAtMs >= 0) this.#reportedCount--;
    return true;
  }

  /** Follower reads reset a region's idle time, although its leader does not count them. */
  recordFollowerReads({ followerReads, intervalStart, intervalEnd }: StoreStats, nowMs: number): void {
    const interval = { keysWritten: 0, bytesWritten: 0, intervalMs: intervalEnd - intervalStart };
    for (const { regionId, keysRead, bytesRead } of followerReads) {
      const region = this.#byId.get(regionId);
      if (region !== undefined && hasLoad({ ...interval, keysRead, bytesRead })) region.quietSinceMs = nowMs;
    }
  }

  /** Resets the region's idle time, because it is about to be used. */
  resetIdleTime(regionId: number, nowMs: number): void {
    const region = this.#byId.get(regionId);
    if (region !== undefined) region.quietSinceMs = nowMs;
  }

  /** Records what the leader reports of a known region. */
  report(regionId: number, fields: RegionReportFields): void {
    const region = this.#byId.get(regionId);
    if (region === undefined) return;
    if (region.reportedAtMs < 0) this.#reportedCount++;
    if (fields.mergingWith !== 0) this.#merging.add(regionId);
    else if (region.mergingWith !== 0) this.#merging.delete(regionId);
    if (region.quietSinceMs < 0 || hasLoad(fields)) region.quietSinceMs = fields.reportedAtMs;
    if (region.steadySinceMs < 0 || region.term !== fields.term) region.steadySinceMs = fields.reportedAtMs;
    if (fields.pendingPeerIds.length > 0 || region.pendingPeerIds.length > 0)
      region.pendingSinceMs = fields.pendingPeerIds.map((id) => pendingSince(region, id) ?? fields.reportedAtMs);
    if (region.leaderStoreId !== fields.leaderStoreId || regionScore(region) !== regionScore(fields)) {
      this.#unindex(region);
      Object.assign(region, fields);
      this.#index(region);
    } else {
      for (const { storeId } of region.peers) {
        const usage = this.#usage.get(storeId);
        if (usage !== undefined) usage.bytes += fields.approximateSize - region.approximateSize;
      }
      Object.assign(region, fields);
    }
  }

  *#overlaps(range: RegionDescriptor): Generator<RegionRecord> {
    const below = this.#byStart.getPairOrNextLower(range.startKey)?.[1];
    if (below !== undefined && rangesOverlap(below, range)) yield below;
    for (const [start, region] of this.#byStart.entries(range.startKey)) {
      if (range.endKey !== "" && start >= range.endKey) return;
      if (region !== below) yield region;
    }
  }

  #replace(own: RegionRecord | undefined, descriptor: RegionDescriptor): RegionRecord {
    if (own === undefined) {
      const created = newRecord(descriptor);
      this.#byId.set(created.regionId, created);
      this.#byStart.set(created.startKey, created);
      this.#index(created);
      return created;
    }
    this.#unindex(own);
    for (const { peerId, storeId } of own.peers)
      if (peerById(descriptor, peerId) === undefined) this.#countPeerRemoval(storeId);
    if (!rangeCovers(own, descriptor)) own.steadySinceMs = -1;
    if (!rangeCovers(descriptor, own)) {
      own.quietSinceMs = -1;
      own.splitVersion = descriptor.version;
      // The last report's traffic may all have gone to the part that was split off.
      Object.assign(own, { keysRead: 0, keysWritten: 0, bytesRead: 0, bytesWritten: 0 });
    }
    if (own.startKey !== descriptor.startKey) this.#byStart.delete(own.startKey);
    own.startKey = descriptor.startKey;
    own.endKey = descriptor.endKey;
    own.confVer = descriptor.confVer;
    own.version = descriptor.version;
    own.peers = descriptor.peers;
    if (!own.peers.some((peer) => peer.peerId === own.leaderPeerId)) {
      own.leaderPeerId = 0;
      own.leaderStoreId = 0;
    }
    this.#byStart.set(own.startKey, own);
    this.#index(own);
    return own;
  }

  #countPeerRemoval(storeId: number): void {
    this.#peerRemovals.set(storeId, this.peerRemovals(storeId) + 1);
  }

  #index(region: RegionRecord): void {
    const score = regionScore(region);
    for (const { storeId } of region.peers) {
      let usage = this.#usage.get(storeId);
      if (usage === undefined) {
        usage = { regionIds: new Set(), leaderRegionIds: new Set(), sizeScore: 0, bytes: 0 };
        this.#usage.set(storeId, usage);
      }
      usage.regionIds.add(region.regionId);
      usage.sizeScore += score;
      usage.bytes += region.approximateSize;
      if (storeId === region.leaderStoreId) usage.leaderRegionIds.add(region.regionId);
    }
  }

  /** Subtracts what `#index` added, so it must run before the region's peers, leader or size score change. */
  #unindex(region: RegionRecord): void {
    const score = regionScore(region);
    for (const { storeId } of region.peers) {
      const usage = this.#usage.get(storeId);
      if (usage === undefined) continue;
      usage.regionIds.delete(region.regionId);
      usage.leaderRegionIds.delete(region.regionId);
      usage.sizeScore -= score;
      usage.bytes -= region.approximateSize;
      if (usage.regionIds.size === 0) this.#usage.delete(storeId);
    }
  }
}

function newRecord({ regionId, startKey, endKey, confVer, version, peers }: RegionDescriptor): RegionRecord {
  const past = { quietSinceMs: -1, steadySinceMs: -1, pendingSinceMs: NONE_PENDING, splitVersion: version };
  return { regionId, startKey, endKey, confVer, version, peers, ...UNREPORTED, ...past };
}
