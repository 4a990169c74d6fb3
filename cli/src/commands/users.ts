/** The commands under `rheactl user` that manage PD's list of users. */
import { RheaError, bytesText } from "@rhea/common";
import type { Admin, Grant, GrantSettings, User, UserSettings, UserUsage } from "@rhea/client";
import { TENANT_WEIGHT, ownPrefixes, quotaUsedRatio } from "@rhea/proto";
import { warn } from "../diagnostics.js";
import { numberWithin, print, printText, type CommandContext } from "./context.js";
import { sizeBytes } from "./size.js";

interface Flags {
  readonly write?: readonly string[];
  readonly read?: readonly string[];
  readonly allKeys?: boolean;
  readonly quota?: string;
  readonly weight?: string;
}

const grantOf = (prefix: string, access: string): GrantSettings => ({
  prefix,
  access,
  ...(prefix === "" && { allKeys: true }),
});

/** Only what the flags give. */
function settingsOf({ write = [], read = [], allKeys = false, quota, weight }: Flags): UserSettings {
  // With two, one of them could be an unset variable.
  if ([...write, ...read].filter((prefix) => prefix === "").length !== Number(allKeys))
    throw new RheaError(
      "INVALID_ARGUMENT",
      allKeys
        ? '--all-keys needs exactly one --read "" or --write ""'
        : "a prefix is empty, which would grant all keys: add --all-keys if you mean that",
    );
  const grants = [...write.map((prefix) => grantOf(prefix, "write")), ...read.map((prefix) => grantOf(prefix, "read"))];
  return {
    ...(grants.length > 0 && { grants }),
    ...(quota !== undefined && { quotaBytes: sizeBytes(quota, "--quota") }),
    ...(weight !== undefined && { weight: numberWithin(weight, "--weight", TENANT_WEIGHT.min, TENANT_WEIGHT.max) }),
  };
}

async function findUser(admin: Admin, name: string): Promise<User | undefined> {
  const { config } = await admin.clusterInfo();
  if (config?.users === null)
    throw new RheaError("PERMISSION_DENIED", "managing users needs an administrator's certificate");
  return config?.users.list.find((user) => user.name === name);
}

/** Throws NOT_FOUND. */
export async function requireUser(admin: Admin, name: string): Promise<User> {
  const user = await findUser(admin, name);
  if (user !== undefined) return user;
  throw new RheaError("NOT_FOUND", `there is no user ${JSON.stringify(name)}: see rheactl user list`);
}

/** Prints the resulting grants and quota. Users may share keys, but a prefix without its slash does so by mistake. */
async function putUser(context: CommandContext, user: UserSettings, verb: string): Promise<void> {
  const admin = await context.admin();
  await admin.putUser(user);
  const users = (await admin.clusterInfo()).config?.users?.list ?? [];
  const { name, grants = [], quotaBytes } = users.find((one) => one.name === user.name) ?? {};
  await printText(
    context,
    user,
    `user ${name} ${verb}: ${grantsText(grants)}, quota ${quotaBytes ? bytesText(quotaBytes) : "none"}\n`,
  );
  const own = ownPrefixes({ grants });
  const overlaps = (prefix: string): boolean => own.some((one) => one.startsWith(prefix) || prefix.startsWith(one));
  const other = users.find((one) => one.name !== name && ownPrefixes(one).some(overlaps));
  if (other !== undefined)
    warn(context, `user ${other.name} can write some of the same keys, which count for both quotas`);
}

export async function addUser(context: CommandContext, name: string, flags: Flags): Promise<void> {
  const settings = settingsOf(flags);
  if (settings.grants === undefined)
    throw new RheaError("INVALID_ARGUMENT", `user ${name} could reach no key: give --write PREFIX or --read PREFIX`);
  if ((await context.target()).tls === undefined)
    throw new RheaError("OPERATION_REFUSED", "users need TLS: without it, every client is an administrator");
  const admin = await context.admin();
  if ((await findUser(admin, name)) !== undefined)
    throw new RheaError("ALREADY_EXISTS", `user ${name} exists: change it with rheactl user set`);
  await putUser(context, { name, ...settings }, "added");
}

export async function setUser(context: CommandContext, name: string, flags: Flags): Promise<void> {
  const settings = settingsOf(flags);
  if (Object.keys(settings).length === 0)
    throw new RheaError("INVALID_ARGUMENT", "nothing to change: give --write, --read, --quota or --weight");
  const admin = await context.admin();
  await putUser(context, { ...(await requireUser(admin, name)), ...settings }, "changed");
}

export async function deleteUser(context: CommandContext, name: string): Promise<void> {
  const admin = await context.admin();
  await requireUser(admin, name);
  await admin.deleteUser(name);
  await printText(context, { name }, `user ${name} deleted; its keys stay\n`);
}

const grantsText = (grants: readonly Grant[]): string =>
  grants.map(({ access, prefix }) => `${access} ${JSON.stringify(prefix)}`).join(", ");

function rowOf(usage: UserUsage & { readonly grants: readonly Grant[] }): (string | number)[] {
  const { name, keys, bytes, quotaBytes, sharedQuotaBytes, isOverQuota, isPartial, grants } = usage;
  const ratio = quotaUsedRatio(usage);
  const used = ratio === undefined ? "-" : `${Math.floor(100 * ratio)}%${isOverQuota ? ", puts refused" : ""}`;
  const quota = quotaBytes || sharedQuotaBytes;
  return [
    name,
    keys,
    `${isPartial ? "at least " : ""}${bytesText(bytes)}`,
    quota ? bytesText(quota) : "none",
    used,
    grantsText(grants),
  ];
}

export async function listUsers(context: CommandContext): Promise<void> {
  const admin = await context.admin();
  const [{ config, user: own }, usage] = await Promise.all([admin.clusterInfo(), admin.userUsage()]);
  const byName = new Map((config?.users?.list ?? (own ? [own] : [])).map((user) => [user.name, user]));
  const users = usage.map((one) => ({ ...one, grants: byName.get(one.name)?.grants ?? [] }));
  await print(context, users, ["NAME", "KEYS", "SIZE", "QUOTA", "USED", "GRANTS"], users.map(rowOf));
}
