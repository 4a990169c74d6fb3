/** Verifies the tokens of one issuer of issuers.json. */
import { hash } from "node:crypto";
import { MAX_IDENTITY_BYTES, RheaError, setBounded, type Identity, type Logger } from "@rhea/common";
import { Type, type Static } from "@sinclair/typebox";
import { errors, jwtVerify, type JWTPayload, type JWTVerifyOptions } from "jose";
import { Problem } from "../http/problem.js";
import { unauthenticated } from "./bearer-token.js";
import { IssuerKeys, type KeySet } from "./issuer-keys.js";

const text = () => Type.String({ minLength: 1 });

export const ISSUER = Type.Object({
  name: Type.String({ pattern: "^(?!kubernetes$)[a-z0-9-]{1,63}$" }),
  url: text(),
  audience: text(),
  usernameClaim: Type.Optional(text()),
  groupsClaim: Type.Optional(text()),
  groupsMaxAgeSeconds: Type.Optional(Type.Integer({ minimum: 1 })),
  clientId: Type.Optional(text()),
  scopes: Type.Optional(Type.Array(text())),
  certificateAuthority: Type.Optional(text()),
  jwks: Type.Optional(Type.Object({ keys: Type.Array(Type.Object({})) })),
});
export type IssuerConfig = Static<typeof ISSUER>;

/** No shared secrets: with HMAC, a public key could be made to serve as one. */
const ALGORITHMS = [
  "EdDSA",
  "Ed25519",
  ...["RS", "PS", "ES"].flatMap((one) => [`${one}256`, `${one}384`, `${one}512`]),
];
/** For an issuer whose clock is ahead. An expiry gets no tolerance. */
const CLOCK_SKEW_SECONDS = 60;
const GROUPS_MAX_AGE_SECONDS = 900;
const MAX_TOKENS = 10_000;

export interface VerifiedToken {
  readonly identity: Identity;
  /** The token lists groups, but is too old for them to count. */
  readonly hasStaleGroups: boolean;
}

export class Issuer {
  readonly config: IssuerConfig;
  readonly #keys: IssuerKeys;
  /** By the token's hash. An entry counts only while its keys are the current ones. */
  readonly #verified = new Map<string, { readonly keys: KeySet; readonly claims: JWTPayload }>();

  /** Throws INVALID_CONFIG. Fetches nothing before the first token. */
  constructor(config: IssuerConfig, logger: Logger) {
    this.config = config;
    this.#keys = new IssuerKeys(config, logger);
  }

  /** Rejects with UNAUTHENTICATED and the cause, or with UNAVAILABLE if the token needs keys that cannot be fetched. */
  async verify(token: string): Promise<VerifiedToken> {
    const key = hash("sha256", token);
    let known = this.#verified.get(key);
    if (known === undefined || known.keys !== this.#keys.current()) {
      known = await this.#verifySignature(token);
      setBounded(this.#verified, key, known, MAX_TOKENS);
    }
    const { claims } = known;
    if ((claims.exp ?? 0) * 1_000 <= Date.now()) throw expired();
    return this.#identify(claims);
  }

  async #verifySignature(token: string): Promise<{ readonly keys: KeySet; readonly claims: JWTPayload }> {
    const { name, url, audience } = this.config;
    const rules = { issuer: url, audience, algorithms: ALGORITHMS, clockTolerance: CLOCK_SKEW_SECONDS };
    const attempt = async (keys: KeySet) => ({ keys, claims: await claimsOf(token, keys, rules) });
    try {
      const keys = this.#keys.current();
      if (keys === undefined) return await attempt(await this.#keys.fetch());
      return await attempt(keys).catch(async (error: unknown) => {
        if (!isUnknownKey(error)) throw error;
        return attempt(await this.#keys.fetch());
      });
    } catch (error) {
      if (error instanceof Problem) throw error;
      if (error instanceof errors.JWTExpired) throw expired();
      if (isUnknownKey(error)) throw unauthenticated(`the token is not signed by a key of the issuer ${name}`);
      throw unauthenticated(`the token of the issuer ${name} is invalid: ${RheaError.from(error).message}`);
    }
  }

  #identify(payload: JWTPayload): VerifiedToken {
    const { name: issuer, usernameClaim = "sub", groupsClaim, groupsMaxAgeSeconds } = this.config;
    // Some issuers let anybody enter any address, and some send the flag as text.
    const isVerified = payload["email_verified"] === true || payload["email_verified"] === "true";
    if (usernameClaim === "email" && !isVerified)
      throw unauthenticated("the token does not say that its e-mail address is verified (email_verified)");
    const claims = isVerified ? payload : { ...payload, email: undefined };
    const name: unknown = Reflect.get(claims, usernameClaim);
    if (typeof name !== "string" || name === "" || !name.isWellFormed() || Buffer.byteLength(name) > MAX_IDENTITY_BYTES)
      throw unauthenticated(`the token's claim ${usernameClaim} must be a text of 1 to ${MAX_IDENTITY_BYTES} bytes`);
    const listed = groupsClaim === undefined ? [] : [payload[groupsClaim]].flat();
    const groups = listed.filter((group) => typeof group === "string");
    // Otherwise a person who has left a group would keep its access for the token's whole life.
    const isRecent = Date.now() / 1_000 - (payload.iat ?? 0) < (groupsMaxAgeSeconds ?? GROUPS_MAX_AGE_SECONDS);
    if (isRecent || groupsClaim === undefined)
      return { identity: { issuer, name, groups, claims }, hasStaleGroups: false };
    const identity = { issuer, name, groups: [], claims: { ...claims, [groupsClaim]: undefined } };
    return { identity, hasStaleGroups: groups.length > 0 };
  }
}

const expired = (): Problem => unauthenticated("the token has expired: get a new one, or read its file again");

const isUnknownKey = (error: unknown): boolean =>
  error instanceof errors.JWKSNoMatchingKey || error instanceof errors.JWSSignatureVerificationFailed;

/** A token that names no key may fit several, and each is tried. */
async function claimsOf(token: string, keys: KeySet, rules: JWTVerifyOptions): Promise<JWTPayload> {
  const options = { ...rules, requiredClaims: ["exp"] };
  try {
    return (await jwtVerify(token, keys, options)).payload;
  } catch (error) {
    if (!(error instanceof errors.JWKSMultipleMatchingKeys)) throw error;
    for await (const key of error) {
      try {
        return (await jwtVerify(token, key, options)).payload;
      } catch (other) {
        if (!isUnknownKey(other)) throw other;
      }
    }
    throw new errors.JWSSignatureVerificationFailed();
  }
}
