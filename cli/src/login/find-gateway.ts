/** Finds the gateway and the credentials for it: by flag, by variable, or from `rheactl login`. */
import { resolve } from "node:path";
import { RheaError, type GatewayOptions, type TlsFiles } from "@rhea/common";
import { expandHome } from "@rhea/common/env-node";
import { loginFolder, readLogin, tokenFileIn } from "./saved-login.js";

export interface GatewaySearch {
  /** `--gateway-url`, `--user` and `--token-file`. */
  readonly gatewayUrl?: string | undefined;
  readonly user?: string | undefined;
  readonly tokenFile?: string | undefined;
  /** `--ca-file`, `--cert-file`, `--key-file`. */
  readonly tls?: { readonly [Name in keyof TlsFiles]?: string | undefined } | undefined;
  readonly cwd: string;
  readonly env: Readonly<Record<string, string | undefined>>;
}

function variable({ env }: GatewaySearch, name: string): string | undefined {
  if (env[name]?.trim() === "") throw new RheaError("INVALID_CONFIG", `${name} is empty: give it a value, or unset it`);
  return env[name];
}

/** What the flags and variables say. */
export function givenCredentials(search: GatewaySearch): Omit<GatewayOptions, "url"> {
  const { cwd, env, tls } = search;
  const path = (file: string | undefined) => (file ? resolve(cwd, expandHome(file, cwd)) : undefined);
  return {
    user: search.user ?? variable(search, "RHEA_USER"),
    tokenFile: path(search.tokenFile ?? variable(search, "RHEA_TOKEN_FILE")),
    caFile: path(tls?.caFile ?? env["RHEA_CA_FILE"]),
    certFile: path(tls?.certFile ?? env["RHEA_CERT_FILE"]),
    keyFile: path(tls?.keyFile ?? env["RHEA_KEY_FILE"]),
  };
}

/** The saved login, unless `url` is another gateway's. */
export function savedGateway(search: GatewaySearch, url?: string): GatewayOptions | undefined {
  const folder = loginFolder(search.env);
  const saved = folder === undefined ? undefined : readLogin(folder);
  if (folder === undefined || saved === undefined) return undefined;
  if (url !== undefined && URL.parse(url)?.href !== new URL(saved.url).href) return undefined;
  const { user = saved.user, caFile = saved.caFile } = givenCredentials(search);
  const refresh = async (): Promise<void> => {
    const now = readLogin(folder);
    // After a login to another gateway, the file has a token that this one must not get.
    if (now?.url !== saved.url || Date.now() >= now.renewAtMs)
      await (await import("./renew.js")).renewLogin(folder, saved.url);
  };
  return { url: saved.url, user, caFile, tokenFile: tokenFileIn(folder), refresh };
}

/**
 * The gateway of `--gateway-url`, or else the first in RHEA_ENDPOINTS if a token or a user is given too. Throws
 * INVALID_ARGUMENT for a token without a gateway, since the command would otherwise run with other credentials.
 */
export function namedGateway(search: GatewaySearch): GatewayOptions | undefined {
  const given = givenCredentials(search);
  const listed = search.env["RHEA_ENDPOINTS"]?.match(/https?:\/\/[^\s,]+/)?.[0];
  const wantsGateway = (given.tokenFile ?? given.user) !== undefined;
  const url = search.gatewayUrl ?? (wantsGateway ? listed : undefined);
  const hasCredentials = (given.tokenFile ?? given.certFile ?? given.keyFile) !== undefined;
  if (url === undefined && !wantsGateway) return undefined;
  const found = (hasCredentials ? undefined : savedGateway(search, url)) ?? (url && { ...given, url });
  if (found) return found;
  const advice = "pass --gateway-url, set RHEA_ENDPOINTS to its URL, or run rheactl login";
  throw new RheaError("INVALID_ARGUMENT", `a token file or a user is given, which needs a gateway: ${advice}`);
}
