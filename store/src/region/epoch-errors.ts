/**
 * Routing errors, like TiKV's region errors. They carry the current regions or leader so that the client can update its
 * route cache.
 */
import { RheaError, fromLatin1, type RegionDetail } from "@rhea/common";
import { NOT_PRIMARY } from "@rhea/proto";
import { descriptorToProto, type Epoch } from "../format/descriptor.js";
import type { MergeState } from "../format/merge-state.js";
import { partnerOf } from "./merge/rules.js";
import type { RegionView } from "./view.js";

/** Limit on the regions listed in one error, each up to 8 KiB. The client looks up the others. */
const MAX_HOLDERS = 16;

/** EPOCH_NOT_MATCH with the region and, for what it lost by a split, its neighbours on this store. `keys`: Latin-1. */
export function epochError(region: RegionView, requested: Epoch, keys: readonly string[]): RheaError {
  const { confVer, version } = region.descriptor.epoch;
  return new RheaError(
    "EPOCH_NOT_MATCH",
    `region ${region.regionId}: epoch (${requested.confVer},${requested.version}) does not match (${confVer},${version}): refresh the route and retry`,
    { details: { regionId: region.regionId, currentRegions: currentRegions(region, keys) } },
  );
}

/** KEY_NOT_IN_REGION with the regions that hold `keys` here. */
export function keyError(region: RegionView, key: string): RheaError {
  return new RheaError(
    "KEY_NOT_IN_REGION",
    `key ${fromLatin1(key.slice(0, 32)).toString("hex")} is not in region ${region.regionId}: refresh the route and retry`,
    { details: { regionId: region.regionId, currentRegions: currentRegions(region, [key]) } },
  );
}

/** REGION_NOT_FOUND for a peer that is uninitialized or was removed. */
export function notServedError({ regionId, context }: RegionView): RheaError {
  const message = `region ${regionId} is not served by store ${context.storeId}`;
  return new RheaError("REGION_NOT_FOUND", message, { details: { regionId } });
}

/**
 * The error that a frozen merge source returns. Clients try its other replicas, of which one may know the merged region
 * already.
 */
export function frozenError({ regionId }: RegionView): RheaError {
  return new RheaError("LEADER_NOT_AVAILABLE", `region ${regionId} is being merged into its neighbour; retry`, {
    details: { regionId },
  });
}

/** Clients retry it, because the switchover may be cancelled. */
export function fencedError(): RheaError {
  return new RheaError("SERVER_BUSY", NOT_PRIMARY, { details: { retryAfterMs: 250 } });
}

/** The refusal of a split, a change of members or another merge. */
export function mergingError(regionId: number, mergeState: MergeState): RheaError {
  const message = `region ${regionId} is merging with region ${partnerOf(mergeState)}; retry when that has finished`;
  return new RheaError("OPERATION_REFUSED", message, { details: { regionId } });
}

/** NOT_LEADER with the leader as far as known. */
export function notLeaderError(region: RegionView): RheaError {
  // A peer in error may still think that it leads: it is no hint for its clients.
  const leader = region.leader?.peerId === region.peerId ? undefined : region.leader;
  const { regionId, context } = region;
  return new RheaError("NOT_LEADER", `region ${regionId}: the peer on store ${context.storeId} is not the leader`, {
    details: { regionId, ...(leader && { leader: hintTo(region, leader) }) },
  });
}

/**
 * Turns a failure of this peer into a retryable error, because another replica may be able to serve. Errors that
 * clients already handle pass through. `maybeApplied` must be kept, or a write that may still commit would look
 * rejected.
 */
export function peerError(region: RegionView, failure: RheaError): RheaError {
  if (failure.code === "NOT_LEADER") return withHint(region, failure);
  if (failure.retryable || failure.code === "CORRUPTION" || failure.code === "DISK_FAILED") return failure;
  const { maybeApplied } = failure.details;
  return new RheaError(
    "LEADER_NOT_AVAILABLE",
    `region ${region.regionId}: its peer on store ${region.context.storeId} cannot serve, another may: ${failure.code}: ${failure.message}`,
    {
      details: { ...notLeaderError(region).details, ...(maybeApplied === undefined ? {} : { maybeApplied }) },
      cause: failure,
    },
  );
}

/** Raft names a leader by its raft port, which clients may not reach, or names none. */
function withHint(region: RegionView, failure: RheaError): RheaError {
  const { leader = notLeaderError(region).details.leader } = failure.details;
  if (leader === undefined) return failure;
  const details = { ...failure.details, leader: hintTo(region, leader) };
  return new RheaError("NOT_LEADER", failure.message, { details, cause: failure });
}

/** A leader with the address at which clients reach it, if that is known. */
function hintTo({ context }: RegionView, { peerId, storeId }: NonNullable<RegionView["leader"]>) {
  const address = context.clientAddress(storeId);
  return { peerId, storeId, ...(address === undefined ? {} : { address }) };
}

function currentRegions(region: RegionView, keys: readonly string[]): RegionDetail[] {
  const found = new Set<RegionView>([region]);
  for (const key of keys) {
    const holder = region.context.ranges.find(key);
    if (holder?.state === "live" && found.add(holder).size >= MAX_HOLDERS) break;
  }
  // A split leaves the child right behind its parent: one more hop saves the client a lookup.
  if (region.descriptor.end !== "") {
    const next = region.context.ranges.find(region.descriptor.end);
    if (next?.state === "live") found.add(next);
  }
  return [...found].map((holder) => descriptorToProto(holder.descriptor));
}
