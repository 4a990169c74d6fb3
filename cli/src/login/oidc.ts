/** The calls to an OIDC issuer, as a public client. */
import { once } from "node:events";
import { createServer } from "node:http";
import { RheaError, isLoopbackAddress } from "@rhea/common";
import { listenOn } from "@rhea/common/env-node";
import * as oidc from "openid-client";
import type { SavedLogin } from "./saved-login.js";

/** The gateway counts a token's groups for 15 minutes. */
const RENEW_AFTER_MS = 600_000;
const RENEW_BEFORE_EXPIRY_MS = 30_000;
const USUAL_SCOPES = ["openid", "email", "profile", "groups", "offline_access"];

type Response = oidc.TokenEndpointResponse & oidc.TokenEndpointResponseHelpers;
export type Tokens = Pick<SavedLogin, "refreshToken" | "renewAtMs" | "expiresAtMs"> & { readonly idToken: string };

export interface Prompt {
  readonly scopes: readonly string[] | undefined;
  readonly signal: AbortSignal;
  /** Shows the person where to go. */
  show(url: string, code?: string): void;
}

/** Rejects with PERMISSION_DENIED if the issuer refuses, and otherwise with UNAVAILABLE. */
export async function withIssuer(
  { issuer, clientId }: Pick<SavedLogin, "issuer" | "clientId">,
  grant: (config: oidc.Configuration) => Promise<Response>,
): Promise<Tokens> {
  try {
    const url = new URL(issuer);
    // oxlint-disable-next-line typescript/no-deprecated -- it is marked only as a warning, and loopback needs no TLS
    const execute = isLoopbackAddress(`${url.hostname}:1`) ? [oidc.allowInsecureRequests] : [];
    return tokensOf(await grant(await oidc.discovery(url, clientId, undefined, oidc.None(), { execute, timeout: 10 })));
  } catch (cause) {
    if (cause instanceof RheaError) throw cause;
    if (cause instanceof oidc.ResponseBodyError || cause instanceof oidc.AuthorizationResponseError) {
      const why = JSON.stringify(cause.error_description ?? cause.error);
      throw new RheaError("PERMISSION_DENIED", `the issuer ${issuer} refused the login: ${why}`, { cause });
    }
    const reasons = [cause, (cause as Error).cause].flatMap((one) => (one instanceof Error ? one.message : []));
    throw new RheaError("UNAVAILABLE", `the issuer ${issuer}: ${reasons.join(": ")}`, { cause });
  }
}

/** The times go by this machine's clock, which may differ from the issuer's. */
function tokensOf(response: Response): Tokens {
  const [{ id_token: idToken, refresh_token: refreshToken }, claims] = [response, response.claims()];
  if (idToken === undefined || claims === undefined) throw new Error("it sent no ID token");
  const [nowMs, lifeMs] = [Date.now(), (claims.exp - claims.iat) * 1_000];
  const renewAtMs = nowMs + Math.min(RENEW_AFTER_MS, lifeMs - RENEW_BEFORE_EXPIRY_MS);
  return { idToken, refreshToken, renewAtMs, expiresAtMs: nowMs + lifeMs };
}

/** Some issuers refuse a scope that they do not know. */
function scopeOf(config: oidc.Configuration, { scopes }: Prompt): string {
  const { scopes_supported: known = USUAL_SCOPES } = config.serverMetadata();
  return [...new Set(["openid", ...(scopes ?? USUAL_SCOPES.filter((one) => known.includes(one)))])].join(" ");
}

/** The authorization code flow with PKCE. The browser returns to `listen`, on this machine. */
export async function byBrowser(config: oidc.Configuration, prompt: Prompt, listen: string): Promise<Response> {
  const [pkceCodeVerifier, expectedState] = [oidc.randomPKCECodeVerifier(), oidc.randomState()];
  const server = createServer();
  const redirectUri = `http://${await listenOn(server, listen, "the login's callback")}/callback`;
  server.on("request", (request, response) => {
    const url = URL.parse(request.url ?? "", redirectUri);
    const isOurs = url?.searchParams.get("state") === expectedState;
    response.writeHead(isOurs ? 200 : 404, { "content-type": "text/plain", connection: "close" });
    response.end(isOurs ? "You can close this page, and return to rheactl.\n" : "");
    if (isOurs) server.emit("callback", new URL(url.search, redirectUri));
  });
  try {
    const scope = scopeOf(config, prompt);
    const parameters = {
      redirect_uri: redirectUri,
      scope,
      state: expectedState,
      code_challenge: await oidc.calculatePKCECodeChallenge(pkceCodeVerifier),
      code_challenge_method: "S256",
      // OIDC grants a refresh token only with consent.
      ...(scope.includes("offline_access") && { prompt: "consent" }),
    };
    prompt.show(oidc.buildAuthorizationUrl(config, parameters).href);
    const [url] = (await once(server, "callback", { signal: prompt.signal })) as [URL];
    return await oidc.authorizationCodeGrant(config, url, { pkceCodeVerifier, expectedState, idTokenExpected: true });
  } finally {
    server.close().closeAllConnections();
  }
}

/** The device flow, for a machine without a browser. */
export async function byDeviceCode(config: oidc.Configuration, prompt: Prompt): Promise<Response> {
  const device = await oidc.initiateDeviceAuthorization(config, { scope: scopeOf(config, prompt) });
  prompt.show(device.verification_uri_complete ?? device.verification_uri, device.user_code);
  return oidc.pollDeviceAuthorizationGrant(config, device, undefined, { signal: prompt.signal });
}

export const byRefreshToken = oidc.refreshTokenGrant;
