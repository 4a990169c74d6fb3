/**
 * The key with which the operator endorses the certificates that it requests, and the lines of `ca.crt` that make
 * servers and clients demand that. Pure. Both entries are in the CA's Secret.
 *
 * A CA needs endorsements from the moment that it is first trusted. Only the certificates that were in use when the key
 * was made lack them, so `old-endorsers` says what else is accepted until they have been replaced.
 */
import { createPrivateKey } from "node:crypto";
import type { Rng } from "@rhea/common";
import { endorserIdOf, endorserLine } from "@rhea/rpc";
import type { Chain } from "./ca-bundle.js";
import { describe, memoize, parseCaFile } from "./parse.js";

type Data = Readonly<Record<string, string>>;

export const ENDORSER_KEY = "endorser.key";
export const OLD_ENDORSERS = "old-endorsers";
/** An Ed25519 key in PKCS #8, without its 32 bytes. */
const PKCS8_PREFIX = Buffer.from("302e020100300506032b657004220420", "hex");

export interface Endorser {
  readonly keyPem: string;
  readonly id: string;
  /** The ids of keys that were lost, and whose endorsements are still accepted. */
  readonly formerIds: readonly string[];
  /** The fingerprints of the CAs that need no endorsement yet. */
  readonly exemptCas: readonly string[];
  /** When the key was made, in Unix ms; 0 once all certificates are endorsed. */
  readonly sinceMs: number;
}

export function createEndorserKey(rng: Rng): string {
  const key = createPrivateKey({ format: "der", type: "pkcs8", key: Buffer.concat([PKCS8_PREFIX, rng.bytes(32)]) });
  return key.export({ format: "pem", type: "pkcs8" });
}

/** Empty if the text is no Ed25519 key. */
const idOf = memoize((keyPem): string => {
  try {
    const key = createPrivateKey(keyPem);
    return key.asymmetricKeyType === "ed25519" ? endorserIdOf(key) : "";
  } catch {
    return ""; // the planner replaces it like a lost one
  }
});

/** Undefined if the Secret has no usable key. */
export function readEndorser({ [ENDORSER_KEY]: keyPem, [OLD_ENDORSERS]: old = "" }: Data = {}): Endorser | undefined {
  if (keyPem === undefined || idOf(keyPem) === "") return undefined;
  const values = (name: string) => old.match(new RegExp(`(?<=^${name} )[0-9a-f]+$`, "gm")) ?? [];
  const sinceMs = Number(values("since")[0]) || 0;
  return { keyPem, id: idOf(keyPem), formerIds: values("key"), exemptCas: values("exempt"), sinceMs };
}

/** The entries of a Secret that belong to the endorser. */
export function endorserEntries(data: Data = {}): Data {
  return Object.fromEntries(Object.entries(data).filter(([name]) => name === ENDORSER_KEY || name === OLD_ENDORSERS));
}

/** The entry that goes with a new key, so that whatever these readable CA files accept stays accepted for now. */
export function oldEndorsersOf(caFiles: readonly string[], nowMs: number): Data {
  const lines = caFiles.flatMap((pem) => {
    const file = parseCaFile(pem);
    return file.issuers.flatMap((ca) => {
      const ids = file.endorsersOf(ca);
      return ids.length === 0 ? [`exempt ${describe(ca.toString()).fingerprint}`] : ids.map((id) => `key ${id}`);
    });
  });
  return lines.length === 0
    ? {}
    : { [OLD_ENDORSERS]: `${[`since ${Math.floor(nowMs)}`, ...new Set(lines)].join("\n")}\n` };
}

/** The lines that end a CA file. A CA that is also among `additional` needs no endorsement: the user has said so. */
export function endorserLines(data: Data, own: readonly Chain[], additional: readonly Chain[]): string {
  const endorser = readEndorser(data);
  if (endorser === undefined) return "";
  const fingerprintOf = ([issuer = ""]: Chain) => describe(issuer).fingerprint;
  const exempt = new Set([...endorser.exemptCas, ...additional.map(fingerprintOf)]);
  const cas = [...new Set(own.map(fingerprintOf))].filter((fingerprint) => !exempt.has(fingerprint)).sort();
  return cas.flatMap((ca) => [endorser.id, ...endorser.formerIds].map((id) => endorserLine(ca, id))).join("");
}
