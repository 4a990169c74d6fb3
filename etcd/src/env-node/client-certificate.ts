/** What a client's certificate says, and who has signed it. The handshake has judged nothing but its shape and that the client has its key. */
import type { PeerCertificate } from "node:tls";
import { RheaError, asBuffer, type Clock } from "@rhea/common";
import { isSignedBy, readPlainCertificate } from "@rhea/common/env-node";
import type { ClientCertificate } from "../call.js";

/** Extended key usages: client authentication, and any. */
const CLIENT_USAGES = ["1.3.6.1.5.5.7.3.2", "2.5.29.37.0"];

export interface ShownCertificate extends ClientCertificate {
  /** Unix time. */
  readonly expiresMs: number;
}

function isValidAt({ validFrom, validTo }: Readonly<Record<"validFrom" | "validTo", string>>, nowMs: number): boolean {
  return Date.parse(validFrom) <= nowMs && nowMs <= Date.parse(validTo);
}

/** Of several the last counts, as in etcd. */
function commonNameOf(name: { readonly CN?: string | string[] | undefined } | undefined): string {
  return [name?.CN ?? []].flat().at(-1) ?? "";
}

function hasSigned(authority: Uint8Array, leaf: Buffer, nowMs: number): boolean {
  try {
    const signer = readPlainCertificate(asBuffer(authority));
    return signer.ca && isValidAt(signer, nowMs) && isSignedBy(leaf, signer);
  } catch {
    return false; // what cannot be read as a CA has signed nothing
  }
}

/** Throws PERMISSION_DENIED if there is none, or if no CA's signature could make it good. */
export function readClientCertificate(leaf: Partial<PeerCertificate>, clock: Clock): ShownCertificate {
  const refusal = (why: string) => new RheaError("PERMISSION_DENIED", why);
  const { raw, subject, issuer, valid_from: validFrom = "", valid_to: validTo = "", ext_key_usage: usages } = leaf;
  if (raw === undefined) throw refusal("the client has shown no certificate: give it one of its keyspace");
  if (!isValidAt({ validFrom, validTo }, clock.wallMs()))
    throw refusal(`the client's certificate is valid from ${validFrom} to ${validTo}: renew it, and check the clocks`);
  if (usages?.some((usage) => CLIENT_USAGES.includes(usage)) === false)
    throw refusal("the client's certificate is not for clients: issue it with the extended key usage clientAuth");
  return {
    issuer: commonNameOf(issuer),
    commonName: commonNameOf(subject),
    expiresMs: Date.parse(validTo),
    isSignedBy: (authority) => hasSigned(authority, raw, clock.wallMs()),
  };
}
