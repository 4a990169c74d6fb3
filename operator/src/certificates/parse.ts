/** Parses PEM certificates, and checks key pairs and signatures, for the certificate planner. */
import { X509Certificate, createHash, createPrivateKey } from "node:crypto";
import { pemCertificates } from "@rhea/common";
import { CaFile, endorsementOf, isEndorsedBy, issuedAtMs } from "@rhea/rpc";

const SERVER_AUTH = "1.3.6.1.5.5.7.3.1";
const CLIENT_AUTH = "1.3.6.1.5.5.7.3.2";
/** The critical extension basicConstraints with CA:TRUE and pathlen:0, in DER. */
const PATH_LENGTH_ZERO = Buffer.from("0603551d130101ff040830060101ff020100", "hex");

/** The extended key usage. */
export type Usage = "server" | "client" | "both";

/** The parsed fields of a certificate. */
export interface CertificateInfo {
  readonly subject: string;
  readonly issuer: string;
  readonly notBeforeMs: number;
  /** What a revocation is compared with. */
  readonly issuedAtMs: number;
  /** The end of its validity, or of its endorsement if that is earlier. */
  readonly notAfterMs: number;
  readonly dnsNames: readonly string[];
  readonly ipAddresses: readonly string[];
  /** Without an endorsement. */
  readonly uris: readonly string[];
  /** Hexadecimal, upper case. */
  readonly serial: string;
  /** SHA-256 of the whole certificate, hexadecimal. */
  readonly fingerprint: string;
  /** Whether it may sign certificates. */
  readonly isCa: boolean;
  readonly isSelfSigned: boolean;
  /** It is a CA that may sign no other CA, like those that the operator generates. */
  readonly signsOnlyLeaves: boolean;
  /** Absent: neither. */
  readonly usages: Usage | undefined;
}

/** The cache size. Every reconcile checks the certificates, and a signature takes 0.2 ms. */
const CACHE_SIZE = 4_096;

/**
 * Memoizes a pure function of one or two PEM texts. The cache is keyed by their hash, so it retains no private key.
 * Callers share the results, and must not change them.
 */
export function memoize<T>(compute: (one: string, other: string) => T): (one: string, other?: string) => T {
  const cache = new Map<string, T>();
  return (one, other = "") => {
    const key = createHash("sha256").update(`${one.length} ${one}${other}`).digest("base64");
    const before = cache.get(key);
    if (before !== undefined) return before;
    const result = compute(one, other);
    if (cache.size >= CACHE_SIZE) cache.clear();
    cache.set(key, result);
    return result;
  };
}

/** Splits PEM into its certificates. */
export function splitPem(text: string): string[] {
  return pemCertificates(text).map((block) => `${block}\n`);
}

function usagesOf(certificate: X509Certificate): Usage | undefined {
  // The declaration says string[], but a certificate without the extension has none.
  const purposes = Array.isArray(certificate.keyUsage) ? certificate.keyUsage : [];
  const isServer = purposes.includes(SERVER_AUTH);
  const isClient = purposes.includes(CLIENT_AUTH);
  if (isServer && isClient) return "both";
  if (isServer) return "server";
  return isClient ? "client" : undefined;
}

/** One spelling per address: IPv6 has many. */
export function canonicalAddress(address: string): string {
  if (!address.includes(":")) return address;
  try {
    return new URL(`http://[${address}]`).hostname.slice(1, -1);
  } catch {
    return address; // no address: it equals nothing but itself
  }
}

/** Describes the first certificate of a PEM text. Throws for a text without one. */
export const describe = memoize((certPem): CertificateInfo => {
  const certificate = new X509Certificate(certPem);
  const names = (certificate.subjectAltName ?? "").split(", ");
  const namesOf = (prefix: string): string[] =>
    names.filter((name) => name.startsWith(prefix)).map((name) => name.slice(prefix.length));
  return {
    subject: certificate.subject.replaceAll("\n", ", "),
    issuer: certificate.issuer.replaceAll("\n", ", "),
    notBeforeMs: Date.parse(certificate.validFrom),
    issuedAtMs: issuedAtMs(certificate),
    notAfterMs: Math.min(
      Date.parse(certificate.validTo),
      endorsementOf(certificate.subjectAltName)?.untilMs ?? Infinity,
    ),
    dnsNames: namesOf("DNS:"),
    ipAddresses: namesOf("IP Address:").map(canonicalAddress),
    uris: namesOf("URI:").filter((uri) => endorsementOf(`URI:${uri}`) === undefined),
    serial: certificate.serialNumber,
    fingerprint: createHash("sha256").update(certificate.raw).digest("hex"),
    isCa: certificate.ca,
    isSelfSigned: certificate.checkIssued(certificate) && certificate.verify(certificate.publicKey),
    signsOnlyLeaves: certificate.raw.includes(PATH_LENGTH_ZERO),
    usages: usagesOf(certificate),
  };
});

/** Reads a CA file as stores and clients do. Throws if a certificate cannot be read. */
export const parseCaFile = memoize((pem): CaFile => new CaFile(pem));

/** Whether the private key belongs to the first certificate of the text. False for what cannot be read. */
export const isPair = memoize((certPem, keyPem): boolean => {
  try {
    return new X509Certificate(certPem).checkPrivateKey(createPrivateKey(keyPem));
  } catch {
    return false; // not readable, so no pair
  }
});

/** Whether the first certificate of `certPem` carries a signature of that of `caPem`, in whose name it was issued. */
export const isSignedBy = memoize((certPem, caPem): boolean => {
  try {
    const [certificate, ca] = [new X509Certificate(certPem), new X509Certificate(caPem)];
    return certificate.checkIssued(ca) && certificate.verify(ca.publicKey);
  } catch {
    return false; // not readable, so not signed
  }
});

/** Whether the first certificate of the text has an endorsement from the endorser with this id. */
export const hasEndorsement = memoize((certPem, id): boolean => isEndorsedBy(new X509Certificate(certPem), id));
