/** Reads the users and roles of a running etcd. Its API gives neither passwords nor their hashes. */
import { EMPTY_BYTES, RheaError } from "@rhea/common";
import type { ImageAuth } from "@rhea/etcd/files";
import {
  AuthNameRequest,
  AuthNamesResponse,
  AuthRoleGetResponse,
  AuthStatusResponse,
  Empty,
  type StoredRole,
  type StoredUser,
} from "@rhea/proto/etcd";
import type { EtcdClient } from "./etcd-client.js";

/** Rejects with PERMISSION_DENIED if auth is on and the caller lacks the root role. */
export async function readAccounts(etcd: EtcdClient): Promise<Pick<ImageAuth, "users" | "roles">> {
  const users: StoredUser[] = [];
  for (const name of await list(etcd, "Auth/UserList")) {
    const { names } = await etcd.call("Auth/UserGet", AuthNameRequest.encode({ name }), AuthNamesResponse);
    users.push({ name, password: EMPTY_BYTES, roles: names, options: null });
  }
  const roles: StoredRole[] = [];
  for (const name of await list(etcd, "Auth/RoleList")) {
    const { perm } = await etcd.call("Auth/RoleGet", AuthNameRequest.encode({ name }), AuthRoleGetResponse);
    roles.push({ name, permissions: perm });
  }
  return { users, roles };
}

/** A value that changes with the users, roles and auth switch. On etcd 3.4 it misses a change of password. */
export async function authVersion(etcd: EtcdClient): Promise<string> {
  try {
    const { enabled, authRevision } = await etcd.call("Auth/AuthStatus", Empty.encode({}), AuthStatusResponse);
    return JSON.stringify([enabled, authRevision]);
  } catch (thrown) {
    const { code } = RheaError.from(thrown);
    if (code !== "VERSION_UNSUPPORTED" && code !== "PERMISSION_DENIED") throw thrown;
    return JSON.stringify([await etcd.logIn(), await readAccounts(etcd)]);
  }
}

async function list(etcd: EtcdClient, method: string): Promise<string[]> {
  try {
    const { names } = await etcd.call(method, Empty.encode({}), AuthNamesResponse);
    return [...new Set(names)].sort();
  } catch (cause) {
    if (RheaError.from(cause).code !== "PERMISSION_DENIED") throw cause;
    const advice =
      "give --from-user or --from-cert of a user with the root role, or copy only the keys with --without-auth";
    throw new RheaError("PERMISSION_DENIED", `etcd refuses to list its users and roles: ${advice}`, { cause });
  }
}
