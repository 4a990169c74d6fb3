/**
 * Chooses the proxy for an API server as Go's net/http does, and connects through it. client-node ignores HTTPS_PROXY
 * and NO_PROXY.
 */
import http from "node:http";
import https from "node:https";
import { RheaError } from "@rhea/common";
import { bypassesProxy } from "@rhea/common/env-node";
import { HttpProxyAgent, HttpsProxyAgent } from "hpagent";
import { SocksProxyAgent } from "socks-proxy-agent";

/**
 * `proxyUrl`, from the kubeconfig, always applies. The environment's proxy is skipped for loopback and NO_PROXY. Throws
 * INVALID_CONFIG.
 */
export function proxyFor(server: URL, proxyUrl: string | undefined, env: NodeJS.ProcessEnv): URL | undefined {
  if (proxyUrl !== undefined) return parseProxy(proxyUrl, "the kubeconfig's proxy-url");
  const variable = (name: string) => [env[name], env[name.toLowerCase()]].find(Boolean);
  const name = server.protocol === "https:" ? "HTTPS_PROXY" : "HTTP_PROXY";
  const proxy = variable(name);
  return proxy === undefined || bypassesProxy(server, variable("NO_PROXY"), "go") ? undefined : parseProxy(proxy, name);
}

function parseProxy(text: string, source: string): URL {
  // Go lets a SOCKS proxy resolve names under either scheme.
  const url = text.includes("://") ? text.replace(/^socks5:/i, "socks5h:") : `http://${text}`;
  if (/^(https?|socks5h):/i.test(url) && URL.canParse(url)) return new URL(url);
  // The text may hold a password.
  throw new RheaError("INVALID_CONFIG", `${source} must be an http, https or socks5 URL`);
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
