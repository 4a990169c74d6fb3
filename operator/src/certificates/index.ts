/**
 * certificates: who signs for a cluster's processes and clients, and when certificates and the CA itself are exchanged, without a restart and
 * without a moment in which two of them refuse each other. `planCertificates` decides from Secrets, `makeSecret` makes what it decided; the
 * operator reads and writes the Secrets. It reads no clock and talks to nobody.
 */
export { createCa, issue } from "./issue.js";
export type { KeyPair } from "./issue.js";
export { describe as describeCertificate } from "./facts.js";
export type { SecretContent } from "./authority.js";
export { DEFAULT_CERTIFICATE_POLICY } from "./input.js";
export type { CertificateInput, WantedLeaf } from "./input.js";
export { planCertificates } from "./plan-certificates.js";
export type { CertificatePlan, Expiries } from "./plan-certificates.js";
export { makeSecret, trialGivenCa } from "./execute.js";
export type { SecretWrite } from "./execute.js";
export { issueForKeyspace, checkKeyspaceLeaf, makeKeyspaceCa, readKeyspaceCa, trustBundle } from "./keyspace-ca.js";
export type { KeyspaceCa } from "./keyspace-ca.js";
export { readClientCas } from "./client-cas.js";
