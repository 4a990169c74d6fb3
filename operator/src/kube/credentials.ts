/**
 * Turns a kubeconfig's user into request headers and a client certificate. client-node would ignore `as-groups`,
 * `as-uid` and `as-user-extra`.
 */
import { existsSync } from "node:fs";
import { KubeConfig } from "@kubernetes/client-node";
import { RheaError } from "@rhea/common";
import { readTextFile } from "@rhea/common/env-node";
import { defined } from "../defined.js";
import { runExecPlugin, type ExecCredential } from "./exec-plugin.js";
import type { Section } from "./kubeconfig-section.js";
import type { KubeContext } from "./kubeconfig.js";

interface Credentials {
  readonly headers: Record<string, string | string[]>;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
}

/**
 * Returns a function that rereads files on each call, and caches a plugin's credential until it expires. Calls must not
 * overlap.
 */
export function credentialSource(
  { server, cluster, user }: KubeContext,
  signal: AbortSignal,
): () => Promise<Credentials> {
  const provider = authProvider(user);
  let cached: ExecCredential | undefined;
  return async () => {
    const headers = impersonation(user);
    // Secrets are sent unencrypted only if the kubeconfig declares the cluster insecure.
    if (server.startsWith("http:") && !cluster.flag("insecure-skip-tls-verify")) return { headers };
    let authorization = staticAuthorization(user) ?? (await provider?.());
    let cert = user.pem("client-certificate");
    let key = cert === undefined ? undefined : user.pem("client-key");
    if ((authorization ?? cert) === undefined && user.fields["exec"]) {
      if (cached === undefined || cached.expiresMs <= Date.now())
        cached = await runExecPlugin(user.section("exec"), cluster, signal);
      ({ cert, key } = cached);
      if (cached.token !== undefined) authorization = `Bearer ${cached.token}`;
    }
    if (authorization !== undefined) headers["authorization"] = authorization;
    return { headers, cert, key };
  };
}

function staticAuthorization(user: Section): string | undefined {
  const [token, file] = [user.text("token"), user.path("tokenFile") ?? user.path("token-file")];
  if (file !== undefined && (token === undefined || existsSync(file))) return `Bearer ${readTextFile(file).trim()}`;
  if (token !== undefined) return `Bearer ${token}`;
  const name = user.text("username");
  return name === undefined
    ? undefined
    : `Basic ${Buffer.from(`${name}:${user.text("password") ?? ""}`).toString("base64")}`;
}

function impersonation(user: Section): Credentials["headers"] {
  const name = user.text("as");
  if (name === undefined) return {};
  // Node writes header values as Latin-1.
  const utf8 = (text: string) => Buffer.from(text).toString("latin1");
  const headers: Credentials["headers"] = {
    "impersonate-user": utf8(name),
    "impersonate-group": user.texts("as-groups").map(utf8),
    ...defined({ "impersonate-uid": user.text("as-uid") }),
  };
  const extra = user.section("as-user-extra");
  for (const key of Object.keys(extra.fields))
    headers[`impersonate-extra-${encodeURIComponent(key)}`] = extra.texts(key).map(utf8);
  return headers;
}

/** Delegates the legacy `auth-provider`, such as `oidc`, to client-node. */
function authProvider(user: Section): (() => Promise<string>) | undefined {
  if (!user.fields["auth-provider"]) return undefined;
  const config = new KubeConfig();
  config.loadFromClusterAndUser(
    { name: "unused", server: "https://unused.invalid", skipTLSVerify: false },
    { name: "user", authProvider: user.fields["auth-provider"] },
  );
  return async () => {
    const headers: Record<string, string> = {};
    await config.applyToHTTPSOptions({ headers }).catch((cause: unknown) => {
      throw user.invalid("auth-provider", `failed: ${RheaError.from(cause).message}`);
    });
    const authorization = headers["Authorization"];
    if (authorization === undefined) throw user.invalid("auth-provider", "gave no token: log in again");
    return authorization;
  };
}
