/** etcd's Auth service, as far as it is more than a command of the log. */
import { EMPTY_BYTES } from "@rhea/common";
import { KEYSPACE_AUTH_LEVEL, toBytes, type KeyspaceUser } from "@rhea/proto";
import {
  AuthNameRequest,
  AuthNamesResponse,
  AuthRoleGetResponse,
  AuthStatusResponse,
  AuthUserAddRequest,
  AuthUserChangePasswordRequest,
  AuthenticateRequest,
  AuthenticateResponse,
  PermissionType,
  StoredUser,
} from "@rhea/proto/etcd";
import { BCRYPT, fitsBcrypt, flawOfBcryptHash, isScryptHash } from "../password-hash.js";
import type { Reply } from "../replies/reply.js";
import { MAX_PERMISSIONS, ROOT } from "../state/accounts.js";
import { roleNamed, userNamed } from "../state/auth-commands.js";
import type { Action } from "../state/commands.js";
import { HEAP_BYTES } from "../state/keyspace-state.js";
import { requireEntry, tokenFor } from "../state/rights.js";
import { CODE, ERRORS, EtcdError, decode } from "../status.js";
import { waitFor, type Work } from "../work.js";
import type { Exchange, Service } from "./exchange.js";
import { withRoom } from "./kv-service.js";
import { RECORD_PRICE } from "./prices.js";

const NO_PASSWORD = new EtcdError(CODE.unknown, "auth: authentication failed, password was given for no password user");
const TOO_MANY = new EtcdError(
  CODE.resourceExhausted,
  `rhea: the roles of a keyspace may have ${MAX_PERMISSIONS} permissions in all: grant prefixes, or revoke some`,
);
/** A name is the key of its row, and the engine keeps keys in memory that nothing counts. */
const MAX_NAME_BYTES = 256;
const ALL_KEYS = { permType: PermissionType.READWRITE, rangeEnd: Uint8Array.of(0) };

export function* change(exchange: Exchange, action: Action, request: Uint8Array, secret?: Uint8Array): Work<Reply> {
  exchange.replica.authChanges++;
  try {
    return yield* exchange.write(action, request, { secret, price: RECORD_PRICE });
  } finally {
    exchange.replica.authChanges--;
  }
}

export const enable: Service = (exchange) =>
  change(exchange, "enableAuth", EMPTY_BYTES, exchange.replica.host.rng.bytes(32));

/** A command that makes users or roles larger. */
export const growing =
  (action: Action, secret?: Uint8Array): Service =>
  (exchange, request) =>
    withRoom(
      exchange,
      HEAP_BYTES.accountsByte * request.length,
      () => change(exchange, action, request, secret),
      false,
    );

export function* grantPermission(exchange: Exchange, request: Uint8Array): Work<Reply> {
  const { replica } = exchange;
  (yield* exchange.begin()).requireRoot();
  let count = replica.grants;
  for (const { length } of replica.state.accounts.roles.values()) count += length;
  if (count >= MAX_PERMISSIONS) throw TOO_MANY;
  replica.grants++;
  try {
    return yield* growing("grantPermission")(exchange, request);
  } finally {
    replica.grants--;
  }
}

/** Nobody but root can make the store hash, unless it is to log in. */
function* hashOf(exchange: Exchange, given: { password: string; hashedPassword: string }): Work<Uint8Array> {
  const { passwords, group } = exchange.replica;
  const { password, hashedPassword } = given;
  (yield* exchange.begin()).requireRoot();
  const hasBcrypt = group.featureLevel >= KEYSPACE_AUTH_LEVEL;
  if (hashedPassword === "") {
    const format = hasBcrypt && fitsBcrypt(password) ? "bcrypt" : "scrypt";
    return password === "" ? EMPTY_BYTES : yield* waitFor(passwords.hash(exchange.outbox, password, format));
  }
  const invalid = (why: string) => new EtcdError(CODE.invalidArgument, `rhea: the hashed password ${why}`);
  if (!hasBcrypt) throw invalid(`needs feature level ${KEYSPACE_AUTH_LEVEL}: finish the upgrade, or send the password`);
  if (password !== "") throw invalid("came with a password: send only one of them");
  const hash = Buffer.from(hashedPassword, "base64");
  // All keyspaces share a store's hashing queue, so only the cluster's administrators may set slower hashes.
  const flaw = flawOfBcryptHash(hash, BCRYPT.cost);
  if (flaw !== undefined) throw invalid(`${flaw} once decoded from base64`);
  return hash;
}

/** Before it is proposed: the log may have longer ones. */
function requireShort(name: string): void {
  const bytes = Buffer.byteLength(name);
  if (bytes > MAX_NAME_BYTES)
    throw new EtcdError(
      CODE.invalidArgument,
      `rhea: this name has ${bytes} bytes: choose one of up to ${MAX_NAME_BYTES}`,
    );
}

export const addRole: Service = (exchange, request) => {
  requireShort(decode(AuthNameRequest, request).name);
  return growing("addRole")(exchange, request);
};

export function* addUser(exchange: Exchange, request: Uint8Array): Work<Reply> {
  const { name, options, ...given } = decode(AuthUserAddRequest, request);
  requireShort(name);
  const hash = yield* hashOf(exchange, given);
  return yield* growing("addUser", hash)(exchange, toBytes(AuthUserAddRequest, { name, options }));
}

export function* changePassword(exchange: Exchange, request: Uint8Array): Work<Reply> {
  const { name, ...given } = decode(AuthUserChangePasswordRequest, request);
  const hash = yield* hashOf(exchange, given);
  return yield* change(exchange, "changePassword", toBytes(AuthNameRequest, { name }), hash);
}

/** Looks at no token: the caller's may be an old one. */
export function* authenticate(exchange: Exchange, request: Uint8Array): Work<Reply> {
  const { name, password } = decode(AuthenticateRequest, request);
  const { replica, outbox } = exchange;
  const { state } = replica;
  yield* replica.standing.catchUp();
  requireEntry(state, outbox.call.caller);
  if (!state.record.isAuthEnabled) throw ERRORS.authNotEnabled;
  const user = state.accounts.users.get(name);
  if (user?.refusesPassword === true) throw NO_PASSWORD;
  const isRight = yield* waitFor(replica.passwords.matches(outbox, password, user?.password ?? EMPTY_BYTES));
  if (user === undefined || !isRight) throw ERRORS.authFailed;
  yield* addBcryptHash(exchange, name, user, password);
  // For the password that was checked: if it has changed meanwhile, the token is worth nothing.
  return exchange.reply(AuthenticateResponse, { token: tokenFor(state, name, user) });
}

/** etcd cannot check an scrypt hash in a snapshot, and only a login shows the password from which to make a bcrypt hash. */
function* addBcryptHash(exchange: Exchange, name: string, checked: KeyspaceUser, password: string): Work<void> {
  const { replica, outbox } = exchange;
  const { group, passwords, rehashing } = replica;
  if (!isScryptHash(checked.password) || !fitsBcrypt(password) || group.featureLevel < KEYSPACE_AUTH_LEVEL) return;
  if (replica.state.accounts.users.get(name)?.bcryptHash !== null || rehashing.has(name)) return;
  if (!group.isLeader) throw ERRORS.misdirected;
  rehashing.add(name);
  try {
    const hash = yield* waitFor(passwords.hash(outbox, password, "bcrypt"));
    yield* change(exchange, "addBcryptHash", toBytes(StoredUser, { name, password: checked.password }), hash);
  } catch (error) {
    if (!(error instanceof EtcdError)) throw error;
    const fields = { keyspace: replica.name, user: name, error: error.message };
    replica.logger.log("warn", "a password was not rehashed with bcrypt: the next login tries again", fields);
  } finally {
    rehashing.delete(name);
  }
}

export function* status(exchange: Exchange): Work<Reply> {
  (yield* exchange.begin()).requireRoot();
  const { isAuthEnabled, authRevision } = exchange.replica.state.record;
  return exchange.reply(AuthStatusResponse, { enabled: isAuthEnabled, authRevision });
}

export const list = (what: "users" | "roles"): Service =>
  function* (exchange) {
    (yield* exchange.begin()).requireRoot();
    return exchange.reply(AuthNamesResponse, { names: [...exchange.replica.state.accounts[what].keys()].sort() });
  };

export function* getUser(exchange: Exchange, request: Uint8Array): Work<Reply> {
  const { name } = decode(AuthNameRequest, request);
  const rights = yield* exchange.begin();
  if (rights.name !== name) rights.requireRoot();
  return exchange.reply(AuthNamesResponse, { names: userNamed(exchange.replica.state, name).roles });
}

export function* getRole(exchange: Exchange, request: Uint8Array): Work<Reply> {
  const { name } = decode(AuthNameRequest, request);
  const rights = yield* exchange.begin();
  if (!rights.hasRole(name)) rights.requireRoot();
  const granted = roleNamed(exchange.replica.state, name);
  return exchange.reply(AuthRoleGetResponse, { perm: name === ROOT ? [ALL_KEYS] : granted });
}
