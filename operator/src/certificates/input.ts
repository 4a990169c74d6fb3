/** The certificate planner's input: the current Secrets, the wanted certificates and the renewal policy. */
import type { Authority, SecretContent } from "./authority.js";
import type { CertificateRequest, KeyPair } from "./issue.js";

export interface CertificatePolicy {
  /** Lifetime of a generated CA, in ms; default 10 years. */
  readonly caValidMs: number;
  /** Lifetime of a certificate, in ms; default 90 days. */
  readonly leafValidMs: number;
  /** The fraction of its lifetime that is left at renewal, 0..1; default 1/3. */
  readonly renewBeforeRatio: number;
  /**
   * How long an old CA stays trusted after the last certificate was reissued, for copies outside the cluster; default 1
   * hour.
   */
  readonly overlapMs: number;
  /** How long kubelet and the processes may take to see a changed Secret, in ms; default 120 s. */
  readonly propagationMs: number;
}

export const DEFAULT_CERTIFICATE_POLICY: CertificatePolicy = {
  caValidMs: 3_650 * 86_400_000,
  leafValidMs: 90 * 86_400_000,
  renewBeforeRatio: 1 / 3,
  overlapMs: 3_600_000,
  propagationMs: 120_000,
};

/** A desired leaf certificate. */
export interface DesiredLeaf extends CertificateRequest {
  /** Name of its Secret. */
  readonly name: string;
  /** Another cluster's CAs, in PEM, to add to its ca.crt. Only for client certificates. */
  readonly extraCas?: string | undefined;
  /**
   * Set for a RheaUser: since when it exists, in Unix ms. Teams choose these, so one that cannot be issued is no
   * problem of the cluster, and new ones do not prolong a rotation.
   */
  readonly teamSinceMs?: number;
  /** Addresses that an existing certificate may keep, though a new one does not get them. */
  readonly toleratedAddresses?: readonly string[];
}

/** A certificate from an issuer, with its intermediates, that is ready to be written. */
export interface IssuedCertificate extends KeyPair {
  readonly ca: Authority;
  readonly notBeforeMs: number;
  readonly requestedAtMs: number;
  /** When it is to be renewed. */
  readonly dueMs: number;
}

/** Everything the decision needs. */
export interface CertificateInput {
  readonly nowMs: number;
  /** Name of the authority's Secret. */
  readonly caName: string;
  readonly ca: SecretContent | undefined;
  /** The certificates' Secrets by name; those that do not exist are absent. */
  readonly leaves: ReadonlyMap<string, SecretContent>;
  readonly wanted: readonly DesiredLeaf[];
  readonly policy: CertificatePolicy;
  /** The Secret with the user's own authority, where one is named. */
  readonly userCa?: { readonly name: string; readonly content: SecretContent | undefined } | undefined;
  /** Why the user's authority failed `validateUserCa`. */
  readonly userCaError?: string | undefined;
  /** Set if an issuer signs the certificates. `issued` has its answers by Secret name, all from one CA. */
  readonly issuer?: { readonly id: string; readonly issued: ReadonlyMap<string, IssuedCertificate> } | undefined;
  /** `tls.additionalCAs`: further issuers in PEM, which every ca.crt gets. */
  readonly additionalCas?: string | undefined;
  /**
   * Trust bundles outside this cluster that verify its certificates. A new CA is activated only when all contain it.
   */
  readonly externalTrust?: readonly { readonly owner: string; readonly pem: string }[];
  /** Plans only the certificates of clients, and no change of the CA. Default false. */
  readonly isClientsOnly?: boolean;
  /** The cluster's annotation `rheakv.io/rotate-ca`: each new value asks for a new CA once. */
  readonly rotateCa?: string | undefined;
  /** The cluster's annotation `rheakv.io/rotate-certificates`: each new value asks for new certificates once. */
  readonly rotateCertificates?: string | undefined;
}
