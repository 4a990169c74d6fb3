/** Scans a region to find its size and its split keys, like TiKV's split checker. */
import type { Extent } from "@rhea/proto";
import { USER_NAMESPACES, namespaceRange } from "../format/keys.js";
import { inSlices } from "../kv/engine.js";
import type { Measurement } from "./load.js";
import type { RegionView } from "./view.js";

const SLICE_ROWS = 512;
/**
 * A run of several rows holds at most this share of the bytes and of the keys up to its end. So a million rows make
 * about 2,500 runs.
 */
const RUN_RATIO = 1 / 256;

/** Neighbouring rows of one namespace, from the user key `key` on. */
interface Run {
  readonly key: string;
  bytes: number;
  keys: number;
}

export interface SizeScan extends Measurement {
  /** All rows; in key order within each namespace. */
  readonly runs: readonly Readonly<Run>[];
}

/**
 * Scans the values, locks and sequences that the region has at the moment of the call. `maybeYield` is awaited between
 * slices.
 */
export async function measureRegion(
  { context, descriptor }: Pick<RegionView, "context" | "descriptor">,
  maybeYield: () => Promise<void>,
): Promise<SizeScan> {
  const found = { bytes: 0, keys: 0, rowBytes: 0, runs: [] as Run[] };
  const iterators = USER_NAMESPACES.map((namespace) =>
    context.overlay.iterate(namespaceRange(namespace, descriptor.start, descriptor.end)),
  );
  try {
    for (let iterator = iterators.shift(); iterator !== undefined; iterator = iterators.shift()) {
      let run: Run | undefined;
      for await (const rows of inSlices(iterator, SLICE_ROWS)) {
        for (const { key, value } of rows) {
          const bytes = key.length + value.length;
          found.bytes += bytes;
          found.keys++;
          found.rowBytes = Math.max(found.rowBytes, bytes);
          if (run === undefined || run.bytes + bytes > found.bytes * RUN_RATIO || run.keys + 1 > found.keys * RUN_RATIO)
            found.runs.push((run = { key: key.slice(1), bytes: 0, keys: 0 }));
          run.bytes += bytes;
          run.keys++;
        }
        await maybeYield();
      }
    }
  } finally {
    for (const iterator of iterators) await iterator.close();
  }
  await maybeYield(); // many empty regions in a row must yield too
  return found;
}

/**
 * Up to `count` ascending keys that divide the rows into even parts, none of them empty: by bytes or by keys, whichever
 * fills more of `limit`. Fewer where single rows outweigh a part; none where all rows have one key.
 */
export function chooseSplitKeys(sizeScan: SizeScan, count: number, limit: Extent): string[] {
  const by = sizeScan.keys / limit.keys > sizeScan.bytes / limit.bytes ? "keys" : "bytes";
  const cuts: { key: string; below: number }[] = [];
  let below = 0;
  for (const run of sizeScan.runs.toSorted((a, b) => (a.key < b.key ? -1 : 1))) {
    if (run.key !== cuts.at(-1)?.key) cuts.push({ key: run.key, below });
    below += run[by];
  }
  cuts.shift();
  if (cuts.length === 0) return [];
  const nearest = (wanted: number): string =>
    cuts.reduce((best, cut) => (Math.abs(cut.below - wanted) < Math.abs(best.below - wanted) ? cut : best)).key;
  return [...new Set(Array.from({ length: count }, (_, i) => nearest((sizeScan[by] * (i + 1)) / (count + 1))))];
}
