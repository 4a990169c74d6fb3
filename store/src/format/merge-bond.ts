/** A region's part in a merge that is under way: replicated state, kept in its record and its snapshots (docs/internals/regions.md). */
import type { RegionDescriptor } from "./descriptor.js";

/** One attempt to merge two regions, both as they were when it began. */
export interface MergeAttempt {
  /** The region that stays. */
  readonly target: RegionDescriptor;
  /** Its neighbour, which ends. */
  readonly source: RegionDescriptor;
  /** The index of the reservation in the target's log. */
  readonly attempt: number;
}

/** While a region has one, it neither splits, nor changes its members, nor joins another merge. */
export interface MergeBond extends MergeAttempt {
  /**
   * `reserved`: a target whose log has not decided yet. `refused`: a target that waits for its source to move on.
   * `frozen`: a source, which serves nothing, and of which nothing changes but the applied index.
   */
  readonly state: "reserved" | "refused" | "frozen";
}
