import { blocked, joinParts, act, type Action, type PlanPart } from "./action.js";
import type { Context } from "./store-health.js";
import type { MemberRecord } from "./observed.js";

/** Whether a member's data last only as long as its process: its volume is being deleted, and waits for nothing else. */
export function isVolumeTerminating({ initialised, directory, process }: MemberRecord): boolean {
  return directory === "terminating" && (initialised || process.kind === "running");
}

/**
 * Holds back every stop and restart that would destroy data: a volume that is being deleted goes as soon as nothing uses it any more. Whoever is a
 * tombstone, or out of PD's group, may go.
 */
export function keepVolumes(context: Context, { actions, blocked: held }: PlanPart): PlanPart {
  return joinParts(...actions.map((action) => keepVolume(context, action)), { actions: [], blocked: held });
}

function keepVolume({ stores, pds, view, desired }: Context, action: Action): PlanPart {
  if (action.kind !== "stopProcess" && action.kind !== "restartProcess") return act(action);
  const { name, kind, reason } = action;
  const store = stores.find(({ record }) => record.name === name);
  const pd = pds.find(({ record }) => record.name === name);
  const record = store?.record ?? pd?.record;
  const isOutOfPd =
    pd !== undefined && pd.member === undefined && view?.members.some(({ isLeader }) => isLeader) === true;
  if (record === undefined || !isVolumeTerminating(record) || store?.health.kind === "removed" || isOutOfPd)
    return act(action);
  const what = `${reason}; it is not ${kind === "stopProcess" ? "stopped" : "restarted"}: its volume is being deleted, and its data is lost when it stops`;
  return desired.suspend
    ? blocked(name, `${what}: set suspend to false until another one has taken its place`)
    : blocked(name, `${what}: another one takes its place first`, { isWaiting: true });
}
