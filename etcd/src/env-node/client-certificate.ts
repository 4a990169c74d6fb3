/** Reads a TLS client's certificate for the etcd port, and finds out which CA it descends from. */
import { createHash } from "node:crypto";
import type { PeerCertificate } from "node:tls";
import { RheaError, asBuffer, type Clock } from "@rhea/common";
import { isSignedBy, parseUntrustedCertificate } from "@rhea/rpc";
import type { ClientCertificate } from "../call.js";

/** Extended key usages: client authentication, and any. */
const CLIENT_USAGES = ["1.3.6.1.5.5.7.3.2", "2.5.29.37.0"];
const MAX_CACHED_SIGNATURES = 256;

type Validity = Readonly<Record<"validFrom" | "validTo", string>>;

export interface PresentedCertificate extends ClientCertificate {
  /** Unix time. */
  readonly expiresMs: number;
}

function isValidAt({ validFrom, validTo }: Validity, nowMs: number): boolean {
  return Date.parse(validFrom) <= nowMs && nowMs <= Date.parse(validTo);
}

/** If there are several common names, the last counts, as in etcd. */
function commonNameOf(name: { readonly CN?: string | string[] | undefined } | undefined): string {
  return [name?.CN ?? []].flat().at(-1) ?? "";
}

/**
 * Caches verified signatures. A check takes a fifth of a new connection's time, and a kube-apiserver opens a hundred
 * connections with one certificate.
 */
export class SignatureCache {
  /** The signer's validity period, keyed by the digests of both certificates. Oldest entry first. */
  readonly #good = new Map<string, Validity>();

  get count(): number {
    return this.#good.size;
  }

  hasSigned(authority: Uint8Array, leaf: Buffer, nowMs: number): boolean {
    const key = [authority, leaf].map((der) => createHash("sha256").update(der).digest("base64")).join();
    const validity = this.#good.get(key) ?? validityOfSigner(authority, leaf);
    if (validity === undefined) return false;
    const [oldest = ""] = this.#good.set(key, validity).keys();
    if (this.#good.size > MAX_CACHED_SIGNATURES) this.#good.delete(oldest);
    return isValidAt(validity, nowMs);
  }
}

/** The CA's validity period, or undefined if the CA did not sign `leaf`. */
function validityOfSigner(authority: Uint8Array, leaf: Buffer): Validity | undefined {
  try {
    const signer = parseUntrustedCertificate(asBuffer(authority));
    const { ca, validFrom, validTo } = signer;
    return ca && isSignedBy(leaf, signer) ? { validFrom, validTo } : undefined;
  } catch {
    return undefined; // what cannot be read as a CA has signed nothing
  }
}

/** OpenSSL's result, where the handshake knew the keyspace's CAs. */
export interface Verification {
  readonly error: string | undefined;
  /** In DER, as the client sent them. */
  readonly intermediates: readonly Buffer[];
}

/** Undefined if the client sent none. Throws PERMISSION_DENIED if it is not valid now, or not for clients. */
export function readClientCertificate(
  leaf: Partial<PeerCertificate>,
  clock: Clock,
  signatures: SignatureCache,
  verification?: Verification,
): PresentedCertificate | undefined {
  const refusal = (why: string) => new RheaError("PERMISSION_DENIED", why);
  const { raw, subject, issuer, valid_from: validFrom = "", valid_to: validTo = "", ext_key_usage: usages } = leaf;
  if (raw === undefined) return undefined;
  if (!isValidAt({ validFrom, validTo }, clock.wallMs()))
    throw refusal(`the client's certificate is valid from ${validFrom} to ${validTo}: renew it, and check the clocks`);
  if (usages?.some((usage) => CLIENT_USAGES.includes(usage)) === false)
    throw refusal("the client's certificate is not for clients: issue it with the extended key usage clientAuth");
  // Node does not report the CA at which OpenSSL's chain ended, and removing that CA must end the connection.
  const path = new Set<Buffer>([raw]);
  const intermediates = verification?.error === undefined ? (verification?.intermediates ?? []) : [];
  for (const child of path)
    for (const parent of intermediates) if (signatures.hasSigned(parent, child, clock.wallMs())) path.add(parent);
  return {
    issuer: commonNameOf(issuer),
    commonName: commonNameOf(subject),
    expiresMs: Date.parse(validTo),
    chainError: verification?.error,
    isSignedBy: (authority) => [...path].some((der) => signatures.hasSigned(authority, der, clock.wallMs())),
  };
}
