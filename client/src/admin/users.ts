/** The native users of a cluster: their grants and quotas, and what they store. */
import { RheaError } from "@rhea/common";
import {
  PdMethods,
  usersProblem,
  type ClusterConfigInit,
  type GrantInit,
  type UserInit,
  type UserUsage,
} from "@rhea/proto";
import type { CallOptions } from "../options.js";
import type { PdClient, WithTimeout } from "./pd-client.js";

/** Access to the keys with a `prefix`, which must not be empty, or with `allKeys: true` to every key. */
export interface GrantSettings extends GrantInit {
  readonly allKeys?: boolean | undefined;
}

/** A user as it is put. One that `clusterInfo` has returned will do. */
export interface UserSettings extends Omit<UserInit, "grants"> {
  readonly grants?: readonly GrantSettings[] | undefined;
}

/** The settings to change. `users.list` replaces all users. */
export interface ClusterConfigChange extends Omit<ClusterConfigInit, "users"> {
  readonly users?: { readonly list?: readonly UserSettings[] | undefined } | null | undefined;
}

/** A decoded message inherits its absent fields, which spreading would drop. */
const copyWith = <T extends object>(message: T, fields: object): T =>
  Object.assign(Object.create(Object.getPrototypeOf(message) as object) as T, message, fields);

/**
 * Marks each grant with an empty prefix as one of all keys. Only for users that PD has stored or a schema has checked.
 */
export function withAllKeys<Config extends Pick<ClusterConfigInit, "users">>(config: Config): Config {
  const mark = (grant: GrantInit): GrantInit => (grant.prefix ? grant : copyWith(grant, { allKeys: true }));
  const list = config.users?.list?.map((user) => copyWith(user, { grants: user.grants?.map(mark) }));
  return config.users ? copyWith(config, { users: copyWith(config.users, { list }) }) : config;
}

/** The field `all_keys` of a request that has these users. */
export function allKeysOf(users: readonly UserSettings[]): Record<string, string> {
  const accessOf = ({ name = "", grants = [] }: UserSettings): [string, string][] => {
    const all = grants.filter(({ allKeys }) => allKeys === true);
    return all.length === 0 ? [] : [[name, all.some(({ access }) => access === "write") ? "write" : "read"]];
  };
  return Object.fromEntries(users.flatMap(accessOf));
}

/** Users are the names in certificates of role `client`. */
export interface UserAdmin {
  /**
   * What each user stores, by name. A user's own certificate gets only its row. The figures are estimates, within 10%
   * or 1 MiB, and up to a minute old.
   */
  userUsage(options?: CallOptions): Promise<UserUsage[]>;
  /** Adds a user, or replaces the one of that name. Rejects with OPERATION_REFUSED where the operator manages users. */
  putUser(user: UserSettings, options?: CallOptions): Promise<void>;
  /**
   * Removes a user and revokes the certificates issued so far; its keys stay. An unknown name is fine. Rejects as
   * {@link UserAdmin.putUser} does.
   */
  deleteUser(name: string, options?: CallOptions): Promise<void>;
}

/** Throws unless PD will keep the whole list. PD's own check is not enough: the codec truncates numbers. */
export function checkUsers(users: readonly UserInit[]): void {
  const problem = usersProblem(users);
  if (problem !== undefined) throw new RheaError("INVALID_ARGUMENT", `cluster config: ${problem}`);
}

export function userCalls(pd: PdClient, withTimeout: WithTimeout): UserAdmin {
  const { header } = pd;
  return {
    userUsage: async (options) => (await pd.call(PdMethods.GetUsage, { header }, withTimeout(options))).users,
    async putUser(user, options) {
      checkUsers([user]);
      await pd.call(PdMethods.ChangeUser, { header, put: user, allKeys: allKeysOf([user]) }, withTimeout(options));
    },
    async deleteUser(name, options) {
      await pd.call(PdMethods.ChangeUser, { header, remove: name }, withTimeout(options));
    },
  };
}
