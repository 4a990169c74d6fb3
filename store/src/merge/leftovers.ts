/**
 * Replicas of a region that was merged away without them: their target passed the commit in a snapshot or was removed, or they were removed themselves and
 * never heard of it. No quorum of their region is left to say so, and they would keep every other region out of their range. Another store's tombstone is the
 * proof. A source that was rolled back has none, however long its replica here stays frozen.
 */
import { MERGE_LEVEL, MergeMethods, type RegionFatesResponse } from "@rhea/proto";
import { descriptorFromProto, overlaps, type RegionDescriptor } from "../format/descriptor.js";
import type { MergeTombstone } from "../format/merge-record.js";
import type { Region } from "../region/region.js";
import { MAX_FATES } from "./merge-service.js";
import type { MergeStore } from "./merge-store.js";
import { CALL_TIMEOUT, StoreCalls } from "./store-calls.js";

/** For how long a replica is in doubt before others are asked. A learner never notices that its leader is gone. */
const PATIENCE_MS = { likely: 1_000, leaderless: 10_000, learner: 600_000 } as const;
const LONGEST_PAUSE_MS = 600_000;
/** Stores that are asked at a time beside a region's own, in turn: its last members may all be others. */
const OTHER_STORES = 16;
const LOOKS_PER_TICK = 200;

interface Doubt {
  readonly patienceMs: number;
  pauseMs: number;
  dueMs: number;
}

interface Fates {
  readonly merged: readonly MergeTombstone[];
  readonly live: readonly RegionDescriptor[];
}

export class Leftovers {
  /** Replicas that were ended here, since the start. */
  collected = 0;
  readonly #store: MergeStore;
  readonly #doubts = new Map<number, Doubt>();
  #cursor: Iterator<Region, undefined> | undefined;
  /** Regions that have kept a younger one out of their range since the last tick. */
  readonly #inTheWay = new Set<number>();
  #nextStore = 0;
  #isAsking = false;

  constructor(store: MergeStore) {
    this.#store = store;
  }

  onInTheWay({ regionId }: Region): void {
    this.#inTheWay.add(regionId);
  }

  /** Called once a second. Beside those that have `changed` it looks at a few regions in turn: a leader goes without a sign. */
  tick(changed: readonly Region[]): void {
    const { options, orphans, level, ends } = this.#store;
    if (level.level < MERGE_LEVEL || options.storeBook === undefined) return;
    const nowMs = options.env.clock.monotonicMs();
    for (const { regionId } of [...changed, ...this.#nextInTurn()]) this.#look(regionId, nowMs);
    for (const regionId of orphans.keys()) this.#look(regionId, nowMs);
    if (this.#isAsking) return;
    const due = new Set([...this.#inTheWay].slice(0, MAX_FATES));
    this.#inTheWay.clear();
    for (const [regionId, doubt] of this.#doubts) {
      if (doubt.dueMs > nowMs || due.size >= MAX_FATES || this.#look(regionId, nowMs) !== doubt) continue;
      doubt.dueMs = nowMs + doubt.pauseMs;
      doubt.pauseMs = Math.min(2 * doubt.pauseMs, LONGEST_PAUSE_MS);
      due.add(regionId);
    }
    if (due.size === 0) return;
    this.#isAsking = true;
    ends.inBackground(this.#inquire([...due]).finally(() => (this.#isAsking = false)));
  }

  *#nextInTurn(): Generator<Region> {
    const { regions } = this.#store;
    for (let left = Math.min(LOOKS_PER_TICK, regions.size); left > 0; left--) {
      const region = this.#cursor?.next().value ?? (this.#cursor = regions.values()).next().value;
      if (region !== undefined) yield region;
    }
  }

  /** Brings the doubt about a replica up to date. */
  #look(regionId: number, nowMs: number): Doubt | undefined {
    const { regions, orphans } = this.#store;
    const region = regions.get(regionId);
    const patienceMs = orphans.has(regionId) ? PATIENCE_MS.leaderless : region && patienceWith(region);
    if (patienceMs === undefined) this.#doubts.delete(regionId);
    else if (this.#doubts.get(regionId)?.patienceMs !== patienceMs)
      this.#doubts.set(regionId, { patienceMs, pauseMs: patienceMs, dueMs: nowMs + patienceMs });
    return this.#doubts.get(regionId);
  }

  /** Ends this store's replica of a region that is known to be merged away. Its data are kept like those of any peer that ends. */
  async collect(tombstone: MergeTombstone): Promise<void> {
    const { regions, orphans, ends } = this.#store;
    const { regionId, epoch } = tombstone.source;
    const [region, orphan] = [regions.get(regionId), orphans.get(regionId)];
    if (this.#store.isClosing() || (region ?? orphan) === undefined || region?.state === "destroyed") return;
    this.collected++;
    if (region !== undefined) await ends.endMerged(region, tombstone);
    else if (orphan !== undefined) await ends.appendTombstone(regionId, orphan.peerId, epoch);
    orphans.delete(regionId);
  }

  async #inquire(regionIds: readonly number[]): Promise<void> {
    const { regions, ends } = this.#store;
    const answers = await this.#ask(regionIds);
    for (const tombstone of answers.flatMap(({ merged }) => merged))
      if (regionIds.includes(tombstone.source.regionId) && !this.#isAwaited(tombstone)) await this.collect(tombstone);
    const moved = new Map<Region, RegionDescriptor>();
    for (const now of answers.flatMap(({ live }) => live)) {
      const region = regions.get(now.regionId);
      if (region !== undefined && isOutOfSight(region, now)) moved.set(region, now);
    }
    for (const [region, now] of moved) await ends.endIfRemovedFrom(region, now);
  }

  /** Whether the target's replica here has yet to apply the commit. It had the reservation on disk before that was proposed. */
  #isAwaited({ source, into }: MergeTombstone): boolean {
    const target = this.#store.regions.get(into);
    return target?.state === "live" && target.bond?.source.regionId === source.regionId;
  }

  async #ask(regionIds: readonly number[]): Promise<Fates[]> {
    const { options, regions } = this.#store;
    const stores = new Set(
      regionIds.flatMap((regionId) => regions.get(regionId)?.descriptor.peers ?? []).map(({ storeId }) => storeId),
    );
    const book = options.storeBook?.() ?? [];
    for (let n = Math.min(OTHER_STORES, book.length); n > 0; n--)
      stores.add(book[this.#nextStore++ % book.length]?.storeId ?? options.storeId);
    stores.delete(options.storeId);
    const calls = new StoreCalls(options);
    const request = { clusterId: options.clusterId, regionIds };
    const answers = await Promise.all(
      [...stores].map((id) =>
        calls.ask(id, (channel) => channel.unary(MergeMethods.Fates, request, CALL_TIMEOUT).then(fatesOf)),
      ),
    );
    calls.close();
    return answers.flatMap((answer) => answer ?? []);
  }
}

function fatesOf({ merged, live }: RegionFatesResponse): Fates {
  return {
    merged: merged.flatMap(({ source, into }) =>
      source === null ? [] : { source: descriptorFromProto(source), into },
    ),
    live: live.map(descriptorFromProto),
  };
}

/** Undefined: nothing suggests that its region is gone. */
function patienceWith(region: Region): number | undefined {
  if (region.state === "destroyed") return undefined;
  if (region.bond?.state === "frozen" || region.hasLeft) return PATIENCE_MS.likely;
  if (region.leaderId === 0 || region.fault !== undefined || region.state === "awaiting") return PATIENCE_MS.leaderless;
  return region.confState.learners.includes(region.peerId) ? PATIENCE_MS.learner : undefined;
}

/** A region that has grown on one side and split on the other may share no key with its former self. Questions about removals ask by range, and miss it. */
function isOutOfSight({ descriptor, peerId }: Region, now: RegionDescriptor): boolean {
  const isLater = now.epoch.version > descriptor.epoch.version;
  return isLater && !overlaps(now, descriptor) && !now.peers.some((peer) => peer.peerId === peerId);
}
