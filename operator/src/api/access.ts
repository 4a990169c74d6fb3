/** Compares and intersects the access of users, and narrows a RheaCluster's spec by an edit. Pure. */
import { isDeepStrictEqual } from "node:util";
import { commonGrants, isGrantCovered } from "@rhea/proto";
import { quantityBytes, type RheaClusterSpec, type RheaUserSpec, type UserSpec } from "@rhea/resources";
import { defined } from "../defined.js";

/** What a RheaUser asks for, with its defaults. */
export type Access = Required<Pick<UserSpec, "grants" | "quota" | "serviceAccounts">> & Pick<RheaUserSpec, "subjects">;

type Accounts = Access["serviceAccounts"];

export const overlaps = (a: string, b: string): boolean => a.startsWith(b) || b.startsWith(a);

function commonAccounts(a: Accounts, b: Accounts): Accounts {
  return a.filter(({ namespace, name }) => b.some((other) => other.namespace === namespace && other.name === name));
}

const commonItems = <T>(a: readonly T[] | undefined, b: readonly T[] = []): T[] | undefined =>
  a?.filter((item) => b.some((other) => isDeepStrictEqual(item, other)));

/** The access that both give. */
export function commonAccess(a: Access, b: Access): Access {
  return {
    grants: commonGrants(a.grants, b.grants),
    quota: quantityBytes(b.quota) < quantityBytes(a.quota) ? b.quota : a.quota,
    serviceAccounts: commonAccounts(a.serviceAccounts, b.serviceAccounts),
    ...defined({ subjects: commonItems(a.subjects, b.subjects) }),
  };
}

/** Whether `access` gives nothing that `bound` does not. */
export function isWithin(access: Access, bound: Access): boolean {
  return (
    access.grants.every((grant) => isGrantCovered(grant, bound.grants)) &&
    quantityBytes(access.quota) <= quantityBytes(bound.quota) &&
    commonAccounts(access.serviceAccounts, bound.serviceAccounts).length === access.serviceAccounts.length &&
    commonItems(access.subjects, bound.subjects)?.length === access.subjects?.length
  );
}

/**
 * Returns `before` without the access that `after` takes away, and with its revocations. All else stays as it was,
 * including `teams`, whose edits may need a confirmation.
 */
export function narrowSpec(before: RheaClusterSpec, after: RheaClusterSpec): RheaClusterSpec {
  const users = before.users?.flatMap((user) => {
    const edited = after.users?.find(({ name }) => name === user.name);
    return edited === undefined ? [] : [narrowUser(user, edited)];
  });
  const dataGrants = before.dataGrants?.flatMap((x) => {
    const others = (after.dataGrants ?? []).filter((y) => y.namespace === x.namespace && overlaps(x.prefix, y.prefix));
    return others.some((y) => x.prefix.startsWith(y.prefix)) ? [x] : others;
  });
  // Without `etcd`, the edit stops serving keyspaces, which revokes nothing.
  const { allowedNamespaces: allowed = [] } = after.etcd ?? before.etcd ?? {};
  const allowedNamespaces = before.etcd?.allowedNamespaces?.filter((namespace) => allowed.includes(namespace));
  const { revokeAdminCertificatesBefore } = after.tls ?? {};
  const { issuers: kept = [] } = after.gateway ?? before.gateway ?? {};
  const issuers = before.gateway?.issuers?.filter(({ name, url, audience }) =>
    kept.some((other) => other.name === name && other.url === url && other.audience === audience),
  );
  return {
    ...before,
    ...(issuers && { gateway: { ...before.gateway, issuers } }),
    ...defined({ users, dataGrants, etcd: before.etcd && { ...before.etcd, ...defined({ allowedNamespaces }) } }),
    ...(revokeAdminCertificatesBefore !== undefined && { tls: { ...before.tls, revokeAdminCertificatesBefore } }),
  };
}

function narrowUser({ revokeCertificatesBefore: _earlier, ...before }: UserSpec, after: UserSpec): UserSpec {
  return {
    ...before,
    grants: commonGrants(before.grants, after.grants),
    ...defined({
      serviceAccounts: before.serviceAccounts && commonAccounts(before.serviceAccounts, after.serviceAccounts ?? []),
      secretNamespaces: before.secretNamespaces?.filter((namespace) => after.secretNamespaces?.includes(namespace)),
      revokeCertificatesBefore: after.revokeCertificatesBefore,
    }),
  };
}
