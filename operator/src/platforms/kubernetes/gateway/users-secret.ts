/** The Secret that gateways mount as their `usersDir`. With one Secret for all users, adding a user restarts no pod. */
import type { RheaClusterSpec } from "../../../api/index.js";
import type { Secret } from "../../../kube/index.js";
import type { Blocked } from "../../../plan/index.js";
import { buildSecret, gatewayName, secretTexts, userSecretName } from "../../../specs/index.js";
import type { ClusterObjects } from "../observe/cluster-objects.js";
import type { Caches } from "../deps.js";
import { retainableSecrets } from "../execute/retention.js";

/**
 * Leaves out the users whose certificates are not issued yet. The file names and the format of users.json are those
 * that gateway/src/auth/users.ts reads. A gateway runs the cluster's image, which may be older than the operator.
 */
export function buildUsersSecret(caches: Pick<Caches, "secrets">, objects: ClusterObjects): Secret {
  const { identity, object } = objects;
  const secrets = new Map(retainableSecrets(caches, objects).map((secret) => [secret.metadata?.name, secret]));
  const files: Record<string, string> = {};
  const users = (object.spec.users ?? []).flatMap(({ name, serviceAccounts = [] }) => {
    const {
      "ca.crt": ca,
      "tls.crt": cert,
      "tls.key": key,
    } = secretTexts(secrets.get(userSecretName(identity, name)) ?? {});
    if (ca === undefined || cert === undefined || key === undefined) return [];
    Object.assign(files, { "ca.crt": ca, [`user-${name}.crt`]: cert, [`user-${name}.key`]: key });
    return [{ name, serviceAccounts }];
  });
  return buildSecret(identity, gatewayName(identity), { ...files, "users.json": JSON.stringify(users) });
}

/**
 * Reports ServiceAccounts that cannot log in. A CEL rule against duplicates would exceed the API server's cost limit.
 */
export function serviceAccountProblems({ users = [], gateway }: RheaClusterSpec): readonly Blocked[] {
  const owners = new Map<string, string[]>();
  for (const user of users)
    for (const { namespace, name } of user.serviceAccounts ?? []) {
      const object = `ServiceAccount ${namespace}/${name}`;
      owners.set(object, [...(owners.get(object) ?? []), user.name]);
    }
  if (gateway === undefined && owners.size > 0)
    return [
      { object: "users", reason: "serviceAccounts log in only to the HTTP API: set spec.gateway, or remove them" },
    ];
  return [...owners]
    .filter(([, names]) => names.length > 1)
    .map(([object, names]) => ({
      object,
      reason: `it cannot log in while the users ${names.join(" and ")} name it: keep it in one`,
    }));
}
