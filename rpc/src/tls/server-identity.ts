import { X509Certificate } from "node:crypto";
import { isIPv6 } from "node:net";
import tls, { type PeerCertificate } from "node:tls";

/** As Node's function of this name, which in some releases (22.23, 24.17 and 24.18) matches no IPv6 address. */
export function checkServerIdentity(host: string, certificate: PeerCertificate): Error | undefined {
  // checkIP throws for an address with a zone.
  const [address = ""] = host.split("%");
  if (isIPv6(host) && new X509Certificate(certificate.raw).checkIP(address) !== undefined) return undefined;
  return tls.checkServerIdentity(host, certificate);
}
