/**
 * Plans the next step from a group's current configuration to the desired one: one change at a time, with new voters
 * added as learners first. It is stateless, so `ConfChanges` calls it after every step and a new leader can continue
 * the change.
 */
import { EMPTY_BYTES } from "@rhea/common";
import { isJoint } from "../../core/index.js";
import type { ConfChangeSingle, ConfChangeV2, ConfState, PeerId } from "../../core/types.js";
import type { PeerInfo } from "../api.js";
import { encodeChangeContext } from "./change-context.js";

/**
 * Peer IDs that a leader assigns are above this number, so that they never reuse the IDs that `firstPeers` gives
 * to initial members. IDs that a caller chooses are not checked against it.
 */
export const FIRST_ASSIGNED_ID = 1_000;

/** A whole configuration to reach. A peer id of 0 stands for "whoever is on that store, else a new one". */
export interface Goal {
  /** The request, for messages. */
  readonly what: string;
  readonly voters: readonly PeerInfo[];
  readonly learners: readonly PeerInfo[];
  /** Promotes peers without waiting for them to catch up. */
  readonly withoutCatchUp: boolean;
  /** Whether a leader that loses its vote first transfers leadership to a remaining voter. */
  readonly transfersLeadership: boolean;
}

export interface PlanInput {
  readonly self: PeerId;
  readonly confState: ConfState;
  readonly members: readonly PeerInfo[];
  /** Index that the next entry of this leader's log will get. */
  readonly nextIndex: number;
  isCaughtUp(peerId: PeerId): boolean;
}

/** What to do next. */
export type PlanStep =
  | { readonly kind: "done" }
  /** `adds` is the peer that this step adds as a learner, if any. */
  | { readonly kind: "propose"; readonly change: ConfChangeV2; readonly adds: PeerId | undefined }
  | { readonly kind: "catchUp"; readonly peers: readonly PeerId[] }
  /** Transfer leadership to one of these peers, which completes the change. */
  | { readonly kind: "transferLeader"; readonly to: readonly PeerId[] }
  /** The joint configuration is left by itself. */
  | { readonly kind: "wait" };

/** The change that ends a joint configuration. */
export const LEAVE_JOINT: ConfChangeV2 = { transition: "auto", changes: [], context: EMPTY_BYTES };

/** Returns the next step towards `goal`. */
export function planStep(goal: Goal, position: PlanInput): PlanStep {
  const { confState, self, members } = position;
  if (isJoint(confState)) {
    if (confState.autoLeave) return { kind: "wait" };
    if (confState.voters.includes(self)) return { kind: "propose", change: LEAVE_JOINT, adds: undefined };
    return { kind: "transferLeader", to: confState.voters };
  }
  const wanted = [...goal.voters, ...goal.learners].map((peer) => findMember(members, peer) ?? peer);
  const isNew = (peer: PeerInfo): boolean => !members.some(({ peerId }) => peerId === peer.peerId);
  const voters = wanted.slice(0, goal.voters.length);
  const first = wanted.find(({ peerId }) => peerId === 0) ?? (goal.withoutCatchUp ? undefined : voters.find(isNew));
  if (first !== undefined) return addLearner(first, position);

  const lagging = goal.withoutCatchUp
    ? []
    : voters.map(({ peerId }) => peerId).filter((id) => confState.learners.includes(id) && !position.isCaughtUp(id));
  if (lagging.length > 0) return { kind: "catchUp", peers: lagging };
  return changeRoles(goal, voters, wanted.slice(goal.voters.length), position);
}

/** Finds the member that a peer names: by its id, or by its store if it has no id. */
export function findMember(members: readonly PeerInfo[], { peerId, storeId }: PeerInfo): PeerInfo | undefined {
  if (peerId !== 0) return members.find((member) => member.peerId === peerId);
  return members.find((member) => member.storeId === storeId);
}

function addLearner(peer: PeerInfo, { nextIndex, members }: PlanInput): PlanStep {
  const highest = Math.max(0, ...members.map(({ peerId }) => peerId));
  // The ID derives from the index of the entry that adds the peer, so it is never reused in this group.
  const peerId = peer.peerId === 0 ? Math.max(FIRST_ASSIGNED_ID + nextIndex, highest + 1) : peer.peerId;
  const learner: PeerInfo = { ...peer, peerId, role: "learner" };
  const change = changeOf([{ type: "addLearnerNode", nodeId: peerId }], [learner], "auto");
  return { kind: "propose", change, adds: peerId };
}

/** The final change, once all new voters have caught up. */
function changeRoles(
  goal: Goal,
  voters: readonly PeerInfo[],
  learners: readonly PeerInfo[],
  { confState, members, self }: PlanInput,
): PlanStep {
  const changes: ConfChangeSingle[] = [];
  const named: PeerInfo[] = [];
  const add = (peer: PeerInfo, type: ConfChangeSingle["type"], role: PeerInfo["role"]): void => {
    changes.push({ type, nodeId: peer.peerId });
    named.push({ ...peer, role });
  };
  for (const peer of voters) if (!confState.voters.includes(peer.peerId)) add(peer, "addNode", "voter");
  for (const peer of learners) if (!confState.learners.includes(peer.peerId)) add(peer, "addLearnerNode", "learner");
  const stays = new Set([...voters, ...learners].map(({ peerId }) => peerId));
  for (const peer of members) if (!stays.has(peer.peerId)) add(peer, "removeNode", peer.role);
  if (changes.length === 0) return updateMetadata(goal, members);
  const leaves = confState.voters.includes(self) && !voters.some(({ peerId }) => peerId === self);
  const transition = leaves && goal.transfersLeadership ? "jointExplicit" : "auto";
  return { kind: "propose", change: changeOf(changes, named, transition), adds: undefined };
}

/** Proposes the next address or priority in which the goal differs from the members. */
function updateMetadata({ voters, learners }: Goal, members: readonly PeerInfo[]): PlanStep {
  for (const peer of [...voters, ...learners]) {
    const member = findMember(members, peer);
    if (member === undefined) continue;
    const { address = member.address, priority = member.priority } = peer;
    if (address === member.address && priority === member.priority) continue;
    const updated: PeerInfo = {
      ...member,
      ...(address === undefined ? {} : { address }),
      ...(priority === undefined ? {} : { priority }),
    };
    const change = changeOf([{ type: "updateNode", nodeId: member.peerId }], [updated], "auto");
    return { kind: "propose", change, adds: undefined };
  }
  return { kind: "done" };
}

function changeOf(
  changes: readonly ConfChangeSingle[],
  named: readonly PeerInfo[],
  transition: ConfChangeV2["transition"],
): ConfChangeV2 {
  return { transition, changes, context: encodeChangeContext(named) };
}
