/**
 * Checks that the keys of committed entries lie in their region's range. Entries of another region version are skipped.
 * Clients would notice a violation only if the command were also retried.
 */
import { InvariantError, isInRange, toLatin1 } from "@rhea/common";
import { Command, EntryPayload } from "@rhea/proto";
import type { RegionDescriptor } from "@rhea/store";

/** The commit step of a transaction also lists the lower keys, which other regions have prepared. */
const ownEntries = ({ entries, txn }: Command) =>
  entries.filter(({ key }) => txn === null || Buffer.compare(key, txn.startKey) >= 0);

/** Throws InvariantError for a key outside of `region` in a committed entry of its version. */
export function checkEntryRanges(
  { regionId, start, end, epoch }: RegionDescriptor,
  entries: readonly { readonly type: string; readonly index: number; readonly data: Uint8Array }[],
): void {
  for (const { type, index, data } of entries) {
    if (type !== "normal" || data.length === 0) continue;
    // The first byte is the format version.
    const { version, commands } = EntryPayload.decode(data.subarray(1));
    // Only the range of the region's current version is known here.
    if (version !== epoch.version) continue;
    const keyed = commands
      .map((bytes) => Command.decode(bytes))
      .flatMap((command) => [command, ...ownEntries(command)]);
    const stray = keyed.map(({ key }) => toLatin1(key)).find((key) => key !== "" && !isInRange(key, start, end));
    if (stray !== undefined)
      throw new InvariantError(
        `region ${regionId}: entry ${index} of version ${version} writes ${stray}, which that version does not own`,
      );
  }
}
