/** The checks of a token that need no API server. They only refuse: no claim is trusted before a TokenReview. */
import { Problem } from "../http/problem.js";

/** The API server allows this much for clock skew. */
const LEEWAY_MS = 60_000;

/** A 401, with the challenge that HTTP requires. */
export function unauthenticated(detail: string): Problem {
  return new Problem("UNAUTHENTICATED", detail, { headers: { "www-authenticate": 'Bearer realm="rhea"' } });
}

/** Takes the token from an Authorization header. Throws UNAUTHENTICATED. */
export function bearerToken(authorization: string): string {
  const [, token] = /^Bearer +(\S+)$/i.exec(authorization) ?? [];
  if (token === undefined) throw unauthenticated('the Authorization header must have the form "Bearer TOKEN"');
  return token;
}

/** Returns the Unix time in ms from which the token is invalid. Throws UNAUTHENTICATED if it cannot be valid now. */
export function checkClaims(token: string, audience: string, wallMs: number): number {
  const { aud, exp } = claimsOf(token);
  const advice = `mount a projected ServiceAccount token with the audience ${audience}`;
  if (typeof exp !== "number") throw unauthenticated(`the token is not a JWT with an expiry: ${advice}`);
  if (![aud].flat().includes(audience)) throw unauthenticated(`the token is for another audience: ${advice}`);
  const expiresMs = exp * 1_000 + LEEWAY_MS;
  if (expiresMs <= wallMs) throw unauthenticated("the token has expired: read its file again for each request");
  return expiresMs;
}

function claimsOf(token: string): { readonly aud?: unknown; readonly exp?: unknown } {
  const [, payload = ""] = /^[\w-]+\.([\w-]+)\.[\w-]+$/.exec(token) ?? [];
  try {
    return (JSON.parse(Buffer.from(payload, "base64url").toString()) as object | null) ?? {};
  } catch {
    return {}; // refused for its missing claims
  }
}
