/**
 * Moves the load of hot regions off the busiest stores: leaders for reads, peers and leaders for writes. Each move lessens the sum of the squared
 * loads by a margin that noise does not reach, and no other scheduler piles load up ({@link StoreLoads.allows}): it ends.
 */
import { describeRegion, type RegionView, type StoreView } from "../../cluster/index.js";
import { PRIORITY, type SchedulerKind } from "../../operations/index.js";
import type { ClusterScheduler, Move, ScheduleContext } from "../context.js";
import { isFree, mayGoTo, movablePeer, movePeerSteps, openHeirs, roomyStores, transferStep } from "../free-moves.js";
import { StoreLoads, type LoadKind } from "../store-loads.js";

/** A store gives load away from this multiple of the mean. */
const BUSY_RATIO = 1.2;
/** With the region, the target has at most this share of what the source had. */
const GAIN_RATIO = 0.8;

interface Look {
  readonly context: ScheduleContext;
  readonly loads: StoreLoads;
}

/** A way to take a region's load off a store. `heirId`: the store that leads it afterwards. */
interface Way extends Pick<Move, "steps"> {
  readonly toId: number;
  readonly heirId: number;
}

/** The way to the least busy store that `isCool` takes. */
type FindWay = (region: RegionView, fromId: number, isCool: (storeId: number) => boolean) => Way | undefined;

export const hotReadScheduler: ClusterScheduler = {
  kind: "hot-read",
  canWait: true,
  limit: (settings) => settings.hotReadLimit,
  *propose(context) {
    const regions = hotRegions("hot-read", context);
    if (regions.length === 0) return;
    const look = { context, loads: new StoreLoads(context) };
    yield* coolDown("lead", regions, leaderWay(look), look);
  },
};

export const hotWriteScheduler: ClusterScheduler = {
  kind: "hot-write",
  canWait: true,
  limit: (settings) => settings.hotWriteLimit,
  *propose(context) {
    const regions = hotRegions("hot-write", context);
    if (regions.length === 0) return;
    const look = { context, loads: new StoreLoads(context) };
    // Peers first: where they end up decides which stores can lead.
    yield* coolDown("write", regions, peerWay(look), look);
    yield* coolDown("lead", regions, leaderWay(look), look);
  },
};

/** The regions whose reads, or writes, have been above the limit for a while; the hottest first. */
function hotRegions(kind: SchedulerKind, context: ScheduleContext): readonly RegionView[] {
  const { heat, regions, settings } = context.view;
  const hot: { region: RegionView; load: number }[] = [];
  for (const regionId of heat.regionIds()) {
    const [region, found] = [regions.get(regionId), heat.of(regionId, context.nowMs)];
    if (region === undefined || found?.isSteady !== true) continue;
    const load = kind === "hot-read" ? found.read : found.write;
    if (load >= settings.hotRegionLoad && isFree(region, kind, context)) hot.push({ region, load });
  }
  return hot.sort((a, b) => b.load - a.load).map(({ region }) => region);
}

function* coolDown(kind: LoadKind, regions: readonly RegionView[], findWay: FindWay, look: Look): Generator<Move> {
  const byStore = new Map<number, RegionView[]>();
  for (const region of regions) {
    for (const { storeId } of region.peers) {
      if (kind === "lead" && storeId !== region.leaderStoreId) continue;
      if (byStore.get(storeId)?.push(region) === undefined) byStore.set(storeId, [region]);
    }
  }
  for (let move; (move = proposeOne(kind, byStore, findWay, look)) !== undefined;) yield move;
}

function proposeOne(
  kind: LoadKind,
  byStore: ReadonlyMap<number, readonly RegionView[]>,
  findWay: FindWay,
  { context, loads }: Look,
): Move | undefined {
  const loadOf = (storeId: number) => loads.of(kind, storeId);
  for (const [fromId, regions] of [...byStore].sort((a, b) => loadOf(b[0]) - loadOf(a[0]))) {
    if (loadOf(fromId) <= loads.mean(kind) * BUSY_RATIO) return undefined;
    for (const region of regions) {
      const load = loads.ofRegion(kind, region);
      const room = loadOf(fromId) * GAIN_RATIO - load;
      if (room < 0 || context.isBusy(region.regionId)) continue;
      const isCool = (toId: number) => loadOf(toId) <= room && loads.keyspaces.allows(kind, region, fromId, toId);
      const way = findWay(region, fromId, isCool);
      if (way === undefined) continue;
      const [from, to, own, mean] = [loadOf(fromId), loadOf(way.toId), load, loads.mean(kind)].map(Math.round);
      const [does, what] = kind === "lead" ? ["serves", "its leader"] : ["writes", "a peer"];
      const reason = `store ${fromId} ${does} ${from} keys/s, store ${way.toId} ${to}, the mean is ${mean}: ${describeRegion(region)} with ${own} moves ${what}`;
      if (kind === "write") loads.book("write", region, fromId, way.toId);
      loads.book("lead", region, region.leaderStoreId, way.heirId);
      return { regionId: region.regionId, steps: way.steps, priority: PRIORITY.balance, reason };
    }
  }
  return undefined;
}

function leaderWay({ context, loads }: Look): FindWay {
  return (region, _fromId, isCool) => {
    const [heir] = openHeirs(region, context)
      .filter(({ storeId }) => isCool(storeId))
      .sort((a, b) => loads.of("lead", a.storeId) - loads.of("lead", b.storeId));
    return heir && { toId: heir.storeId, heirId: heir.storeId, steps: [transferStep(heir)] };
  };
}

function peerWay({ context, loads }: Look): FindWay {
  const open = roomyStores(context);
  return (region, fromId, isCool) => {
    const peer = movablePeer(region, fromId, context);
    if (peer === undefined) return undefined;
    const leads = region.leaderStoreId === fromId;
    // The leadership goes along with the peer, and must not pile up there.
    const fits = ({ storeId }: StoreView) =>
      isCool(storeId) && (!leads || loads.allows("lead", region, fromId, storeId));
    const target = open
      .filter(fits)
      .sort((a, b) => loads.of("write", a.storeId) - loads.of("write", b.storeId))
      .find((store) => mayGoTo(region, peer, store, context));
    if (target === undefined) return undefined;
    const { storeId } = target;
    const steps = movePeerSteps(peer, target);
    if (!leads) return { toId: storeId, heirId: region.leaderStoreId, steps };
    const handOver = { kind: "transferLeader", storeId, peerId: 0 } as const;
    return { toId: storeId, heirId: storeId, steps: steps.toSpliced(-1, 0, handOver) };
  };
}
