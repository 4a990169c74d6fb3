/**
 * certificates: issues and rotates a cluster's CA and leaf certificates, without restarts or failed handshakes.
 * `planCertificates` plans from the current Secrets, and `makeSecret` generates keys and signs. The caller reads and
 * writes the Secrets, and injects the time.
 */
export { createCa, createSigningRequest, issue, issueForRequest } from "./issue.js";
export type { KeyPair } from "./issue.js";
export { describe as describeCertificate, splitPem } from "./parse.js";
export { caFileOf, isSameAuthority } from "./authority.js";
export { checkAdditionalCas, trustBundle } from "./ca-bundle.js";
export type { SecretContent } from "./authority.js";
export { DEFAULT_CERTIFICATE_POLICY } from "./input.js";
export type { CertificateInput, DesiredLeaf, IssuedCertificate } from "./input.js";
export { readEndorser } from "./endorser.js";
export type { Endorser } from "./endorser.js";
export { readIssued } from "./issued.js";
export { planCertificates } from "./plan-certificates.js";
export type { CertificatePlan, Expiries } from "./plan-certificates.js";
export { makeSecret, validateUserCa } from "./execute.js";
export type { SecretWrite } from "./execute.js";
export { issueForKeyspace, checkKeyspaceLeaf, makeKeyspaceCa, readKeyspaceCa } from "./keyspace-ca.js";
export type { KeyspaceCa } from "./keyspace-ca.js";
export { readClientCas } from "./client-cas.js";
