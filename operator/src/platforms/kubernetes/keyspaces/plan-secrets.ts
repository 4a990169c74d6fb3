/** Plans a RheaKeyspace's two Secrets: its client CA, and the certificate that clients mount. Pure. */
import { keyspaceNameOf, revocationTimeMs } from "../../../api/index.js";
import { checkKeyspaceLeaf, readKeyspaceCa, type KeyspaceCa } from "../../../certificates/index.js";
import { KEYSPACE_LABEL, clientFilesOfKeyspace, keyspaceSecretNames } from "../../../specs/index.js";
import { isSubset } from "../subset.js";
import {
  secretState,
  readiness,
  type ObservedCluster,
  type ObservedKeyspace,
  type SecretRole,
  type Step,
  type Readiness,
} from "./observed.js";

/** A string says how its Secret is damaged. Undefined: no Secret of ours. */
function caOf(observed: ObservedKeyspace): KeyspaceCa | string | undefined {
  const state = secretState(observed, "issuer");
  return state.kind === "ours"
    ? readKeyspaceCa(keyspaceNameOf(observed.object), state.texts, observed.wallMs)
    : undefined;
}

/** The time of `spec.revokeCertificatesBefore`, once it has arrived. */
export function revokedBeforeMs({ object: { spec }, wallMs }: ObservedKeyspace): number | undefined {
  const ms = spec.revokeCertificatesBefore === undefined ? Infinity : revocationTimeMs(spec.revokeCertificatesBefore);
  return ms <= wallMs ? ms : undefined;
}

/** The whole CA goes, because tenants can issue certificates with its key. */
function isRevoked(ca: KeyspaceCa, observed: ObservedKeyspace): boolean {
  return ca.notBeforeMs < (revokedBeforeMs(observed) ?? -Infinity);
}

/** Reports a revocation that has not taken effect. */
export function checkRevocation(observed: ObservedKeyspace): Readiness | undefined {
  if (observed.object.spec.revokeCertificatesBefore === undefined || revokedBeforeMs(observed) !== undefined)
    return undefined;
  return readiness(
    "RevocationPending",
    "no certificate is revoked yet: spec.revokeCertificatesBefore is in the future",
  );
}

function leafOf(observed: ObservedKeyspace) {
  const state = secretState(observed, "client");
  const { "tls.crt": certPem = "", "tls.key": keyPem = "" } = state.kind === "ours" ? state.texts : {};
  return { certPem, keyPem };
}

/**
 * The CAs that the keyspace should trust. Empty once the CA is revoked or its Secret is deleted.
 * Undefined if that Secret is unreadable or foreign, which must not lock clients out.
 */
export function wantedCas(observed: ObservedKeyspace): readonly Uint8Array[] | undefined {
  const { kind } = secretState(observed, "issuer");
  if (kind === "absent" || kind === "terminating") return [];
  const ca = caOf(observed);
  if (typeof ca !== "object") return undefined;
  return isRevoked(ca, observed) ? [] : ca.trusted;
}

/** Says why one of these Secrets cannot be written; undefined if all can. */
export function secretConflictOf(
  observed: ObservedKeyspace,
  roles: readonly SecretRole[] = ["issuer", "client"],
): Readiness | undefined {
  for (const role of roles) {
    const { kind } = secretState(observed, role);
    const secret = `Secret ${keyspaceSecretNames(observed.object)[role]}`;
    if (kind === "terminating") return readiness("Preparing", `the earlier ${secret} is being deleted`);
    const other = observed.secrets[role]?.metadata?.labels?.[KEYSPACE_LABEL];
    if (kind === "foreign" && other !== undefined && other !== observed.object.metadata?.name)
      return readiness(
        "SecretConflict",
        `${secret} belongs to RheaKeyspace ${other}; if this object is that one renamed, restore the name: another name is another keyspace, without its data`,
      );
    if (kind === "foreign")
      return readiness(
        "SecretConflict",
        `${secret} already exists and does not belong to this keyspace: delete or rename it`,
      );
  }
  return undefined;
}

/**
 * Plans a new CA or client certificate. Call it only once the keyspace trusts {@link wantedCas}, so that no client gets
 * a certificate too early.
 */
export function planSecrets(observed: ObservedKeyspace, cluster: ObservedCluster): Step | Readiness | undefined {
  const ca = caOf(observed);
  if (ca === undefined) return secretConflictOf(observed, ["issuer"]) ?? { kind: "makeCa", old: undefined, cluster };
  if (typeof ca === "string") {
    const { issuer } = keyspaceSecretNames(observed.object);
    return readiness("IssuerDamaged", `Secret ${issuer}: ${ca}: restore it, or delete it to get a new CA`);
  }
  if (isRevoked(ca, observed)) return { kind: "makeCa", old: undefined, cluster };
  if (ca.isDue) return { kind: "makeCa", old: ca.certPem, cluster };
  const isGood = checkKeyspaceLeaf(leafOf(observed), ca, observed.wallMs) === "good";
  return secretConflictOf(observed, ["client"]) ?? (isGood ? undefined : { kind: "issue", ca, cluster });
}

/**
 * Keeps the Secrets that are there up to date. Nothing here changes which CA is in use, so the keyspace need not
 * answer.
 */
export function planRenewals(observed: ObservedKeyspace, cluster: ObservedCluster): Step | undefined {
  const refresh = (role: SecretRole, texts: Readonly<Record<string, string>>): Step | undefined => {
    const state = secretState(observed, role);
    if (state.kind !== "ours" || (state.isMarked && isSubset(texts, state.texts))) return undefined;
    return { kind: "refresh", role, texts };
  };
  const [ca, leaf] = [caOf(observed), leafOf(observed)];
  const ofClient = refresh("client", clientFilesOfKeyspace(cluster.url, cluster.trust, leaf.certPem, leaf.keyPem));
  if (typeof ca !== "object") return ofClient;
  if (checkKeyspaceLeaf(leaf, ca, observed.wallMs) === "due") return { kind: "issue", ca, cluster };
  // A CA rotation of the cluster takes the client Secret as proof that both Secrets have the next CA, so it is written
  // last.
  return refresh("issuer", { "ca.crt": issuerBundle(ca.certPem, cluster) }) ?? ofClient;
}

/** Kamaji signs with the first certificate of this entry, and checks the server against all of them. */
export function issuerBundle(caPem: string, { trust }: ObservedCluster): string {
  return caPem + trust;
}
