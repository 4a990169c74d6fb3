/**
 * Scenarios for the known bugs of region merges: each injects one fault in one phase of a merge. A scenario is counted
 * only if its fault was injected, so that the caller can repeat the others. The merge may commit or roll back, and the
 * caller checks the data in both cases.
 */
import { InvariantError } from "@rhea/common";
import { CommandKind, StepKind } from "@rhea/proto";
import type { RegionDescriptor } from "@rhea/store";
import type { SimStore } from "../world/sim-store.js";
import { WHOLE_CLUSTER_FAULTS } from "../world/cluster-faults.js";
import {
  areNeighbours,
  retryUntilAccepted,
  currentDescriptor,
  hasMerged,
  leaderOf,
  MERGE_PHASES,
  pdOf,
  regionsOf,
  sendStepDirectly,
  mergeDirectly,
  waitFor,
} from "./merge-context.js";
import type { MergeContext, MergePhase, Pair } from "./merge-context.js";

/** A short log: a replica that is unreachable for a second needs a snapshot. */
export const LOG_ENTRIES = 8;

/** Returns false if the fault found no suitable store or region. */
type InjectFault = (cluster: MergeContext, pair: Pair) => boolean;

/** One of the two that has a leader: a source that was merged away has none. */
const either = (cluster: MergeContext, { source, target }: Pair) =>
  cluster.pickAny([source, target].filter((region) => leaderOf(cluster, region))) ?? target;

function holders(cluster: MergeContext, region: RegionDescriptor): SimStore[] {
  const { peers } = currentDescriptor(cluster, region);
  return cluster.stores().filter((store) => peers.some(({ storeId }) => storeId === store.storeId));
}

/** A store that leads neither region. */
function followerStore(cluster: MergeContext, { source, target }: Pair): SimStore | undefined {
  const leading = [leaderOf(cluster, source), leaderOf(cluster, target)];
  return cluster.pickAny(holders(cluster, target).filter((store) => !leading.includes(store)));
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

function splitDirectly(cluster: MergeContext, region: RegionDescriptor): boolean {
  const { start, peers } = currentDescriptor(cluster, region);
  const first = pdOf(cluster)?.ids.take(1 + peers.length);
  if (first === undefined) return false;
  const childPeerIds = peers.map((_, i) => first + 1 + i);
  const splitKey = Buffer.from(start === "" ? "a" : `${start}0`);
  return sendStepDirectly(cluster, region, { kind: StepKind.SPLIT, splitKey, childRegionId: first, childPeerIds });
}

function sendFollowerStep(cluster: MergeContext, region: RegionDescriptor, kind: StepKind): boolean {
  const leader = leaderOf(cluster, region)?.storeId;
  const peer = cluster.pickAny(currentDescriptor(cluster, region).peers.filter(({ storeId }) => storeId !== leader));
  return peer !== undefined && sendStepDirectly(cluster, region, { kind, peer });
}

const INJECTORS = {
  restart: (cluster, pair) =>
    restart(
      [cluster.random.chance(0.7) ? leaderOf(cluster, either(cluster, pair)) : followerStore(cluster, pair)],
      cluster.random.pick(["kill", "crash"]),
    ),
  powerLoss: (cluster) => restart(cluster.stores(), "crash"),
  leaderChange: (cluster, pair) =>
    cluster.random.chance(0.6)
      ? isolate(cluster, leaderOf(cluster, either(cluster, pair)), 300, 1_500)
      : sendFollowerStep(cluster, either(cluster, pair), StepKind.TRANSFER_LEADER),
  /** The other way round, or with a third region at either end. */
  secondMerge(cluster, pair) {
    const one = either(cluster, pair);
    const other = cluster.pickAny(
      regionsOf(cluster).filter((region) => areNeighbours(region, currentDescriptor(cluster, one))),
    );
    if (other === undefined) return false;
    const isSame = (a: RegionDescriptor, b: RegionDescriptor) =>
      a.regionId === pair.source.regionId && b.regionId === pair.target.regionId;
    const isForward = isSame(other, one) || (!isSame(one, other) && cluster.random.chance(0.5));
    return mergeDirectly(cluster, isForward ? { source: one, target: other } : { source: other, target: one });
  },
  split: (cluster, pair) => splitDirectly(cluster, either(cluster, pair)),
  peerRemoved: (cluster, pair) => sendFollowerStep(cluster, either(cluster, pair), StepKind.REMOVE_PEER),
  /** For so long that a merge that waits for it is rolled back, and the logs advance without it. */
  followerAway: (cluster, pair) => isolate(cluster, followerStore(cluster, pair), 3_500, 4_500),
  pdDown(cluster) {
    WHOLE_CLUSTER_FAULTS.pdDown(cluster);
    return true;
  },
  verify(cluster, pair) {
    for (const { regionId } of [pair.source, pair.target]) {
      cluster.admin.compareRegion(regionId, { timeoutMs: 5_000 }).then(
        ({ verdict }) => {
          if (verdict === "equal") cluster.count("verified");
          else cluster.onViolation(new InvariantError(`region ${regionId}: verify says ${verdict} during a merge`));
        },
        () => cluster.count("verifyRefused"),
      );
    }
    return true;
  },
} satisfies Record<string, InjectFault>;

export interface Scenario {
  readonly fault: keyof typeof INJECTORS;
  readonly phase: MergePhase;
}

/** Every fault in every phase. */
export const SCENARIOS: readonly Scenario[] = MERGE_PHASES.flatMap((phase) =>
  (Object.keys(INJECTORS) as Scenario["fault"][]).map((fault) => ({ fault, phase })),
);

/** As a report counts it. */
export const nameOf = ({ fault, phase }: Scenario): string => `${fault} when ${phase}`;

/** Has PD merge two neighbours, injects the fault in its phase, and waits a while for the outcome. */
export async function runScenario(cluster: MergeContext, pair: Pair, scenario: Scenario): Promise<void> {
  const { observer, random, queue, admin, count } = cluster;
  const { source, target } = pair;
  const seen = new Set<MergePhase>();
  const onPhase = (phase: MergePhase): void => {
    if (seen.has(phase)) return;
    seen.add(phase);
    count(phase);
    // Merges are rolled back too seldom for scenarios of their own.
    const now =
      phase === "takenBack" ? ({ fault: random.pick(["restart", "powerLoss"] as const), phase } as const) : scenario;
    if (phase !== now.phase) return;
    // The listener runs inside a store's apply loop, so the fault needs an event of its own. With a delay of 0, no
    // effect of the command is on disk or in flight yet.
    queue.plan(now.fault === "followerAway" || random.chance(0.4) ? 0 : random.fraction() ** 2 * 20, () => {
      if (INJECTORS[now.fault](cluster, pair)) count(nameOf(now));
    });
  };
  observer.commits.clear();
  observer.listener = onPhase;
  const isAccepted = await retryUntilAccepted(
    cluster,
    () => admin.merge(source.regionId, { into: target.regionId }),
    () => onPhase("asked"),
  );
  const isOver = () =>
    pdOf(cluster)?.operations.of(target.regionId)?.kind !== "merge" && cluster.stores().every(({ engine }) => engine);
  if (isAccepted) await waitFor(cluster, 100, () => false);
  if (isAccepted) await waitFor(cluster, 8_000, isOver);
  if (scenario.fault === "followerAway" && hasMerged(leaderOf(cluster, target), pair)) await awaitReturn(cluster, pair);
  observer.listener = undefined;
}

/**
 * Sometimes the merged region proceeds to a second merge, or splits at the old boundary, before the store that was
 * unreachable has learned of the first.
 */
async function awaitReturn(cluster: MergeContext, pair: Pair): Promise<void> {
  const { random, observer, count } = cluster;
  const partitioned = holders(cluster, pair.target).find(
    (store) => store.engine?.region(pair.source.regionId) !== undefined && !cluster.partitions.isClear,
  );
  if (partitioned === undefined) return;
  const merged = currentDescriptor(cluster, pair.target);
  const third = cluster.pickAny(regionsOf(cluster).filter((region) => areNeighbours(region, merged)));
  for (let i = 0; i < 2 * LOG_ENTRIES; i++) {
    const noop = leaderOf(cluster, merged)?.engine?.region(merged.regionId)?.execute({ kind: CommandKind.CMD_NOOP });
    noop?.catch(() => undefined); // it only makes the log longer
    await waitFor(cluster, 1, () => false);
  }
  await waitFor(cluster, 400, () => false); // a log is compacted only below what is on disk
  for (const { engine } of cluster.stores())
    engine?.host
      .group(merged.regionId)
      ?.snapshot()
      .catch(() => undefined);
  const roll = random.int(5);
  if (roll === 0 && third !== undefined)
    mergeDirectly(
      cluster,
      random.pick([
        { source: merged, target: third },
        { source: third, target: merged },
      ]),
    );
  else if (roll === 1) splitDirectly(cluster, merged);
  else if (roll === 2)
    sendStepDirectly(cluster, merged, {
      kind: StepKind.REMOVE_PEER,
      peer: merged.peers.find(({ storeId }) => storeId === partitioned.storeId) ?? null,
    });
  await waitFor(
    cluster,
    5_000,
    () => cluster.partitions.isClear && partitioned.engine?.region(pair.source.regionId) === undefined,
  );
  await waitFor(cluster, 500, () => hasMerged(partitioned, pair));
  if (hasMerged(partitioned, pair) && !observer.commits.has(`${partitioned.node}/${merged.regionId}`))
    count("snapshot over both");
}
