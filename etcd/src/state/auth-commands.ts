/**
 * Applies changes of users and roles on every replica, with etcd's rules. Nothing is rolled back, so each command makes
 * all its checks before its first write. Passwords never enter the log: `secret` is their hash.
 */
import { EMPTY_BYTES } from "@rhea/common";
import type { KeyspaceUser } from "@rhea/proto";
import {
  AuthNameRequest,
  AuthRoleGrantPermissionRequest,
  AuthRoleRevokePermissionRequest,
  AuthUserAddRequest,
  AuthUserRoleRequest,
  PermissionType,
  StoredUser,
  type Permission,
} from "@rhea/proto/etcd";
import { ERRORS, decode } from "../status.js";
import { ROOT } from "./auth-store.js";
import type { ApplyContext } from "./command.js";
import type { KeyspaceState } from "./keyspace-state.js";
import { Authorizer } from "./authorizer.js";
import { spanOf } from "./span.js";

const TYPES: readonly number[] = Object.values(PermissionType);

/**
 * Requires root. Increments the auth revision unless `apply` returns false, as in etcd. Open watches are reauthorized
 * only when that revision or `isAuthEnabled` changes, so a command that takes a right away must change one of them.
 */
function change<Request>(
  codec: { decode(bytes: Uint8Array): Request },
  apply: (state: KeyspaceState, request: Request, secret: Uint8Array) => unknown,
) {
  return ({ state, caller, request, secret }: ApplyContext): void => {
    new Authorizer(state, caller).requireRoot();
    const isCounted = apply(state, decode(codec, request), secret) !== false;
    if (isCounted) state.update({ authRevision: state.record.authRevision + 1 });
  };
}

export function userNamed({ authStore }: KeyspaceState, name: string): KeyspaceUser {
  const user = authStore.users.get(name);
  if (user === undefined) throw ERRORS.userNotFound;
  return user;
}

export function roleNamed({ authStore }: KeyspaceState, name: string): readonly Permission[] {
  const role = authStore.roles.get(name);
  if (role === undefined) throw ERRORS.roleNotFound;
  return role;
}

type Keys = Pick<Permission, "key" | "rangeEnd">;
const isSameRange = (a: Keys, b: Keys): boolean =>
  Buffer.compare(a.key, b.key) === 0 && Buffer.compare(a.rangeEnd, b.rangeEnd) === 0;

export const enableAuth = change(AuthNameRequest, (state, _, tokenSecret) => {
  if (state.record.isAuthEnabled) return false;
  const root = state.authStore.users.get(ROOT);
  if (root === undefined) throw ERRORS.noRootUser;
  if (!root.roles.includes(ROOT)) throw ERRORS.noRootRole;
  state.update({ isAuthEnabled: true, tokenSecret });
  return false;
});

export const disableAuth = change(AuthNameRequest, (state) => {
  if (!state.record.isAuthEnabled) return false;
  state.update({ isAuthEnabled: false });
  return true;
});

export const addUser = change(AuthUserAddRequest, ({ authStore }, { name, options }, password) => {
  if (name === "") throw ERRORS.userEmpty;
  if (authStore.users.has(name)) throw ERRORS.userExists;
  const refusesPassword = options?.noPassword === true;
  authStore.saveUser(name, {
    password: refusesPassword ? EMPTY_BYTES : password,
    roles: [],
    refusesPassword,
    bcryptHash: null,
  });
});

export const deleteUser = change(AuthNameRequest, (state, { name }) => {
  if (state.record.isAuthEnabled && name === ROOT) throw ERRORS.invalidAuthChange;
  userNamed(state, name);
  state.authStore.saveUser(name, undefined);
});

export const changePassword = change(AuthNameRequest, (state, { name }, password) => {
  const user = userNamed(state, name);
  if (!user.refusesPassword) state.authStore.saveUser(name, { ...user, password, bcryptHash: null });
});

/**
 * Proposed by a store after a login. The request has the hash that was checked, since the password may have changed
 * meanwhile. The user's `password` stays as it is, because tokens are signed over it (tokens.ts).
 */
export function addBcryptHash({ state: { authStore }, request, secret }: ApplyContext): void {
  const { name, password } = decode(StoredUser, request);
  const user = authStore.users.get(name);
  if (user !== undefined && Buffer.compare(user.password, password) === 0)
    authStore.saveUser(name, { ...user, bcryptHash: secret });
}

export const grantRole = change(AuthUserRoleRequest, (state, { user: name, role }) => {
  const user = userNamed(state, name);
  if (role !== ROOT) roleNamed(state, role);
  if (user.roles.includes(role)) return false;
  state.authStore.saveUser(name, { ...user, roles: [...user.roles, role].sort() });
  return true;
});

export const revokeRole = change(AuthUserRoleRequest, (state, { user: name, role }) => {
  if (state.record.isAuthEnabled && name === ROOT && role === ROOT) throw ERRORS.invalidAuthChange;
  const user = userNamed(state, name);
  if (!user.roles.includes(role)) throw ERRORS.roleNotGranted;
  state.authStore.saveUser(name, { ...user, roles: user.roles.filter((other) => other !== role) });
});

export const addRole = change(AuthNameRequest, ({ authStore }, { name }) => {
  if (name === "") throw ERRORS.roleEmpty;
  if (authStore.roles.has(name)) throw ERRORS.roleExists;
  authStore.saveRole(name, []);
});

export const deleteRole = change(AuthNameRequest, (state, { name: role }) => {
  if (state.record.isAuthEnabled && role === ROOT) throw ERRORS.invalidAuthChange;
  roleNamed(state, role);
  state.authStore.saveRole(role, undefined);
  for (const [name, user] of state.authStore.users)
    if (user.roles.includes(role))
      state.authStore.saveUser(name, { ...user, roles: user.roles.filter((other) => other !== role) });
});

export const grantPermission = change(AuthRoleGrantPermissionRequest, (state, { name, perm }) => {
  if (perm === null) throw ERRORS.permissionNotGiven;
  const { start, end } = spanOf(perm);
  if (start === "" || start >= end || !TYPES.includes(perm.permType)) throw ERRORS.invalidAuthChange;
  const granted = [...roleNamed(state, name)];
  const at = granted.findIndex((other) => isSameRange(other, perm));
  granted[at < 0 ? granted.length : at] = perm;
  state.authStore.saveRole(
    name,
    granted.sort((a, b) => Buffer.compare(a.key, b.key)),
  );
});

export const revokePermission = change(AuthRoleRevokePermissionRequest, (state, request) => {
  const granted = roleNamed(state, request.role);
  const left = granted.filter((other) => !isSameRange(other, request));
  if (left.length === granted.length) throw ERRORS.permissionNotGranted;
  state.authStore.saveRole(request.role, left);
});
