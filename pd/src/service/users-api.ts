/** Handlers of the ChangeUser and GetUsage RPCs. */
import { RheaError, type Caller } from "@rhea/common";
import {
  MAX_AUTOMATIC_REVOCATIONS,
  emptyPrefixProblem,
  type User,
  type ChangeUserRequest,
  type ChangeUserResponseInit,
  type GetUsageResponseInit,
  type SetClusterConfigRequest,
} from "@rhea/proto";
import type { Coordinator } from "./coordinator.js";

/** Adds, replaces or removes one user. Unlike SetClusterConfig, it cannot undo another caller's change. */
export async function changeUser(
  coordinator: Coordinator,
  { put, remove, allKeys }: ChangeUserRequest,
  wallMs: number,
): Promise<ChangeUserResponseInit> {
  const { config, cluster } = coordinator;
  if ((put === null) === (remove === ""))
    throw new RheaError("INVALID_ARGUMENT", "ChangeUser: give either a user to put or a name to remove");
  if (cluster.settings.repair === "operator") {
    const advice = "declare the user in a RheaUser, or in spec.users of the RheaCluster";
    throw new RheaError("OPERATION_REFUSED", `the operator manages this cluster, and would undo the change: ${advice}`);
  }
  const problem = emptyPrefixProblem(put === null ? [] : [put], allKeys);
  if (problem !== undefined) throw new RheaError("INVALID_ARGUMENT", `ChangeUser: ${problem}`);
  const name = put?.name ?? remove;
  await config.change((earlier) => {
    const before = earlier.users?.list ?? [];
    const list = [...before.filter((user) => user.name !== name), ...(put === null ? [] : [put])];
    // Otherwise a later user of the same name would make the removed one's certificates valid again.
    const isRevoked = list.length < before.length && config.revocations.entries.length < MAX_AUTOMATIC_REVOCATIONS;
    const revocation = { role: "client", name, beforeMs: Math.ceil(wallMs / 1_000) * 1_000 };
    return { users: { list }, revocations: isRevoked ? { list: [revocation] } : null };
  });
  return {};
}

/**
 * Throws INVALID_ARGUMENT if an unset field would grant all keys or remove all users. The operator confirms nothing:
 * its list is that of a validated spec, and one of the previous release must still be able to end an access. Without
 * TLS there is no caller, and users have no effect.
 */
export function requireExplicitUsers(request: SetClusterConfigRequest, caller: Caller | undefined): void {
  const users = request.config?.users?.list;
  if (users === undefined || caller === undefined || caller.role === "operator") return;
  const problem =
    users.length === 0 && !request.noUsers
      ? "the list of users is empty, which removes all users only with no_users"
      : emptyPrefixProblem(users, request.allKeys);
  if (problem !== undefined) throw new RheaError("INVALID_ARGUMENT", `cluster config: ${problem}`);
}

export function getUsage({ usage }: Coordinator, caller: Caller | undefined): GetUsageResponseInit {
  return { users: usage.usage().filter(({ name }) => caller?.role !== "client" || name === caller.name) };
}

/** Null for an administrator, and for a certificate whose user does not exist. */
export function userOf({ cluster }: Coordinator, caller: Caller | undefined): User | null {
  return (caller?.role === "client" && cluster.settings.users.find(({ name }) => name === caller.name)) || null;
}
