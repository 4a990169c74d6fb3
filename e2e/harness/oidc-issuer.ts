/** A real OIDC provider on loopback, with one public client, and a person who uses its login pages. Tests only. */
import { randomUUID } from "node:crypto";
import { createServer, type RequestListener } from "node:http";
import { listenOn } from "@rhea/common/env-node";
import { SignJWT, exportJWK, generateKeyPair, type JWK, type JWTPayload } from "jose";
import { Provider, type Adapter, type AdapterPayload, type Configuration } from "oidc-provider";

export const AUDIENCE = "rhea";

/** By kind and id. The provider's own storage would not outlast a change of keys. */
const records = new Map<string, Map<string, AdapterPayload>>();

function adapter(kind: string): Adapter {
  const own = records.getOrInsert(kind, new Map());
  return {
    upsert: async (id, payload) => void own.set(id, payload),
    find: async (id) => own.get(id),
    findByUid: async (uid) => own.values().find((one) => one.uid === uid),
    findByUserCode: async (code) => own.values().find((one) => one.userCode === code),
    consume: async (id) => void own.set(id, { ...own.get(id), consumed: Math.floor(Date.now() / 1_000) }),
    destroy: async (id) => void own.delete(id),
    async revokeByGrantId(grantId) {
      for (const [id, one] of own) if (one.grantId === grantId) own.delete(id);
    },
  };
}

const CONFIGURATION: Configuration = {
  adapter,
  clients: [
    {
      client_id: AUDIENCE,
      application_type: "native",
      token_endpoint_auth_method: "none",
      redirect_uris: ["http://127.0.0.1/callback"],
      grant_types: ["authorization_code", "refresh_token", "urn:ietf:params:oauth:grant-type:device_code"],
    },
  ],
  claims: { email: ["email", "email_verified"], groups: ["groups"] },
  ttl: {
    Interaction: 600,
    Session: 600,
    Grant: 600,
    AccessToken: 600,
    RefreshToken: 600,
    IdToken: 600,
    DeviceCode: 600,
  },
  conformIdTokenClaims: false,
  features: { deviceFlow: { enabled: true } },
  findAccount: (_context, sub) => ({
    accountId: sub,
    claims: () => ({ sub, email: `${sub}@example.com`, email_verified: true, groups: ["billing"] }),
  }),
};

export class OidcIssuer {
  url = "";
  /** While set, requests get no answer. */
  isHanging = false;
  readonly #server = createServer((request, response) => {
    if (!this.isHanging) this.#serve?.(request, response);
  });
  #serve: RequestListener | undefined;
  #key: JWK = {};

  async start(): Promise<void> {
    this.url = `http://${await listenOn(this.#server, "127.0.0.1:0", "the issuer")}`;
    await this.rotate();
  }

  /** Replaces the signing key, and withdraws the old one. */
  async rotate(): Promise<void> {
    const { privateKey } = await generateKeyPair("RS256", { extractable: true });
    this.#key = { ...(await exportJWK(privateKey)), kid: randomUUID() };
    const serve = new Provider(this.url, { ...CONFIGURATION, jwks: { keys: [{ ...this.#key }] } }).callback();
    this.#serve = (request, response) => void serve(request, response);
  }

  /** A token with the provider's key, as a CI system gives to a job. */
  sign(claims: JWTPayload): Promise<string> {
    const iat = Math.floor(Date.now() / 1_000);
    return new SignJWT({ iss: this.url, aud: AUDIENCE, iat, exp: iat + 600, ...claims })
      .setProtectedHeader({ alg: "RS256", kid: this.#key.kid ?? "" })
      .sign({ ...this.#key });
  }

  close(): void {
    this.#server.close().closeAllConnections();
  }
}

/** Does what a person does in a browser: follows redirects, and submits each form until a page has none. */
export async function logInAt(page: string, account: string): Promise<void> {
  const cookies = new Map<string, string>();
  let [url, body]: [string, URLSearchParams | undefined] = [page, undefined];
  for (;;) {
    const headers = { cookie: [...cookies.values()].join("; ") };
    const response: Response = await fetch(url, { redirect: "manual", headers, ...(body && { method: "POST", body }) });
    for (const cookie of response.headers.getSetCookie())
      cookies.set(cookie.split("=")[0] ?? "", cookie.split(";")[0] ?? "");
    const html = await response.text();
    if (response.status >= 400) throw new Error(`${url}: ${html}`);
    const location = response.headers.get("location");
    const next = location ?? /<form[^>]* action="([^"]+)"/.exec(html)?.[1];
    if (next === undefined) return;
    const hidden = html.matchAll(/type="hidden" name="(\w+)" value="([^"]*)"/g);
    const fields = Object.fromEntries(hidden.map(([, name = "", value = ""]) => [name, value]));
    body = location === null ? new URLSearchParams({ ...fields, login: account, password: "any" }) : undefined;
    url = new URL(next, url).href;
  }
}
