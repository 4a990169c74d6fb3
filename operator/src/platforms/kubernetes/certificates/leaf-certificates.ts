/** Decides which certificates a cluster needs, with their names, roles and usages. */
import { isIP } from "node:net";
import { GATEWAY_URI, callerUri } from "@rhea/common";
import { RevocationList } from "@rhea/proto";
import { routeDnsNames } from "../../../api/index.js";
import type { DesiredLeaf } from "../../../certificates/index.js";
import { defined } from "../../../defined.js";
import { hasLeft, type Action, type Observed } from "../../../plan/index.js";
import {
  clientSecretName,
  etcdHost,
  gatewayHost,
  gatewayName,
  gatewayUserSecretName,
  memberHost,
  serviceHost,
  tlsSecretName,
  userSecretName,
  type ClusterIdentity,
  type Component,
} from "../../../specs/index.js";
import type { ClusterObjects } from "../observe/cluster-objects.js";

/** Names for tools that connect from inside the pod or through a port-forward. */
const LOCAL = { dnsNames: ["localhost"], ipAddresses: ["127.0.0.1"] };

/**
 * Lists the leaf certificates that a cluster needs: for its members, including those about to be added but not removed
 * ones, and for its clients.
 */
export function desiredLeaves(
  { identity, desired, teamUsers }: ClusterObjects,
  { pds, stores, view, wallMs }: Observed,
  actions: readonly Action[],
  hasSecret: (name: string) => boolean,
  domain = "cluster.local",
): readonly DesiredLeaf[] {
  const gone = new Set([
    ...stores.map(({ name }) => name).filter((name) => hasLeft(view, name)),
    ...actions.flatMap((action) => (action.kind === "deletePd" || action.kind === "deleteStore" ? [action.name] : [])),
  ]);
  const added = (kind: Action["kind"]) =>
    actions.flatMap((action) => (action.kind === kind && "name" in action ? [action.name] : []));
  const namesOf = (records: readonly { readonly name: string }[], kind: Action["kind"]) =>
    [...new Set([...records.map(({ name }) => name), ...added(kind)])].filter((name) => !gone.has(name));
  // A user's first certificate waits until PD has the user.
  const known = new Set(view?.config.users?.list.map(({ name }) => name));
  const users = desired.users.filter(({ name }) => known.has(name) || hasSecret(userSecretName(identity, name)));
  const ofEtcd =
    desired.etcd === undefined
      ? []
      : [
          ...withDomain([etcdHost(identity)], domain),
          ...new Set([...desired.etcd.dnsNames, ...routeDnsNames(desired.etcd)]),
        ];
  // The name constraints of a user's CA may permit only IPv4.
  const addresses =
    (desired.tls.issuerSecret ?? desired.tls.issuer) === undefined
      ? { ipAddresses: [...LOCAL.ipAddresses, "::1"] }
      : { ipAddresses: LOCAL.ipAddresses, toleratedAddresses: ["::1"] };
  const admin = clientSecretName(identity);
  const declared = desired.revocations.map(({ user, beforeMs }) => ({
    role: user === undefined ? "admin" : "client",
    name: user ?? admin,
    beforeMs,
  }));
  // PD also knows those that were removed from the spec. A certificate from a future time would not be valid yet.
  const revoked = new RevocationList(
    [...declared, ...(view?.config.revocations?.list ?? [])].filter(({ beforeMs }) => beforeMs <= wallMs),
  );
  return [
    ...namesOf(pds, "addPd").map((name) => ({ ...memberLeaf(identity, domain, "pd", name), ...addresses })),
    ...namesOf(stores, "addStore").map((name) => ({
      ...memberLeaf(identity, domain, "store", name, ofEtcd),
      ...addresses,
    })),
    ...(desired.gateway ? [{ ...gatewayLeaf(identity, domain, desired.gateway.dnsNames), ...addresses }] : []),
    clientLeaf(identity, admin, "admin", admin, revoked),
    ...users.flatMap(({ name, subjects }) => {
      const leaf = clientLeaf(identity, userSecretName(identity, name), "client", name, revoked);
      const teamSinceMs = teamUsers.get(leaf.name)?.sinceMs;
      const own = { ...leaf, ...defined({ teamSinceMs }) };
      if (desired.gateway === undefined || subjects === undefined) return [own];
      // An issuer may refuse the second URI, which must not stall the cluster.
      const marked = {
        name: gatewayUserSecretName(identity, name),
        secondUri: GATEWAY_URI,
        teamSinceMs: teamSinceMs ?? 0,
      };
      return [own, { ...leaf, ...marked }];
    }),
  ].map(withAddressEntries);
}

/** Clients match an IP address only against a certificate's IP entries, so addresses in `dnsNames` move there. */
function withAddressEntries(leaf: DesiredLeaf): DesiredLeaf {
  const addresses = leaf.dnsNames.filter((name) => isIP(name) !== 0);
  if (addresses.length === 0) return leaf;
  return {
    ...leaf,
    dnsNames: leaf.dnsNames.filter((name) => !addresses.includes(name)),
    ipAddresses: [...new Set([...(leaf.ipAddresses ?? []), ...addresses])],
  };
}

function clientLeaf(
  { clusterId }: ClusterIdentity,
  secret: string,
  role: "admin" | "client",
  name: string,
  revoked: RevocationList,
): DesiredLeaf {
  return {
    name: secret,
    commonName: name.slice(0, 64), // X.509's limit; servers read the name from the URI
    dnsNames: [],
    uri: callerUri({ clusterId, role, name }),
    usages: "client",
    revokedBeforeMs: revoked.beforeMs({ role, name }),
  };
}

/** Only for serving: the gateway calls the stores with its users' certificates. */
function gatewayLeaf(cluster: ClusterIdentity, domain: string, more: readonly string[]): DesiredLeaf {
  const name = gatewayName(cluster);
  return {
    name: tlsSecretName(name),
    commonName: name,
    dnsNames: [...withDomain([gatewayHost(cluster)], domain), ...LOCAL.dnsNames, ...more],
    uri: callerUri({ clusterId: cluster.clusterId, role: "gateway", name }),
    usages: "server",
  };
}

/** With and without the cluster domain. */
function withDomain(hosts: readonly string[], domain: string): string[] {
  return [...hosts, ...hosts.map((host) => `${host}.${domain}`)];
}

/** Members serve under their own name, under that of the service, and under `more`. */
function memberLeaf(
  cluster: ClusterIdentity,
  domain: string,
  component: Component,
  name: string,
  more: readonly string[] = [],
): DesiredLeaf {
  const hosts = [memberHost(cluster, component, name), serviceHost(cluster, component)];
  return {
    name: tlsSecretName(name),
    commonName: name,
    dnsNames: [...withDomain(hosts, domain), ...LOCAL.dnsNames, ...more],
    uri: callerUri({ clusterId: cluster.clusterId, role: component, name }),
    usages: "both",
  };
}
