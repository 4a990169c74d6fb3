/**
 * Evens out the number of leaders until no store can hand one, directly or through others, to a store with two fewer. Every transfer lessens the
 * sum of the squared counts, or shortens the shortest chain that does: it ends.
 */
import { describeRegion, keyspaceOf, type RegionPeer, type RegionView } from "../../cluster/index.js";
import { leaderRefusal, PRIORITY, type SchedulerKind } from "../../operations/index.js";
import type { ClusterScheduler, Move, ScheduleContext } from "../context.js";
import { addTo, isFree, leaderCount, scattering, transferStep } from "../free-moves.js";
import { acceptsLeaders } from "../placement.js";
import { StoreLoads } from "../store-loads.js";

/** A move must leave the source with at least as many as the target has then: no swing back. */
export const MIN_DIFFERENCE = 2;

/** What a scheduler counts, and what it moves to even that out. No region is moved by two. */
interface Pool {
  readonly kind: SchedulerKind;
  /** What is counted, in the plural. */
  readonly noun: string;
  readonly countOn: (storeId: number) => number;
  readonly mayMove: (region: RegionView) => boolean;
}

interface Look {
  readonly pool: Pool;
  readonly context: ScheduleContext;
  /** Leaders by store, of the stores that may lead. */
  readonly counts: Map<number, number>;
  readonly loads: StoreLoads;
  readonly isScattering: (region: RegionView) => boolean;
}

interface Transfer {
  readonly region: RegionView;
  readonly heir: RegionPeer;
}

export const balanceLeadersScheduler: ClusterScheduler = {
  kind: "balance-leader",
  canWait: true,
  limit: (settings) => settings.leaderBalanceLimit,
  propose(context) {
    const countOn = (storeId: number) => leaderCount(storeId, context);
    const mayMove = (region: RegionView) => keyspaceOf(region) === undefined;
    return evenLeaders({ kind: "balance-leader", noun: "regions", countOn, mayMove }, context);
  },
};

/** Yields the transfers that even out a pool's leaders. */
export function* evenLeaders(pool: Pool, context: ScheduleContext): Generator<Move> {
  const counts = new Map<number, number>();
  for (const store of context.view.stores.all()) {
    if (acceptsLeaders(store, context)) counts.set(store.storeId, pool.countOn(store.storeId));
  }
  const look = { pool, context, counts, loads: new StoreLoads(context), isScattering: scattering(context) };
  for (;;) {
    const byCount = [...counts].sort((a, b) => b[1] - a[1]);
    const chain = findDirect(byCount, look) ?? findChain(byCount, look);
    if (chain === undefined) return;
    yield* book(chain, look);
  }
}

function mayTransfer(region: RegionView, heir: RegionPeer, { pool, context, loads, isScattering }: Look): boolean {
  return (
    pool.mayMove(region) &&
    isFree(region, pool.kind, context) &&
    leaderRefusal(region, heir, context.view, context.nowMs) === undefined &&
    loads.allows("lead", region, region.leaderStoreId, heir.storeId) &&
    !isScattering(region)
  );
}

/** A transfer from above the mean to below it: one that any way to an even cluster needs. */
function findDirect(byCount: readonly (readonly [number, number])[], look: Look): readonly Transfer[] | undefined {
  const { context, counts } = look;
  const { regions } = context.view;
  const mean = byCount.reduce((sum, [, count]) => sum + count, 0) / byCount.length;
  const least = byCount.at(-1)?.[1] ?? 0;
  for (const [sourceId, count] of byCount) {
    if (count <= mean || count - least < MIN_DIFFERENCE) return undefined;
    const { leaderRegionIds } = regions.usage(sourceId);
    let best: Transfer | undefined;
    let below = Math.min(mean, count - MIN_DIFFERENCE + 1);
    for (const regionId of context.someOf(`${look.pool.kind}/${sourceId}`, leaderRegionIds)) {
      const region = regions.get(regionId);
      for (const heir of region?.peers ?? []) {
        const heirCount = counts.get(heir.storeId) ?? Infinity;
        if (region === undefined || heirCount >= below || !mayTransfer(region, heir, look)) continue;
        [best, below] = [{ region, heir }, heirCount];
      }
      if (below === least) break;
    }
    if (best !== undefined) return [best];
  }
  return undefined;
}

/** The shortest chain from the fullest stores that have one, by a breadth-first search that looks at each region once at most. */
function findChain(byCount: readonly (readonly [number, number])[], look: Look): readonly Transfer[] | undefined {
  const { context, counts } = look;
  const least = byCount.at(-1)?.[1] ?? 0;
  /** How each store was reached. What a fuller store reached in vain is no use to the next. */
  const reached = new Map<number, Transfer | undefined>();
  for (const level of new Set(byCount.map(([, count]) => count))) {
    if (level - least < MIN_DIFFERENCE) return undefined;
    const queue = byCount.filter(([id, count]) => count === level && !reached.has(id)).map(([id]) => id);
    for (const storeId of queue) reached.set(storeId, undefined);
    for (const storeId of queue) {
      for (const regionId of context.view.regions.usage(storeId).leaderRegionIds) {
        const region = context.view.regions.get(regionId);
        for (const heir of region?.peers ?? []) {
          const count = counts.get(heir.storeId);
          if (region === undefined || count === undefined || reached.has(heir.storeId)) continue;
          if (!mayTransfer(region, heir, look)) continue;
          reached.set(heir.storeId, { region, heir });
          if (level - count >= MIN_DIFFERENCE) return chainTo(heir.storeId, reached);
          queue.push(heir.storeId);
        }
      }
    }
  }
  return undefined;
}

function chainTo(storeId: number, reached: ReadonlyMap<number, Transfer | undefined>): readonly Transfer[] {
  const last = reached.get(storeId);
  return last === undefined ? [] : [...chainTo(last.region.leaderStoreId, reached), last];
}

function book(chain: readonly Transfer[], { pool, counts, loads }: Look): readonly Move[] {
  const [fromId, toId] = [chain[0]?.region.leaderStoreId ?? 0, chain.at(-1)?.heir.storeId ?? 0];
  const uneven = `store ${fromId} leads ${counts.get(fromId) ?? 0} ${pool.noun}, store ${toId} ${counts.get(toId) ?? 0}`;
  addTo(counts, fromId, -1);
  addTo(counts, toId, 1);
  return chain.map(({ region, heir }, at) => {
    loads.book("lead", region, region.leaderStoreId, heir.storeId);
    const link =
      chain.length === 1 ? "" : ` to store ${heir.storeId}, transfer ${at + 1} of a chain of ${chain.length}`;
    return {
      regionId: region.regionId,
      steps: [transferStep(heir)],
      priority: PRIORITY.balance,
      reason: `${uneven}: ${describeRegion(region)} moves its leader${link}`,
    };
  });
}
