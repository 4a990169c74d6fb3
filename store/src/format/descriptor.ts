/** A region as this store knows it, in memory. The wire form is `Region` of meta.proto. */
import { RheaError, fromLatin1, toLatin1, type RegionDetail, type KeyRange } from "@rhea/common";
import { PeerRole, Region, type Peer } from "@rhea/proto";
import type { PeerInfo } from "@rhea/raft";

/**
 * As in TiKV: `confVer` rises with each membership change, and `version` with each split and each committed or
 * rolled-back merge.
 */
export interface Epoch {
  readonly confVer: number;
  readonly version: number;
}

/**
 * Added to `confVer` by a forced membership reset, to exceed anything that the discarded history can have reached.
 * Every replica must add the same amount, and merges and data retention recognize a reset by a jump of this size, so it
 * must not change.
 */
export const FORCED_CONF_VERSIONS = 1_000;

/** A member of a region. */
export interface PeerDescriptor {
  readonly peerId: number;
  readonly storeId: number;
  readonly role: PeerRole;
}

/**
 * A region's range, epoch and members. Immutable: a change makes a new one. Merge states and merge tombstones store it
 * as plain JSON, so its field names, including nested ones, are part of the stored format.
 */
export interface RegionDescriptor extends KeyRange {
  readonly regionId: number;
  readonly epoch: Epoch;
  readonly peers: readonly PeerDescriptor[];
}

/** For messages, and for the details of errors. */
export function descriptorToProto(descriptor: RegionDescriptor): Region & RegionDetail {
  return {
    regionId: descriptor.regionId,
    startKey: fromLatin1(descriptor.start),
    endKey: fromLatin1(descriptor.end),
    epoch: { confVer: descriptor.epoch.confVer, version: descriptor.epoch.version },
    peers: descriptor.peers.map((peer): Peer => ({ peerId: peer.peerId, storeId: peer.storeId, role: peer.role })),
  };
}

/** Reads the wire form. Throws INVALID_ARGUMENT without an epoch or id. */
export function descriptorFromProto(region: Region): RegionDescriptor {
  if (region.epoch === null || region.regionId === 0) {
    throw new RheaError("INVALID_ARGUMENT", `region ${region.regionId}: a description needs an id and an epoch`);
  }
  return {
    regionId: region.regionId,
    start: toLatin1(region.startKey),
    end: toLatin1(region.endKey),
    epoch: { confVer: region.epoch.confVer, version: region.epoch.version },
    peers: region.peers.map((peer) => ({ peerId: peer.peerId, storeId: peer.storeId, role: peer.role })),
  };
}

/** The form in which JSON records hold it, except for a merge's. */
export function descriptorToBase64(descriptor: RegionDescriptor): string {
  return Buffer.from(Region.encode(descriptorToProto(descriptor)).finish()).toString("base64");
}

export function descriptorFromBase64(text: string): RegionDescriptor {
  return descriptorFromProto(Region.decode(Buffer.from(text, "base64")));
}

/** The members as the raft host names them. */
export function raftPeersOf({ peers }: RegionDescriptor): PeerInfo[] {
  return peers.map(({ peerId, storeId, role }) => ({
    peerId,
    storeId,
    role: role === PeerRole.LEARNER ? "learner" : "voter",
  }));
}
