/** The bound that `spec.teams` puts on each team's namespace. Pure. */
import { subjectProblem, type Subject } from "@rhea/common";
import { quantityBytes, type RheaClusterSpec, type RheaUserSpec, type TeamsSpec, type UserSpec } from "@rhea/resources";
import type { ClaimRule } from "@rhea/resources/data";
import { defined } from "../defined.js";
import { overlaps, type Access } from "./access.js";

export const DEFAULT_MAX_USERS = 32;

type Grant = Access["grants"][number];

export interface Refusal {
  readonly reason:
    | "PrefixReserved"
    | "PrefixNotAllowed"
    | "QuotaNotAllowed"
    | "ServiceAccountNotAllowed"
    | "SubjectNotAllowed";
  readonly message: string;
}

/** A namespace's name has no slash, so no team's prefix lies within another's. */
export function teamPrefix(namespace: string): string {
  return `${namespace}/`;
}

export function wantedAccess(spec: RheaUserSpec, namespace: string, { maxQuota }: TeamsSpec): Access {
  return {
    grants: spec.grants ?? [{ prefix: teamPrefix(namespace), access: "write" }],
    quota: spec.quota ?? maxQuota,
    serviceAccounts: (spec.serviceAccounts ?? []).map((account) => ({ namespace, ...account })),
    ...defined({ subjects: spec.subjects }),
  };
}

function isGrantedWhole({ dataGrants = [] }: RheaClusterSpec, namespace: string): boolean {
  return dataGrants.some((grant) => grant.namespace === namespace && teamPrefix(namespace).startsWith(grant.prefix));
}

/**
 * Unlike the other causes of a {@link prefixProblem}, which may be accidents, this ends the access of existing users.
 */
export function isPrefixReserved(cluster: RheaClusterSpec, namespace: string): boolean {
  const { reservedPrefixes = [] } = cluster.teams ?? {};
  return (
    reservedPrefixes.some((prefix) => overlaps(teamPrefix(namespace), prefix)) && !isGrantedWhole(cluster, namespace)
  );
}

/** Whether the user's credentials reach the namespace, which makes its keys that team's. */
function isDeliveredTo({ secretNamespaces = [], serviceAccounts = [] }: UserSpec, namespace: string): boolean {
  return secretNamespaces.includes(namespace) || serviceAccounts.some((account) => account.namespace === namespace);
}

/** A grant of all keys says nothing about whose these are. */
const touches = (namespace: string, prefix: string) => prefix !== "" && overlaps(teamPrefix(namespace), prefix);

/** The grants under the namespace's prefix that `spec.users` gives to others. */
function foreignGrants({ users = [] }: RheaClusterSpec, namespace: string): Grant[] {
  return users
    .filter((user) => !isDeliveredTo(user, namespace))
    .flatMap(({ grants }) => grants.filter(({ prefix }) => touches(namespace, prefix)));
}

/** Explains the result of a claim that has failed. */
export function claimProblem(namespace: string, result: "used" | "earlier"): string {
  return usedPrefixMessage(namespace, result === "used" ? "somebody else" : "an earlier namespace of this name");
}

/** `use` says for whom, and names no other team. */
function usedPrefixMessage(namespace: string, use: string): string {
  const own = teamPrefix(namespace);
  return `the cluster uses keys under ${own} for ${use}: use a namespace of another name, or have its owner add { namespace: ${namespace}, prefix: ${own} } to spec.dataGrants`;
}

/**
 * Explains why a namespace does not get the prefix of its name: the cluster's spec gives keys there to someone else.
 * Otherwise whoever can choose the name of a namespace could choose whose keys to get. A data grant of the whole prefix
 * says that they are the namespace's own.
 */
export function prefixProblem(cluster: RheaClusterSpec, namespace: string): string | undefined {
  const { teams, dataGrants = [] } = cluster;
  if (isGrantedWhole(cluster, namespace)) return undefined;
  const use = [
    isPrefixReserved(cluster, namespace) && "spec.teams.reservedPrefixes",
    teams?.sharedPrefixes?.some((prefix) => overlaps(teamPrefix(namespace), prefix)) && "spec.teams.sharedPrefixes",
    foreignGrants(cluster, namespace).some(({ access }) => access === "write") && "a user in spec.users",
    dataGrants.some((grant) => grant.namespace !== namespace && touches(namespace, grant.prefix)) &&
      "another namespace's data grant",
  ].find((text) => typeof text === "string");
  return use && usedPrefixMessage(namespace, use);
}

/**
 * When a namespace that has never had the prefix of its name gets it. Somebody who may read there expects the keys of
 * an earlier writer, but does not take a prefix from a team that has it.
 */
export function claimRule(cluster: RheaClusterSpec, namespace: string): ClaimRule {
  const writesAll = ({ prefix, access }: Grant) => access === "write" && teamPrefix(namespace).startsWith(prefix);
  if (prefixProblem(cluster, namespace) !== undefined) return "never";
  const isGiven =
    isGrantedWhole(cluster, namespace) ||
    cluster.users?.some((user) => isDeliveredTo(user, namespace) && user.grants.some(writesAll)) === true;
  if (isGiven) return "always";
  return foreignGrants(cluster, namespace).length > 0 ? "never" : "ifUnused";
}

export function grantProblem(
  { prefix, access }: Grant,
  namespace: string,
  { sharedPrefixes = [] }: TeamsSpec,
): string | undefined {
  const own = teamPrefix(namespace);
  const isShared = sharedPrefixes.some((shared) => prefix.startsWith(shared));
  if (prefix.startsWith(own) || (isShared && access === "read")) return undefined;
  if (isShared) return `the shared prefix ${JSON.stringify(prefix)} can only be read`;
  const shared = sharedPrefixes.length === 0 ? "" : `, or read ${sharedPrefixes.join(", ")}`;
  return `the prefix ${JSON.stringify(prefix)} does not belong to namespace ${namespace}: start it with ${own}${shared}`;
}

/** Explains why a subject would match nobody in this cluster. */
export function unusableSubject(subject: Subject, { gateway }: RheaClusterSpec): string | undefined {
  const problem = subjectProblem(subject);
  if (problem !== undefined || subject.issuer === undefined) return problem;
  const { issuers = [] } = gateway ?? {};
  const issuer = issuers.find(({ name }) => name === subject.issuer);
  if (issuer === undefined)
    return `the cluster has no issuer ${subject.issuer}: its spec.gateway.issuers has ${issuers.map(({ name }) => name).join(", ") || "none"}`;
  const lacksGroups = subject.group !== undefined && issuer.groupsClaim === undefined;
  return lacksGroups ? `the issuer ${issuer.name} has no groupsClaim, so no token has a group` : undefined;
}

/** Explains what a RheaUser in a team's namespace asks for beyond the bound. */
export function boundProblem(
  { grants, quota, serviceAccounts, subjects = [] }: Access,
  namespace: string,
  cluster: RheaClusterSpec,
  teams: TeamsSpec,
): Refusal | undefined {
  const reserved = prefixProblem(cluster, namespace);
  if (reserved !== undefined) return { reason: "PrefixReserved", message: reserved };
  const [outside] = grants.flatMap((grant) => grantProblem(grant, namespace, teams) ?? []);
  if (outside !== undefined) return { reason: "PrefixNotAllowed", message: outside };
  if (quantityBytes(quota) > quantityBytes(teams.maxQuota))
    return {
      reason: "QuotaNotAllowed",
      message: `the quota ${quota} is above the cluster's spec.teams.maxQuota: ask for at most ${teams.maxQuota}`,
    };
  for (const [at, subject] of subjects.entries()) {
    const problem = unusableSubject(subject, cluster);
    if (problem !== undefined) return { reason: "SubjectNotAllowed", message: `spec.subjects[${at}]: ${problem}` };
  }
  const foreign = serviceAccounts.find((account) => account.namespace !== namespace);
  if (foreign === undefined) return undefined;
  const message = `the ServiceAccount ${foreign.namespace}/${foreign.name} is not in namespace ${namespace}: remove it`;
  return { reason: "ServiceAccountNotAllowed", message };
}
