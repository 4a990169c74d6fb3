/**
 * Translates each membership request into the complete desired configuration, and rejects invalid requests. Pure;
 * `conf-plan.ts` plans the steps.
 */
import { RheaError } from "@rhea/common";
import { checkPriorities } from "../../core/priority.js";
import type { PeerId } from "../../core/types.js";
import type { PeerInfo } from "../api.js";
import { findMember, type Goal } from "./conf-plan.js";

/** The group as it is, outside of a joint configuration. */
export interface CurrentConfig {
  readonly groupId: number;
  readonly self: PeerId;
  readonly members: readonly PeerInfo[];
}

/** A goal without `withoutCatchUp`, which comes from the request's options. */
export type DesiredConfig = Omit<Goal, "withoutCatchUp">;

/** Adds a voter or learner, or promotes a learner. */
export function addPeerGoal(current: CurrentConfig, peer: PeerInfo): DesiredConfig {
  const existing = matchMember(current, peer);
  if (existing?.role === "voter" && peer.role === "learner") {
    const why = `peer ${existing.peerId} is already a voter: change the configuration to one in which it is a learner`;
    throw refused(current, why);
  }
  return merge(current, "addPeer", [peer]);
}

/** Removes a peer. Removing a non-member succeeds. */
export function removePeerGoal(current: CurrentConfig, peerId: PeerId): DesiredConfig {
  const { self, members } = current;
  const existing = members.find((member) => member.peerId === peerId);
  const voters = members.filter(({ role }) => role === "voter");
  if (existing?.role === "voter" && voters.length === 1) {
    throw refused(current, `peer ${peerId} is its only voter: add another first`);
  }
  // The remaining voter might never learn that the removal committed, and could not be elected without the removed
  // peer's vote.
  if (existing?.role === "voter" && voters.length === 2 && peerId === self) {
    throw refused(current, `peer ${peerId} leads it and is one of two voters: transfer leadership to the other first`);
  }
  const left = members.filter((member) => member.peerId !== peerId);
  return { ...goal("removePeer", left), transfersLeadership: false };
}

/** Sets the voters; peers named as learners become or stay learners, learners that are not named stay what they are. */
export function changePeersGoal(current: CurrentConfig, peers: readonly PeerInfo[]): DesiredConfig {
  requireList(current, peers);
  if (!peers.some(({ role }) => role === "voter")) {
    throw refused(current, `the configuration has no voter`);
  }
  const named = new Set(peers.map((peer) => matchMember(current, peer)?.peerId));
  const rest = current.members.filter(({ peerId, role }) => role === "learner" && !named.has(peerId));
  return goal("changePeers", [...peers, ...rest]);
}

export function addLearnersGoal(current: CurrentConfig, peers: readonly PeerInfo[]): DesiredConfig {
  return merge(current, "addLearners", requireLearners(current, peers));
}

/** Removes learners, ignoring non-members. */
export function removeLearnersGoal(current: CurrentConfig, peerIds: readonly PeerId[]): DesiredConfig {
  const { members } = current;
  const voter = members.find(({ peerId, role }) => role === "voter" && peerIds.includes(peerId));
  if (voter !== undefined) throw refused(current, `peer ${voter.peerId} is a voter, not a learner`);
  const left = members.filter(({ peerId }) => !peerIds.includes(peerId));
  return goal("removeLearners", left);
}

/** Makes these, and no others, the learners. */
export function resetLearnersGoal(current: CurrentConfig, peers: readonly PeerInfo[]): DesiredConfig {
  const voters = current.members.filter(({ role }) => role === "voter");
  return goal("resetLearners", [...voters, ...requireLearners(current, peers)]);
}

/** Makes a voter of a learner. */
export function promoteGoal(current: CurrentConfig, peerId: PeerId): DesiredConfig {
  const learner = current.members.find((member) => member.peerId === peerId);
  if (learner === undefined) {
    throw new RheaError("NOT_FOUND", `group ${current.groupId}: peer ${peerId} is not a member: add it first`, {
      details: { regionId: current.groupId },
    });
  }
  return merge(current, "learnerToFollower", [{ ...learner, role: "voter" }]);
}

/**
 * Checks a list of peers that is to be a whole configuration, or a part of one.
 * @throws RheaError INVALID_ARGUMENT where a peer has no store or an invalid priority, OPERATION_REFUSED where an id or
 *   store repeats.
 */
export function requireList({ groupId }: { readonly groupId: number }, peers: readonly PeerInfo[]): void {
  const ids = new Set<number>();
  const stores = new Set<number>();
  for (const { peerId, storeId, priority } of peers) {
    // Once committed, an invalid priority would stop every member's host at its next election.
    if (priority !== undefined) checkPriorities(new Map([[peerId, priority]]));
    if (storeId === 0) {
      const who = peerId === 0 ? "a peer" : `peer ${peerId}`;
      throw new RheaError("INVALID_ARGUMENT", `group ${groupId}: ${who} is named without its store`);
    }
    if ((peerId !== 0 && ids.has(peerId)) || stores.has(storeId)) {
      throw refused({ groupId }, `peer ${peerId} on store ${storeId} is named twice, or two peers on one store`);
    }
    ids.add(peerId);
    stores.add(storeId);
  }
}

function requireLearners(current: CurrentConfig, peers: readonly PeerInfo[]): PeerInfo[] {
  requireList(current, peers);
  return peers.map((peer) => {
    const existing = matchMember(current, peer);
    if (existing?.role === "voter") throw refused(current, `peer ${existing.peerId} is a voter, not a learner`);
    return { ...peer, role: "learner" };
  });
}

/** Returns the existing member that matches `peer`. Throws if that member is on another store. */
function matchMember(current: CurrentConfig, peer: PeerInfo): PeerInfo | undefined {
  requireList(current, [peer]);
  const existing = findMember(current.members, peer);
  if (existing !== undefined && existing.storeId !== peer.storeId) {
    const why = `peer ${peer.peerId} is on store ${existing.storeId}, not ${peer.storeId}: use a new peer id`;
    throw refused(current, why);
  }
  return existing;
}

/** The present configuration with some peers added, or in another role. */
function merge(current: CurrentConfig, what: string, peers: readonly PeerInfo[]): DesiredConfig {
  const replaced = new Set(peers.map((peer) => findMember(current.members, peer)?.peerId));
  return goal(what, [...current.members.filter(({ peerId }) => !replaced.has(peerId)), ...peers]);
}

function goal(what: string, peers: readonly PeerInfo[]): DesiredConfig {
  const voters = peers.filter(({ role }) => role === "voter");
  const learners = peers.filter(({ role }) => role === "learner");
  return { what, voters, learners, transfersLeadership: true };
}

function refused({ groupId }: { readonly groupId: number }, why: string): RheaError {
  return new RheaError("OPERATION_REFUSED", `group ${groupId}: ${why}`, { details: { regionId: groupId } });
}
