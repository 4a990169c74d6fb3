/** The known bugs of region merges, as harm that is done at a chosen moment of one. */
import { InvariantError } from "@rhea/common";
import { CommandKind, StepKind } from "@rhea/proto";
import type { RegionDescriptor } from "@rhea/store";
import type { SimStore } from "../world/sim-store.js";
import { SITE_FAULTS } from "../world/site-faults.js";
import {
  areNeighbours,
  ask,
  asItIs,
  hasMerged,
  leaderOf,
  MOMENTS,
  pdOf,
  regionsOf,
  sendStray,
  strayMerge,
  waitFor,
} from "./merge-stage.js";
import type { MergeStage, Moment, Pair } from "./merge-stage.js";

/** A short log: who is away for a second needs a snapshot. */
export const LOG_ENTRIES = 8;

/** Says whether it was done. */
type Harm = (site: MergeStage, pair: Pair) => boolean;

/** One of the two that has a leader: a source that was taken in has none. */
const either = (site: MergeStage, { source, target }: Pair) =>
  site.pickAny([source, target].filter((region) => leaderOf(site, region))) ?? target;

function holders(site: MergeStage, region: RegionDescriptor): SimStore[] {
  const { peers } = asItIs(site, region);
  return site.stores().filter((store) => peers.some(({ storeId }) => storeId === store.storeId));
}

/** A store that leads neither region. */
function bystander(site: MergeStage, { source, target }: Pair): SimStore | undefined {
  const leading = [leaderOf(site, source), leaderOf(site, target)];
  return site.pickAny(holders(site, target).filter((store) => !leading.includes(store)));
}

function isolate(
  { walls, net, stores, later }: MergeStage,
  store: SimStore | undefined,
  fromMs: number,
  toMs: number,
): boolean {
  if (store === undefined) return false;
  const nodes = stores().map(({ node }) => node);
  later(fromMs, toMs, walls.raiseAround(store.node, nodes));
  // A wall only holds back what is on its way.
  for (const node of nodes) net.reset(store.node, node);
  return true;
}

function restart(stores: readonly (SimStore | undefined)[], how: "kill" | "crash"): boolean {
  for (const store of stores) {
    store?.[how]();
    store?.startLater(10, 600);
  }
  return stores.some((store) => store !== undefined);
}

function straySplit(site: MergeStage, region: RegionDescriptor): boolean {
  const { start, peers } = asItIs(site, region);
  const first = pdOf(site)?.ids.take(1 + peers.length);
  if (first === undefined) return false;
  const childPeerIds = peers.map((_, i) => first + 1 + i);
  const splitKey = Buffer.from(start === "" ? "a" : `${start}0`);
  return sendStray(site, region, { kind: StepKind.SPLIT, splitKey, childRegionId: first, childPeerIds });
}

function strayOnFollower(site: MergeStage, region: RegionDescriptor, kind: StepKind): boolean {
  const leader = leaderOf(site, region)?.storeId;
  const peer = site.pickAny(asItIs(site, region).peers.filter(({ storeId }) => storeId !== leader));
  return peer !== undefined && sendStray(site, region, { kind, peer });
}

const HARMS = {
  restart: (site, pair) =>
    restart(
      [site.random.chance(0.7) ? leaderOf(site, either(site, pair)) : bystander(site, pair)],
      site.random.pick(["kill", "crash"]),
    ),
  powerLoss: (site) => restart(site.stores(), "crash"),
  leaderChange: (site, pair) =>
    site.random.chance(0.6)
      ? isolate(site, leaderOf(site, either(site, pair)), 300, 1_500)
      : strayOnFollower(site, either(site, pair), StepKind.TRANSFER_LEADER),
  /** The other way round, or with a third region at either end. */
  secondMerge(site, pair) {
    const one = either(site, pair);
    const other = site.pickAny(regionsOf(site).filter((region) => areNeighbours(region, asItIs(site, one))));
    if (other === undefined) return false;
    const isSame = (a: RegionDescriptor, b: RegionDescriptor) =>
      a.regionId === pair.source.regionId && b.regionId === pair.target.regionId;
    const isForward = isSame(other, one) || (!isSame(one, other) && site.random.chance(0.5));
    return strayMerge(site, isForward ? { source: one, target: other } : { source: other, target: one });
  },
  split: (site, pair) => straySplit(site, either(site, pair)),
  peerRemoved: (site, pair) => strayOnFollower(site, either(site, pair), StepKind.REMOVE_PEER),
  /** For so long that a merge that waits for it is taken back, and the logs go on without it. */
  followerAway: (site, pair) => isolate(site, bystander(site, pair), 3_500, 4_500),
  pdDown(site) {
    SITE_FAULTS.pdDown(site);
    return true;
  },
  verify(site, pair) {
    for (const { regionId } of [pair.source, pair.target]) {
      site.admin.compareRegion(regionId, { timeoutMs: 5_000 }).then(
        ({ verdict }) => {
          if (verdict === "equal") site.count("verified");
          else site.onViolation(new InvariantError(`region ${regionId}: verify says ${verdict} during a merge`));
        },
        () => site.count("verifyRefused"),
      );
    }
    return true;
  },
} satisfies Record<string, Harm>;

export interface Scene {
  readonly harm: keyof typeof HARMS;
  readonly moment: Moment;
}

/** Every harm at every moment. */
export const SCENES: readonly Scene[] = MOMENTS.flatMap((moment) =>
  (Object.keys(HARMS) as Scene["harm"][]).map((harm) => ({ harm, moment })),
);

/** As a report counts it. */
export const nameOf = ({ harm, moment }: Scene): string => `${harm} when ${moment}`;

/** Has PD merge two neighbours, does the harm at its moment, and waits a while for the outcome. */
export async function play(site: MergeStage, pair: Pair, scene: Scene): Promise<void> {
  const { moments, random, queue, admin, count } = site;
  const { source, target } = pair;
  const seen = new Set<Moment>();
  const onMoment = (moment: Moment): void => {
    if (seen.has(moment)) return;
    seen.add(moment);
    count(moment);
    // Merges are taken back too seldom for scenes of their own.
    const now =
      moment === "takenBack" ? ({ harm: random.pick(["restart", "powerLoss"] as const), moment } as const) : scene;
    if (moment !== now.moment) return;
    // Not from within the store. Without a delay, nothing of the command is on disk or on its way.
    queue.plan(now.harm === "followerAway" || random.chance(0.4) ? 0 : random.fraction() ** 2 * 20, () => {
      if (HARMS[now.harm](site, pair)) count(nameOf(now));
    });
  };
  moments.commits.clear();
  moments.listener = onMoment;
  const isAsked = await ask(
    site,
    () => admin.merge(source.regionId, { into: target.regionId }),
    () => onMoment("asked"),
  );
  const isOver = () =>
    pdOf(site)?.operations.of(target.regionId)?.kind !== "merge" && site.stores().every(({ engine }) => engine);
  if (isAsked) await waitFor(site, 100, () => false);
  if (isAsked) await waitFor(site, 8_000, isOver);
  if (scene.harm === "followerAway" && hasMerged(leaderOf(site, target), pair)) await awaitReturn(site, pair);
  moments.listener = undefined;
}

/** Sometimes the merged region goes on to a second merge, or splits at the old border, before the store that was away has heard of the first. */
async function awaitReturn(site: MergeStage, pair: Pair): Promise<void> {
  const { random, moments, count } = site;
  const away = holders(site, pair.target).find(
    (store) => store.engine?.region(pair.source.regionId) !== undefined && !site.walls.isClear,
  );
  if (away === undefined) return;
  const merged = asItIs(site, pair.target);
  const third = site.pickAny(regionsOf(site).filter((region) => areNeighbours(region, merged)));
  for (let i = 0; i < 2 * LOG_ENTRIES; i++) {
    const noop = leaderOf(site, merged)?.engine?.region(merged.regionId)?.execute({ kind: CommandKind.CMD_NOOP });
    noop?.catch(() => undefined); // it only makes the log longer
    await waitFor(site, 1, () => false);
  }
  await waitFor(site, 400, () => false); // a log is cut only below what is on disk
  for (const { engine } of site.stores())
    engine?.host
      .group(merged.regionId)
      ?.snapshot()
      .catch(() => undefined);
  const dice = random.int(5);
  if (dice === 0 && third !== undefined)
    strayMerge(
      site,
      random.pick([
        { source: merged, target: third },
        { source: third, target: merged },
      ]),
    );
  else if (dice === 1) straySplit(site, merged);
  else if (dice === 2)
    sendStray(site, merged, {
      kind: StepKind.REMOVE_PEER,
      peer: merged.peers.find(({ storeId }) => storeId === away.storeId) ?? null,
    });
  await waitFor(site, 5_000, () => site.walls.isClear && away.engine?.region(pair.source.regionId) === undefined);
  await waitFor(site, 500, () => hasMerged(away, pair));
  if (hasMerged(away, pair) && !moments.commits.has(`${away.node}/${merged.regionId}`)) count("snapshot over both");
}
