/** What a client's certificate says, and who has signed it. The handshake has judged nothing but its shape and that the client has its key. */
import type { X509Certificate } from "node:crypto";
import { RheaError, asBuffer, type Clock } from "@rhea/common";
import { readPlainCertificate } from "@rhea/common/env-node";
import type { ClientCertificate } from "../call.js";

/** Extended key usages: client authentication, and any. */
const CLIENT_USAGES = ["1.3.6.1.5.5.7.3.2", "2.5.29.37.0"];

export interface ShownCertificate extends ClientCertificate {
  /** Unix time. */
  readonly expiresMs: number;
}

function isValidAt({ validFrom, validTo }: X509Certificate, nowMs: number): boolean {
  return Date.parse(validFrom) <= nowMs && nowMs <= Date.parse(validTo);
}

/** Of several the last counts, as in etcd. */
function commonNameOf(name: { readonly CN?: string | string[] | undefined } | undefined): string {
  return [name?.CN ?? []].flat().at(-1) ?? "";
}

function hasSigned(authority: Uint8Array, leaf: X509Certificate, nowMs: number): boolean {
  try {
    const signer = readPlainCertificate(asBuffer(authority));
    return signer.ca && isValidAt(signer, nowMs) && leaf.checkIssued(signer) && leaf.verify(signer.publicKey);
  } catch {
    return false; // what cannot be read as a CA has signed nothing
  }
}

/** Throws PERMISSION_DENIED if there is none, or if no CA's signature could make it good. */
export function readClientCertificate(leaf: X509Certificate | undefined, clock: Clock): ShownCertificate {
  const refusal = (why: string) => new RheaError("PERMISSION_DENIED", why);
  if (leaf === undefined) throw refusal("the client has shown no certificate: give it one of its keyspace");
  if (!isValidAt(leaf, clock.wallMs()))
    throw refusal(
      `the client's certificate is valid from ${leaf.validFrom} to ${leaf.validTo}: renew it, and check the clocks`,
    );
  const usages = leaf.keyUsage as readonly string[] | undefined;
  if (usages?.some((usage) => CLIENT_USAGES.includes(usage)) === false)
    throw refusal("the client's certificate is not for clients: issue it with the extended key usage clientAuth");
  // The texts `subject` and `issuer` are escaped.
  const { subject, issuer } = leaf.toLegacyObject();
  return {
    issuer: commonNameOf(issuer),
    commonName: commonNameOf(subject),
    expiresMs: Date.parse(leaf.validTo),
    isSignedBy: (authority) => hasSigned(authority, leaf, clock.wallMs()),
  };
}
