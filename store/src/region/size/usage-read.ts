/**
 * Serves `READ_USAGE`: a page of a range as runs of keys in the same group, counted or estimated from the sample. Locks
 * and sequences are keys here, as they are for quotas.
 */
import { EMPTY_BYTES, RheaError, fromLatin1, intersection, toLatin1 } from "@rhea/common";
import {
  decodeStoredHistory,
  userKeyOf,
  groupsOf,
  type Extent,
  type Read,
  type ReadResultInit,
  type UsageQuery,
  type UsageRunInit,
} from "@rhea/proto";
import { HISTORY, VERSIONS, namespaceRange } from "../../format/keys.js";
import { keysInRow, userExtent } from "../../overlay/key-sample.js";
import { checkRange } from "../commands/checks.js";
import type { ExpiryFilter } from "../expiry/expiry-filter.js";
import { scan } from "../read-rows.js";
import type { ReplySink } from "../reply-sink.js";
import type { RegionView } from "../view.js";
import { NAMESPACES } from "./prefix-usage.js";

type Row = Extent & { readonly key: string };

/** The rows of one namespace. `lastKey`: where they end, if the range has more. */
interface Page {
  readonly rows: readonly Row[];
  readonly lastKey?: string | undefined;
}

export async function readUsage(
  region: RegionView,
  read: Read,
  sink: ReplySink,
  expiryFilter: ExpiryFilter,
): Promise<ReadResultInit> {
  const query = read.usage;
  if (query === null || query.delimiter.length === 0) throw new RheaError("INVALID_ARGUMENT", "usage: no delimiter");
  const count = async (namespace: string): Promise<Page> => {
    const { entries = [], more, lastKey } = await scan(region, read, sink, expiryFilter, undefined, namespace);
    const rows = entries.map(({ key = EMPTY_BYTES, value = EMPTY_BYTES }) => ({
      key: toLatin1(key),
      keys: keysInRow(namespace),
      bytes: key.length + value.length + (namespace === HISTORY ? bytesOfVersions(key, value) : 0),
    }));
    return { rows, lastKey: more === true ? (lastKey ? toLatin1(lastKey) : rows.at(-1)?.key) : undefined };
  };
  const pages = query.sampled
    ? NAMESPACES.map((namespace) => estimate(region, read, namespace))
    : await Promise.all(NAMESPACES.filter((namespace) => namespace !== VERSIONS).map(count));
  // The next page begins at one key for all namespaces.
  const [lastKey] = pages.flatMap((page) => page.lastKey ?? []).sort();
  const rows = pages
    .flatMap((page) => page.rows)
    .filter(({ key }) => lastKey === undefined || key <= lastKey)
    .sort((a, b) => (a.key < b.key ? -1 : Number(a.key > b.key)));
  return { runs: runsOf(rows, query), ...(lastKey !== undefined && { more: true, lastKey: fromLatin1(lastKey) }) };
}

/** The index of a key's history has the sizes of its versions, which spares reading their rows. */
function bytesOfVersions(key: Uint8Array, historyRow: Uint8Array): number {
  const { versions } = decodeStoredHistory(historyRow);
  return versions.reduce((sum, { bytes }) => sum + (bytes === undefined ? 0 : key.length + bytes), 0);
}

function estimate({ context, descriptor }: RegionView, read: Read, namespace: string): Page {
  checkRange(read.key, read.endKey);
  const { start, end } = intersection({ start: toLatin1(read.key), end: toLatin1(read.endKey) }, descriptor);
  const rows: Row[] = [];
  let keyBytes = 0;
  for (const sampled of context.sample.keysIn([namespaceRange(namespace, start, end)])) {
    if (keyBytes >= context.limits.scanBytes) return { rows, lastKey: rows.at(-1)?.key };
    rows.push({ key: userKeyOf(sampled.key), ...userExtent(sampled) });
    keyBytes += sampled.key.length;
  }
  return { rows };
}

function runsOf(rows: readonly Row[], query: UsageQuery): UsageRunInit[] {
  const grouping = { prefixBytes: query.prefixBytes, depth: query.depth, delimiter: toLatin1(query.delimiter) };
  const runs: { group: string | undefined; first: string; last: string; keys: number; bytes: number }[] = [];
  for (const { key, keys, bytes } of rows) {
    const [group, run] = [groupsOf(key, grouping).at(-1), runs.at(-1)];
    if (run === undefined || run.group !== group) runs.push({ group, first: key, last: key, keys, bytes });
    else [run.last, run.keys, run.bytes] = [key, run.keys + keys, run.bytes + bytes];
  }
  return runs.map(({ first, last, keys, bytes }) => ({
    firstKey: fromLatin1(first),
    lastKey: fromLatin1(last),
    keys: Math.round(keys),
    bytes: Math.round(bytes),
  }));
}
