/**
 * Builds the steps that add and replace peers, for checkers, schedulers and API requests. A new peer starts as a
 * learner, and replaces a voter only after it has caught up.
 */
import {
  isLiveStore,
  isolationRefusal,
  isVoter,
  learnersOf,
  surplusLearners,
  voterInSameDomain,
  votersOf,
  type RegionPeer,
  type RegionView,
} from "../cluster/index.js";
import { hasCaughtUp, isLivePeer, type Step } from "../operations/index.js";
import type { ScheduleContext } from "./context.js";
import {
  chooseStore,
  hasFreeStore,
  isolationStoreIds,
  sharedByPeer,
  type NoPlacement,
  type Role,
} from "./placement.js";

/** Adds a voter on a store; `peerId` 0 makes a new peer, else the existing learner is promoted. */
export function addVoterSteps(storeId: number, peerId = 0): readonly Step[] {
  return [
    { kind: "addLearner", storeId, peerId },
    { kind: "promote", storeId, peerId },
  ];
}

/** Adds a peer in a role, as {@link addVoterSteps} does. */
export function addPeerSteps(role: Role, storeId: number, peerId = 0): readonly Step[] {
  return role === "voter" ? addVoterSteps(storeId, peerId) : [{ kind: "addLearner", storeId, peerId }];
}

export function removePeerStep(peer: RegionPeer): Step {
  return { kind: "removePeer", storeId: peer.storeId, peerId: peer.peerId };
}

/**
 * Adds the removal of `leaving` to the steps that add its successor. A voter whose disk is lost goes before the
 * promotion: with three replicas, the quorum of four voters would otherwise need all three live ones.
 */
export function withRemoval(added: readonly Step[], leaving: RegionPeer, { view }: ScheduleContext): readonly Step[] {
  const isLost = view.stores.get(leaving.storeId)?.diskLost === true;
  return added.toSpliced(isLost ? 1 : added.length, 0, removePeerStep(leaving));
}

/** A learner is replaced after this many failures to catch up or be promoted. */
const MAX_ADD_FAILURES = 2;

/** Whether the peer is a learner that has repeatedly failed to catch up or be promoted. */
export function isStuckLearner(region: RegionView, peer: RegionPeer, context: ScheduleContext): boolean {
  return !isVoter(peer) && context.addFailures(region.regionId, peer.storeId) >= MAX_ADD_FAILURES;
}

/**
 * Picks the best learner to promote, replacing `leaving` if given. It prefers one that has caught up, then the one that
 * shares the fewest failure domains with the voters. A pinned learner is used only if no other store can take the
 * voter.
 */
export function usableLearner(
  region: RegionView,
  context: ScheduleContext,
  leaving?: RegionPeer,
): RegionPeer | undefined {
  const { view, nowMs } = context;
  const leavingIds = leaving === undefined ? [] : [leaving.peerId];
  const isAllowed = (storeId: number) => isolationRefusal(region, storeId, leavingIds, view) === undefined;
  const usable = learnersOf(region).filter((peer) => {
    if (!isAllowed(peer.storeId)) return false;
    const store = view.stores.get(peer.storeId);
    if (store?.lifecycle !== "up" || store.diskLost || isStuckLearner(region, peer, context)) return false;
    return isLiveStore(store, nowMs, view.settings) && store.faults.get(region.regionId)?.peerId !== peer.peerId;
  });
  if (usable.length === 0) return undefined;
  const voters = isolationStoreIds(region, "voter", leavingIds);
  const lags = ({ peerId }: RegionPeer) => Number(!hasCaughtUp(region, peerId));
  const shared = (peer: RegionPeer) => sharedByPeer(region, peer, context, voters);
  usable.sort((a, b) => lags(a) - lags(b) || shared(a) - shared(b));
  const unpinned = usable.find(({ storeId }) => !view.pins.has(storeId, region));
  return unpinned ?? (hasFreeStore(region, context, isAllowed) ? undefined : usable[0]);
}

/** Whether balancing may move the region: it has the desired voters, no surplus learner, and only live peers. */
export function isHealthyRegion(region: RegionView, { view, nowMs }: ScheduleContext): boolean {
  if (votersOf(region).length !== view.settings.replicas || surplusLearners(region, view) > 0) return false;
  return region.peers.every((peer) => isLivePeer(region, peer, view, nowMs));
}

/**
 * Whether a live voter is alone in its domain while two others share one, as after a move that was interrupted: then
 * one of those is the surplus.
 */
export function isNeededForIsolation(region: RegionView, voter: RegionPeer, { view, nowMs }: ScheduleContext): boolean {
  const sharesDomain = ({ storeId }: RegionPeer): boolean => {
    const store = view.stores.get(storeId);
    return store !== undefined && voterInSameDomain(region, store, [], view) !== undefined;
  };
  return votersOf(region).some(sharesDomain) && !sharesDomain(voter) && isLivePeer(region, voter, view, nowMs);
}

/** The steps with their rationale, or why the move is not possible now. */
export type MovePlan =
  | { readonly kind: "steps"; readonly steps: readonly Step[]; readonly rationale: string }
  | NoPlacement;

/**
 * Plans to get a peer out of its region without losing a live voter's copy: a surplus voter is just removed,
 * otherwise a learner that is there or a new peer takes its place first.
 */
export function planReplacement(region: RegionView, leaving: RegionPeer, context: ScheduleContext): MovePlan {
  const wanted = context.view.settings.replicas;
  const voters = region.peers.filter(isVoter);
  if (!isVoter(leaving)) return planLearnerRemoval(region, leaving, context);
  const healthy = voters.filter(
    (peer) => peer.peerId !== leaving.peerId && isLivePeer(region, peer, context.view, context.nowMs),
  ).length;
  if (healthy >= wanted && !isNeededForIsolation(region, leaving, context)) {
    return {
      kind: "steps",
      steps: [removePeerStep(leaving)],
      rationale: `${healthy} other voters are live, ${wanted} wanted`,
    };
  }
  const learner = usableLearner(region, context, leaving);
  if (learner !== undefined && !prefersNewPeer(region, leaving, learner, context)) {
    const steps = withRemoval(addVoterSteps(learner.storeId, learner.peerId), leaving, context);
    return { kind: "steps", steps, rationale: `learner ${learner.peerId} on store ${learner.storeId} takes its place` };
  }
  return planMove(region, leaving, context);
}

/**
 * While the leaving voter is live, copying a new voter to a better location is preferred to promoting a read replica.
 */
function prefersNewPeer(
  region: RegionView,
  leaving: RegionPeer,
  learner: RegionPeer,
  context: ScheduleContext,
): boolean {
  const { view, nowMs } = context;
  if (surplusLearners(region, view) > 0 || !isLivePeer(region, leaving, view, nowMs)) return false;
  const placement = chooseStore(region, [leaving.peerId], context);
  const shared = sharedByPeer(region, learner, context, isolationStoreIds(region, "voter", [leaving.peerId]));
  return placement.kind === "found" && placement.shared < shared;
}

/**
 * Plans to remove a learner. A live one that the `learners` setting requires is replaced first, if a store is free. Any
 * other is removed at once.
 */
function planLearnerRemoval(region: RegionView, leaving: RegionPeer, context: ScheduleContext): MovePlan {
  const { view, nowMs } = context;
  const isNeeded = surplusLearners(region, view) <= 0 && learnersOf(region).length <= view.settings.learners;
  if (isNeeded && isLivePeer(region, leaving, view, nowMs) && hasFreeStore(region, context))
    return planMove(region, leaving, context, "learner");
  return { kind: "steps", steps: [removePeerStep(leaving)], rationale: `peer ${leaving.peerId} is a learner` };
}

/** Plans to replace a peer with a new one on the best store. */
export function planMove(
  region: RegionView,
  leaving: RegionPeer,
  context: ScheduleContext,
  role: Role = "voter",
): MovePlan {
  const placement = chooseStore(region, [leaving.peerId], context, role);
  if (placement.kind === "none") return placement;
  const steps = withRemoval(addPeerSteps(role, placement.store.storeId), leaving, context);
  return { kind: "steps", steps, rationale: `its place goes to ${placement.rationale}` };
}
