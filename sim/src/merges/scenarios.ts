/** Scenarios for the known bugs of region merges: each injects one fault in one phase of a merge. */
import { InvariantError } from "@rhea/common";
import { CommandKind, StepKind } from "@rhea/proto";
import type { RegionDescriptor } from "@rhea/store";
import type { SimStore } from "../world/sim-store.js";
import { WHOLE_CLUSTER_FAULTS } from "../world/cluster-faults.js";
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
} from "./merge-context.js";
import type { MergeContext, Moment, Pair } from "./merge-context.js";

/** A short log: a replica that is unreachable for a second needs a snapshot. */
export const LOG_ENTRIES = 8;

/** Says whether it was done. */
type InjectFault = (site: MergeContext, pair: Pair) => boolean;

/** One of the two that has a leader: a source that was taken in has none. */
const either = (site: MergeContext, { source, target }: Pair) =>
  site.pickAny([source, target].filter((region) => leaderOf(site, region))) ?? target;

function holders(site: MergeContext, region: RegionDescriptor): SimStore[] {
  const { peers } = asItIs(site, region);
  return site.stores().filter((store) => peers.some(({ storeId }) => storeId === store.storeId));
}

/** A store that leads neither region. */
function bystander(site: MergeContext, { source, target }: Pair): SimStore | undefined {
  const leading = [leaderOf(site, source), leaderOf(site, target)];
  return site.pickAny(holders(site, target).filter((store) => !leading.includes(store)));
}

function isolate(
  { partitions, net, stores, later }: MergeContext,
  store: SimStore | undefined,
  fromMs: number,
  toMs: number,
): boolean {
  if (store === undefined) return false;
  const nodes = stores().map(({ node }) => node);
  later(fromMs, toMs, partitions.isolate(store.node, nodes));
  // A partition only delays the messages in flight.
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

function straySplit(site: MergeContext, region: RegionDescriptor): boolean {
  const { start, peers } = asItIs(site, region);
  const first = pdOf(site)?.ids.take(1 + peers.length);
  if (first === undefined) return false;
  const childPeerIds = peers.map((_, i) => first + 1 + i);
  const splitKey = Buffer.from(start === "" ? "a" : `${start}0`);
  return sendStray(site, region, { kind: StepKind.SPLIT, splitKey, childRegionId: first, childPeerIds });
}

function strayOnFollower(site: MergeContext, region: RegionDescriptor, kind: StepKind): boolean {
  const leader = leaderOf(site, region)?.storeId;
  const peer = site.pickAny(asItIs(site, region).peers.filter(({ storeId }) => storeId !== leader));
  return peer !== undefined && sendStray(site, region, { kind, peer });
}

const INJECTORS = {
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
  /** For so long that a merge that waits for it is taken back, and the logs advance without it. */
  followerAway: (site, pair) => isolate(site, bystander(site, pair), 3_500, 4_500),
  pdDown(site) {
    WHOLE_CLUSTER_FAULTS.pdDown(site);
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
} satisfies Record<string, InjectFault>;

export interface Scenario {
  readonly fault: keyof typeof INJECTORS;
  readonly moment: Moment;
}

/** Every fault at every moment. */
export const SCENARIOS: readonly Scenario[] = MOMENTS.flatMap((moment) =>
  (Object.keys(INJECTORS) as Scenario["fault"][]).map((fault) => ({ fault, moment })),
);

/** As a report counts it. */
export const nameOf = ({ fault, moment }: Scenario): string => `${fault} when ${moment}`;

/** Has PD merge two neighbours, injects the fault at its moment, and waits a while for the outcome. */
export async function play(site: MergeContext, pair: Pair, scenario: Scenario): Promise<void> {
  const { moments, random, queue, admin, count } = site;
  const { source, target } = pair;
  const seen = new Set<Moment>();
  const onMoment = (moment: Moment): void => {
    if (seen.has(moment)) return;
    seen.add(moment);
    count(moment);
    // Merges are taken back too seldom for scenarios of their own.
    const now =
      moment === "takenBack" ? ({ fault: random.pick(["restart", "powerLoss"] as const), moment } as const) : scenario;
    if (moment !== now.moment) return;
    // Not from within the store. Without a delay, nothing of the command is on disk or in flight.
    queue.plan(now.fault === "followerAway" || random.chance(0.4) ? 0 : random.fraction() ** 2 * 20, () => {
      if (INJECTORS[now.fault](site, pair)) count(nameOf(now));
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
  if (scenario.fault === "followerAway" && hasMerged(leaderOf(site, target), pair)) await awaitReturn(site, pair);
  moments.listener = undefined;
}

/** Sometimes the merged region proceeds to a second merge, or splits at the old border, before the store that was unreachable has learned of the first. */
async function awaitReturn(site: MergeContext, pair: Pair): Promise<void> {
  const { random, moments, count } = site;
  const away = holders(site, pair.target).find(
    (store) => store.engine?.region(pair.source.regionId) !== undefined && !site.partitions.isClear,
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
  await waitFor(site, 5_000, () => site.partitions.isClear && away.engine?.region(pair.source.regionId) === undefined);
  await waitFor(site, 500, () => hasMerged(away, pair));
  if (hasMerged(away, pair) && !moments.commits.has(`${away.node}/${merged.regionId}`)) count("snapshot over both");
}
