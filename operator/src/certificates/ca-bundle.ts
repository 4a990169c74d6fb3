/** Reads and writes the `ca.crt` of a Secret, which tells stores and clients whose certificates to accept. */
import { countPemBlocks } from "@rhea/common";
import { ISSUER_MARK } from "@rhea/rpc";
import { describe, isSignedBy, parseCaFile, splitPem } from "./parse.js";

/** An issuing CA in PEM, followed by the CAs above it. Those only complete its chain, and are no issuers. */
export type Chain = readonly string[];

/** Concatenates certificates in order, without duplicates. */
export function bundle(...lists: readonly (readonly string[])[]): string[] {
  const seen = new Set<string>();
  return lists.flat().filter((certificate) => {
    const { fingerprint } = describe(certificate);
    return !seen.has(fingerprint) && seen.add(fingerprint);
  });
}

/** Whether two lists hold the same certificates, in whatever order. */
export function isSameBundle(one: readonly string[], other: readonly string[]): boolean {
  const key = (list: readonly string[]): string =>
    [...new Set(list.map((each) => describe(each).fingerprint))].sort().join(" ");
  return key(one) === key(other);
}

/** Splits PEM into certificates and checks that each parses. A string says what is wrong. */
export function readCertificates(text: string | undefined): readonly string[] | string {
  if (text === undefined || text === "") return "is missing";
  const certificates = splitPem(text);
  if (certificates.length === 0 || certificates.length !== countPemBlocks(text)) {
    return "is not a list of complete PEM certificates";
  }
  try {
    certificates.forEach((certificate) => describe(certificate));
  } catch {
    return "holds a certificate that cannot be read";
  }
  return certificates;
}

/** Returns the first certificate, and those of the others that signatures lead up to, in their order. */
export function withAncestors([first, ...others]: readonly string[]): Chain {
  const found = new Set(first === undefined ? [] : [first]);
  // The loop also visits what it adds.
  for (const child of found)
    for (const other of describe(child).isSelfSigned ? [] : others) if (isSignedBy(child, other)) found.add(other);
  return bundle([first, ...others].filter((each): each is string => each !== undefined && found.has(each)));
}

/** The issuers of a CA file. Empty if it cannot be read. */
export function readChains(pem = ""): readonly Chain[] {
  const all = readCertificates(pem);
  if (typeof all === "string") return [];
  const { certificates, issuers } = parseCaFile(pem);
  const isIssuer = certificates.map((each) => issuers.includes(each));
  return all.filter((_each, at) => isIssuer[at]).map((issuer) => withAncestors([issuer, ...all]));
}

const marked = (pem: string): string => `${ISSUER_MARK}\n${pem}`;

/** A CA file under which a certificate is accepted only if the first CA of one of these chains has signed it. */
export function formatChains(chains: readonly Chain[]): string {
  const issuers = new Set(chains.map(([issuer = ""]) => describe(issuer).fingerprint));
  const needsMark = (pem: string): boolean => {
    const { fingerprint, isSelfSigned, signsOnlyLeaves } = describe(pem);
    // The mark would change nothing for the operator's own CAs, whose Secrets therefore stay as they are.
    return issuers.has(fingerprint) && !(isSelfSigned && signsOnlyLeaves);
  };
  return bundle(...chains)
    .map((each) => (needsMark(each) ? marked(each) : each))
    .join("");
}

/** Says what is wrong with `tls.additionalCAs`, if anything. */
export function checkAdditionalCas(pem: string): string | undefined {
  const certificates = readCertificates(pem);
  if (typeof certificates === "string") return certificates;
  const leaf = certificates.map((each) => describe(each)).find(({ isCa }) => !isCa);
  return leaf && `holds ${leaf.subject}, which is not a CA`;
}

/** The issuers of `tls.additionalCAs`. A damaged entry is skipped, so that a bad edit locks out nobody else. */
export function readAdditionalCas(pem = ""): readonly Chain[] {
  return readChains(
    splitPem(pem)
      .filter((each) => checkAdditionalCas(each) === undefined)
      .join(""),
  );
}

/**
 * A CA file for etcd's clients, some of which restart whenever its text changes. So it is sorted, and marks only the
 * issuers that would be none without the mark.
 */
export function trustBundle(pem: string): string {
  const sorted = [...new Set(splitPem(pem))].sort();
  const issuersOf = (text: string) => readChains(text).map(([issuer]) => issuer);
  const [wanted, unmarked] = [issuersOf(pem), issuersOf(sorted.join(""))];
  return sorted.map((each) => (wanted.includes(each) && !unmarked.includes(each) ? marked(each) : each)).join("");
}
