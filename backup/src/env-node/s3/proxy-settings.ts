/** Chooses the HTTP proxy for a server, from the flag or the conventional variables. */
import { BlockList, isIP } from "node:net";
import { RheaError } from "@rhea/common";
import { hostOf, parseHttpUrl, variable, type S3Settings } from "./settings.js";

const LOOPBACK = ["localhost", "127.0.0.0/8", "::1"];

export function portOf({ port, protocol }: URL): string {
  return port || (protocol === "https:" ? "443" : "80");
}

function isInSubnet(host: string, network: string, bits: string | undefined): boolean {
  const [family, maxBits] = isIP(network) === 4 ? (["ipv4", 32] as const) : (["ipv6", 128] as const);
  const length = Number(bits ?? maxBits);
  if (isIP(host) !== isIP(network) || length > maxBits) return false;
  const subnet = new BlockList();
  subnet.addSubnet(network, length, family);
  return subnet.check(host, family);
}

/** An entry of NO_PROXY is `*`, a CIDR block, or an address or domain with an optional port. */
function matches(entry: string, target: URL): boolean {
  const host = hostOf(target);
  const [, network = "", bits] = /^([\da-f.:]+)(?:\/(\d+))?$/.exec(entry) ?? [];
  if (isIP(network) !== 0) return isInSubnet(host, network, bits);
  const [, name = "", port = portOf(target)] = /^(?:\*?\.)?(.+?)(?::(\d+))?$/.exec(entry) ?? [];
  const isSubdomain = name !== "" && isIP(host) === 0 && host.endsWith(`.${name}`);
  return port === portOf(target) && (name === "*" || name === target.hostname || isSubdomain);
}

/** Undefined for a direct connection. Throws INVALID_CONFIG, without quoting a URL, which may contain a password. */
export function chooseProxy(target: URL, { s3Proxy, env = {} }: S3Settings): URL | undefined {
  if (s3Proxy !== undefined) return parseHttpUrl(s3Proxy, "--s3-proxy");
  const inEitherCase = (name: string) => variable(env, name.toLowerCase()) ?? variable(env, name);
  const name = target.protocol === "https:" ? "HTTPS_PROXY" : "HTTP_PROXY";
  const value = inEitherCase(name);
  const exempt = [...LOOPBACK, ...(inEitherCase("NO_PROXY") ?? "").toLowerCase().split(/[\s,]+/)];
  if (value === undefined || exempt.some((entry) => matches(entry, target))) return undefined;
  const text = value.includes("://") ? value : `http://${value}`;
  if (/^https?:/i.test(text) && URL.canParse(text)) return new URL(text);
  throw new RheaError(
    "INVALID_CONFIG",
    `${name}: expected http://[USER:PASSWORD@]HOST[:PORT], or the same with https://`,
  );
}
