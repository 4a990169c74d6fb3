/**
 * Validates the CAs of a guest (another cluster that shares this PD) before PD accepts them. All CAs share one TLS
 * context, so a bad one could break every handshake.
 */
import { X509Certificate } from "node:crypto";
import { RheaError, pemCertificates } from "@rhea/common";
import { signs } from "../tls/ca-file.js";
import { lookupKeysOf } from "../tls/handshake-filter.js";
import { readAuthorities } from "./guest-trust.js";

/**
 * A server lists all its CAs in each handshake, and OpenSSL fails at 64 KiB. The remainder is reserved for rotating the
 * CAs of PD's own cluster, the host.
 */
const MAX_NAME_BYTES = { guest: 4 << 10, all: 32 << 10 } as const;
/** Encoding overhead per name. */
const NAME_FRAME_BYTES = 6;

/** `others`: the CAs of the host and of the other guests, in PEM. Throws INVALID_ARGUMENT. */
export function checkGuestAuthorities(pem: string, others: readonly string[]): void {
  const own = readAuthorities(pem);
  const theirs = others.flatMap(pemCertificates).map((block) => new X509Certificate(block));
  let why: string | undefined;
  try {
    why = whyTooLong(own, theirs) ?? whyAmbiguous(own, theirs) ?? whyCyclic(own, theirs);
  } catch (cause) {
    why = RheaError.from(cause).message;
  }
  if (why !== undefined) throw new RheaError("INVALID_ARGUMENT", `a guest's CAs cannot be trusted at this PD: ${why}`);
}

type Authorities = readonly X509Certificate[];

const quotedSubject = ({ subject }: X509Certificate): string => JSON.stringify(subject.slice(0, 200));

function whyTooLong(own: Authorities, theirs: Authorities): string | undefined {
  const bytesOf = (all: Authorities) =>
    all.reduce((sum, one) => sum + lookupKeysOf(one).subject.length + NAME_FRAME_BYTES, 0);
  const [bytes, { guest, all }] = [bytesOf(own), MAX_NAME_BYTES];
  const left = Math.min(guest, all - bytesOf(theirs));
  return bytes <= left ? undefined : `their subjects have ${bytes} bytes, and there is room for ${left}: shorten them`;
}

/**
 * Normalizes a subject for comparison. OpenSSL ignores case, most white space and the order within one level, so this
 * ignores at least as much.
 */
function nameOf({ subject }: X509Certificate): string {
  const attributes = subject.toLowerCase().split(/\n| \+ /);
  return attributes
    .map((one) => one.replace(/\\0[9a-d]|[\s\\]/g, ""))
    .sort()
    .join();
}

/** OpenSSL uses the first CA whose name and key identifier match, and tries no other if the signature check fails. */
function whyAmbiguous(own: Authorities, theirs: Authorities): string | undefined {
  for (const one of own) {
    const [name, { keyId }] = [nameOf(one), lookupKeysOf(one)];
    for (const other of theirs) {
      if (nameOf(other) !== name || other.raw.equals(one.raw)) continue;
      if (keyId !== undefined && lookupKeysOf(other).keyId?.equals(keyId) === false) continue;
      // Anyone can copy a public key, so a renewal must also have the same signer as the original.
      const isRenewal =
        one.publicKey.equals(other.publicKey) && theirs.some((issuer) => signs(issuer, other) && signs(issuer, one));
      if (!isRenewal) return `TLS cannot tell ${quotedSubject(one)} from another cluster's CA: give it another subject`;
    }
  }
  return undefined;
}

/** Node follows a peer's chain through the trusted CAs until it finds a self-issued one, so a cycle would hang it. */
function whyCyclic(own: Authorities, theirs: Authorities): string | undefined {
  const all = [...own, ...theirs].filter((one) => !one.checkIssued(one));
  const [path, acyclic] = [new Set<X509Certificate>(), new Set<X509Certificate>()];
  const isAcyclic = (one: X509Certificate): boolean => {
    if (acyclic.has(one)) return true;
    if (path.has(one)) return false;
    path.add(one);
    if (!all.every((issuer) => !one.checkIssued(issuer) || isAcyclic(issuer))) return false;
    acyclic.add(one);
    return true;
  };
  const cyclic = all.find((one) => !isAcyclic(one));
  return cyclic && `the issuers of ${quotedSubject(cyclic)} form a circle: leave out CAs that sign each other`;
}
