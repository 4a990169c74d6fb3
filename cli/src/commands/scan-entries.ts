/** Streams the entries of a range for `scan` and `export`. */
import type { Entry, IteratorOptions, RheaClient } from "@rhea/client";
import { RheaError } from "@rhea/common";

/** Each page takes a round trip. Stores also end a page at 1 MiB. */
const PAGE_ROWS = 10_000;
/** A scan up to this limit is read whole, which involves only the regions that it needs. */
const SHORT_ROWS = 100;

/** By default they are of one instant. Throws SNAPSHOT_EXPIRED. */
export async function* scanEntries(
  client: RheaClient,
  { consistent = true, ...range }: Omit<IteratorOptions, "versions">,
): AsyncGenerator<Entry> {
  if (consistent && (range.limit ?? Infinity) <= SHORT_ROWS) {
    yield* await (range.reverse === true ? client.reverseScan(range) : client.scan(range));
    return;
  }
  try {
    yield* client.iterator({ ...range, consistent, bufSize: PAGE_ROWS });
  } catch (cause) {
    const { code } = RheaError.from(cause);
    if (code !== "SNAPSHOT_EXPIRED") throw cause;
    const why = "a store failed while it held a part of the snapshot, so the output is incomplete";
    throw new RheaError(code, `${why}: repeat the command, or pass --no-consistent`, { cause });
  }
}
