/** Chooses the HTTP proxy for a server, from the flag or the conventional variables. */
import { RheaError } from "@rhea/common";
import { bypassesProxy } from "@rhea/common/env-node";
import { parseHttpUrl, variable, type S3Settings } from "./settings.js";

/** Undefined for a direct connection. Throws INVALID_CONFIG, without quoting a URL, which may contain a password. */
export function chooseProxy(target: URL, { s3Proxy, env = {} }: S3Settings): URL | undefined {
  if (s3Proxy !== undefined) return parseHttpUrl(s3Proxy, "--s3-proxy");
  const inEitherCase = (name: string) => variable(env, name.toLowerCase()) ?? variable(env, name);
  const name = target.protocol === "https:" ? "HTTPS_PROXY" : "HTTP_PROXY";
  const value = inEitherCase(name);
  if (value === undefined || bypassesProxy(target, inEitherCase("NO_PROXY"), "curl")) return undefined;
  const text = value.includes("://") ? value : `http://${value}`;
  if (/^https?:/i.test(text) && URL.canParse(text)) return new URL(text);
  throw new RheaError(
    "INVALID_CONFIG",
    `${name}: expected http://[USER:PASSWORD@]HOST[:PORT], or the same with https://`,
  );
}
