import type { Action, PlanPart } from "./action.js";
import type { SpreadDecision } from "./spread.js";
import { isMember, type Context } from "./store-health.js";

/**
 * Gives each store that is started its placement. Dead and leaving stores are left out, so that a replacement can take
 * over their host.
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
