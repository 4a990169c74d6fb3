/**
 * Records on a user's Secret which other namespaces get its certificate, so that taking one off `secretNamespaces`
 * revokes what it has got. The Secret outlives the operator, and a RheaCluster that retains its data.
 */
import type { Secret } from "../../../kube/index.js";
import { userSecretName, type ClusterIdentity } from "../../../specs/index.js";
import type { Caches, RheaClusterObject } from "../deps.js";

/** The namespaces, separated by commas. One is listed here before it gets a copy. */
const RECIPIENTS = "rheakv.io/copied-to";
/** When a namespace was last taken off, in ISO 8601. The certificates from before that are revoked. */
const WITHDRAWN_AT = "rheakv.io/withdrawn-at";

interface Cluster {
  readonly identity: Pick<ClusterIdentity, "name" | "namespace">;
  readonly object: RheaClusterObject;
}

export function recipientsOf(secret: Secret | undefined): readonly string[] {
  return secret?.metadata?.annotations?.[RECIPIENTS]?.split(",") ?? [];
}

/** Brings these two among the annotations of the Secret `name` up to date. `secret` is its present state. */
export function withRecipients(
  { [RECIPIENTS]: _recipients, ...annotations }: Readonly<Record<string, string>>,
  { identity, object }: Cluster,
  { name, secret, wallMs }: { readonly name: string; readonly secret: Secret | undefined; readonly wallMs: number },
): Readonly<Record<string, string>> {
  const user = object.spec.users?.find((each) => userSecretName(identity, each.name) === name);
  const listed = user?.secretNamespaces ?? [];
  const wanted = listed.filter((namespace) => namespace !== identity.namespace).sort();
  // The next second, because that is the precision of a certificate's dates.
  const withdrawnAt = recipientsOf(secret).every((namespace) => wanted.includes(namespace))
    ? secret?.metadata?.annotations?.[WITHDRAWN_AT]
    : new Date((Math.floor(wallMs / 1_000) + 1) * 1_000).toISOString();
  return {
    ...annotations,
    ...(wanted.length > 0 && { [RECIPIENTS]: wanted.join() }),
    ...(withdrawnAt && { [WITHDRAWN_AT]: withdrawnAt }),
  };
}

/** The users who have lost a namespace, with the Unix time before which their certificates are to be revoked. */
export function withdrawalsOf({ secrets }: Pick<Caches, "secrets">, { identity, object }: Cluster) {
  return (object.spec.users ?? []).flatMap(({ name: user }) => {
    const secret = secrets.store.get(`${identity.namespace}/${userSecretName(identity, user)}`);
    const beforeMs = Date.parse(secret?.metadata?.annotations?.[WITHDRAWN_AT] ?? "");
    return beforeMs > 0 ? [{ user, beforeMs, isDeferred: true } as const] : [];
  });
}
