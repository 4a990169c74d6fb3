/**
 * Size and key-type limits for untrusted certificates, which bound the time that OpenSSL spends on them. The etcd port
 * uses them, since it may not know a client's CA during the handshake. No signature is checked here.
 */
import type { X509Certificate } from "node:crypto";
import { DER, Reader, certificateOf, partsOf } from "./handshake-filter.js";

const CHAIN_CERTIFICATES = 3;
/**
 * OpenSSL copies the issuer's name for each distribution point, and compares each alternative name with each
 * constraint.
 */
const MAX_BYTES = {
  certificate: 4_096,
  name: 512,
  extension: 1_024,
  "RSA modulus": 1_025,
  "RSA exponent": 4,
} as const;
/** Limits CRL distribution points. A certificate with 165 of them takes 1 MiB while its connection is open. */
const DISTRIBUTION_POINTS = { oid: "551d1f", max: 4 } as const;
const RSA = "06092a864886f70d0101010500";
/** Ed25519, and P-256, P-384 and P-521 by name. */
const CURVES = [
  "06032b6570",
  ...["06082a8648ce3d030107", "06052b81040022", "06052b81040023"].map((curve) => `06072a8648ce3d0201${curve}`),
];

function requireShort(what: keyof typeof MAX_BYTES, { length }: Buffer): void {
  if (length > MAX_BYTES[what])
    throw new Error(`a client's ${what} has ${length} bytes; at most ${MAX_BYTES[what]} are allowed`);
}

function checkKey(key: Reader): void {
  const algorithm = key.der(DER.sequence).rest.toString("hex");
  if (CURVES.includes(algorithm)) return;
  if (algorithm !== RSA) throw new Error("a client's key is none of RSA, P-256, P-384, P-521 and Ed25519");
  const numbers = new Reader(key.der(DER.bits).rest.subarray(1)).der(DER.sequence);
  requireShort("RSA modulus", numbers.der(DER.integer).rest);
  requireShort("RSA exponent", numbers.der(DER.integer).rest);
}

function checkExtension(extension: Reader): void {
  const { oid, max } = DISTRIBUTION_POINTS;
  requireShort("extension", extension.rest);
  if (extension.der(DER.oid).rest.toString("hex") !== oid) return;
  if (extension.rest[0] === DER.boolean) extension.der(DER.boolean);
  const points = extension.der(DER.octets).der(DER.sequence);
  for (let count = 0; count < max && points.rest.length > 0; count++) points.der(DER.sequence);
  if (points.rest.length > 0) throw new Error(`a certificate has over ${max} CRL distribution points`);
}

function checkShape(der: Buffer): void {
  requireShort("certificate", der);
  const { issuer, subject, afterSubject } = partsOf(der);
  requireShort("name", issuer);
  requireShort("name", subject);
  const fields = new Reader(afterSubject);
  checkKey(fields.der(DER.sequence));
  if (fields.rest.length === 0) return;
  for (const extensions = fields.der(DER.extensions).der(DER.sequence); extensions.rest.length > 0;)
    checkExtension(extensions.der(DER.sequence));
}

/**
 * Throws if the chain (DER) is too long, or a certificate exceeds the limits. The etcd port also applies it to the
 * client CAs that keyspaces have stored, so a lower limit can refuse CAs that are in use.
 */
export function checkChainLimits(chain: readonly Buffer[]): void {
  if (chain.length > CHAIN_CERTIFICATES) throw new Error(`a chain of over ${CHAIN_CERTIFICATES} certificates`);
  for (const der of chain) checkShape(der);
}

/** Parses DER. Throws if it is malformed or exceeds the limits. */
export function parseUntrustedCertificate(der: Buffer): X509Certificate {
  checkShape(der);
  return certificateOf(der);
}
