/** What a list of native users may hold. PD enforces it, and clients and the operator check it before they send. */
import { User, type Grant, type UserInit, type UserUsage } from "../gen/rhea.js";
import { weightProblem } from "./tenant-weight.js";

/** `bytes` is of all users together, encoded, so that the list fits into one request. */
export const USER_LIMITS = { users: 2_000, bytes: 1_750_000, nameLength: 128, grants: 16, prefixBytes: 1_024 } as const;

const NAME = /^[a-z0-9](?:[-a-z0-9]*[a-z0-9])?(?:\.[a-z0-9](?:[-a-z0-9]*[a-z0-9])?)*$/;

/** Why PD refuses this user, if it does. */
export function userProblem(user: UserInit): string | undefined {
  const { name = "", grants = [], quotaBytes, sharedQuota } = user;
  if (name.length > USER_LIMITS.nameLength || !NAME.test(name))
    return `a name has up to ${USER_LIMITS.nameLength} lower-case letters, digits, dashes and dots, like team-a`;
  if (grants.length > USER_LIMITS.grants) return `it has ${grants.length} grants, ${USER_LIMITS.grants} are allowed`;
  if (grants.some(({ access }) => access !== "read" && access !== "write")) return 'access must be "read" or "write"';
  if ([...grants, sharedQuota].some((one) => Buffer.byteLength(one?.prefix ?? "") > USER_LIMITS.prefixBytes))
    return `a prefix has over ${USER_LIMITS.prefixBytes} bytes`;
  if (!Number.isSafeInteger(quotaBytes ?? 0) || (quotaBytes ?? 0) < 0)
    return `quotaBytes is ${quotaBytes}; allowed: a whole number of bytes, or 0 for no quota`;
  if (sharedQuota && !(Number.isSafeInteger(sharedQuota.bytes) && (sharedQuota.bytes ?? 0) > 0))
    return `sharedQuota.bytes is ${sharedQuota.bytes}; allowed: a whole number above 0`;
  return weightProblem(user);
}

/** Why PD refuses this list, if it does. */
export function usersProblem(users: readonly UserInit[]): string | undefined {
  if (users.length > USER_LIMITS.users) return `there are ${users.length} users, ${USER_LIMITS.users} are allowed`;
  const seen = new Set<string>();
  for (const user of users) {
    const { name = "" } = user;
    const problem = seen.has(name) ? "it is listed twice" : userProblem(user);
    if (problem !== undefined) return `user ${JSON.stringify(name.slice(0, 50))}: ${problem}`;
    seen.add(name);
  }
  const bytes = users.reduce((sum, user) => sum + User.encode(user).finish().length, 0);
  return bytes > USER_LIMITS.bytes ? `the users take ${bytes} bytes, ${USER_LIMITS.bytes} are allowed` : undefined;
}

/** Why a request is refused that grants all keys without confirming it in `allKeys`, if it does. */
export function emptyPrefixProblem(
  users: readonly User[],
  allKeys: Readonly<Record<string, string>>,
): string | undefined {
  const user = users.find(({ name, grants }) =>
    grants.some(({ prefix, access }) => prefix === "" && allKeys[name] !== access && allKeys[name] !== "write"),
  );
  if (user === undefined) return undefined;
  return `user ${JSON.stringify(user.name.slice(0, 50))}: a prefix is empty, which grants all keys only with all_keys`;
}

/** From this size on a prefix is seldom counted, because the standard error of the stores' sample is about 3%. */
export const SAMPLED_PREFIX_BYTES = 128 << 20;

export function isOverQuota(
  { quotaBytes, sharedQuota }: User,
  usage: Pick<UserUsage, "bytes" | "sharedBytes">,
): boolean {
  return usage.bytes > (quotaBytes || Infinity) || usage.sharedBytes > (sharedQuota?.bytes ?? Infinity);
}

/** The fuller of a user's two quotas, where 1 is full. Undefined without a quota. */
export function quotaUsedRatio({ bytes, quotaBytes, sharedBytes, sharedQuotaBytes }: UserUsage): number | undefined {
  if (quotaBytes === 0 && sharedQuotaBytes === 0) return undefined;
  return Math.max(bytes / (quotaBytes || Infinity), sharedBytes / (sharedQuotaBytes || Infinity));
}

/** The grants' prefixes, without any that lies within another. */
export function outermostPrefixes(grants: readonly Grant[]): string[] {
  const prefixes = [...new Set(grants.map(({ prefix }) => prefix))];
  return prefixes.filter((prefix) => !prefixes.some((other) => other !== prefix && prefix.startsWith(other)));
}

/** The prefixes whose keys count as the user's usage. */
export function ownPrefixes({ grants }: Pick<User, "grants">): string[] {
  return outermostPrefixes(grants.filter(({ access }) => access === "write"));
}

/** All prefixes that stores measure for these users. */
export function measuredPrefixes(users: readonly User[]): string[] {
  const shared = users.flatMap(({ sharedQuota }) => sharedQuota?.prefix ?? []);
  return [...new Set([...users.flatMap(ownPrefixes), ...shared])];
}
