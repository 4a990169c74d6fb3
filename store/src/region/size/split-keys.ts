import { userKeyOf, type Extent } from "@rhea/proto";
import { totalOf, type WeightedKey } from "../../overlay/key-sample.js";

/**
 * Up to `count` ascending user keys that divide the rows into even parts, none of them empty: by bytes or by keys,
 * whichever fills more of `limit`. Fewer where single rows outweigh a part; none where all rows have one key.
 */
export function chooseSplitKeys(rows: readonly WeightedKey[], count: number, limit: Extent): string[] {
  const total = totalOf(rows);
  const by = total.keys / limit.keys > total.bytes / limit.bytes ? "keys" : "bytes";
  // Without the namespace byte, a user key's rows in all namespaces count together.
  const sorted = rows
    .map((row) => ({ key: userKeyOf(row.key), weight: row[by] }))
    .sort((a, b) => (a.key < b.key ? -1 : 1));
  const cuts: { key: string; below: number }[] = [];
  let below = 0;
  for (const { key, weight } of sorted) {
    if (key !== cuts.at(-1)?.key) cuts.push({ key, below });
    below += weight;
  }
  cuts.shift();
  if (cuts.length === 0) return [];
  const nearest = (wanted: number): string =>
    cuts.reduce((best, cut) => (Math.abs(cut.below - wanted) < Math.abs(best.below - wanted) ? cut : best)).key;
  return [...new Set(Array.from({ length: count }, (_, i) => nearest((total[by] * (i + 1)) / (count + 1))))];
}
