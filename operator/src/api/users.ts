/** The users of native keys, whether they come from `spec.users` or from a RheaUser. */
import { serviceAccountSubject, subjectId, type Subject } from "@rhea/common";
import { USER_LIMITS } from "@rhea/proto";
import { quantityBytes, type UserSpec } from "@rhea/resources";
import { recordPrefixOf } from "@rhea/resources/data";
import { defined } from "../defined.js";

export interface DeclaredUser extends UserSpec {
  /** Set for a RheaUser: the bound of its whole namespace. */
  readonly sharedQuota?: { readonly prefix: string; readonly bytes: number };
  readonly subjects?: readonly Subject[];
}

/** A name in `spec.users` has no dot, and that of a RheaUser is `NAME.NAMESPACE.SUFFIX`. */
export function isTeamUser({ name }: { readonly name: string }): boolean {
  return name.includes(".");
}

/** The name by which people and jobs ask for a RheaUser, which a revocation does not change. */
export const loginNameOf = (user: string): string => user.split(".", 2).join(".");

/**
 * Lets a team's user read the ownership records of its own keys, which `rheactl diff` needs. A user with too many or
 * too long grants gets none, because its declared access must not be refused for their sake.
 */
function withRecordGrants(grants: UserSpec["grants"], teamPrefix: string): UserSpec["grants"] {
  const own = new Set(grants.map(({ prefix }) => prefix).filter((prefix) => prefix.startsWith(teamPrefix)));
  const records = [...own].flatMap((prefix) => recordPrefixOf(prefix) ?? []);
  const all = [...grants, ...records.map((prefix) => ({ prefix, access: "read" as const }))];
  const bytes = Buffer.byteLength(all.map(({ prefix }) => prefix).join(""));
  return all.length <= USER_LIMITS.grants && bytes <= USER_LIMITS.prefixBytes ? all : grants;
}

interface StoredUser extends Pick<DeclaredUser, "name" | "grants" | "weight" | "sharedQuota"> {
  readonly quotaBytes?: number;
  /** Of its subjects and ServiceAccounts. Absent if it has none. */
  readonly subjects?: { readonly ids: readonly number[] };
}

/** What PD stores of a user. */
export function pdUserOf(user: DeclaredUser): StoredUser {
  const { name, grants, weight, quota, sharedQuota, subjects = [], serviceAccounts = [] } = user;
  const quotaBytes = quota === undefined ? undefined : quantityBytes(quota);
  const all = sharedQuota === undefined ? grants : withRecordGrants(grants, sharedQuota.prefix);
  const ids = [...subjects, ...serviceAccounts.map(serviceAccountSubject)].map(subjectId);
  return {
    name,
    grants: all,
    ...defined({ weight, quotaBytes, sharedQuota }),
    ...(ids.length > 0 && { subjects: { ids } }),
  };
}
