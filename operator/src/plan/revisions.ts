/**
 * Decides which revision of the pod settings each member runs, so that a bad change stops at one pod.
 *
 * A member keeps the revision that it last served with, also in a new pod, until the rollout restarts it. It is then
 * `updating` until it serves. If that takes too long, the rollout has failed. A failed rollout and one that a dry run
 * has rejected are held: running members stay as they are, and no further member gets the spec's revision.
 *
 * `reviewRevisions` runs before the other parts of the plan, and leaves `outdated` only on the processes that they may
 * restart. `assignRevisions` runs after them. A platform without `Observed.rollouts` always starts the spec's revision.
 */
import { isDeepStrictEqual } from "node:util";
import type { DesiredCluster } from "../api/resolve.js";
import { defined } from "../defined.js";
import { EMPTY_PLAN, act, blocked, joinParts, type Action, type PlanPart } from "./action.js";
import { isBroken, isOpeningData, isStuck, outdatedOf, servesSteadily } from "./member-state.js";
import { cannotReturn, mustChangeNode } from "./node-conflict.js";
import type { MemberRecord, Observed } from "./observed.js";
import type { Component, Revision, RolloutState } from "./revision-state.js";
import { isStart } from "./priority.js";
import { cannotStartOutdated, hasServedSpec, lacksImage, lastGoodRevision, withServedRevision } from "./last-good.js";
import { trackProgress } from "./rollout-progress.js";
import type { Context } from "./store-health.js";

/** The rollout of PD or of the stores. */
interface Rollout {
  readonly members: readonly MemberRecord[];
  readonly state: RolloutState;
  /** What may not get the spec's revision. A quota holds only restarts, because the settings themselves are valid. */
  readonly hold: "all" | "restarts" | undefined;
  /** The API server refuses the spec's revision, even for a member that has served with it. */
  readonly isRejected: boolean;
  /** PD goes first, and has not got that far. */
  readonly awaitsPd: boolean;
  readonly lastGood: (record: MemberRecord | undefined) => Revision | undefined;
  readonly now: number;
}

export interface RevisionReview {
  /** The input for the other parts of the plan. */
  readonly observed: Observed;
  readonly rollouts?: Readonly<Record<Component, Rollout>>;
}

/** What the platform must persist before it stops any process. */
export interface RevisionState {
  readonly rollouts: Readonly<Record<Component, RolloutState>>;
  /** The next {@link MemberRecord.servedRevision}, by name. */
  readonly served: ReadonlyMap<string, Revision>;
}

const UNDO = "the rollout has failed, and it returns to the last good revision";

export function reviewRevisions(given: Observed, desired: DesiredCluster, now: number): RevisionReview {
  const { rollouts: seen, view } = given;
  if (seen === undefined) return { observed: given };
  const pds = given.pds.map((record) => withServedRevision(record, view));
  const stores = given.stores.map((record) => withServedRevision(record, view));
  const track = (component: Component, members: readonly MemberRecord[]) => {
    const lastGood = (record: MemberRecord | undefined) => lastGoodRevision(record, members, desired, view);
    const state = trackProgress({ component, members, lastGood, observed: given, desired, now }, seen[component].state);
    return { members, lastGood, state, now, isRejected: seen[component].rejection === "other" };
  };
  const [ofPd, ofStores] = [track("pd", pds), track("store", stores)];
  const rejections = [seen.pd.rejection, seen.store.rejection];
  const holdOf = (isHeld: boolean): Rollout["hold"] => {
    if (isHeld || rejections.includes("other")) return "all";
    return rejections.includes("quota") ? "restarts" : undefined;
  };
  const hasPdFailed = ofPd.state.failure !== undefined;
  const pd = { ...ofPd, hold: holdOf(hasPdFailed), awaitsPd: false };
  const needsSpec = stores.some((each) => cannotStartOutdated(each, now) || each.name in ofStores.state.updating);
  const store = {
    ...ofStores,
    hold: holdOf(
      ofStores.state.failure !== undefined || seen.pd.rejection !== undefined || (hasPdFailed && !needsSpec),
    ),
    awaitsPd: pds.some((record) => lacksImage(record, desired)),
  };
  return {
    observed: { ...given, pds: pds.map((each) => review(each, pd)), stores: stores.map((each) => review(each, store)) },
    rollouts: { pd, store },
  };
}

function review<Member extends MemberRecord>(record: Member, rollout: Rollout): Member {
  const { process, podRevision: pod } = record;
  if (pod === undefined || process.kind === "stopped" || process.kind === "stopping") return record;
  if (process.outdated !== pod.outdated) return record; // the pod is being restored, or is another cluster's
  const { outdated: _before, ...rest } = process;
  const lastGood = rollout.lastGood(record);
  const isLastGood = isDeepStrictEqual(pod.settings, lastGood?.settings);
  const outdated = pendingChange(record, rollout, isLastGood);
  const getsOtherRevision =
    pod.outdated === undefined
      ? lastGood !== undefined
      : outdated !== undefined && !cannotReturn(record) && (!isLastGood || mayUpdate(record.name, rollout));
  const awaitsRevision = getsOtherRevision && record.directory === "present";
  return { ...record, process: { ...rest, ...defined({ outdated }) }, awaitsRevision };
}

/** The reason to restart a member for its settings now, if there is one. */
function pendingChange(record: MemberRecord, rollout: Rollout, isLastGood: boolean): string | undefined {
  const { hold, state, now } = rollout;
  const { outdated } = record.podRevision ?? {};
  const hasLastGood = rollout.lastGood(record) !== undefined;
  if (outdated === undefined) {
    const isAffected = hasServedSpec(record)
      ? record.process.kind === "exited" && isStuck(record, now)
      : !servesSteadily(record) && !isOpeningData(record, now);
    return state.failure !== undefined && hasLastGood && isAffected ? UNDO : undefined;
  }
  const isRunning = record.process.kind === "running";
  // Otherwise a replacement would cancel itself by taking the spare quota.
  if (hold === "restarts" && isRunning && mustChangeNode(record)) return outdated;
  if (hold !== undefined) return isRunning || isLastGood || !hasLastGood ? undefined : outdated;
  if (isRunning || !isLastGood || cannotReturn(record)) return outdated;
  // The spec may be the fix for a member that cannot run any more.
  return isStuck(record, now) && record.nodeConflict === undefined && mayUpdate(record.name, rollout)
    ? outdated
    : undefined;
}

/**
 * Whether a member may get the spec's revision: every other one that has got it serves. If too many members are broken
 * for a quorum, none may be able to serve, and it is enough that they run.
 */
function mayUpdate(name: string, { hold, awaitsPd, members, state, now }: Rollout): boolean {
  const lacksQuorum = members.filter((record) => isBroken(record, now)).length * 2 >= members.length;
  const isUnproven = (other: MemberRecord) =>
    !isUntouched(other) && !(lacksQuorum && other.process.kind === "running" && !isBroken(other, now));
  const updating = members.filter((other) => other.name !== name && other.name in state.updating);
  return hold !== "all" && !awaitsPd && !updating.some(isUnproven);
}

function isUntouched({ process, podRevision }: MemberRecord): boolean {
  return process.kind === "running" && podRevision?.outdated !== undefined;
}

/** Gives each start its revision, and records which members the rollout has reached. */
export function assignRevisions(
  context: Context,
  { rollouts }: RevisionReview,
  part: PlanPart,
): PlanPart & { readonly revisions?: RevisionState } {
  if (rollouts === undefined) return part;
  const reached: Record<Component, string[]> = { pd: [], store: [] };
  const actions = part.actions.flatMap((action): Action | [] => {
    if (!isStart(action) && action.kind !== "restartProcess") return action;
    const { name } = action;
    const pd = context.pds.find(({ record }) => record.name === name);
    const component = action.kind === "addPd" || pd !== undefined ? "pd" : "store";
    const rollout = rollouts[component];
    const { record, health } = pd ?? context.stores.find((store) => store.record.name === name) ?? {};
    const revision = fallbackOf(record, rollout);
    if (revision === undefined) return action;
    const isDue = isStart(action)
      ? startsUpdated(context, component, record)
      : record !== undefined && outdatedOf(record.process) !== undefined;
    const isHeld = rollout.hold === "all" || (rollout.hold === "restarts" && record?.initialised === true);
    // Only the rollout restarts a member that serves, and it has checked the others.
    const isAllowed = health?.kind === "live" || mayUpdate(name, rollout);
    if (!isHeld && name in rollout.state.updating) return action;
    if (isHeld || !isDue || !isAllowed) return isStart(action) ? { ...action, revision } : action;
    // A plan reaches one member at most.
    if (reached[component].length > 0) return isStart(action) ? { ...action, revision } : [];
    reached[component].push(name);
    return action;
  });
  const served = [...servedRevisions(rollouts.pd), ...servedRevisions(rollouts.store)];
  const states = { pd: withReached(rollouts.pd, reached.pd), store: withReached(rollouts.store, reached.store) };
  return { ...part, actions, revisions: { rollouts: states, served: new Map(served) } };
}

/** A member that has failed with the spec's revision no longer counts as having served with it. */
function servedRevisions(rollout: Rollout): (readonly [string, Revision])[] {
  return rollout.members.flatMap((record) => {
    const hasFailed = hasServedSpec(record) && outdatedOf(review(record, rollout).process) === UNDO;
    const revision = hasFailed ? rollout.lastGood(record) : record.servedRevision;
    return revision === undefined ? [] : [[record.name, revision] as const];
  });
}

/** The revision of a member that is not being updated. Undefined: the spec's, which has served or is the only one. */
function fallbackOf(
  record: MemberRecord | undefined,
  { members, hold, isRejected, lastGood }: Rollout,
): Revision | undefined {
  const isProven =
    record?.servedRevision === undefined ? hold !== "all" && members.some(hasServedSpec) : hasServedSpec(record);
  return isProven && !isRejected ? undefined : lastGood(record);
}

/**
 * Whether a start is a step of the rollout: the API server refuses the member's last revision, or the member is added
 * in place of a restart, for one that has to change nodes. A repair is neither.
 */
function startsUpdated({ pds, stores, desired, now }: Context, component: Component, record?: MemberRecord): boolean {
  if (record?.initialised === true) return record.refusal !== undefined && isStuck(record, now);
  if (record?.refusal?.isQuota === false && isStuck(record, now)) return true;
  if (component === "store") return stores.some((store) => store.isLeaving && mustChangeNode(store.record));
  const others = pds.filter((pd) => pd.record !== record);
  return others.length >= desired.pdReplicas && others.some((pd) => mustChangeNode(pd.record));
}

/** When the rollout turns to another member, it forgets those whose restart was planned but never happened. */
function withReached({ state, members }: Rollout, added: readonly string[]): RolloutState {
  if (added.length === 0) return state;
  const untouched = members.filter(isUntouched).map(({ name }) => name);
  const kept = Object.entries(state.updating).filter(([name]) => !untouched.includes(name));
  return { ...state, updating: Object.fromEntries([...kept, ...added.map((name) => [name, null] as const)]) };
}

/** Reports a failed rollout, and restarts the members that it has left running but never ready. */
export function planUndo({ pds, stores, desired }: Context, { rollouts }: RevisionReview): PlanPart {
  const advice = `correct the spec, or run kubectl rhea restart ${desired.name} to try again`;
  const report = (object: string, { failure }: RolloutState) =>
    failure === undefined ? EMPTY_PLAN : blocked(object, `${failure.message}; ${advice}`, { isRolloutFailure: true });
  if (rollouts === undefined) return EMPTY_PLAN;
  const restarts = [...pds, ...stores]
    .map(({ record }) => record)
    .filter(({ process }) => process.kind === "running" && process.outdated === UNDO && process.isReady === false)
    .map(({ name }) =>
      act({ kind: "restartProcess", name, reason: UNDO, proof: "it does not serve", undo: "none needed" }),
    );
  return joinParts(report("pd", rollouts.pd.state), report("stores", rollouts.store.state), ...restarts);
}
