/**
 * The CA of one keyspace, and the certificate of its root user. Only that keyspace trusts the CA, so its key may be
 * handed to the tenant. Its Secret holds `ca.crt`, whose first certificate is the CA, `ca.key`, and after a rotation
 * `old-ca.crt`, which is trusted until it expires.
 */
import { X509Certificate, createPrivateKey } from "node:crypto";
import type { Rng } from "@rhea/common";
import { readAuthority, type Authority } from "./authority.js";
import { readCertificates } from "./ca-bundle.js";
import { describe, isPair, isSignedBy } from "./parse.js";
import { DEFAULT_CERTIFICATE_POLICY as POLICY } from "./input.js";
import { createCa, issue, type KeyPair } from "./issue.js";
import { renewalTimeMs } from "./leaf.js";
import { caRenewalTimeMs } from "./plan-certificates.js";

/** A keyspace's CA that can sign. */
export interface KeyspaceCa extends KeyPair {
  readonly authority: Authority;
  /** What the keyspace is to trust, in DER. */
  readonly trusted: readonly Uint8Array[];
  /** Whether it is due for rotation. */
  readonly isDue: boolean;
  /** The Unix time from which the oldest CA in its Secret is valid. */
  readonly notBeforeMs: number;
}

/** Reads the Secret of the CA of the keyspace `name`. A string says what is wrong with it. */
export function readKeyspaceCa(
  name: string,
  data: Readonly<Record<string, string>>,
  nowMs: number,
): KeyspaceCa | string {
  const state = readAuthority({ data, annotations: {} }, undefined);
  if (state.kind !== "present") return state.kind === "absent" ? "it is empty" : state.reason;
  const { active, old } = state;
  const [certPem = ""] = active.certificates;
  if (active.keyPem === undefined) return "ca.key is missing";
  const all = [certPem, ...old.flat()];
  if (all.map((each) => describe(each)).some(({ isCa, subject }) => !isCa || subject !== `CN=${name}`))
    return `it holds what is not a CA with the subject CN=${name}`;
  return {
    certPem,
    keyPem: active.keyPem,
    authority: active,
    trusted: all.filter((each) => describe(each).notAfterMs > nowMs).map((each) => new X509Certificate(each).raw),
    notBeforeMs: Math.min(...all.map((each) => describe(each).notBeforeMs)),
    isDue: caRenewalTimeMs(active, POLICY) <= nowMs,
  };
}

/**
 * Says whether a client's certificate can stay. `due`: it works, and is to be renewed. `other`: it was not issued by
 * this CA, or does not match its key.
 */
export function checkKeyspaceLeaf(
  { certPem, keyPem }: KeyPair,
  ca: KeyspaceCa,
  nowMs: number,
): "good" | "due" | "other" {
  if (typeof readCertificates(certPem) === "string" || !isPair(certPem, keyPem)) return "other";
  if (!isSignedBy(certPem, ca.certPem)) return "other";
  return renewalTimeMs(describe(certPem), ca.authority, POLICY.renewBeforeRatio) <= nowMs ? "due" : "good";
}

/**
 * Makes a CA. Its key is in the form "EC PRIVATE KEY", which more versions of Kamaji read than PKCS #8. Its common name
 * must be exactly the keyspace's name, by which the stores select the keyspace and tell its own CA from a shared one.
 */
export async function makeKeyspaceCa(
  name: string,
  nowMs: number,
  rng: Rng,
  revokedBeforeMs?: number,
): Promise<KeyPair> {
  const { certPem, keyPem } = await createCa({
    name,
    isNameExact: true,
    nowMs,
    validMs: POLICY.caValidMs,
    rng,
    revokedBeforeMs,
  });
  return { certPem, keyPem: createPrivateKey(keyPem).export({ type: "sec1", format: "pem" }) };
}

/** Issues the certificate of etcd's user `root`. It names no role, so Rhea's own ports refuse it. */
export function issueForKeyspace(ca: KeyPair, validMs: number, nowMs: number, rng: Rng): Promise<KeyPair> {
  return issue({ ca, commonName: "root", dnsNames: [], usages: "client", validMs, nowMs, rng });
}
