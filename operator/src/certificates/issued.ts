/** Checks a certificate that an issuer has signed, before it may replace a working one. */
import { intermediatesPem } from "./authority.js";
import { readCertificates, withAncestors } from "./ca-bundle.js";
import type { CertificateInput, DesiredLeaf, IssuedCertificate } from "./input.js";
import { isRevoked, issuedRenewalTimeMs, mismatchOf } from "./leaf.js";
import { describe, hasEndorsement, isPair, isSignedBy } from "./parse.js";
import { verificationError } from "./verify.js";

/** An issuer's answer in PEM, and the private key of the request. */
interface Answer {
  readonly certPem: string;
  /** The top of its chain. Some issuers leave it empty. */
  readonly caPem: string;
  readonly keyPem: string;
  /** Of the key that has endorsed the request. */
  readonly endorserId: string;
}

/** A string says why the certificate cannot be used, as a sentence about "it". */
export async function readIssued(
  { certPem, caPem, keyPem, endorserId }: Answer,
  wanted: DesiredLeaf,
  { nowMs, policy }: Pick<CertificateInput, "nowMs" | "policy">,
): Promise<IssuedCertificate | string> {
  const all = readCertificates(`${certPem}\n${caPem}`);
  if (typeof all === "string") return `it ${all}`;
  const [leaf = "", ...above] = all;
  const info = describe(leaf);
  if (!isPair(leaf, keyPem)) return "it is for another key";
  if (info.isCa) return "it is a CA: let the issuer sign end-entity certificates";
  const mismatch = mismatchOf(wanted, info, "at least");
  if (mismatch !== undefined) return `${mismatch}: let the issuer keep the request's names and URI`;
  if (!hasEndorsement(leaf, endorserId))
    return "it lacks the request's second URI: let the issuer keep URIs that begin with rhea-endorsement://";
  if (isRevoked(wanted, info)) return "it was requested before its holder's revocation";
  const signer = above.find((each) => isSignedBy(leaf, each));
  const certificates = signer === undefined ? [] : withAncestors([signer, ...above]);
  // Earlier releases and many other TLS clients trust nothing but a root.
  if (signer === undefined || !certificates.some((each) => describe(each).isSelfSigned))
    return `it came without the chain from ${info.issuer} to a self-signed root: add that chain to the issuer`;
  const ca = { certificates, info: describe(signer), keyPem: undefined };
  const pair = { certPem: leaf + intermediatesPem(ca), keyPem };
  const roles = wanted.usages === "both" ? (["server", "client"] as const) : [wanted.usages];
  const error = await verificationError(pair, ca.certificates.join(""), roles);
  if (error !== undefined) return `it does not verify as a ${roles.join(" and ")} certificate (${error})`;
  const dueMs = issuedRenewalTimeMs([leaf], ca, policy);
  if (dueMs <= nowMs) return "it or one of its CAs has expired, or is about to: renew the CA, and check the clocks";
  return { ...pair, ca, notBeforeMs: info.notBeforeMs, requestedAtMs: info.issuedAtMs, dueMs };
}
