/** The decisions of a merge. Pure. */
import { MergeOrder, PeerRole, type MergeStepResponse } from "@rhea/proto";
import { FORCED_CONF_VERSIONS, type Epoch, type RegionDescriptor } from "../format/descriptor.js";
import type { MergeAttempt, MergeBond } from "../format/merge-bond.js";

/** What the rules look at of a replica. */
interface Replica {
  readonly descriptor: RegionDescriptor;
  readonly bond: MergeBond | undefined;
}

export const isSameEpoch = (a: Epoch, b: Epoch): boolean => a.version === b.version && a.confVer === b.confVer;

/** Whether a bond is of this attempt, and in this state if one is given. */
export function isBoundBy(bond: MergeBond | undefined, merge: MergeAttempt, state = bond?.state): boolean {
  return (
    bond !== undefined &&
    bond.state === state &&
    bond.attempt === merge.attempt &&
    bond.target.regionId === merge.target.regionId &&
    bond.source.regionId === merge.source.regionId &&
    isSameEpoch(bond.source.epoch, merge.source.epoch)
  );
}

/** The other region of a bond. */
export function partnerOf({ state, target, source }: MergeBond): number {
  return (state === "frozen" ? target : source).regionId;
}

/** Why two regions cannot merge, if they cannot. */
export function whyUnfit(target: RegionDescriptor, source: RegionDescriptor): string | undefined {
  if (!isJustBefore(source, target) && !isJustBefore(target, source)) return "they are not neighbours";
  if (source.regionId === target.regionId) return "they are the same region";
  const isJoint = [...target.peers, ...source.peers].some(
    ({ role }) => role !== PeerRole.VOTER && role !== PeerRole.LEARNER,
  );
  if (isJoint) return "their members are changing; retry when that has finished";
  if (placesOf(target) === placesOf(source)) return undefined;
  return `they need peers on the same stores with the same roles, but have ${placesOf(target)} and ${placesOf(source)}`;
}

const isJustBefore = (a: RegionDescriptor, b: RegionDescriptor): boolean => a.end !== "" && a.end === b.start;

function placesOf({ peers }: RegionDescriptor): string {
  const places = peers.toSorted((a, b) => a.storeId - b.storeId);
  return `[${places.map(({ storeId, role }) => `${storeId}${role === PeerRole.LEARNER ? " (learner)" : ""}`).join(", ")}]`;
}

/**
 * The target after the commit. The version of a key's region only ever rises. So does its confVer, by which kept data tell that members were set by force.
 */
export function mergedDescriptor(target: RegionDescriptor, source: RegionDescriptor): RegionDescriptor {
  const [left, right] = isJustBefore(source, target) ? [source, target] : [target, source];
  const confVer = Math.max(target.epoch.confVer, source.epoch.confVer);
  const version = Math.max(target.epoch.version, source.epoch.version) + 1;
  return { ...target, start: left.start, end: right.end, epoch: { confVer, version } };
}

/** Whether a replica of the source proves that it is not frozen for the attempt, and never will be: a prepare needs the epoch, and every thaw ends it. */
export function hasMovedOn({ descriptor: { epoch }, bond }: Replica, merge: MergeAttempt): boolean {
  const asked = merge.source.epoch;
  if (isBoundBy(bond, merge) || epoch.version < asked.version || epoch.confVer < asked.confVer) return false;
  return bond?.state === "frozen" || !isSameEpoch(epoch, asked);
}

/** Whether members were set by force between two epochs of one region. */
export const wasForced = (before: Epoch, after: Pick<Epoch, "confVer">): boolean =>
  after.confVer >= before.confVer + FORCED_CONF_VERSIONS;

/** What the target's leader does next: it logs a decision, or asks the stores again. */
export type NextStep =
  | { readonly kind: "commit" | "release" }
  | { readonly kind: "refuse"; readonly why: string }
  | { readonly kind: "ask"; readonly order: MergeOrder };

/** `answers`: of every store of the source; undefined where it gave none. `isLate`: the attempt has had its time. */
export function nextStep(
  state: MergeBond["state"],
  answers: ReadonlyMap<number, MergeStepResponse | undefined>,
  isLate: boolean,
): NextStep {
  const all = [...answers.values()];
  const hasGone = all.some((answer) => answer?.movedOn === true);
  if (state === "refused") return hasGone ? { kind: "release" } : { kind: "ask", order: MergeOrder.MERGE_THAW };
  const without = (fact: "reserved" | "frozen"): number[] =>
    [...answers].flatMap(([storeId, answer]) => (answer?.[fact] === true ? [] : [storeId]));
  const [unreserved, unfrozen] = [without("reserved"), without("frozen")];
  if (unreserved.length === 0 && unfrozen.length === 0) return { kind: "commit" };
  if (hasGone) return { kind: "refuse", why: "the source has changed meanwhile" };
  const objection = all.find((answer) => answer?.objection)?.objection;
  if (objection !== undefined) return { kind: "refuse", why: objection };
  const lagging = unreserved.length > 0 ? unreserved : unfrozen;
  if (isLate) return { kind: "refuse", why: `the replicas on store ${lagging.join(", ")} were not ready in time` };
  // The source goes on serving while a store is missing anyway. And whichever replica of the target survives knows that it has to thaw it.
  return { kind: "ask", order: unreserved.length === 0 ? MergeOrder.MERGE_FREEZE : MergeOrder.MERGE_LOOK };
}
