/**
 * A consistent cut is a snapshot of all regions at one instant, pinned on their leaders' stores. Keys are Latin-1
 * strings.
 */
import type { KeyRange } from "@rhea/common";

/** Clocks that differ by no more than this agree. */
export const CLOCK_TOLERANCE_MS = 5_000;

/** The counters of a region at a cut. Manifests store them as JSON, so the fields must keep their names. */
export interface RangeState extends KeyRange {
  /** Rises with every change to the range's rows, across splits and merges. */
  readonly revision: number;
  /** The time against which the rows' expiries are measured, or 0 if no row expires. */
  readonly regionTimeMs: number;
  /** Where a sequence without a row starts. */
  readonly sequenceFloor: number;
}

export interface CutRegion extends RangeState {
  readonly regionId: number;
  readonly approximateBytes: number;
  /** The store knows which keys changed after any revision from this one on. */
  readonly trackedFromRevision: number;
}

/** Encoded rows; see `decodeRowBlock`. */
export interface RowBlock {
  readonly bytes: Uint8Array;
  readonly rowCount: number;
}

export interface Cut {
  readonly clusterId: number;
  /**
   * The id of the point from which the cluster was last restored, if PD knows one. Otherwise it can be empty or
   * `STARTED_EMPTY`.
   */
  readonly restoredFrom?: string;
  /** When the cluster began empty, in Unix time by PD's clock. 0 or absent if PD does not know, as after a rebuild. */
  readonly bootstrappedAtMs?: number;
  /** The revisions that the stores have skipped because they started from copied files, without both ends. */
  readonly skipped?: { readonly from: number; readonly to: number } | undefined;
  /** The instant of the cut in Unix time, by the caller's clock. */
  readonly timeMs: number;
  /** The same instant by each store's clock, or `timeMs` where that agrees. */
  readonly storeTimesMs?: readonly number[];
  /**
   * Identifies each store process that took part. Revisions of two cuts are comparable only if they share a process,
   * since disks can be rolled back.
   */
  readonly storeBoots: readonly string[];
  /** In key order, without overlaps. */
  readonly regions: readonly CutRegion[];
  /** The ranges that `regions` does not cover. The cut is complete if there are none. */
  readonly gaps: readonly (KeyRange & { readonly reason: string })[];
  /**
   * Reads all rows of a region in engine key order, or with `sinceRevision` the changes after that revision, which must
   * be at least `trackedFromRevision`. Throws if the store has lost the cut. A region can be read repeatedly, and
   * several can be read at once. The caller keeps the blocks, so their buffers must not be reused.
   */
  read(region: CutRegion, sinceRevision?: number): AsyncIterable<RowBlock>;
  /** Unpins the cut. Never throws. */
  close(): Promise<void>;
}

export interface CutSource {
  /** Retries for a few seconds to get a complete cut, and then returns one with gaps. */
  take(signal?: AbortSignal): Promise<Cut>;
}
