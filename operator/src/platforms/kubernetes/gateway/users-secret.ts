/** The Secrets that gateways mount as their `usersDir`. Their names are fixed, so adding a user restarts no pod. */
import { isTeamUser, type RheaClusterSpec } from "../../../api/index.js";
import { defined } from "../../../defined.js";
import type { Secret } from "../../../kube/index.js";
import type { Blocked } from "../../../plan/index.js";
import {
  buildSecret,
  gatewayName,
  teamGatewaySecretName,
  teamGatewaySecretNames,
  userSecretName,
} from "../../../specs/index.js";
import type { ClusterObjects } from "../observe/cluster-objects.js";
import type { Caches } from "../deps.js";
import { retainableSecrets } from "../execute/retention.js";

/**
 * Returns the Secret with the CA and `spec.users`, and those that RheaUsers are spread over. Leaves out the users whose
 * certificates are not issued yet. The file names and the format of users.json are those that gateway/src/auth/users.ts
 * reads. A gateway runs the cluster's image, which may be older than the operator.
 */
export function buildUsersSecrets(
  caches: Pick<Caches, "secrets">,
  objects: ClusterObjects,
): { readonly own: Secret; readonly ofTeams: readonly Secret[] } {
  const { identity, object, teamUsers } = objects;
  const secrets = new Map(retainableSecrets(caches, objects).map((secret) => [secret.metadata?.name, secret]));
  const issued = [...(object.spec.users ?? []), ...teamUsers.values()].flatMap(({ name, serviceAccounts = [] }) => {
    const { "ca.crt": ca, "tls.crt": cert, "tls.key": key } = secrets.get(userSecretName(identity, name))?.data ?? {};
    if (ca === undefined || cert === undefined || key === undefined) return [];
    const secret = isTeamUser({ name }) ? teamGatewaySecretName(identity, name) : gatewayName(identity);
    return [{ name, serviceAccounts, ca, cert, key, secret }];
  });
  const build = (secretName: string, listFile: string, more = {}): Secret => {
    const users = issued.filter(({ secret }) => secret === secretName);
    const list = JSON.stringify(users.map(({ name, serviceAccounts }) => ({ name, serviceAccounts })));
    const secret = buildSecret(identity, secretName, { [listFile]: list });
    const files = users.flatMap(({ name, cert, key }) => [
      [`user-${name}.crt`, cert] as const,
      [`user-${name}.key`, key] as const,
    ]);
    return { ...secret, data: { ...secret.data, ...Object.fromEntries(files), ...more } };
  };
  return {
    own: build(gatewayName(identity), "users.json", defined({ "ca.crt": issued[0]?.ca })),
    ofTeams: teamGatewaySecretNames(identity).map((name, shard) => build(name, `users-${shard}.json`)),
  };
}

/**
 * Reports ServiceAccounts that cannot log in. A CEL rule against duplicates would exceed the API server's cost limit.
 */
export function serviceAccountProblems({ users = [], gateway }: RheaClusterSpec): readonly Blocked[] {
  const owners = new Map<string, string[]>();
  for (const user of users)
    for (const { namespace, name } of user.serviceAccounts ?? []) {
      const object = `ServiceAccount ${namespace}/${name}`;
      owners.getOrInsert(object, []).push(user.name);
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
