/**
 * Reads the users and roles that a running cluster has for a keyspace. They are newer than any in a backup, which lacks
 * the latest revocations.
 */
import { RheaError } from "@rhea/common";
import type { ImageAuth, KeyspaceContents } from "@rhea/etcd/files";
import { KeyspaceState, type KeyspaceInfo } from "@rhea/proto";
import { StoredRole, StoredUser } from "@rhea/proto/etcd";
import type { RestoreDependencies } from "./request.js";

/** A source without a quorum may be the reason for its copy. */
const SOURCE_TIMEOUT_MS = 10_000;

/** A restored keyspace continues its origin. One that was deleted and created again may be another tenant's. */
export const originOf = ({ id, originId }: Pick<KeyspaceContents, "id" | "originId">): number => originId ?? id;

/** Whether it has the users with which its name last served. */
const hasOwnAuth = (info: KeyspaceInfo | undefined): info is KeyspaceInfo =>
  info?.state === KeyspaceState.KEYSPACE_SERVING ||
  (info?.state === KeyspaceState.KEYSPACE_LOADING && info.replaced?.keepsAuth === true);

function authOf({ name, auth, isAuthEnabled }: KeyspaceInfo): ImageAuth | undefined {
  if (auth === null && isAuthEnabled)
    throw new RheaError(
      "VERSION_UNSUPPORTED",
      `the users of keyspace ${name} cannot be read: upgrade its stores first`,
    );
  if (auth === null) return undefined;
  const { users, roles, ...rest } = auth;
  return {
    ...rest,
    users: users.map((user) => StoredUser.decode(user)),
    roles: roles.map((role) => StoredRole.decode(role)),
  };
}

/** The users of a running keyspace. */
export interface LiveAuth {
  readonly auth: ImageAuth;
  /** Whether its auth revision can be compared with the archived keyspace's. */
  readonly isSameOrigin: boolean;
}

/** Undefined if the backup knows later changes, as for a cluster that has started from old copies of its files. */
export function unlessOutdated(live: LiveAuth | undefined, archived: ImageAuth): ImageAuth | undefined {
  return live?.isSameOrigin === true && live.auth.revision < archived.revision ? undefined : live?.auth;
}

/**
 * The users that stay when `live` is replaced by `archived`. Undefined if it has authentication off and is unrelated to
 * the archived one, as a `default` that a client has created again.
 */
export async function keptAuth(
  { client }: RestoreDependencies,
  live: KeyspaceInfo | undefined,
  archived: KeyspaceContents,
): Promise<LiveAuth | undefined> {
  const info = hasOwnAuth(live) ? await client.admin.keyspaces.describeWithAuth(live.name) : undefined;
  if (!hasOwnAuth(info)) return undefined;
  // An unfinished rollback has taken the archived origin, and has already decided to keep its users.
  const isSameOrigin = info.replaced === null && originOf(info) === originOf(archived);
  const auth = info.isAuthEnabled || info.replaced !== null || isSameOrigin ? authOf(info) : undefined;
  return auth && { auth, isSameOrigin };
}

/** The users of the keyspace `name`, for a copy of it. Undefined if the archived one no longer runs here. */
export async function sourceAuth(
  { client }: RestoreDependencies,
  name: string,
  archived: KeyspaceContents,
  warnings: string[],
): Promise<LiveAuth | undefined> {
  try {
    const info = await client.admin.keyspaces.describeWithAuth(name, { timeoutMs: SOURCE_TIMEOUT_MS });
    const auth = hasOwnAuth(info) && originOf(info) === originOf(archived) ? authOf(info) : undefined;
    return auth && { auth, isSameOrigin: true };
  } catch (thrown) {
    warnings.push(`the copy gets the archived users of keyspace ${name}: ${RheaError.from(thrown).message}`);
    return undefined;
  }
}
