/** The issuer of an ephemeral cluster, whose key stays in memory. It gives each user one token. */
import { generateKeyPairSync } from "node:crypto";
import { loginNameOf, type DeclaredUser } from "../../api/index.js";

const ISSUER = { name: "ephemeral", url: "https://ephemeral.invalid", audience: "rhea" } as const;
/** The token's `sub`, which history shows. */
const HOLDER = "test";

export interface LocalTokens {
  /** For the gateway's issuers.json. With its keys, nothing is fetched. */
  readonly issuer: object;
  /** The users, each with the subject that its token matches in place of its own. */
  readonly users: readonly DeclaredUser[];
  /** By the user's name. */
  readonly tokens: ReadonlyMap<string, string>;
}

export async function issueTokens(users: readonly DeclaredUser[]): Promise<LocalTokens> {
  const { SignJWT } = await import("jose");
  const { publicKey, privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const claimsOf = ({ name }: DeclaredUser) => ({ "rheakv.io/user": loginNameOf(name) });
  const tokens = new Map<string, string>();
  for (const user of users) {
    const token = new SignJWT({ ...claimsOf(user), iss: ISSUER.url, aud: ISSUER.audience, sub: HOLDER });
    tokens.set(
      user.name,
      await token.setProtectedHeader({ alg: "ES256" }).setIssuedAt().setExpirationTime("1y").sign(privateKey),
    );
  }
  return {
    issuer: { ...ISSUER, jwks: { keys: [publicKey.export({ format: "jwk" })] } },
    users: users.map((user) => ({ ...user, subjects: [{ issuer: ISSUER.name, claims: claimsOf(user) }] })),
    tokens,
  };
}
