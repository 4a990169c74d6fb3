/** Addresses of the form `host:port`, with an IPv6 host in brackets. */

/** Removes the brackets of an IPv6 host, as in a URL's `hostname`. */
export const bareHost = (host: string): string => host.replace(/^\[|\]$/g, "");

/** The host has no brackets. Without a port, it is the whole text, and the port is NaN. */
export function splitAddress(address: string): { readonly host: string; readonly port: number } {
  const [, host = address, port] = /^(.*):(\d+)$/.exec(address) ?? [];
  return { host: bareHost(host), port: Number(port) };
}

export function joinAddress(host: string, port: number | string): string {
  return `${host.includes(":") ? `[${bareHost(host)}]` : host}:${port}`;
}

export const withPort = (address: string, port: number): string => joinAddress(splitAddress(address).host, port);

/** The port to connect to, also where the URL names none. */
export const portOfUrl = ({ port, protocol }: URL): number => Number(port || (protocol === "https:" ? 443 : 80));
