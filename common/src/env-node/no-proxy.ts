/** Which servers are reached without the proxy that the environment names. */
import { BlockList, isIP } from "node:net";
import { bareHost, portOfUrl } from "../address.js";

const LOOPBACK = ["localhost", "127.0.0.0/8", "::1"];

/**
 * Whether a server is on loopback or in `noProxy`, whose entries are `*`, a CIDR block, or an address or domain with an
 * optional port. A domain includes its subdomains.
 *
 * @param dialect for an entry that begins with `.` or `*.`: Go matches only subdomains, and curl also the domain
 */
export function bypassesProxy(server: URL, noProxy: string | undefined, dialect: "go" | "curl"): boolean {
  const host = bareHost(server.hostname);
  return [...LOOPBACK, ...(noProxy ?? "").toLowerCase().split(/[\s,]+/)].some((entry) => {
    const [, name = entry, port] = /^(\[.+\]|[^:]+):(\d+)$/.exec(entry) ?? [];
    if (port !== undefined && Number(port) !== portOfUrl(server)) return false;
    if (name === "*") return true;
    if (isIP(host) !== 0) return isInSubnet(host, bareHost(name));
    const domain = name.replace(/^\*?\./, "");
    return domain !== "" && (host === (dialect === "go" ? name : domain) || host.endsWith(`.${domain}`));
  });
}

function isInSubnet(host: string, block: string): boolean {
  const [family, maxBits] = isIP(host) === 6 ? (["ipv6", 128] as const) : (["ipv4", 32] as const);
  const [, address = "", bits = maxBits] = /^([^/]+)(?:\/(\d+))?$/.exec(block) ?? [];
  if (isIP(address) !== isIP(host) || Number(bits) > maxBits) return false;
  const subnet = new BlockList();
  subnet.addSubnet(address, Number(bits), family);
  return subnet.check(host, family);
}
