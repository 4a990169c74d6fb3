/** Validates the users and grants in the cluster settings. The stores enforce them. */
import { RheaError } from "@rhea/common";
import type { User } from "@rhea/proto";

/** The same limits as those of `spec.users`; they keep the list far below the message size limit. */
const MAX_USERS = 200;
const MAX_GRANTS = 16;
const MAX_PREFIX_BYTES = 1_024;
const NAME = /^[a-z](?:[-a-z0-9]{0,38}[a-z0-9])?$/;

/** Throws INVALID_ARGUMENT for a list that is too long, a bad or repeated name, or a bad grant. */
export function checkUsers(users: readonly User[]): void {
  if (users.length > MAX_USERS) refuse(`there are ${users.length} users, ${MAX_USERS} are allowed`);
  const seen = new Set<string>();
  for (const { name, grants } of users) {
    const user = `user ${JSON.stringify(name.slice(0, 50))}`;
    if (!NAME.test(name)) refuse(`${user}: a name has up to 40 lower-case letters, digits and dashes, like team-a`);
    if (seen.has(name)) refuse(`${user} is listed twice`);
    seen.add(name);
    if (grants.length > MAX_GRANTS) refuse(`${user} has ${grants.length} grants, ${MAX_GRANTS} are allowed`);
    for (const { prefix, access } of grants) {
      if (access !== "read" && access !== "write") refuse(`${user}: access must be "read" or "write"`);
      if (Buffer.byteLength(prefix) > MAX_PREFIX_BYTES) refuse(`${user}: a prefix has over ${MAX_PREFIX_BYTES} bytes`);
    }
  }
}

function refuse(why: string): never {
  throw new RheaError("INVALID_ARGUMENT", `cluster config: ${why}`);
}
