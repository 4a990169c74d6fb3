/** Finds the gateway and the credentials for it: by flag, by variable, or from `rheactl login`. */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { RheaError, credentialsDirOf, tokenLoginOf, type GatewayOptions, type TlsFiles } from "@rhea/common";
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

/** What the flags and variables say. */
export function givenCredentials(search: GatewaySearch): Omit<GatewayOptions, "url"> {
  const { cwd, env, tls } = search;
  const path = (file: string | undefined) => (file ? resolve(cwd, expandHome(file, cwd)) : undefined);
  const [{ user, tokenFile }, folder] = [tokenLoginOf(env), path(credentialsDirOf(env))];
  const folderCa = folder !== undefined && existsSync(join(folder, "ca.crt")) ? join(folder, "ca.crt") : undefined;
  return {
    user: search.user ?? user,
    tokenFile: path(search.tokenFile ?? tokenFile),
    caFile: path(tls?.caFile ?? env["RHEA_CA_FILE"]) ?? folderCa,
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
  const { url: listed, user, tokenFile } = tokenLoginOf(search.env);
  // RHEA_USER alone must not put the saved login before a cluster that another variable or a folder names.
  const named = search.gatewayUrl ?? search.tokenFile ?? search.user ?? tokenFile ?? (listed && user);
  if (named === undefined) return undefined;
  const [given, url] = [givenCredentials(search), search.gatewayUrl ?? listed];
  const hasCredentials = (given.tokenFile ?? given.certFile ?? given.keyFile) !== undefined;
  const found = (hasCredentials ? undefined : savedGateway(search, url)) ?? (url && { ...given, url });
  if (found) return found;
  const advice = "pass --gateway-url, set RHEA_ENDPOINTS to its URL, or run rheactl login";
  throw new RheaError("INVALID_ARGUMENT", `a token file or a user is given, which needs a gateway: ${advice}`);
}
