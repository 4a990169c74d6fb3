/** An admitted RheaUser, and its record on the Secret of its certificate, which no team can write. */
import type { ClaimResult } from "@rhea/resources/data";
import type { Access, DeclaredUser, RheaUserSpec, RheaUserStatus } from "../../../api/index.js";
import { RESOURCES, type KubeObject, type Resource, type Secret } from "../../../kube/index.js";

/** A RheaUser as the API server keeps it. */
export interface RheaUserObject extends KubeObject {
  readonly spec: RheaUserSpec;
  readonly status?: RheaUserStatus;
}

export const USERS = RESOURCES.rheaUsers as Resource<RheaUserObject>;

/** Its name belongs to this one object, from `sinceMs` until it is removed or revoked, and is never used again. */
export interface TeamUser extends Access, Required<Pick<DeclaredUser, "name" | "sharedQuota">> {
  readonly namespace: string;
  readonly uid: string;
  /** Unix time. */
  readonly sinceMs: number;
}

/** Whose the keys under the prefix of a namespace's name are, or those of its keyspace. */
export type Claim = { readonly kind: ClaimResult } | { readonly kind: "unknown"; readonly why: string };

const RECORD_ANNOTATION = "rheakv.io/team-user";

export function recordOf(user: TeamUser | undefined): Readonly<Record<string, string>> {
  return user === undefined ? {} : { [RECORD_ANNOTATION]: JSON.stringify(user) };
}

/** The users that an earlier operator admitted, oldest first. A user with a damaged record is admitted anew. */
export function recordedUsers(secrets: readonly Secret[]): TeamUser[] {
  const read = ({ metadata }: Secret) => {
    try {
      const user = JSON.parse(metadata?.annotations?.[RECORD_ANNOTATION] ?? "{}") as TeamUser;
      const isWhole = Array.isArray(user.grants) && Array.isArray(user.serviceAccounts);
      return isWhole && metadata?.name?.endsWith(`-user-${user.name}`) === true ? [user] : [];
    } catch {
      return [];
    }
  };
  return secrets.flatMap(read).sort((a, b) => a.sinceMs - b.sinceMs);
}
