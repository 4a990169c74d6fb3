/**
 * Parses the Secret of a cluster's certificate authority (CA), and that of a user-provided CA. Damaged contents block
 * the planner.
 */
import {
  bundle,
  formatChains,
  isSameBundle,
  readAdditionalCas,
  readCertificates,
  readChains,
  withAncestors,
  type Chain,
} from "./ca-bundle.js";
import { endorserEntries, endorserLines } from "./endorser.js";
import { describe, isPair, isSignedBy, type CertificateInfo } from "./parse.js";

/** A Kubernetes Secret: its texts, decoded, and its annotations. */
export interface SecretContent {
  readonly data: Readonly<Record<string, string>>;
  readonly annotations: Readonly<Record<string, string>>;
}

/** A CA with its chain. */
export interface Authority {
  readonly certificates: Chain;
  /** Describes the issuer's certificate. */
  readonly info: CertificateInfo;
  /** Absent: known and trusted, but it cannot issue. */
  readonly keyPem: string | undefined;
}

/** What the authority's Secret holds. */
type AuthorityState =
  | { readonly kind: "absent" }
  /** Its entries are inconsistent. */
  | { readonly kind: "damaged"; readonly reason: string }
  | {
      readonly kind: "present";
      /** Issues certificates. */
      readonly active: Authority;
      /** Set while it is distributed to trust bundles, before it becomes active. */
      readonly next: Authority | undefined;
      /** Authorities before the active one that are still trusted. */
      readonly old: readonly Chain[];
    };

/** Whether both have the same signing certificate and chain. */
export function isSameAuthority(one: Authority, other: Authority): boolean {
  return one.info.fingerprint === other.info.fingerprint && isSameBundle(one.certificates, other.certificates);
}

/** Parses the CA's Secret. `userCa` is the user-provided CA, whose key is never copied into it. */
export function readAuthority(secret: SecretContent | undefined, userCa: Authority | undefined): AuthorityState {
  if (secret === undefined || Object.keys(secret.data).length === Object.keys(endorserEntries(secret.data)).length)
    return { kind: "absent" };
  const read = (prefix: "ca" | "next-ca"): Authority | string => {
    const certificates = readCertificates(secret.data[`${prefix}.crt`]);
    if (typeof certificates === "string") return `${prefix}.crt ${certificates}`;
    const [issuer = ""] = certificates;
    const info = describe(issuer);
    const own = secret.data[`${prefix}.key`];
    if (own !== undefined && !isPair(issuer, own)) return `${prefix}.key does not match ${prefix}.crt`;
    const isUserCa = userCa?.info.fingerprint === info.fingerprint;
    return { certificates: withAncestors(certificates), info, keyPem: own ?? (isUserCa ? userCa.keyPem : undefined) };
  };
  const active = read("ca");
  const next = secret.data["next-ca.crt"] === undefined ? undefined : read("next-ca");
  const old = secret.data["old-ca.crt"] === undefined ? [] : readCertificates(secret.data["old-ca.crt"]);
  if (typeof active === "string") return { kind: "damaged", reason: active };
  if (typeof next === "string") return { kind: "damaged", reason: next };
  if (typeof old === "string") return { kind: "damaged", reason: `old-ca.crt ${old}` };
  return { kind: "present", active, next, old: readChains(secret.data["old-ca.crt"]) };
}

/**
 * The CA file of the cluster whose CA Secret holds `data`: its current, next and previous CAs. Empty if that is absent
 * or its certificates are damaged.
 */
export function caFileOf(data: SecretContent["data"], additionalCas?: string): string {
  const { chains, endorsers } = trustOf(data, additionalCas);
  return formatChains(chains) + endorsers;
}

/** The parts of that file: the issuers, and the lines that demand endorsements. */
export interface Trust {
  readonly chains: readonly Chain[];
  readonly endorsers: string;
}

export function trustOf(data: SecretContent["data"], additionalCas?: string): Trust {
  const { "ca.key": _key, "next-ca.key": _nextKey, ...certificates } = data;
  const state = readAuthority({ data: certificates, annotations: {} }, undefined);
  if (state.kind !== "present") return { chains: [], endorsers: "" };
  const { active, next, old } = state;
  const own = [active.certificates, ...(next ? [next.certificates] : []), ...old];
  const additional = readAdditionalCas(additionalCas);
  return { chains: readChains(formatChains([...own, ...additional])), endorsers: endorserLines(data, own, additional) };
}

/**
 * Parses a user-provided CA from a kubernetes.io/tls Secret: tls.crt, tls.key, and ca.crt unless tls.crt includes the
 * root. A string is the validation error.
 */
export function readUserCa(secret: SecretContent | undefined, nowMs: number): Authority | string {
  if (secret === undefined) return "it does not exist: create it, or remove the reference";
  const certificates = readCertificates(secret.data["tls.crt"]);
  if (typeof certificates === "string") return `tls.crt ${certificates}`;
  const [issuer = ""] = certificates;
  const keyPem = secret.data["tls.key"];
  if (keyPem === undefined || keyPem === "") return "tls.key is missing: the operator needs it to issue certificates";
  if (!isPair(issuer, keyPem)) return "tls.key does not match tls.crt";
  const info = describe(issuer);
  if (!info.isCa) {
    return `tls.crt (${info.subject}) is not a CA: it needs basicConstraints CA:TRUE and key usage keyCertSign (cert-manager: isCA: true)`;
  }
  const date = (ms: number): string => new Date(ms).toISOString();
  if (info.notAfterMs <= nowMs) return `tls.crt (${info.subject}) expired at ${date(info.notAfterMs)}: renew it`;
  if (info.notBeforeMs > nowMs) return `tls.crt (${info.subject}) is not valid before ${date(info.notBeforeMs)}`;
  if (info.isSelfSigned) return { certificates: [issuer], info, keyPem };
  const roots = secret.data["ca.crt"] ? readCertificates(secret.data["ca.crt"]) : [];
  if (typeof roots === "string") return `ca.crt ${roots}`;
  const all = withAncestors([...certificates, ...roots]);
  const isCurrent = ({ notBeforeMs, notAfterMs }: CertificateInfo) => notBeforeMs <= nowMs && nowMs < notAfterMs;
  const top = describe(chainOf(all.filter((each) => isCurrent(describe(each)))).at(-1) ?? issuer);
  if (top.isSelfSigned) return { certificates: all, info, keyPem };
  return `tls.crt is an intermediate CA, so its root is needed, but the certificate of ${top.issuer} is missing or out of date: add it to ca.crt`;
}

/**
 * Returns the first certificate and its issuers among the others, in order. Prefers a root to its cross-signed version.
 */
function chainOf([first, ...others]: readonly string[]): string[] {
  if (first === undefined) return [];
  const issuers = describe(first).isSelfSigned ? [] : others.filter((each) => isSignedBy(first, each));
  const issuer = issuers.find((each) => describe(each).isSelfSigned) ?? issuers[0];
  return issuer === undefined ? [first] : [first, ...chainOf(bundle([issuer], others))];
}

/** Returns the intermediate CAs that follow a certificate of this authority in tls.crt. */
export function intermediatesPem({ certificates }: Authority): string {
  return chainOf(certificates)
    .filter((each) => !describe(each).isSelfSigned)
    .join("");
}
