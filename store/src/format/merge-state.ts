/**
 * A region's role in a merge in progress, like TiKV's MergeState. Replicated, and stored as `bond` in its record and
 * snapshots (docs/internals/regions.md). It is plain JSON there, so field names and state strings must not change.
 */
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
export interface MergeState extends MergeAttempt {
  /**
   * `reserved`: a target that has neither committed nor aborted. `refused`: a target that has aborted and waits for the
   * source to roll back. `frozen`: a source, which serves no requests and changes only its applied index.
   */
  readonly state: "reserved" | "refused" | "frozen";
}
