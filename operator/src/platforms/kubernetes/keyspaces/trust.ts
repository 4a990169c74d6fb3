import { KEYSPACE_KIND } from "../../../api/index.js";
import type { CertificateInput } from "../../../certificates/index.js";
import { KEYSPACE_CLUSTER_LABEL, KEYSPACE_CLUSTER_NAMESPACE_LABEL, secretTexts } from "../../../specs/index.js";
import type { ClusterObjects } from "../observe/cluster-objects.js";
import type { Caches } from "../deps.js";

/**
 * Lists the distinct CA bundles with which keyspaces' clients verify the stores. A CA rotation waits until all have the
 * new CA. Secrets in other namespaces do not count, because a tenant could otherwise block the rotation. Only client
 * Secrets are read, since `planRenewals` updates the issuer Secret first.
 */
export function trustOfKeyspaces(
  { secrets }: Pick<Caches, "secrets">,
  { identity, desired }: ClusterObjects,
): NonNullable<CertificateInput["externalTrust"]> {
  if (desired.etcd === undefined) return [];
  const found = new Map<string, { readonly owner: string; readonly pem: string }>();
  for (const { metadata = {}, data = {} } of secrets.store.values()) {
    if (metadata.namespace !== identity.namespace || metadata.labels?.[KEYSPACE_CLUSTER_LABEL] !== identity.name)
      continue;
    if (metadata.labels[KEYSPACE_CLUSTER_NAMESPACE_LABEL] !== undefined) continue;
    // Skip orphaned and terminating Secrets, which will never get the new CA.
    const owner = metadata.ownerReferences?.find(({ kind }) => kind === KEYSPACE_KIND);
    if (owner === undefined || metadata.deletionTimestamp !== undefined || data["tls.crt"] === undefined) continue;
    const encoded = data["ca.crt"] ?? "";
    if (!found.has(encoded))
      found.set(encoded, { owner: `RheaKeyspace ${owner.name}`, pem: secretTexts({ data })["ca.crt"] ?? "" });
  }
  return [...found.values()];
}
