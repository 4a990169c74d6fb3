/**
 * A region's snapshot: `manifest` (checksummed JSON) and `data` (frames of the journal's form: engine keys with their
 * values, then sessions under `S` + client id, then the changelog's chunks under `W`). See docs/internals/formats.md.
 *
 * Retained data is stored in this format too, and may outlast any number of upgrades, so old snapshots must stay
 * readable.
 */
import { RheaError } from "@rhea/common";
import type { ConfState } from "@rhea/raft";
import type { SentChanges } from "../changelog/snapshot-changes.js";
import { descriptorFromBase64, descriptorToBase64, type RegionDescriptor } from "../format/descriptor.js";
import type { MergeState } from "../format/merge-state.js";
import { decodeRegionJson, encodeRegionJson, type ApplyState, type RegionFence } from "../format/region-record.js";

/** File names in a snapshot transfer. Only a keyspace with a saved index has `index`. */
export const SNAPSHOT_FILES = { manifest: "manifest", data: "data", index: "index" } as const;
/**
 * Stands before the client id in a session's key. Like `CHANGES_KEY`, it must differ from every namespace of rows,
 * because the loader tells them apart by key alone.
 */
export const SESSION_PREFIX = "S";
/** The key of every chunk of changes. */
export const CHANGES_KEY = "W";

/** Everything of a snapshot but its rows. */
export interface SnapshotManifest {
  readonly descriptor: RegionDescriptor;
  readonly confState: ConfState;
  readonly applied: ApplyState;
  /** Whether the next entry deletes a range of which a part may be gone already: nobody reads before it is applied. */
  readonly isHalfDeleted?: boolean | undefined;
  readonly mergeState?: MergeState | undefined;
  readonly fence?: RegionFence | undefined;
  /** Absent: the region records none. */
  readonly changes?: SentChanges | undefined;
  /** Frames in `data`, its bytes, and the CRC over all of them. */
  readonly frames: number;
  readonly bytes: number;
  readonly hash: number;
}

export function encodeManifest(manifest: SnapshotManifest): Buffer {
  return encodeRegionJson({ ...manifest, descriptor: descriptorToBase64(manifest.descriptor) });
}

/** Decodes a manifest. Throws CORRUPTION, VERSION_UNSUPPORTED. */
export function decodeManifest(bytes: Buffer): SnapshotManifest {
  const json = decodeRegionJson(bytes, "snapshot manifest") as Omit<SnapshotManifest, "descriptor"> & {
    descriptor: string;
  };
  return { ...json, descriptor: descriptorFromBase64(json.descriptor) };
}

/** The error of a snapshot whose files do not hold what its manifest says. */
export function snapshotDamaged(regionId: number, file: string, what: string): RheaError {
  return new RheaError(
    "CORRUPTION",
    `region ${regionId}: snapshot file ${file}: ${what}; the leader will send another one`,
    {
      details: { regionId, file },
    },
  );
}
