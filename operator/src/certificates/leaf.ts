/**
 * Checks one leaf certificate's Secret, and plans its renewal or the update of its CA bundle.
 *
 * Pure: execute.ts generates the keys. A CA rotation counts its waits from the `writtenAt` annotation, so a Secret
 * without a plausible one is rewritten even if nothing else differs. A certificate that is due stays in place while the
 * active CA has no key to sign another.
 */
import type { Authority, SecretContent } from "./authority.js";
import { intermediatesPem } from "./authority.js";
import { formatChains, readCertificates, type Chain } from "./ca-bundle.js";
import { canonicalAddress, describe, isPair, isSignedBy, type CertificateInfo } from "./parse.js";
import type { CertificateInput, DesiredLeaf } from "./input.js";
import type { CertificateRequest, KeyPair } from "./issue.js";

/** The annotations in which the operator records state on its Secrets. */
export const ANNOTATIONS = {
  /** On the authority's Secret: the last `rotate-ca` that was fulfilled. */
  rotatedCa: "rheakv.io/rotated-ca",
  /** On a certificate's Secret: the last `rotate-certificates` that was fulfilled. */
  rotatedCertificates: "rheakv.io/rotated-certificates",
  /** On a certificate's Secret: when it was last written, ISO 8601. */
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
  /** Absent: the certificate stays, and only other entries change. */
  readonly issue: { readonly ca: KeyPair; readonly chainPem: string; readonly request: CertificateRequest } | undefined;
}

/** The state of a certificate's Secret. */
interface Leaf {
  readonly exists: boolean;
  /** Whether its ca.crt is as it should be. */
  readonly trusts: boolean;
  /** Whether it holds a certificate that the active authority signed. */
  readonly isSignedByActiveCa: boolean;
  /** When it was last written, in wall ms. */
  readonly writtenMs: number | undefined;
  /** When its certificate is to be renewed. */
  readonly dueMs: number;
  readonly notAfterMs: number | undefined;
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

function reasonToIssue(
  wanted: DesiredLeaf,
  input: CertificateInput,
  active: Authority,
  secret: SecretContent | undefined,
  info: CertificateInfo | undefined,
): string | undefined {
  if (secret === undefined) return "there is none";
  const { "tls.crt": crt = "", "tls.key": key = "" } = secret.data;
  if (info === undefined) return "tls.crt cannot be read";
  if (!isPair(crt, key)) return "tls.key does not match tls.crt";
  if (!isSignedBy(crt, active.certificates[0] ?? ""))
    return `it was issued by ${info.issuer}, not by ${active.info.subject}`;
  if (!isSameSet(info.dnsNames, wanted.dnsNames)) return `its names are ${info.dnsNames.join(", ")}`;
  const tolerated = (wanted.toleratedAddresses ?? []).map(canonicalAddress);
  const required = (wanted.ipAddresses ?? []).map(canonicalAddress);
  const addresses = info.ipAddresses.filter((address) => required.includes(address) || !tolerated.includes(address));
  if (!isSameSet(addresses, required)) {
    return `its addresses are ${info.ipAddresses.join(", ")}`;
  }
  if (!isSameSet(info.uris, [wanted.uri])) return `it names ${info.uris.join(", ") || "no role"}, not ${wanted.uri}`;
  if (info.usages !== wanted.usages) return `it is for ${info.usages ?? "no use"}, not for ${wanted.usages}`;
  if (info.notBeforeMs < (wanted.revokedBeforeMs ?? -Infinity)) return "it is revoked";
  const dueMs = renewalTimeMs(info, active, input.policy.renewBeforeRatio);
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

/** `trust` is what the Secret's ca.crt must hold. */
export function checkLeaf(
  wanted: DesiredLeaf,
  input: CertificateInput,
  active: Authority,
  trust: readonly Chain[],
): Leaf {
  const { name } = wanted;
  const secret = input.leaves.get(name);
  const own = readCertificates(secret?.data["tls.crt"]);
  const [certificate] = typeof own === "string" ? [] : own;
  const info = certificate === undefined ? undefined : describe(certificate);
  const caFile = formatChains(trust);
  const trusts = isSameCaFile(secret?.data["ca.crt"] ?? "", caFile);
  const writtenMs = writtenMsOf(secret, input);
  const due = reasonToIssue(wanted, input, active, secret, info);
  const canIssue = active.keyPem !== undefined;

  const common = { kind: "write-leaf", name } as const;
  const trustProblem = trusts ? undefined : "its ca.crt is out of date";
  const stale = trustProblem ?? (writtenMs === undefined ? "it has no record of when it was written" : undefined);
  const { rotateCertificates } = input;
  let action: LeafAction | undefined;
  if (due !== undefined && canIssue) {
    const { commonName, dnsNames, ipAddresses, uri, usages, revokedBeforeMs } = wanted;
    action = {
      ...common,
      reason: due,
      data: { "ca.crt": caFile },
      annotations: rotateCertificates === undefined ? {} : { [ANNOTATIONS.rotatedCertificates]: rotateCertificates },
      issue: {
        ca: { certPem: active.certificates[0] ?? "", keyPem: active.keyPem },
        chainPem: intermediatesPem(active),
        request: { commonName, dnsNames, ipAddresses, uri, usages, revokedBeforeMs },
      },
    };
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
  return {
    exists: secret !== undefined,
    trusts,
    writtenMs,
    action,
    isSignedByActiveCa: certificate !== undefined && isSignedBy(certificate, active.certificates[0] ?? ""),
    dueMs: info === undefined ? Infinity : renewalTimeMs(info, active, input.policy.renewBeforeRatio),
    notAfterMs: info?.notAfterMs,
  };
}
