import { weightOf } from "@rhea/proto";
import { clusterSettings } from "../api/index.js";
import { EMPTY_PLAN, type PlanPart } from "./action.js";
import type { Context } from "./store-health.js";
import type { PdUser } from "./observed.js";
import { planRevocations } from "./revocations.js";

/**
 * Plans an update of PD's dynamic configuration, including users and revocations, if it differs from the spec. PD
 * replaces its users with the list that is sent, but only adds to its revocations. Given a view of PD, the result is
 * EMPTY_PLAN itself only if nothing differs or is blocked, which the Ready condition relies on.
 */
export function planClusterConfig(context: Context): PlanPart {
  const { view, desired } = context;
  if (view === undefined) return EMPTY_PLAN;
  const wanted = { ...clusterSettings(desired), logLevel: desired.logLevel };
  const known = { ...view.config, logLevel: view.config.logLevel || "info" }; // processes default to info
  // Skip settings that this version of PD lacks, or every reconcile would send them again.
  const keys = (Object.keys(wanted) as (keyof typeof wanted)[]).filter((key) => known[key] !== undefined);
  const { users } = desired;
  const { list: revoked, blocked } = planRevocations(context, view);
  const changes = [
    ...keys
      .filter((key) => wanted[key] !== known[key])
      .map((key) => `${key} is ${String(known[key]) || "empty"}, wanted ${String(wanted[key]) || "empty"}`),
    ...(known.users === undefined ? [] : userChanges(known.users.list, users)),
    ...listed(
      "certificates revoked",
      revoked.map(({ name }) => name),
    ),
  ];
  if (changes.length === 0) return blocked.length === 0 ? EMPTY_PLAN : { actions: [], blocked };
  return {
    actions: [
      {
        kind: "setClusterConfig",
        config: {
          ...wanted,
          ...(known.users && { users: { list: users } }),
          ...(revoked.length > 0 && { revocations: { list: revoked } }),
        },
        reason: changes.join("; "),
        proof: "PD applies it to new operations only",
        undo: revoked.length === 0 ? "revert the spec" : "revert the spec; revoked certificates stay revoked",
      },
    ],
    blocked,
  };
}

/** Limits the names in a reason, which has to fit into an Event. */
const SHOWN_USERS = 5;

function userChanges(known: readonly PdUser[], wanted: readonly PdUser[]): readonly string[] {
  const byName = (users: readonly PdUser[]) =>
    new Map(
      users.map((user) => [
        user.name,
        JSON.stringify([weightOf(user), user.grants.map(({ prefix, access }) => [prefix, access])]),
      ]),
    );
  const [before, after] = [byName(known), byName(wanted)];
  const names = [...new Set([...before.keys(), ...after.keys()])].filter(
    (name) => before.get(name) !== after.get(name),
  );
  return listed("users changed", names);
}

function listed(what: string, names: readonly string[]): readonly string[] {
  const more = names.length > SHOWN_USERS ? ` and ${names.length - SHOWN_USERS} more` : "";
  return names.length === 0 ? [] : [`${what}: ${names.slice(0, SHOWN_USERS).join(", ")}${more}`];
}
