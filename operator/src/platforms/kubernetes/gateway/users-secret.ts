/** The Secrets that gateways mount as their `usersDir`. Their names are fixed, so adding a user restarts no pod. */
import type { Subject } from "@rhea/common";
import type { UserSpec } from "@rhea/resources";
import { isTeamUser, type DeclaredUser, type RheaClusterSpec } from "../../../api/index.js";
import type { KeyPair } from "../../../certificates/index.js";
import { defined } from "../../../defined.js";
import type { Secret } from "../../../kube/index.js";
import type { Blocked } from "../../../plan/index.js";
import {
  buildSecret,
  gatewayName,
  gatewaySecretsFor,
  gatewayShardNames,
  gatewayUserSecretName,
  secretData,
  userSecretName,
} from "../../../specs/index.js";
import type { ClusterObjects } from "../observe/cluster-objects.js";
import type { Caches } from "../deps.js";
import { retainableSecrets } from "../execute/retention.js";
import { LOGIN_CA_FILES } from "./login-ca.js";

/** Of the 1 MiB that a Secret holds, this leaves room for the CA's certificates and the issuers. */
const MAX_USERS_BYTES = 900 * 1_024;

interface IssuedUser {
  readonly entry: Required<Pick<UserSpec, "name" | "serviceAccounts">>;
  readonly subjects: readonly Subject[];
  /** In base64. */
  readonly files: readonly (readonly [name: string, data: string])[];
}

export interface UsersSecrets {
  /** With the CA, the issuers, the login CA and `spec.users`. */
  readonly own: Secret;
  /** RheaUsers are spread over these, as are the users that do not fit into `own`. */
  readonly shards: readonly { readonly secret: Secret; readonly isEmpty: boolean }[];
  /** The shards that a gateway must mount. The list changes only with `spec.teams`, or when a Secret is full. */
  readonly mounted: readonly string[];
}

/**
 * Leaves out the users whose certificates are not issued yet. The file names and the format of users.json are those
 * that gateway/src/auth/users.ts reads. A gateway runs the cluster's image, which may be older than the operator.
 */
export function buildUsersSecrets(
  caches: Pick<Caches, "secrets">,
  objects: ClusterObjects,
  loginCa?: KeyPair,
): UsersSecrets {
  const { identity, object, teamUsers } = objects;
  const secrets = new Map(retainableSecrets(caches, objects).map((secret) => [secret.metadata?.name, secret]));
  const ownName = gatewayName(identity);
  const placed = new Map<string, { bytes: number; readonly users: IssuedUser[] }>();
  let trust: string | undefined;
  const declared: readonly DeclaredUser[] = [...(object.spec.users ?? []), ...teamUsers.values()];
  for (const { name, serviceAccounts = [], subjects: listed = [] } of declared) {
    const [shared, marked] = [userSecretName, gatewayUserSecretName].map((nameOf) =>
      secrets.get(nameOf(identity, name)),
    );
    const { "ca.crt": ca, "tls.crt": cert, "tls.key": key } = (marked ?? shared)?.data ?? {};
    // With the application's certificate, history would not name a subject.
    const subjects = marked === undefined ? [] : listed;
    if (ca === undefined || cert === undefined || key === undefined) continue;
    trust ??= ca;
    const entry = { name, serviceAccounts };
    const bytes =
      Buffer.byteLength(JSON.stringify([entry, subjects])) +
      Buffer.byteLength(cert, "base64") +
      Buffer.byteLength(key, "base64");
    const choices = [...(isTeamUser({ name }) ? [] : [ownName]), ...gatewaySecretsFor(identity, name)];
    // If all are full, the API server refuses the last, and the status says so.
    const chosen = choices.find((each) => (placed.get(each)?.bytes ?? 0) + bytes <= MAX_USERS_BYTES) ?? choices.at(-1);
    const content = placed.getOrInsertComputed(chosen ?? ownName, () => ({ bytes: 0, users: [] }));
    content.bytes += bytes;
    content.users.push({
      entry,
      subjects,
      files: [
        [`user-${name}.crt`, cert],
        [`user-${name}.key`, key],
      ],
    });
  }
  const build = (secretName: string, suffix: string, more = {}): Secret => {
    const { users = [] } = placed.get(secretName) ?? {};
    const subjects = users.flatMap((user) => (user.subjects.length === 0 ? [] : [[user.entry.name, user.subjects]]));
    const secret = buildSecret(identity, secretName, {
      [`users${suffix}.json`]: JSON.stringify(users.map(({ entry }) => entry)),
      ...(subjects.length > 0 && { [`subjects${suffix}.json`]: JSON.stringify(Object.fromEntries(subjects)) }),
    });
    return { ...secret, data: { ...secret.data, ...Object.fromEntries(users.flatMap(({ files }) => files)), ...more } };
  };
  const all = gatewayShardNames(identity, "all");
  const usual = object.spec.teams === undefined ? [] : gatewayShardNames(identity, "first");
  const { issuers = [] } = object.spec.gateway ?? {};
  const logins = secretData({
    ...(issuers.length > 0 && { "issuers.json": JSON.stringify(issuers) }),
    ...(loginCa && { [LOGIN_CA_FILES.certPem]: loginCa.certPem, [LOGIN_CA_FILES.keyPem]: loginCa.keyPem }),
  });
  return {
    own: build(ownName, "", { ...defined({ "ca.crt": trust }), ...logins }),
    shards: all.map((name, at) => ({ secret: build(name, `-${at}`), isEmpty: !placed.has(name) })),
    mounted: all.some((name) => placed.has(name) && !usual.includes(name)) ? all : usual,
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
