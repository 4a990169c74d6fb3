/**
 * The pure logic of merging a source region into its neighbour, the target: preconditions, the resulting descriptor,
 * and the driver's next step. `isInAttempt`, `whyNotMergeable` and `mergedDescriptor` run at apply on every replica, so
 * changing their decisions needs a feature level.
 */
import { MergeOrder, PeerRole, type MergeStepResponse } from "@rhea/proto";
import { FORCED_CONF_VERSIONS, type Epoch, type RegionDescriptor } from "../../format/descriptor.js";
import type { MergeAttempt, MergeState } from "../../format/merge-state.js";

/** What the rules examine of a replica. */
interface Replica {
  readonly descriptor: RegionDescriptor;
  readonly mergeState: MergeState | undefined;
}

export const isSameEpoch = (a: Epoch, b: Epoch): boolean => a.version === b.version && a.confVer === b.confVer;

/** Whether the merge state belongs to this attempt, and is in `state` if given. */
export function isInAttempt(
  mergeState: MergeState | undefined,
  merge: MergeAttempt,
  state = mergeState?.state,
): boolean {
  return (
    mergeState !== undefined &&
    mergeState.state === state &&
    mergeState.attempt === merge.attempt &&
    mergeState.target.regionId === merge.target.regionId &&
    mergeState.source.regionId === merge.source.regionId &&
    isSameEpoch(mergeState.source.epoch, merge.source.epoch)
  );
}

/** The other region of the merge. */
export function partnerOf({ state, target, source }: MergeState): number {
  return (state === "frozen" ? target : source).regionId;
}

/** Why two regions cannot merge, if they cannot. */
export function whyNotMergeable(target: RegionDescriptor, source: RegionDescriptor): string | undefined {
  if (!isJustBefore(source, target) && !isJustBefore(target, source)) return "they are not neighbours";
  if (source.regionId === target.regionId) return "they are the same region";
  const isJoint = [...target.peers, ...source.peers].some(
    ({ role }) => role !== PeerRole.VOTER && role !== PeerRole.LEARNER,
  );
  if (isJoint) return "their members are changing; retry when that has finished";
  if (placementOf(target) === placementOf(source)) return undefined;
  return `they need peers on the same stores with the same roles, but have ${placementOf(target)} and ${placementOf(source)}`;
}

const isJustBefore = (a: RegionDescriptor, b: RegionDescriptor): boolean => a.end !== "" && a.end === b.start;

function placementOf({ peers }: RegionDescriptor): string {
  const places = peers.toSorted((a, b) => a.storeId - b.storeId);
  return `[${places.map(({ storeId, role }) => `${storeId}${role === PeerRole.LEARNER ? " (learner)" : ""}`).join(", ")}]`;
}

/**
 * The target after the commit. The version of a key's region only ever rises. So does its confVer, which data retention
 * uses to detect a forced membership reset.
 */
export function mergedDescriptor(target: RegionDescriptor, source: RegionDescriptor): RegionDescriptor {
  const [left, right] = isJustBefore(source, target) ? [source, target] : [target, source];
  const confVer = Math.max(target.epoch.confVer, source.epoch.confVer);
  const version = Math.max(target.epoch.version, source.epoch.version) + 1;
  return { ...target, start: left.start, end: right.end, epoch: { confVer, version } };
}

/**
 * Whether a source replica proves that it can never be frozen for this attempt: a prepare needs the original epoch, and
 * every rollback bumps it.
 */
export function isPastAttempt({ descriptor: { epoch }, mergeState }: Replica, merge: MergeAttempt): boolean {
  const requested = merge.source.epoch;
  if (isInAttempt(mergeState, merge) || epoch.version < requested.version || epoch.confVer < requested.confVer)
    return false;
  return mergeState?.state === "frozen" || !isSameEpoch(epoch, requested);
}

/** Whether members were reset by force between two epochs of one region. */
export const wasForced = (before: Epoch, after: Pick<Epoch, "confVer">): boolean =>
  after.confVer >= before.confVer + FORCED_CONF_VERSIONS;

/** What the target's leader does next: it logs a decision, or asks the stores again. */
export type NextStep =
  | { readonly kind: "commit" | "release" }
  | { readonly kind: "refuse"; readonly why: string }
  | { readonly kind: "query"; readonly order: MergeOrder };

/**
 * `responses` has every store of the source, with undefined for no response. `isLate` means that the attempt has timed
 * out. A store may report `reserved` or `frozen` only once that is durable, because it must be able to apply the commit
 * after a crash.
 */
export function nextStep(
  state: MergeState["state"],
  responses: ReadonlyMap<number, MergeStepResponse | undefined>,
  isLate: boolean,
): NextStep {
  const all = [...responses.values()];
  // On the wire, `movedOn` is `isPastAttempt`, MERGE_LOOK only polls, and MERGE_THAW unfreezes the source.
  const hasGone = all.some((response) => response?.movedOn === true);
  if (state === "refused") return hasGone ? { kind: "release" } : { kind: "query", order: MergeOrder.MERGE_THAW };
  const without = (flag: "reserved" | "frozen"): number[] =>
    [...responses].flatMap(([storeId, response]) => (response?.[flag] === true ? [] : [storeId]));
  const [unreserved, unfrozen] = [without("reserved"), without("frozen")];
  if (unreserved.length === 0 && unfrozen.length === 0) return { kind: "commit" };
  if (hasGone) return { kind: "refuse", why: "the source has changed meanwhile" };
  const objection = all.find((response) => response?.objection)?.objection;
  if (objection !== undefined) return { kind: "refuse", why: objection };
  const lagging = unreserved.length > 0 ? unreserved : unfrozen;
  if (isLate) return { kind: "refuse", why: `the replicas on store ${lagging.join(", ")} were not ready in time` };
  // Freeze only once all target replicas have the reservation. The source keeps serving while a store is down, and any
  // surviving target can unfreeze it.
  return { kind: "query", order: unreserved.length === 0 ? MergeOrder.MERGE_FREEZE : MergeOrder.MERGE_LOOK };
}
