/** Logs in with a bearer token: an issuer's, or else a ServiceAccount's. */
import type { IncomingMessage } from "node:http";
import { USER_HEADER } from "@rhea/rpc";
import { decodeJwt, type JWTPayload } from "jose";
import type { Login } from "./authenticator.js";
import { bearerToken, unauthenticated } from "./bearer-token.js";
import type { TokenVerifier } from "./token-verifier.js";
import type { Users } from "./users.js";

/** Names the user, if the request does not. */
const USER_CLAIM = "rheakv.io/user";

export const namedUser = ({ headers }: IncomingMessage): string | undefined => headers[USER_HEADER]?.toString();

/** They only choose who verifies the token. */
function unverifiedClaims(token: string): JWTPayload {
  try {
    return decodeJwt(token);
  } catch {
    return {}; // refused for its missing claims
  }
}

export async function loginByToken(
  request: IncomingMessage,
  users: Users,
  reviews: TokenVerifier | undefined,
): Promise<Login> {
  const { issuers } = users.files;
  if (reviews === undefined && issuers.length === 0)
    throw unauthenticated("this gateway accepts no tokens: use a client certificate");
  const token = bearerToken(request.headers.authorization ?? "");
  const { iss, aud } = issuers.length === 0 ? {} : unverifiedClaims(token);
  const isFor = (audience: string): boolean => [aud].flat().includes(audience);
  const ofUrl = issuers.filter(({ config }) => config.url === iss);
  const issuer = ofUrl.find(({ config }) => isFor(config.audience));
  if (issuer === undefined && reviews !== undefined && (issuers.length === 0 || isFor(reviews.audience))) {
    const account = await reviews.verify(token, request.socket.remoteAddress ?? "");
    return users.loginAsServiceAccount(account, namedUser(request));
  }
  if (typeof iss !== "string") throw unauthenticated("the token is not a JWT with an issuer");
  if (token.endsWith(".")) throw unauthenticated("the token is not signed");
  if (issuer === undefined) {
    const wanted = ofUrl.map(({ config }) => config.audience).join(" or ");
    if (wanted !== "") throw unauthenticated(`the token is for another audience: ask its issuer for ${wanted}`);
    const or = reviews === undefined ? "" : `, and the token lacks ServiceAccounts' audience ${reviews.audience}`;
    throw unauthenticated(`the gateway does not trust the token's issuer ${JSON.stringify(iss.slice(0, 200))}${or}`);
  }
  const { identity, hasStaleGroups } = await issuer.verify(token);
  const claimed = identity.claims?.[USER_CLAIM];
  const user = namedUser(request) ?? (typeof claimed === "string" ? claimed : undefined);
  const advice = hasStaleGroups ? "; its token is too old for its groups to count, so get a new one" : "";
  return users.loginAsSubject(identity, user, advice);
}
