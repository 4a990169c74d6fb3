/** Reads the identity in one directory of a store that is not running, for error messages and checks before a start. */
import type { Disk } from "@rhea/common";
import { readIdentity } from "@rhea/raft";

/** Undefined if the file is missing or unreadable. Only the log directory's `hasTakenPart` is up to date. */
export async function identityIn(
  disk: Disk,
  directory: string,
): Promise<{ readonly storeId: number; readonly hasTakenPart: boolean } | undefined> {
  const found = await readIdentity({ disk, logDirectory: directory, dataDirectory: directory }).catch(() => undefined);
  if (found === undefined) return undefined;
  const { storeId, incarnation, vainBoots } = found.log;
  return { storeId, hasTakenPart: incarnation > 1 || (incarnation === 1 && vainBoots === undefined) };
}
