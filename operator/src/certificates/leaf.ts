/**
 * Checks one leaf certificate's Secret, and plans its renewal or the update of its CA bundle.
 *
 * Pure: execute.ts generates the keys. A CA rotation counts its waits from the `writtenAt` annotation, so a Secret
 * without a plausible one is rewritten even if nothing else differs. A certificate that is due stays in place while the
 * active CA has no key to sign another, and no issuer has signed one.
 */
import type { Authority, SecretContent, Trust } from "./authority.js";
import { intermediatesPem, isSameAuthority } from "./authority.js";
import { formatChains, readCertificates, readChains } from "./ca-bundle.js";
import { readEndorser } from "./endorser.js";
import { canonicalAddress, describe, hasEndorsement, isPair, isSignedBy, type CertificateInfo } from "./parse.js";
import type { CertificateInput, CertificatePolicy, DesiredLeaf } from "./input.js";
import type { CertificateRequest, KeyPair } from "./issue.js";

/** The annotations in which the operator records state on its Secrets. */
export const ANNOTATIONS = {
  /** On the authority's Secret: the last `rotate-ca` that was fulfilled. */
  rotatedCa: "rheakv.io/rotated-ca",
  /** On the authority's Secret: the issuer whose CA is the newest one there. */
  issuer: "rheakv.io/issuer",
  /** On a certificate's Secret: the last `rotate-certificates` that was fulfilled. */
  rotatedCertificates: "rheakv.io/rotated-certificates",
  /** On a certificate's Secret: when it was last written, except for an issuer's renewal. ISO 8601. */
  writtenAt: "rheakv.io/written-at",
} as const;

/** A write to a certificate's Secret. */
export interface LeafAction {
  readonly kind: "write-leaf";
  readonly name: string;
  readonly reason: string;
  /** The entries that the operator manages, except a certificate and key that are yet to be issued. */
  readonly data: Readonly<Record<string, string>>;
  readonly annotations: Readonly<Record<string, string>>;
  /** Absent: the certificate is in `data`. */
  readonly issue:
    | {
        readonly ca: KeyPair;
        readonly chainPem: string;
        readonly request: CertificateRequest & { readonly endorserKeyPem?: string | undefined };
      }
    | undefined;
}

/** The state of a certificate's Secret. */
export interface Leaf {
  readonly exists: boolean;
  /** Whether its ca.crt is as it should be. */
  readonly trusts: boolean;
  /** Whether it holds a certificate that the active authority signed. */
  readonly isSignedByActiveCa: boolean;
  /** False if the cluster has an endorser, which has not endorsed it. */
  readonly isEndorsed: boolean;
  /** When it was last written, in wall ms. */
  readonly writtenMs: number | undefined;
  /** When its certificate is to be renewed. */
  readonly dueMs: number;
  readonly notAfterMs: number | undefined;
  /** It needs a certificate that the operator cannot sign. */
  readonly needsIssuer: boolean;
  readonly action: LeafAction | undefined;
}

function isSameSet(one: readonly string[], other: readonly string[]): boolean {
  return [...new Set(one)].sort().join(",") === [...new Set(other)].sort().join(",");
}

/** When a certificate is due for renewal. Infinity if it expires with its CA, since a new one would last no longer. */
export function renewalTimeMs(info: CertificateInfo, active: Authority, renewBeforeRatio: number): number {
  if (info.notAfterMs >= active.info.notAfterMs - 1_000) return Infinity;
  return info.notAfterMs - (info.notAfterMs - info.notBeforeMs) * renewBeforeRatio;
}

/**
 * The same for a chain from an issuer, which may let a certificate outlive its CA. It is renewed even if it expires
 * with its CA, because only a request shows whether the issuer has a newer one.
 */
export function issuedRenewalTimeMs(chain: readonly string[], ca: Authority, policy: CertificatePolicy): number {
  const endMs = Math.min(ca.info.notAfterMs, ...chain.map((each) => describe(each).notAfterMs));
  const { notBeforeMs, issuedAtMs } = describe(chain[0] ?? "");
  return endMs - (endMs - Math.max(notBeforeMs, issuedAtMs)) * policy.renewBeforeRatio;
}

/** Whether the cluster's servers would refuse the certificate as revoked. */
export function isRevoked({ revokedBeforeMs = -Infinity }: DesiredLeaf, info: CertificateInfo): boolean {
  return info.issuedAtMs < revokedBeforeMs;
}

/** Says how a certificate differs from the wanted one. An issuer may add names and usages, but no other role. */
export function mismatchOf(
  wanted: DesiredLeaf,
  info: CertificateInfo,
  match: "exactly" | "at least",
): string | undefined {
  const has = (found: readonly string[], required: readonly string[]) =>
    match === "exactly" ? isSameSet(found, required) : required.every((each) => found.includes(each));
  const uris = info.uris.filter((uri) => match === "exactly" || /^"?rhea(?:-gateway)?:/i.test(uri));
  const wantedUris = [wanted.uri, wanted.secondUri ?? []].flat();
  if (!isSameSet(uris, wantedUris)) return `it names ${uris.join(", ") || "no role"}, not ${wantedUris.join(", ")}`;
  if (!has(info.dnsNames, wanted.dnsNames)) return `its names are ${info.dnsNames.join(", ") || "missing"}`;
  const tolerated = (wanted.toleratedAddresses ?? []).map(canonicalAddress);
  const required = (wanted.ipAddresses ?? []).map(canonicalAddress);
  const addresses = info.ipAddresses.filter((address) => required.includes(address) || !tolerated.includes(address));
  if (!has(addresses, required)) return `its addresses are ${info.ipAddresses.join(", ") || "missing"}`;
  if (match === "at least" || info.usages === wanted.usages) return undefined;
  return `it is for ${info.usages ?? "no use"}, not for ${wanted.usages}`;
}

function isEndorsed(certificate: string, { ca }: CertificateInput): boolean {
  const endorser = readEndorser(ca?.data);
  return endorser === undefined || hasEndorsement(certificate, endorser.id);
}

/** Peers that demand the endorsements of a lost key must first learn the new one. */
export function endorsingFromMs({ ca, policy }: CertificateInput): number {
  const endorser = readEndorser(ca?.data);
  return endorser === undefined || endorser.formerIds.length === 0 ? 0 : endorser.sinceMs + policy.propagationMs;
}

function reasonToIssue(
  wanted: DesiredLeaf,
  input: CertificateInput,
  active: Authority,
  info: CertificateInfo | undefined,
  dueMs: number,
): string | undefined {
  const secret = input.leaves.get(wanted.name);
  if (secret === undefined) return "there is none";
  const { "tls.crt": crt = "", "tls.key": key = "" } = secret.data;
  if (info === undefined) return "tls.crt cannot be read";
  if (!isPair(crt, key)) return "tls.key does not match tls.crt";
  if (!isSignedBy(crt, active.certificates[0] ?? ""))
    return `it was issued by ${info.issuer}, not by ${active.info.subject}`;
  const mismatch = mismatchOf(wanted, info, active.keyPem === undefined ? "at least" : "exactly");
  if (mismatch !== undefined) return mismatch;
  if (isRevoked(wanted, info)) return "it is revoked";
  if (!isEndorsed(crt, input) && endorsingFromMs(input) <= input.nowMs) return "the operator has not endorsed it";
  if (dueMs <= input.nowMs) return `it expires at ${new Date(info.notAfterMs).toISOString()}`;
  const { rotateCertificates } = input;
  const isRequested =
    rotateCertificates !== undefined && secret.annotations[ANNOTATIONS.rotatedCertificates] !== rotateCertificates;
  return isRequested ? `annotation rheakv.io/rotate-certificates is ${JSON.stringify(rotateCertificates)}` : undefined;
}

/** A missing or implausible time, as after a clock jump, counts as unknown. */
function writtenMsOf(secret: SecretContent | undefined, { nowMs, policy }: CertificateInput): number | undefined {
  const ms = Date.parse(secret?.annotations[ANNOTATIONS.writtenAt] ?? "");
  return ms <= nowMs + policy.propagationMs ? ms : undefined;
}

/** Ignores the order, which changes when a CA is activated. */
function isSameCaFile(one: string, other: string): boolean {
  const entriesOf = (pem: string) => pem.split(/(?<=-----END CERTIFICATE-----\n)/);
  return isSameSet(entriesOf(one), entriesOf(other));
}

/** A guest's clients also verify the host's PD, which may have the same CA and another endorser. */
function caFileFor({ extraCas }: DesiredLeaf, { chains, endorsers }: Trust): string {
  return formatChains([...chains, ...readChains(extraCas)]) + (extraCas === undefined ? endorsers : "");
}

export function checkLeaf(wanted: DesiredLeaf, input: CertificateInput, active: Authority, trust: Trust): Leaf {
  const { name } = wanted;
  const secret = input.leaves.get(name);
  const own = readCertificates(secret?.data["tls.crt"]);
  const [certificate] = typeof own === "string" ? [] : own;
  const info = certificate === undefined ? undefined : describe(certificate);
  const caFile = caFileFor(wanted, trust);
  const trusts = isSameCaFile(secret?.data["ca.crt"] ?? "", caFile);
  const writtenMs = writtenMsOf(secret, input);
  const dueMs = typeof own === "string" ? Infinity : dueMsOf(own, active, input);
  const due = reasonToIssue(wanted, input, active, info, dueMs);
  const canIssue = active.keyPem !== undefined;
  const isSignedByActiveCa = certificate !== undefined && isSignedBy(certificate, active.certificates[0] ?? "");
  const endorsed = certificate !== undefined && isEndorsed(certificate, input);
  const issued = input.issuer?.issued.get(name);

  const common = { kind: "write-leaf", name } as const;
  const trustProblem = trusts ? undefined : "its ca.crt is out of date";
  const stale = trustProblem ?? (writtenMs === undefined ? "it has no record of when it was written" : undefined);
  const { rotateCertificates } = input;
  const fulfilled = rotateCertificates === undefined ? {} : { [ANNOTATIONS.rotatedCertificates]: rotateCertificates };
  let action: LeafAction | undefined;
  if (due !== undefined && canIssue) {
    const { commonName, dnsNames, ipAddresses, uri, secondUri, usages, revokedBeforeMs } = wanted;
    const endorserKeyPem = readEndorser(input.ca?.data)?.keyPem;
    action = {
      ...common,
      reason: due,
      data: { "ca.crt": caFile },
      annotations: fulfilled,
      issue: {
        ca: { certPem: active.certificates[0] ?? "", keyPem: active.keyPem },
        chainPem: intermediatesPem(active),
        request: { commonName, dnsNames, ipAddresses, uri, secondUri, usages, revokedBeforeMs, endorserKeyPem },
      },
    };
  } else if (due !== undefined && issued !== undefined && isSameAuthority(issued.ca, active)) {
    // Renewals of short certificates would otherwise restart a rotation's wait for ever.
    const isRenewal = trusts && isSignedByActiveCa && endorsed && writtenMs !== undefined;
    const kept = isRenewal ? { [ANNOTATIONS.writtenAt]: new Date(writtenMs).toISOString() } : {};
    const data = { "ca.crt": caFile, "tls.crt": issued.certPem, "tls.key": issued.keyPem };
    action = { ...common, reason: due, data, annotations: { ...fulfilled, ...kept }, issue: undefined };
  } else if (secret !== undefined && stale !== undefined) {
    const { "tls.crt": crt = "", "tls.key": key = "" } = secret.data;
    const remembered = secret.annotations[ANNOTATIONS.rotatedCertificates];
    action = {
      ...common,
      reason: stale,
      data: { "ca.crt": caFile, "tls.crt": crt, "tls.key": key },
      annotations: remembered === undefined ? {} : { [ANNOTATIONS.rotatedCertificates]: remembered },
      issue: undefined,
    };
  }
  const state = { exists: secret !== undefined, trusts, writtenMs, isSignedByActiveCa, isEndorsed: endorsed, dueMs };
  return { ...state, action, notAfterMs: info?.notAfterMs, needsIssuer: due !== undefined && !canIssue };
}

function dueMsOf(chain: readonly string[], active: Authority, { issuer, policy }: CertificateInput): number {
  if (issuer !== undefined) return issuedRenewalTimeMs(chain, active, policy);
  return renewalTimeMs(describe(chain[0] ?? ""), active, policy.renewBeforeRatio);
}
