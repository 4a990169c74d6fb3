/** Works out when a set of TLS files stops being accepted. */
import type { X509Certificate } from "node:crypto";

const expiryOf = ({ validTo }: X509Certificate): number => Date.parse(validTo) / 1_000;

/**
 * Unix times in seconds. `chain` is a certificate and its intermediates. Of a CA bundle, only the CAs that vouch for
 * the chain count, because it may also hold retired ones. If none does, the bundle lasts as long as its last CA.
 */
export function expiriesOf(
  chain: readonly X509Certificate[],
  trusted: readonly X509Certificate[],
): { readonly certificate: number; readonly ca: number } {
  const byExpiry = trusted.toSorted((a, b) => expiryOf(a) - expiryOf(b));
  const issuerOf = (subject: X509Certificate) =>
    byExpiry.findLast((ca) => subject.checkIssued(ca) && subject.verify(ca.publicKey));
  const issuers = new Set(chain.flatMap((each) => issuerOf(each) ?? []));
  // The loop also visits what it adds, up to a root.
  for (const issuer of issuers) issuers.add(issuerOf(issuer) ?? issuer);
  const cas = issuers.size > 0 ? [...issuers] : byExpiry.slice(-1);
  return { certificate: Math.min(...chain.map(expiryOf)), ca: Math.min(...cas.map(expiryOf)) };
}
