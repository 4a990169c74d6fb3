/**
 * Builds the initial state of a bootstrap region, which is identical on all its stores, and of an uninitialized peer.
 */
import { RheaError, toLatin1 } from "@rhea/common";
import { PeerRole } from "@rhea/proto";
import { EMPTY_CONF_STATE } from "@rhea/raft/core";
import type { RegionDescriptor } from "../format/descriptor.js";
import type { StoredRegion } from "../region/replicated-state.js";
import { RegionSessions } from "../sessions/region-sessions.js";
import { FIRST_INDEX, FIRST_TERM } from "../region/split.js";
import type { InitialRegion } from "../base/api.js";

/**
 * Builds a bootstrap region's state. Its log starts at FIRST_INDEX rather than 0, so that a peer added later is always
 * sent a snapshot. Throws INVALID_ARGUMENT if this store is not among the voters.
 */
export function initialState(initial: InitialRegion, storeId: number): StoredRegion {
  const own = initial.voters.find((voter) => voter.storeId === storeId);
  if (own === undefined) {
    throw new RheaError("INVALID_ARGUMENT", `region ${initial.regionId}: store ${storeId} is not among its voters`);
  }
  const voters = [...initial.voters].sort((a, b) => a.peerId - b.peerId);
  const descriptor: RegionDescriptor = {
    regionId: initial.regionId,
    start: toLatin1(initial.startKey),
    end: toLatin1(initial.endKey),
    epoch: { confVer: 1, version: 1 },
    peers: voters.map(({ peerId, storeId: at }) => ({ peerId, storeId: at, role: PeerRole.VOTER })),
  };
  return {
    record: {
      descriptor,
      peerId: own.peerId,
      confState: { ...EMPTY_CONF_STATE, voters: voters.map(({ peerId }) => peerId) },
      logStarted: false,
      awaitingSnapshot: false,
    },
    applied: {
      index: FIRST_INDEX,
      term: FIRST_TERM,
      revision: 0,
      timestamp: 0,
      approximateSize: 0,
      approximateKeys: 0,
    },
    sessions: new RegionSessions(),
  };
}

/** An uninitialized peer, created by a raft message. It only reserves its range. */
export function awaitingState(descriptor: RegionDescriptor, peerId: number): StoredRegion {
  return {
    record: { descriptor, peerId, confState: EMPTY_CONF_STATE, logStarted: true, awaitingSnapshot: true },
    applied: { index: 0, term: 0, revision: 0, timestamp: 0, approximateSize: 0, approximateKeys: 0 },
    sessions: new RegionSessions(),
  };
}
