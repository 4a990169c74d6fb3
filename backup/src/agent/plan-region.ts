/**
 * Chooses the cheapest way to back up one region. Pure.
 *
 * - A revision identifies a range's rows: at equal revisions no row is read.
 * - Changes are archived only on top of one archived range that contains the whole region, and only if the store has
 *   tracked every key that changed since that range's revision.
 * - An earlier chain's blocks are reused only if they are a full copy at this revision, with no changes on top.
 * - Anything else gets a full copy, which is always correct.
 */
import type { CutRegion } from "../cut/cut.js";
import type { RangeMap } from "../repository/range-map.js";
import type { BlockRef } from "../repository/restore-point.js";

export type RegionPlan = { readonly region: CutRegion } & (
  | { readonly kind: "unchanged" }
  /** The rows are unchanged, but the bounds or the region's time are not. */
  | { readonly kind: "state" }
  | { readonly kind: "changes"; readonly sinceRevision: number }
  | { readonly kind: "copy" }
  /** An earlier chain has a full copy at this revision. */
  | { readonly kind: "reuse"; readonly blocks: readonly BlockRef[] }
);

/**
 * Decides how to bring a region's backup up to a consistent cut (a cluster-wide snapshot). The maps' revisions must be
 * comparable with the cut's.
 */
export function planRegion(region: CutRegion, archived: RangeMap, reusable: RangeMap | undefined): RegionPlan {
  const known = archived.containing(region);
  if (known === undefined) {
    const earlier = reusable?.containing(region);
    const isCurrent = earlier?.revision === region.revision && earlier.lastChange === undefined;
    return isCurrent ? { region, kind: "reuse", blocks: earlier.copy } : { region, kind: "copy" };
  }
  if (known.revision === region.revision) {
    const isSame = (["start", "end", "regionTimeMs", "sequenceFloor"] as const).every(
      (field) => known[field] === region[field],
    );
    return { region, kind: isSame ? "unchanged" : "state" };
  }
  const isTracked = region.trackedFromRevision <= known.revision && known.revision < region.revision;
  return isTracked ? { region, kind: "changes", sinceRevision: known.revision } : { region, kind: "copy" };
}
