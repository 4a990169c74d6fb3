/**
 * Login tokens: `USER.TIME.SIGNATURE`. Apply must not read a clock, so replicas check only the signature, and the store
 * that has the connection checks the expiry (`../token-expiry.ts`). Tokens enter the log with their writes, so changing
 * the format or the signed bytes needs a feature level.
 */
import { createHash, createHmac, timingSafeEqual } from "node:crypto";
import { KeyspaceState as Phase, type KeyspaceUser, type ManageKeyspaceRequest } from "@rhea/proto";
import { CODE, ERRORS, EtcdError } from "../status.js";
import type { KeyspaceState } from "./keyspace-state.js";

const FORM = /^([\w-]*)\.(?:(\d{1,16})\.)?[\w-]{43}$/;
const SIGNATURE_LENGTH = 43;
/**
 * TIME is the expiry in a keyspace with a token lifetime, and otherwise this plus the time of the login. A release that
 * knows only expiries reads that as the far future, and its own tokens have no TIME.
 */
const ISSUED_AT_OFFSET = 9e15;
const MIN_TTL_MS = 1_000;

function signed(state: KeyspaceState, claims: string, { password }: KeyspaceUser): string {
  return claims + createHmac("sha256", state.record.tokenSecret).update(claims).update(password).digest("base64url");
}

/** The token is valid on every replica until it expires, the password or the lifetime changes, or auth is disabled. */
export function tokenFor(state: KeyspaceState, name: string, user: KeyspaceUser, wallMs: number): string {
  const ttlMs = state.record.settings?.tokenTtlMs ?? 0;
  const time = Math.floor(wallMs) + (ttlMs === 0 ? ISSUED_AT_OFFSET : ttlMs);
  return signed(state, `${Buffer.from(name).toString("base64url")}.${time}.`, user);
}

/** The user that a token names, unverified. Undefined unless it has the form of {@link tokenFor}. */
export function nameInToken(token: string): string | undefined {
  const named = FORM.exec(token)?.[1];
  return named === undefined ? undefined : Buffer.from(named, "base64url").toString();
}

/** Verifies all but the expiry. Throws `invalidToken`. */
export function userOfToken(state: KeyspaceState, token: string): string {
  const name = nameInToken(token) ?? "";
  const user = state.authStore.users.get(name);
  if (user === undefined || user.password.length === 0) throw ERRORS.invalidToken;
  const [given, due] = [Buffer.from(token), Buffer.from(signed(state, token.slice(0, -SIGNATURE_LENGTH), user))];
  if (given.length !== due.length || !timingSafeEqual(given, due)) throw ERRORS.invalidToken;
  return name;
}

/** What a token says of its expiry, unverified, in Unix ms. Undefined unless it has the form of {@link tokenFor}. */
export function timesOf(token: string): { expiresAtMs: number } | { issuedAtMs: number } | undefined {
  const match = FORM.exec(token);
  if (match === null) return undefined;
  const time = Number(match[2] ?? ISSUED_AT_OFFSET);
  return time < ISSUED_AT_OFFSET ? { expiresAtMs: time } : { issuedAtMs: time - ISSUED_AT_OFFSET };
}

/** Validates a new lifetime before it is proposed. */
export function checkTokenTtl({ name, settings }: ManageKeyspaceRequest): void {
  const ttlMs = settings?.tokenTtlMs ?? 0;
  if (ttlMs === 0) return;
  const what = `keyspace ${name}: a token lifetime`;
  if (ttlMs < MIN_TTL_MS)
    throw new EtcdError(CODE.invalidArgument, `${what} must be 0 or at least 1 s, not ${ttlMs} ms`);
}

/** Invalidates all tokens. The new auth revision ends the watches that use them. */
export function revokeTokens(state: KeyspaceState): void {
  const { state: phase, isAuthEnabled, tokenSecret, authRevision } = state.record;
  if (phase !== Phase.KEYSPACE_SERVING || !isAuthEnabled) return;
  state.update({ tokenSecret: createHash("sha256").update(tokenSecret).digest(), authRevision: authRevision + 1 });
}
