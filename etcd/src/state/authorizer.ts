/**
 * Checks a caller's permissions in a keyspace. An Authorizer is created wherever a call takes effect, from the state at
 * that moment.
 */
import { firstWhere } from "@rhea/common";
import { KeyspaceState as Phase, type KeyspaceCaller, type KeyspaceUser } from "@rhea/proto";
import { CODE, ERRORS, EtcdError } from "../status.js";
import { ROOT } from "./auth-store.js";
import { NO_CERTIFICATE, accessProblem } from "./client-access.js";
import type { KeyspaceState } from "./keyspace-state.js";
import type { Span } from "./span.js";
import { userOfToken } from "./tokens.js";

/**
 * Each `require` throws etcd's error. Writes are authorized at apply, so a decision may depend only on the caller and
 * on replicated state, never on a clock.
 */
export class Authorizer {
  /** Everything is allowed: auth is off, or the caller is root or the store itself. */
  readonly isRoot: boolean;
  readonly name: string;
  readonly #state: KeyspaceState;
  readonly #user: KeyspaceUser | undefined;

  /**
   * `caller` is null for the store itself. Throws if the keyspace is not serving, or the certificate or token is no
   * longer valid.
   */
  constructor(state: KeyspaceState, caller: KeyspaceCaller | null) {
    requireAccess(state, caller);
    const isChecked = caller !== null && state.record.isAuthEnabled;
    this.#state = state;
    this.name = !isChecked ? "" : caller.token === "" ? caller.user : userOfToken(state, caller.token);
    this.#user = isChecked ? state.authStore.users.get(this.name) : undefined;
    this.isRoot = !isChecked || this.hasRole(ROOT);
  }

  hasRole(role: string): boolean {
    return this.#user?.roles.includes(role) === true;
  }

  /** Any user of the keyspace will do. */
  requireUser(): void {
    if (!this.isRoot) this.#known();
  }

  requireRoot(): void {
    if (this.isRoot) return;
    if (this.name === "") throw ERRORS.userEmpty;
    throw this.#user === undefined ? ERRORS.userNotFound : ERRORS.permissionDenied;
  }

  requireRead(span: Span): void {
    if (!this.isRoot) requireWithin(this.#state.authStore.permissionsOf(this.#known()).readable, span);
  }

  requireWrite(span: Span): void {
    if (!this.isRoot) requireWithin(this.#state.authStore.permissionsOf(this.#known()).writable, span);
  }

  #known(): KeyspaceUser {
    if (this.#user !== undefined) return this.#user;
    throw this.name === "" ? ERRORS.userEmpty : ERRORS.permissionDenied;
  }
}

/**
 * Throws unless the keyspace is serving and still admits the caller's connection. `caller.authority` is the digest of
 * the client's CA, or empty without TLS.
 */
export function requireAccess(state: KeyspaceState, caller: KeyspaceCaller | null): void {
  const phase = state.record.state;
  if (phase === Phase.KEYSPACE_LOADING && state.record.replaced !== null) throw ERRORS.replacing;
  if (phase === Phase.KEYSPACE_LOADING && state.record.follows !== null) throw ERRORS.following;
  if (phase !== Phase.KEYSPACE_SERVING) throw phase === Phase.KEYSPACE_LOADING ? ERRORS.loading : ERRORS.absent;
  requireAdmitted(state, caller);
}

/** The part of {@link requireAccess} that concerns the caller's connection. */
export function requireAdmitted(state: KeyspaceState, caller: KeyspaceCaller | null): void {
  if (caller === null || caller.authority === "") return;
  if (caller.authority !== NO_CERTIFICATE && !state.trusts(caller.authority)) throw ERRORS.foreignCertificate;
  const problem = accessProblem(state.record, caller);
  if (problem !== undefined) throw new EtcdError(CODE.permissionDenied, `rhea: ${problem}`);
}

/** `spans` are sorted and never touch, so a permitted range lies within a single one. */
function requireWithin(spans: readonly Span[], { start, end }: Span): void {
  const around = spans[firstWhere(spans, (span) => span.start > start) - 1];
  if (around === undefined || around.end < end || around.end <= start) throw ERRORS.permissionDenied;
}
