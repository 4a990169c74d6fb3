import { SUBJECTS_LEVEL, commonGrants, weightOf } from "@rhea/proto";
import { clusterSettings, isTeamUser, type DesiredCluster } from "../../api/index.js";
import { EMPTY_PLAN, type Action, type PlanPart } from "../action.js";
import { makeContext, type Context } from "../health/store-health.js";
import type { Observed, PdUser, PdView } from "../observed.js";
import { planRevocations } from "./revocations.js";

/**
 * Plans an update of PD's dynamic configuration, including users and revocations, if it differs from the spec. PD
 * replaces its users with the list that is sent, but only adds to its revocations.
 */
export function planClusterConfig(context: Context): PlanPart {
  const { view, desired } = context;
  if (view === undefined) return EMPTY_PLAN;
  const wanted = { ...clusterSettings(desired), logLevel: desired.logLevel };
  const known = { ...view.config, logLevel: view.config.logLevel || "info" }; // processes default to info
  // Skip settings that this version of PD lacks, or every reconcile would send them again.
  const keys = (Object.keys(wanted) as (keyof typeof wanted)[]).filter((key) => known[key] !== undefined);
  const users = desired.users.map((user) => userFor(view, user));
  const { list: revoked, blocked } = planRevocations(context, view);
  const settings = keys
    .filter((key) => wanted[key] !== known[key])
    .map((key) => `${key} is ${String(known[key]) || "empty"}, wanted ${String(wanted[key]) || "empty"}`);
  const changed = known.users === undefined ? [] : changedUsers(known.users.list, users);
  const changes = [...settings, ...listed("users changed", changed), ...listed("certificates revoked", revoked)];
  const isForTeams = settings.length === 0 && [...changed, ...revoked].every(isTeamUser);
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
        ...(isForTeams && { isForTeams }),
        reason: changes.join("; "),
        proof: "PD applies it to new operations only",
        undo: revoked.length === 0 ? "revert the spec" : "revert the spec; revoked certificates stay revoked",
      },
    ],
    blocked,
  };
}

/**
 * Plans the update of PD that the Plan and Paused modes make too: only its users and revocations. A user of
 * `spec.users` gains nothing. RheaUsers get what `desired` says, because their admission knows the mode.
 */
export function planAccess(observed: Observed, desired: DesiredCluster, now: number): readonly Action[] {
  const context = makeContext(observed, desired, now);
  const { view } = context;
  const known = view?.config.users?.list;
  if (view === undefined || known === undefined) return [];
  const users = desired.users.flatMap((user) => {
    if (isTeamUser(user)) return [userFor(view, user)];
    const before = known.find(({ name }) => name === user.name);
    if (before === undefined) return [];
    const ids = before.subjects?.ids.filter((id) => user.subjects?.ids.includes(id));
    return [{ ...before, grants: commonGrants(before.grants, user.grants), ...(ids && { subjects: { ids } }) }];
  });
  const { list: revoked } = planRevocations(context, view);
  const changes = [...listed("users changed", changedUsers(known, users)), ...listed("certificates revoked", revoked)];
  if (changes.length === 0) return [];
  const config = { users: { list: users }, ...(revoked.length > 0 && { revocations: { list: revoked } }) };
  const [proof, undo] = ["access ends in every mode", "revert the spec, and set mode Reconcile"];
  return [{ kind: "setClusterConfig", config, reason: changes.join("; "), proof, undo }];
}

/** Whether PD has all that the RheaCluster itself asks for. True without a view of PD. */
export function isConfigured(context: Context): boolean {
  const { actions, blocked } = planClusterConfig(context);
  return blocked.length === 0 && actions.every((action) => "isForTeams" in action);
}

/** PD stores subjects only from their level on. */
export function userFor({ featureLevel = 0 }: Pick<PdView, "featureLevel">, { subjects, ...user }: PdUser): PdUser {
  return featureLevel < SUBJECTS_LEVEL ? user : { ...user, subjects: subjects ?? { ids: [] } };
}

/** Equal for two users of one name if PD treats them alike. */
export function accessText(user: PdUser): string {
  const { grants, quotaBytes, sharedQuota } = user;
  const quotas = [quotaBytes ?? 0, sharedQuota?.prefix, sharedQuota?.bytes];
  const logins = user.subjects?.ids ?? [];
  return JSON.stringify([weightOf(user), quotas, logins, grants.map(({ prefix, access }) => [prefix, access])]);
}

function changedUsers(known: readonly PdUser[], wanted: readonly PdUser[]): readonly { readonly name: string }[] {
  const byName = (users: readonly PdUser[]) => new Map(users.map((user) => [user.name, accessText(user)]));
  const [before, after] = [byName(known), byName(wanted)];
  return [...new Set([...before.keys(), ...after.keys()])]
    .filter((name) => before.get(name) !== after.get(name))
    .map((name) => ({ name }));
}

/** Limits the names in a reason, which has to fit into an Event. */
const SHOWN_USERS = 5;

function listed(what: string, users: readonly { readonly name: string }[]): readonly string[] {
  const names = users.slice(0, SHOWN_USERS).map(({ name }) => name);
  const more = users.length > SHOWN_USERS ? ` and ${users.length - SHOWN_USERS} more` : "";
  return users.length === 0 ? [] : [`${what}: ${names.join(", ")}${more}`];
}
