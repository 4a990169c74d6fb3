/** What the cluster's administrator does to a keyspace's users and roles. */
import { toBytes, type KeyspaceAuth, type KeyspaceInfoInit, type ManageKeyspaceRequest } from "@rhea/proto";
import { PermissionType, StoredRole, StoredUser, type Permission } from "@rhea/proto/etcd";
import { bcryptHashProblem, isScryptHash } from "../password-hash.js";
import { CODE, EtcdError, decode } from "../status.js";
import type { Work } from "../work.js";
import { AuthStore, MAX_PERMISSIONS } from "./auth-store.js";
import type { KeyspaceState } from "./keyspace-state.js";
import { invalid, refused, requireLoading } from "./load-checks.js";

const TYPES: readonly number[] = Object.values(PermissionType);

/** etcd may store a permission with an unknown type or an empty key. It grants nothing there, so it must not here. */
const isEffective = ({ permType, key }: Permission): boolean => TYPES.includes(permType) && key.length > 0;

/**
 * Loads all users and roles or none. A repeated request changes nothing. `tokenSecret` is new, so the source's tokens
 * are invalid. A keyspace that has kept the users of the one that it replaces loads none.
 */
export function* loadAuth(state: KeyspaceState, request: ManageKeyspaceRequest, tokenSecret: Uint8Array): Work<void> {
  const { auth } = request;
  requireLoading(state, request);
  if (state.record.replaced?.keepsAuth === true) return;
  if (auth === null || !Number.isSafeInteger(auth.revision)) throw invalid(request, "its auth state is malformed");
  // A trial run on a throwaway store finds every error before anything is written.
  try {
    yield* saveAll(new AuthStore({ put: () => undefined }), request, auth);
  } catch (error) {
    // Clients would retry this code.
    throw error instanceof EtcdError && error.code === CODE.resourceExhausted ? refused(request, error.message) : error;
  }
  // A loading keyspace has a token secret only if its users and roles were loaded before.
  if (state.record.tokenSecret.length > 0) {
    const isRepeated =
      state.record.isAuthEnabled === auth.isEnabled && state.authStore.count === auth.users.length + auth.roles.length;
    if (isRepeated) return;
    throw refused(request, "it has other users and roles already: load them all in one call");
  }
  yield* saveAll(state.authStore, request, auth);
  state.update({ isAuthEnabled: auth.isEnabled, authRevision: Math.max(1, auth.revision), tokenSecret });
}

function* saveAll(authStore: AuthStore, request: ManageKeyspaceRequest, auth: KeyspaceAuth): Work<void> {
  let permissionCount = 0;
  for (const bytes of auth.roles) {
    const { name, permissions } = decode(StoredRole, bytes);
    if (name === "" || authStore.roles.has(name)) throw invalid(request, "a role's name is empty or repeated");
    const granted = permissions.filter(isEffective);
    permissionCount += granted.length;
    if (permissionCount > MAX_PERMISSIONS)
      throw refused(request, `its roles may have ${MAX_PERMISSIONS} permissions in all`);
    authStore.saveRole(name, granted);
    yield;
  }
  for (const bytes of auth.users) {
    const { name, password, roles, options } = decode(StoredUser, bytes);
    if (name === "" || authStore.users.has(name)) throw invalid(request, "a user's name is empty or repeated");
    if (password.length > 0 && !isScryptHash(password)) requireBcrypt(request, name, password);
    const refusesPassword = options?.noPassword === true;
    authStore.saveUser(name, { password, roles: [...roles].sort(), refusesPassword, bcryptHash: null });
    yield;
  }
}

function requireBcrypt(request: ManageKeyspaceRequest, user: string, hash: Uint8Array): void {
  const problem = bcryptHashProblem(hash);
  if (problem !== undefined)
    throw invalid(request, `the password of user ${JSON.stringify(user)} ${problem}: give it a new one`);
}

export function setPassword(state: KeyspaceState, request: ManageKeyspaceRequest): void {
  const { name, user, passwordHash } = request;
  const [stored, password] = [state.authStore.users.get(user), Buffer.from(passwordHash)];
  if (stored === undefined) throw new EtcdError(CODE.notFound, `keyspace ${name} has no user ${JSON.stringify(user)}`);
  if (stored.refusesPassword) throw refused(request, `user ${JSON.stringify(user)} was added with --no-password`);
  requireBcrypt(request, user, password);
  state.authStore.saveUser(user, { ...stored, password, bcryptHash: null });
  state.update({ authRevision: state.record.authRevision + 1 });
}

/** The fields of a KeyspaceInfo that `withAuth` asks for. */
export function describeAuth({ authStore, record }: KeyspaceState): KeyspaceInfoInit {
  const { users, roles, ...auth } = authStore.toImage(record);
  return {
    originId: record.originId,
    auth: {
      ...auth,
      users: users.map((user) => toBytes(StoredUser, user)),
      roles: roles.map((role) => toBytes(StoredRole, role)),
    },
  };
}
