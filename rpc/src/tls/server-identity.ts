import { X509Certificate } from "node:crypto";
import { isIPv6 } from "node:net";
import tls, { type PeerCertificate } from "node:tls";

/**
 * Returns an error unless the certificate is issued for `host`; the chain is not verified here. It wraps Node's
 * function of this name, which matches no IPv6 address in some releases (22.23, 24.17 and 24.18). Pass an IPv6 address
 * without brackets.
 */
export function checkServerIdentity(host: string, certificate: PeerCertificate): Error | undefined {
  // checkIP throws for an address with a zone.
  const [address = ""] = host.split("%");
  if (isIPv6(host) && new X509Certificate(certificate.raw).checkIP(address) !== undefined) return undefined;
  return tls.checkServerIdentity(host, certificate);
}
