/**
 * Chooses the proxy for an API server as Go's net/http does, and connects through it. client-node ignores HTTPS_PROXY
 * and NO_PROXY.
 */
import http from "node:http";
import https from "node:https";
import { BlockList, isIP, isIPv6 } from "node:net";
import { RheaError } from "@rhea/common";
import { HttpProxyAgent, HttpsProxyAgent } from "hpagent";
import { SocksProxyAgent } from "socks-proxy-agent";

/** Returns a URL's host without the brackets of an IPv6 address. */
export function bareHost(url: URL): string {
  return url.hostname.replace(/^\[|\]$/g, "");
}

/**
 * `proxyUrl`, from the kubeconfig, always applies. The environment's proxy is skipped for loopback and NO_PROXY. Throws
 * INVALID_CONFIG.
 */
export function proxyFor(server: URL, proxyUrl: string | undefined, env: NodeJS.ProcessEnv): URL | undefined {
  if (proxyUrl !== undefined) return parseProxy(proxyUrl, "the kubeconfig's proxy-url");
  const variable = (name: string) => [env[name], env[name.toLowerCase()]].find(Boolean);
  const isSecure = server.protocol === "https:";
  const name = isSecure ? "HTTPS_PROXY" : "HTTP_PROXY";
  const [proxy, host, port] = [variable(name), bareHost(server), server.port || (isSecure ? "443" : "80")];
  if (proxy === undefined || host === "localhost") return undefined;
  const rules = ["127.0.0.0/8", "::1", ...(variable("NO_PROXY") ?? "").toLowerCase().split(",")];
  return rules.some((rule) => matches(rule.trim(), host, port)) ? undefined : parseProxy(proxy, name);
}

function parseProxy(text: string, source: string): URL {
  // Go lets a SOCKS proxy resolve names under either scheme.
  const url = text.includes("://") ? text.replace(/^socks5:/i, "socks5h:") : `http://${text}`;
  if (/^(https?|socks5h):/i.test(url) && URL.canParse(url)) return new URL(url);
  // The text may hold a password.
  throw new RheaError("INVALID_CONFIG", `${source} must be an http, https or socks5 URL`);
}

/**
 * A rule is `*`, a CIDR, or an address or domain with an optional port. A leading `.` or `*.` matches only subdomains.
 */
function matches(rule: string, host: string, port: string): boolean {
  if (rule === "*") return true;
  const [, name = rule, rulePort = port] = /^\[(.+)\]:(\d+)$/.exec(rule) ?? /^([^:]+):(\d+)$/.exec(rule) ?? [];
  if (name === "" || rulePort !== port) return false;
  if (isIP(host) === 0) return host === name || host.endsWith(name.replace(/^(\*?\.)?/, "."));
  const [family, maxBits] = isIPv6(host) ? (["ipv6", 128] as const) : (["ipv4", 32] as const);
  const [, address = "", bits = maxBits] = /^([^/]+)(?:\/(\d+))?$/.exec(name) ?? [];
  if (isIP(address) !== isIP(host) || Number(bits) > maxBits) return false;
  const subnet = new BlockList();
  subnet.addSubnet(address, Number(bits), family);
  return subnet.check(host, family);
}

/** Makes a keep-alive agent for one server. `tls` applies to the server, not to the proxy. */
export function createAgent(server: URL, proxy: URL | undefined, tls: https.AgentOptions): http.Agent {
  const isSecure = server.protocol === "https:";
  const options = { ...tls, keepAlive: true };
  if (proxy === undefined) return isSecure ? new https.Agent(options) : new http.Agent(options);
  if (proxy.protocol === "socks5h:") return new SocksProxyAgent(proxy, options);
  // hpagent copies `host` into its CONNECT request, where an IPv6 address needs its brackets.
  const tunnel = { ...options, proxy, host: server.hostname };
  return isSecure ? new HttpsProxyAgent(tunnel) : new HttpProxyAgent(tunnel);
}
