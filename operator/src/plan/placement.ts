import type { Action, PlanPart } from "./action.js";
import type { SpreadDecision } from "./spread.js";
import { isMember, type Context } from "./store-health.js";

/**
 * Adds scheduling hints to the actions that add or start a store, so it must run after they are all planned. A store is
 * spread only among the stores that stay, so that a replacement can take over the host of a dead or leaving one.
 * `extra`, a store that is added only to improve the spread, is also restricted to the hosts where it does so. A
 * platform with one machine gets no hints.
 */
export function placeStores({ observed, stores }: Context, { extra }: SpreadDecision, part: PlanPart): PlanPart {
  if (observed.schedulableHosts === undefined) return part;
  const staying = [
    ...stores.filter(isMember).map(({ record }) => record),
    ...part.actions.filter((action) => action.kind === "addStore"),
  ];
  const extraName = staying.find(({ ordinal }) => ordinal === extra?.ordinal)?.name;
  const actions = part.actions.map((action): Action => {
    if (action.kind !== "addStore" && action.kind !== "startStore") return action;
    const among = [...new Set([...staying, action].map(({ name }) => name))];
    const restriction = extra !== undefined && action.name === extraName ? { hosts: extra.hosts } : {};
    return { ...action, placement: { among, ...restriction } };
  });
  return { ...part, actions };
}
