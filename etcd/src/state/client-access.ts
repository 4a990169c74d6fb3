/**
 * Rules for clients that have no certificate of the keyspace's own CA. They are checked when a client connects, and
 * again for every call.
 */
import { X509Certificate } from "node:crypto";
import type { KeyspaceCaller, KeyspaceRecord } from "@rhea/proto";
import { ROOT } from "./auth-store.js";

/** The `authority` of a TLS client without a certificate. It is no CA's digest. */
export const NO_CERTIFICATE = "none";

export type AccessPolicy = Pick<KeyspaceRecord, "settings" | "isAuthEnabled">;
/** What a connection's handshake has established. */
export type Identity = Pick<KeyspaceCaller, "user" | "authority" | "hasSharedCa">;

/**
 * A CA named after the keyspace is its own. Any other, such as a company CA, also certifies other keyspaces' clients.
 */
export function classifyCa(der: Uint8Array, keyspace: string): "own" | "shared" | "invalid" {
  try {
    const { ca, subject, raw } = new X509Certificate(der);
    if (!ca || !raw.equals(der)) return "invalid";
    return subject.split("\n").includes(`CN=${keyspace}`) ? "own" : "shared";
  } catch {
    return "invalid";
  }
}

/**
 * Why the client is refused, if it is. Whether its CA is still trusted is checked separately. This function also runs
 * at apply (authorizer.ts), so changing whom it admits needs a feature level.
 */
export function accessProblem({ settings, isAuthEnabled }: AccessPolicy, identity: Identity): string | undefined {
  if (identity.authority === NO_CERTIFICATE) {
    if (settings?.passwordLogin !== true)
      return "the client sent no certificate, and the keyspace does not allow password login";
    return isAuthEnabled ? undefined : "the client sent no certificate, and password login needs auth to be enabled";
  }
  if (!identity.hasSharedCa) return undefined;
  const names = settings?.clientNames?.names ?? [];
  if (names.includes(identity.user) || names.includes("*")) return undefined;
  if (names.length > 0)
    return `the common name ${JSON.stringify(identity.user)} is not among the keyspace's client names`;
  // Every keyspace has this user, so one team's certificate would open all keyspaces under the CA.
  if (identity.user === ROOT) return "the certificate is from a shared CA: add root to the keyspace's client names";
  return isAuthEnabled
    ? undefined
    : "the certificate is from a shared CA: set the keyspace's client names, or enable auth";
}
