/**
 * What readers of a repository work with. `ClusterMetadata` and `ObjectRef` are also stored in manifests as JSON, so
 * their fields must keep their names.
 */
import type { KeyRange } from "@rhea/common";
import type { ClusterConfigInit } from "@rhea/proto";
import type { Cut, RangeState } from "../cut/cut.js";
import type { ObjectCodec } from "../objects/object-codec.js";
import type { ObjectStore } from "../objects/object-store.js";

/**
 * A running agent archives at least this often, even if the cluster is idle. A new cluster takes a longer silence to
 * mean that its predecessor has stopped.
 */
export const MAX_POINT_GAP_MS = 120_000;
/** The longest time between rounds. Stores stop tracking changes when they see no agent for a few minutes. */
export const MAX_INTERVAL_MS = 60_000;

export interface Repository {
  readonly store: ObjectStore;
  readonly codec: ObjectCodec;
}

/** PD's part of a backup. */
export interface ClusterMetadata {
  /** When PD was asked, in Unix time. While PD is down, points repeat its last answer. */
  readonly timeMs: number;
  readonly featureLevel: number;
  /** Settings, users and grants. */
  readonly config: ClusterConfigInit;
  /** A timestamp that PD issued at `timeMs`, in decimal. */
  readonly timestamp: string;
}

/** The size and hash are those of the decoded content. */
export interface ObjectRef {
  readonly name: string;
  readonly bytes: number;
  readonly sha256: string;
}

/** A row block within an object. */
export interface BlockRef {
  readonly object: ObjectRef;
  readonly offset: number;
  readonly bytes: number;
  readonly rowCount: number;
}

/** Blocks written before a split also hold rows outside the range, which readers must skip. */
export interface PointRange extends RangeState {
  /** A full copy in engine key order, followed by changes in the order in which they apply. */
  readonly blocks: readonly BlockRef[];
  /** How many of `blocks` are the full copy. */
  readonly copyBlockCount: number;
}

export interface PointSummary {
  readonly id: string;
  readonly clusterId: number;
  /** Unix time; see `agreedTime`. */
  readonly timeMs: number;
  /** The ranges that cannot be restored from this point. */
  readonly gaps: Cut["gaps"];
  /** The highest region revision archived in the chain so far. */
  readonly highestRevision: number;
  /** Undefined if PD had not answered the agent yet, and there was no earlier point to inherit it from. */
  readonly metadata: ClusterMetadata | undefined;
}

export interface RestorePoint extends PointSummary {
  /** In key order. With `gaps`, they cover the key space. */
  readonly ranges: readonly PointRange[];
  /**
   * The chain's objects, oldest first. `readPoint` reads blocks in this order and skips those of unlisted objects, so
   * the manifests, which hold inline blocks, are listed too.
   */
  readonly objects: readonly ObjectRef[];
  /** Why this may not be the point that the user expects. */
  readonly warnings: readonly string[];
}

/** Selects the newest complete point by default. */
export interface PointSelector {
  /** The last point at or before this Unix time; see `parseTime`. */
  readonly atMs?: number | undefined;
  readonly id?: string | undefined;
  /** Needed if unrelated clusters share the repository. */
  readonly clusterId?: number | undefined;
  /** The default for `clusterId`, if that cluster has a point for the time. */
  readonly preferredClusterId?: number | undefined;
  /** Passes over clusters of other names, if one of this name has a point for the time. */
  readonly clusterName?: string | undefined;
  /** Selects the last successor of this cluster, or the cluster itself if it has none. */
  readonly successorOf?: number | undefined;
  /** Also accept a point with gaps outside these ranges. An empty list accepts any point. */
  readonly covering?: readonly KeyRange[] | undefined;
}
