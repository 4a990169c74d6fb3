/**
 * A simulated region for PD's tests: the state that its raft group would have agreed on. It rejects the steps that raft
 * would.
 */
import { PeerRole, StepKind, type OperationStep, type RegionStatsInit } from "@rhea/proto";
import { toLatin1 } from "@rhea/common";
import { regionToProto, type RegionPeer } from "../cluster/index.js";

/** A region, its leader and how far its peers are. */
export interface VirtualRegion {
  regionId: number;
  startKey: string;
  endKey: string;
  confVer: number;
  version: number;
  peers: RegionPeer[];
  leaderPeerId: number;
  term: number;
  size: number;
  keys: number;
  /** Peers that have all data. */
  caughtUp: Set<number>;
  /** The other region of a merge that is in progress. */
  mergingWith?: number;
}

export type StepOutcome =
  | { readonly kind: "changed"; readonly children?: readonly VirtualRegion[] }
  | { readonly kind: "refused"; readonly code: string; readonly message: string };

const refused = (code: string, message: string): StepOutcome => ({ kind: "refused", code, message });

/** Makes the first region: one voter, the whole keyspace, epoch (1,1). */
export function firstRegion(regionId: number, peerId: number, storeId: number, size: number): VirtualRegion {
  return {
    regionId,
    startKey: "",
    endKey: "",
    confVer: 1,
    version: 1,
    leaderPeerId: peerId,
    term: 6,
    size,
    keys: 1000,
    peers: [{ peerId, storeId, role: PeerRole.VOTER }],
    caughtUp: new Set([peerId]),
  };
}

/** Executes a step as the leader's store would. */
export function executeStep(region: VirtualRegion, step: OperationStep): StepOutcome {
  if (step.epoch?.confVer !== region.confVer || step.epoch.version !== region.version) {
    return refused("EPOCH_NOT_MATCH", `step for (${step.epoch?.confVer ?? 0},${step.epoch?.version ?? 0})`);
  }
  if (region.mergingWith) return refused("CONF_CHANGE_BUSY", "it is merging");
  const { peer } = step;
  const present = region.peers.find((member) => member.peerId === peer?.peerId);
  switch (step.kind) {
    case StepKind.ADD_LEARNER:
      if (peer === null || present !== undefined) return refused("INVALID_ARGUMENT", "the peer is there");
      region.peers = [...region.peers, { peerId: peer.peerId, storeId: peer.storeId, role: PeerRole.LEARNER }];
      break;
    case StepKind.PROMOTE:
      if (present === undefined || !region.caughtUp.has(present.peerId))
        return refused("OPERATION_REFUSED", "not caught up");
      region.peers = region.peers.map((member) => (member === present ? { ...member, role: PeerRole.VOTER } : member));
      break;
    case StepKind.REMOVE_PEER:
      if (present === undefined || present.peerId === region.leaderPeerId)
        return refused("OPERATION_REFUSED", "leader");
      region.peers = region.peers.filter((member) => member !== present);
      break;
    case StepKind.TRANSFER_LEADER:
      if (present?.role !== PeerRole.VOTER) return refused("INVALID_ARGUMENT", "no voter");
      region.leaderPeerId = present.peerId;
      region.term++;
      return { kind: "changed" };
    case StepKind.SPLIT:
      return split(region, step);
    default:
      return refused("INVALID_ARGUMENT", `step kind ${step.kind}`);
  }
  region.confVer++;
  return { kind: "changed" };
}

/** The key at a share of the way between two keys, taken as binary fractions of 6 bytes. */
function keyBetween(start: string, end: string, share: number): string {
  const fraction = (key: string) => Buffer.from(key.slice(0, 6).padEnd(6, "\0"), "latin1").readUIntBE(0, 6);
  const bytes = Buffer.alloc(6);
  bytes.writeUIntBE(Math.floor(fraction(start) * (1 - share) + (end === "" ? 2 ** 48 : fraction(end)) * share), 0, 6);
  return bytes.toString("latin1");
}

function split(region: VirtualRegion, step: OperationStep): StepOutcome {
  const wanted = [step, ...step.furtherChildren];
  if (wanted.some(({ childPeerIds }) => childPeerIds.length !== region.peers.length))
    return refused("INVALID_ARGUMENT", "child peers");
  const parts = wanted.length + 1;
  const starts = wanted.map(({ splitKey }, at) =>
    splitKey.length > 0 ? toLatin1(splitKey) : keyBetween(region.startKey, region.endKey, (at + 1) / parts),
  );
  const [size, keys] = [Math.floor(region.size / parts), Math.floor(region.keys / parts)];
  const leaderIndex = region.peers.findIndex((member) => member.peerId === region.leaderPeerId);
  const children = wanted.map(({ childRegionId, childPeerIds }, at): VirtualRegion => ({
    regionId: childRegionId,
    startKey: starts[at] ?? "",
    endKey: starts[at + 1] ?? region.endKey,
    confVer: region.confVer,
    version: region.version + 1,
    peers: region.peers.map((member, i) => ({ ...member, peerId: childPeerIds[i] ?? 0 })),
    leaderPeerId: childPeerIds[leaderIndex] ?? 0,
    term: 6,
    size,
    keys,
    caughtUp: new Set(childPeerIds),
  }));
  Object.assign(region, {
    endKey: starts[0],
    version: region.version + 1,
    size: region.size - size * children.length,
    keys: region.keys - keys * children.length,
  });
  return { kind: "changed", children };
}

/** The leader's report. `isLive`: whether a store answers. */
export function reportOf(region: VirtualRegion, isLive: (storeId: number) => boolean): RegionStatsInit {
  const live = (peer: RegionPeer) => isLive(peer.storeId);
  return {
    region: regionToProto(region),
    leader: region.peers.find((peer) => peer.peerId === region.leaderPeerId) ?? null,
    term: region.term,
    mergingWith: region.mergingWith ?? 0,
    downPeers: region.peers.filter((peer) => !live(peer)).map((peer) => ({ peer, downSeconds: 1 })),
    pendingPeers: region.peers.filter((peer) => live(peer) && !region.caughtUp.has(peer.peerId)),
    approximateSize: region.size,
    approximateKeys: region.keys,
    progress: region.peers.map((peer) => ({
      peerId: peer.peerId,
      match: 1,
      caughtUp: live(peer) && region.caughtUp.has(peer.peerId),
    })),
  };
}
