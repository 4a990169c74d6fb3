/** Parses the store settings by which a port or a TLS server name (SNI) selects a keyspace. */
import { RheaError } from "@rhea/common";
import { keyspaceNameProblem } from "@rhea/proto";

export interface KeyspaceRoutes {
  /** Dedicated ports, by keyspace. */
  readonly ports: ReadonlyMap<string, number>;
  /** The keyspace that a server name selects, if any. */
  keyspaceOf(serverName: string): string | undefined;
  /** Whether any port or server name selects the keyspace. */
  has(keyspace: string): boolean;
}

/** The last label is not a number, because clients send no SNI for an IP address. */
const DNS_NAME = /^(?:[a-z0-9-]{1,63}\.)*(?!\d+$)[a-z0-9-]{1,63}$/;

const invalid = (setting: string, text: string, why: string) =>
  new RheaError("INVALID_CONFIG", `etcd.${setting}: ${JSON.stringify(text)}: ${why}`);

function split(setting: string, entry: string): [keyspace: string, value: string] {
  const [keyspace = "", ...rest] = entry.split("=");
  const problem = keyspaceNameProblem(keyspace);
  if (problem !== undefined) throw invalid(setting, entry, problem);
  return [keyspace, rest.join("=")];
}

/**
 * Takes lists of `KEYSPACE=PORT` and `KEYSPACE=HOST`, and a domain in which `KEYSPACE.DOMAIN` selects a keyspace.
 * Throws INVALID_CONFIG.
 */
export function parseKeyspaceRoutes(
  keyspacePorts: readonly string[],
  serverNames: readonly string[],
  domain?: string,
): KeyspaceRoutes {
  const ports = new Map<string, number>();
  for (const entry of keyspacePorts) {
    const [keyspace, text] = split("keyspacePorts", entry);
    const port = Number(text);
    if (!/^[1-9]\d*$/.test(text) || port > 65_535)
      throw invalid("keyspacePorts", entry, "expected KEYSPACE=PORT, with a port from 1 to 65535");
    if (ports.has(keyspace) || [...ports.values()].includes(port))
      throw invalid("keyspacePorts", entry, "its keyspace or port is listed twice");
    ports.set(keyspace, port);
  }
  const byHost = new Map<string, string>();
  for (const entry of serverNames) {
    const [keyspace, host] = split("serverNames", entry);
    if (!DNS_NAME.test(host)) throw invalid("serverNames", entry, "expected KEYSPACE=HOST, with a lower-case DNS name");
    if (byHost.has(host)) throw invalid("serverNames", entry, "its host is listed twice");
    byHost.set(host, keyspace);
  }
  if (domain !== undefined && !DNS_NAME.test(domain))
    throw invalid("keyspaceDomain", domain, "expected a lower-case DNS name");
  const keyspaceOf = (serverName: string): string | undefined => {
    const host = serverName.toLowerCase().replace(/\.$/, "");
    const [label = "", ...rest] = host.split(".");
    return (
      byHost.get(host) ?? (rest.join(".") === domain && keyspaceNameProblem(label) === undefined ? label : undefined)
    );
  };
  const listed = new Set([...ports.keys(), ...byHost.values()]);
  return { ports, keyspaceOf, has: (keyspace) => domain !== undefined || listed.has(keyspace) };
}
