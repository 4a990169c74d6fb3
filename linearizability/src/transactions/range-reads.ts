/**
 * Turns scans and snapshot reads into observations for the transaction workload, which checks that each shows the state
 * of one instant. An observation must therefore claim only the range that the read covered.
 */
import type { KeyRange } from "@rhea/common";
import type { Entry } from "../mix/client.js";
import type { ScanRange, Scanner, TransactionClient } from "./client.js";

/** What a read saw: a key within the bounds that has no row was absent. */
export interface Observation extends KeyRange {
  readonly rows: ReadonlyMap<string, string>;
}

export function rowsOf(entries: readonly Entry[]): Map<string, string> {
  return new Map(entries.map(({ key, value }) => [key.toString(), value.toString()]));
}

/** A scan that reaches its limit says nothing about the keys beyond its last. */
export async function observeScan<Range extends ScanRange>(
  client: Scanner<Range>,
  range: Range,
  isReverse: boolean,
): Promise<Observation> {
  const entries = await (isReverse ? client.reverseScan(range) : client.scan(range));
  const seen = { start: range.start, end: range.end, rows: rowsOf(entries) };
  const last = entries.at(-1)?.key.toString();
  if (last === undefined || entries.length !== range.limit) return seen;
  return isReverse ? { ...seen, start: last } : { ...seen, end: `${last}\0` };
}

/**
 * Scans a snapshot in pages of `bufSize`, but takes `keys` from a later `multiGet`, so that both calls must show the
 * same instant. `keys` must hold lists: an absent one is recorded as "", the empty list. Closes the snapshot.
 */
export async function observeSnapshot(
  snapshot: Awaited<ReturnType<TransactionClient["snapshot"]>>,
  keys: readonly string[],
  bufSize: number,
): Promise<Observation["rows"]> {
  try {
    const entries = await Array.fromAsync(snapshot.iterator({ bufSize }));
    const rows = rowsOf(entries);
    const values = await snapshot.multiGet(keys);
    for (const [i, key] of keys.entries()) rows.set(key, values[i]?.toString() ?? "");
    return rows;
  } finally {
    await snapshot.close();
  }
}
