/**
 * What a restore relies on, checked before it is stored. Each check throws InvariantError, which stops the backup.
 * `parseManifest` checks the order of points in time.
 */
import { InvariantError, decodeRowBlock, fromLatin1, quoteKey, type KeyRange } from "@rhea/common";
import { engineRange } from "@rhea/proto";
import type { CutRegion, RowBlock } from "../cut/cut.js";
import { byStart, describeRange } from "../cut/key-ranges.js";
import type { ManifestBody } from "../repository/manifest.js";
import type { RangeMap } from "../repository/range-map.js";
import type { RegionPlan } from "./plan-region.js";

const violation = (finding: string): InvariantError =>
  new InvariantError(`the backup stops without storing this point: ${finding}`);
const quote = (key: string): string => quoteKey(fromLatin1(key));

/**
 * Passes on a region's blocks. Their rows must lie in the region. A full copy has only puts, in key order, because a
 * restore merges it as a sorted run.
 */
export async function* checkedBlocks(
  blocks: AsyncIterable<RowBlock>,
  region: CutRegion,
  { isFullCopy }: { readonly isFullCopy: boolean },
): AsyncGenerator<RowBlock> {
  const sent = (what: string) => violation(`the store sent ${what} for region ${region.regionId}`);
  let previous = "";
  for await (const block of blocks) {
    let rowCount = 0;
    for (const row of decodeRowBlock(block.bytes)) {
      const key = row.kind === "deleteRange" ? row.start : row.key;
      const { start, end } = engineRange(key.charAt(0), region);
      if (key < start || key >= end || (row.kind === "deleteRange" && row.end > end))
        throw sent(`a ${row.kind} of row ${quote(key)} outside ${describeRange(region)}`);
      if (isFullCopy && (row.kind !== "put" || key <= previous))
        throw sent(`a ${row.kind} of row ${quote(key)} after ${quote(previous)} in a full copy`);
      previous = key;
      rowCount++;
    }
    if (rowCount !== block.rowCount) throw sent(`a block of ${rowCount} rows as one of ${block.rowCount}`);
    yield block;
  }
}

/**
 * A point must account for each key once, as updated, unchanged or missing. Whatever it does not copy in full must
 * continue the archived range from exactly its revision.
 */
export function checkContinuity(
  { updates, gaps }: Pick<ManifestBody, "updates" | "gaps">,
  plans: readonly RegionPlan[],
  archived: RangeMap,
): void {
  for (const plan of plans) {
    if (plan.kind === "copy" || plan.kind === "reuse") continue;
    const { regionId, revision } = plan.region;
    const from = plan.kind === "changes" ? plan.sinceRevision : revision;
    const known = archived.containing(plan.region)?.revision;
    if (known !== from || revision < from)
      throw violation(`region ${regionId} goes from revision ${from} to ${revision}, and the archive has ${known}`);
  }
  const unchanged = plans.filter(({ kind }) => kind === "unchanged").map(({ region }) => region);
  const ranges: KeyRange[] = [...updates, ...gaps, ...unchanged].sort(byStart);
  let next: string | undefined = "";
  for (const range of ranges) {
    if (range.start !== next)
      throw violation(
        `${describeRange(range)} follows ${next === undefined ? "the last range" : `key ${quote(next)}`}`,
      );
    next = range.end === "" ? undefined : range.end;
  }
  if (next !== undefined) throw violation(`no range covers the keys from ${quote(next)} on`);
}
