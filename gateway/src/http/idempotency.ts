/** The header `Idempotency-Key`, which makes a write repeatable (docs/internals/idempotency-keys.md). */
import { createHash } from "node:crypto";
import { FINGERPRINT_BYTES, IDEMPOTENCY, MAX_KEY_AHEAD_MS } from "@rhea/proto";
import type { IdempotentOptions } from "@rhea/proto";
import { Type } from "@sinclair/typebox";
import type { Login } from "../auth/authenticator.js";
import { Problem, invalid } from "./problem.js";
import type { Call, Route } from "./route.js";

/** With `MAX_KEY_AHEAD_MS`, it must stay below the 12 minutes for which a region keeps a key. */
const MAX_AGE_MS = 600_000;

const HEX = "[0-9a-fA-F]";
const UUID_V7 = `${HEX}{8}-${HEX}{4}-7${HEX}{3}-[89abAB]${HEX}{3}-${HEX}{12}`;
const FORM = new RegExp(`^(?:${UUID_V7}|"${UUID_V7}")$`);

/** Every route that writes takes it. */
export const IDEMPOTENCY_HEADER = {
  "Idempotency-Key": Type.Optional(
    Type.String({
      pattern: FORM.source,
      description: "A new UUIDv7. The same request with the same key is applied once, and returns its first result.",
    }),
  ),
};

/** Returns a UUID's 32 digits and its Unix time in ms. Throws INVALID_ARGUMENT, IDEMPOTENCY_KEY_EXPIRED. */
export function parseIdempotencyKey(header: string, nowMs: number): { digits: string; issuedAt: number } {
  if (!FORM.test(header))
    throw invalid("Idempotency-Key must be one UUID of version 7, such as 019b2c5e-7f3a-7c41-9d2e-5a8b1c0f4e67");
  const digits = header.replace(/["-]/g, "").toLowerCase();
  const issuedAt = Number.parseInt(digits.slice(0, 12), 16);
  const seconds = Math.round(Math.abs(issuedAt - nowMs) / 1_000);
  if (issuedAt > nowMs + MAX_KEY_AHEAD_MS)
    throw invalid(`the time in the Idempotency-Key is ${seconds} s ahead of the gateway's clock: check both clocks`);
  if (issuedAt >= nowMs - MAX_AGE_MS) return { digits, issuedAt };
  throw new Problem(
    "IDEMPOTENCY_KEY_EXPIRED",
    `the Idempotency-Key is ${seconds} s old by the gateway's clock, and ${MAX_AGE_MS / 1_000} s are allowed: an earlier attempt may have been applied, so read the data before you use a new key`,
  );
}

/** Gateways of different releases must derive the same, or a repeat during an upgrade would count as a reuse. */
export function fingerprintOf({ operation }: Route, { key, query, headers }: Call, body: Buffer): Buffer {
  const parameters = Object.entries(query as object).sort(([a], [b]) => (a < b ? -1 : 1));
  const head = [operation, key.toString("latin1"), parameters, headers["if-match"], headers["if-none-match"]];
  return createHash("sha256").update(JSON.stringify(head)).update(body).digest().subarray(0, FINGERPRINT_BYTES);
}

/**
 * The options for the write of a request with this header. `user` is part of the key's id, because stores know a user
 * only by a checksum of its name.
 */
export function keyedOptions(
  route: Route,
  call: Call,
  { header, login: { user, renamedAtMs = 0 }, body }: { header: string; login: Login; body: Buffer },
): IdempotentOptions {
  const { digits, issuedAt } = parseIdempotencyKey(header, Date.now());
  if (issuedAt < renamedAtMs)
    throw new Problem(
      "IDEMPOTENCY_KEY_EXPIRED",
      `the Idempotency-Key is from before a revocation renamed its user to ${user}: an earlier attempt may have been applied, so read the data before you use a new key`,
    );
  const id = createHash("sha256").update(`${digits} ${user}`).digest().subarray(0, 16);
  return { [IDEMPOTENCY]: { id, issuedAt, fingerprint: fingerprintOf(route, call, body) } };
}
