/** One region as PD knows it. Keys are Latin-1 strings (one char per byte). */
import { fromLatin1, toLatin1 } from "@rhea/common";
import { PeerRole, type Region, type RegionInit } from "@rhea/proto";

export interface RegionPeer {
  readonly peerId: number;
  readonly storeId: number;
  readonly role: PeerRole;
}

/** What is persisted of a region: range, epoch, peers. An empty `endKey` is the end of the keyspace. */
export interface RegionDescriptor {
  readonly regionId: number;
  readonly startKey: string;
  readonly endKey: string;
  readonly confVer: number;
  readonly version: number;
  readonly peers: readonly RegionPeer[];
}

/**
 * A region with what its leader last reported. The map owns it; all others only read. The map updates it in place, so
 * use {@link descriptorOf} to keep an earlier state. /debug/cluster hides user keys only in fields whose names end in
 * `Key`.
 */
export interface RegionView extends RegionDescriptor {
  /** 0: no leader has reported to this PD leader yet, or the last one is no longer a peer. */
  readonly leaderPeerId: number;
  readonly leaderStoreId: number;
  readonly term: number;
  /** Peers that the leader has not heard from for a while. */
  readonly downPeerIds: readonly number[];
  /** Peers that lack a snapshot or lag far behind. */
  readonly pendingPeerIds: readonly number[];
  /** For each of `pendingPeerIds`, in the same order: monotonic ms since which every report has named it. */
  readonly pendingSinceMs: readonly number[];
  /** Peers within a small lag of the leader. */
  readonly caughtUpPeerIds: readonly number[];
  /** Bytes and keys, estimated by the leader. */
  readonly approximateSize: number;
  readonly approximateKeys: number;
  readonly bytesWritten: number;
  readonly bytesRead: number;
  readonly keysWritten: number;
  readonly keysRead: number;
  /** The interval that the read and write counters cover; 0 if unknown. */
  readonly intervalMs: number;
  /** The other region of a merge that is neither committed nor rolled back; 0: none. */
  readonly mergingWith: number;
  /** Monotonic ms of the last report; -1: none since this PD member became leader. */
  readonly reportedAtMs: number;
  /**
   * Monotonic ms since which it is idle (no load and no split); -1: not reported since. /debug/cluster shows this field
   * by name.
   */
  readonly quietSinceMs: number;
  /**
   * Since when the region has kept its raft term and gained no keys by a merge, in monotonic ms; -1 until the next
   * report. The leader needs some time after either change to measure size and load.
   */
  readonly steadySinceMs: number;
  /**
   * The region's version after its last split, or when PD first saw it. Unlike `version`, a merge does not raise it.
   */
  readonly splitVersion: number;
}

/** Reads a region from the wire. A missing epoch reads as (0, 0). */
export function regionFromProto(region: Region): RegionDescriptor {
  return {
    regionId: region.regionId,
    startKey: toLatin1(region.startKey),
    endKey: toLatin1(region.endKey),
    confVer: region.epoch?.confVer ?? 0,
    version: region.epoch?.version ?? 0,
    peers: region.peers.map(({ peerId, storeId, role }) => ({ peerId, storeId, role })),
  };
}

/** Writes a region for the wire. */
export function regionToProto(region: RegionDescriptor): RegionInit {
  return {
    regionId: region.regionId,
    startKey: fromLatin1(region.startKey),
    endKey: fromLatin1(region.endKey),
    epoch: { confVer: region.confVer, version: region.version },
    peers: region.peers,
  };
}

/** Whether the peer votes: voters, and both halves of a joint configuration. */
export function isVoter(peer: RegionPeer): boolean {
  return peer.role !== PeerRole.LEARNER;
}

export function votersOf(region: RegionDescriptor): readonly RegionPeer[] {
  return region.peers.filter(isVoter);
}

export function peerOnStore(region: RegionDescriptor, storeId: number): RegionPeer | undefined {
  return region.peers.find((peer) => peer.storeId === storeId);
}

export function peerById(region: RegionDescriptor, peerId: number): RegionPeer | undefined {
  return region.peers.find((peer) => peer.peerId === peerId);
}

/** Monotonic ms since which the peer is pending; undefined if it is not. */
export function pendingSince(region: RegionView, peerId: number): number | undefined {
  return region.pendingSinceMs[region.pendingPeerIds.indexOf(peerId)];
}

export function isJoint(region: RegionDescriptor): boolean {
  return region.peers.some((peer) => peer.role === PeerRole.INCOMING_VOTER || peer.role === PeerRole.DEMOTING_VOTER);
}

/** Whether two ranges share a key. */
export function rangesOverlap(
  a: { readonly startKey: string; readonly endKey: string },
  b: { readonly startKey: string; readonly endKey: string },
): boolean {
  return (b.endKey === "" || a.startKey < b.endKey) && (a.endKey === "" || b.startKey < a.endKey);
}

/** Whether `outer` has every key of `inner`. */
export function rangeCovers(
  outer: { readonly startKey: string; readonly endKey: string },
  inner: { readonly startKey: string; readonly endKey: string },
): boolean {
  const isLongEnough = outer.endKey === "" || (inner.endKey !== "" && inner.endKey <= outer.endKey);
  return outer.startKey <= inner.startKey && isLongEnough;
}

/** The key at which one region ends and the other begins; undefined if they are no neighbours. */
export function sharedBoundary(a: RegionDescriptor, b: RegionDescriptor): string | undefined {
  if (a.endKey !== "" && a.endKey === b.startKey) return a.endKey;
  return b.endKey !== "" && b.endKey === a.startKey ? b.endKey : undefined;
}

/**
 * A copy that stays as it is: the map changes its regions in place. It shares `peers`, so that array must only ever be
 * replaced, never modified.
 */
export function descriptorOf({ regionId, startKey, endKey, confVer, version, peers }: RegionDescriptor) {
  return { regionId, startKey, endKey, confVer, version, peers };
}

/** Says id and epoch, for messages: `region 12 (3,8)`. */
export function describeRegion(region: RegionDescriptor): string {
  return `region ${region.regionId} (${region.confVer},${region.version})`;
}
