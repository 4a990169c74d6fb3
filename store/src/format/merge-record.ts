/**
 * Codecs for region merges: the source's tombstone and the wire form of a merge attempt (docs/internals/regions.md).
 */
import { RheaError } from "@rhea/common";
import type { MergeAttempt as WireAttempt, MergeAttemptInit } from "@rhea/proto";
import { descriptorFromProto, descriptorToProto, type RegionDescriptor } from "./descriptor.js";
import { mergedKey } from "./keys.js";
import { decodeJsonRecord } from "./region-record.js";
import type { MergeAttempt } from "./merge-state.js";

/**
 * Records that a region has ended, and where its keys went. It is written once the merge is committed, and stays.
 * Stored as JSON, so its field names must not change.
 */
export interface MergeTombstone {
  /** As it was at its end. */
  readonly source: RegionDescriptor;
  readonly into: number;
}

/** Undefined: this store knows of no merge that ended the region. Throws CORRUPTION. */
export function readMergeTombstone(
  state: { get(key: string): Buffer | undefined },
  regionId: number,
): MergeTombstone | undefined {
  const row = state.get(mergedKey(regionId));
  return row && (decodeJsonRecord(row, `tombstone of region ${regionId}`) as MergeTombstone);
}

export function attemptToProto({ target, source, attempt }: MergeAttempt): MergeAttemptInit {
  return { target: descriptorToProto(target), source: descriptorToProto(source), attempt };
}

/** Throws INVALID_ARGUMENT unless it describes both regions. */
export function attemptFromProto(wire: WireAttempt | null): MergeAttempt {
  if (!wire?.target || !wire.source) throw new RheaError("INVALID_ARGUMENT", "a merge needs its target and its source");
  return { target: descriptorFromProto(wire.target), source: descriptorFromProto(wire.source), attempt: wire.attempt };
}
