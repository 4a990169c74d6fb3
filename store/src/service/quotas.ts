/** Which commands a user that is over its quota cannot send, and the error that they get. Pure. */
import { RheaError, bytesText } from "@rhea/common";
import { isOverQuota, type Command, type User, type UserUsage } from "@rhea/proto";
import { writesOf } from "../region/commands/table.js";
import { mayStore } from "../region/commands/writes.js";

/** Whether the command may store a value, a sequence or a lock. Deletes and renewals do not. */
export const isLimitedByQuota = (command: Command): boolean => writesOf(command).some(mayStore);

/** Undefined if the usage is within the user's present quotas. */
export function quotaError(user: User, usage: UserUsage): RheaError | undefined {
  if (!isOverQuota(user, usage)) return undefined;
  const { name, quotaBytes, sharedQuota } = user;
  const state =
    !sharedQuota || isOverQuota(user, { bytes: usage.bytes, sharedBytes: 0 })
      ? `user ${name} stores ${bytesText(usage.bytes)}, and its quota is ${bytesText(quotaBytes ?? 0)}`
      : `the keys under ${JSON.stringify(sharedQuota.prefix)} take ${bytesText(usage.sharedBytes)}, and the quota that user ${name} shares for them is ${bytesText(sharedQuota.bytes)}`;
  return new RheaError(
    "QUOTA_EXCEEDED",
    `${state}: delete keys, shorten values, purge history or release locks, or ask for a higher quota`,
  );
}
