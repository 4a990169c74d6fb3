/**
 * Unsafe recovery (JRaft's resetPeers): validation and log records for forcing a configuration on a group that lost its
 * quorum. `GroupReset` executes it. The reset jumps to a new range of terms (a generation), which fences the old
 * members. See docs/internals/raft.md.
 */
import { RheaError } from "@rhea/common";
import { encodeConfChangeV2, FIRST_RESET_TERM, generationOf, nextGenerationTerm } from "../../core/index.js";
import type { ConfChangeSingle, ConfState, HardState, Message, PeerId } from "../../core/types.js";
import type { GroupLog, LogRecord } from "../../log/api.js";
import type { PeerInfo } from "../api.js";
import { encodeChangeContext } from "./change-context.js";
import { requireList } from "./conf-goals.js";
import { findMember } from "./conf-plan.js";

/** A peer that is to take a configuration by force. */
export interface ResetPeer {
  readonly groupId: number;
  readonly peerId: PeerId;
  readonly members: readonly PeerInfo[];
}

/** Fills in the member's ID for a peer that is named only by its store. */
export function withId(members: readonly PeerInfo[], peer: PeerInfo): PeerInfo {
  return peer.peerId === 0 ? { ...peer, peerId: findMember(members, peer)?.peerId ?? 0 } : peer;
}

/**
 * Checks a configuration that is to be taken by force.
 * @throws RheaError INVALID_ARGUMENT or OPERATION_REFUSED that says why it cannot be.
 */
export function checkReset({ groupId, peerId, members }: ResetPeer, peers: readonly PeerInfo[]): void {
  requireList({ groupId }, peers);
  const refuse = (why: string): RheaError =>
    new RheaError("OPERATION_REFUSED", `group ${groupId}: cannot reset its peers: ${why}`, {
      details: { regionId: groupId },
    });
  const self = peers.find((peer) => peer.peerId === peerId);
  if (self === undefined) throw refuse(`peer ${peerId} is here and not in the list`);
  if (self.role !== "voter") throw refuse(`peer ${peerId} is here and would not vote`);
  const withoutId = peers.find((peer) => peer.peerId === 0);
  if (withoutId !== undefined)
    throw refuse(`the peer on store ${withoutId.storeId} is not a member, and has no id: add it afterwards`);
  for (const peer of peers) {
    const member = members.find((known) => known.peerId === peer.peerId);
    if (member === undefined || member.storeId === peer.storeId) continue;
    throw refuse(`peer ${peer.peerId} is on store ${member.storeId}, not ${peer.storeId}`);
  }
}

/** Whether a group has exactly these members already. */
export function isConfiguration(
  members: readonly PeerInfo[],
  confState: ConfState,
  peers: readonly PeerInfo[],
): boolean {
  if (confState.votersOutgoing.length > 0 || members.length !== peers.length) return false;
  return peers.every(({ peerId, role }) => members.some((member) => member.peerId === peerId && member.role === role));
}

/** The configuration in the form of the core. */
export function confStateOf(peers: readonly PeerInfo[]): ConfState {
  const ids = (wanted: PeerInfo["role"]): PeerId[] =>
    peers
      .filter(({ role }) => role === wanted)
      .map(({ peerId }) => peerId)
      .sort((a, b) => a - b);
  return { voters: ids("voter"), learners: ids("learner"), votersOutgoing: [], learnersNext: [], autoLeave: false };
}

/** What a reset writes, in one append. */
export interface ResetRecords {
  readonly records: readonly LogRecord[];
  readonly hardState: HardState;
  /** The index of the reset's entry. Committing it also commits all earlier entries. */
  readonly index: number;
}

/**
 * Builds the records that append a reset to `log`. `salt` is a random number in [0, 256) that goes into the new term.
 */
export function resetRecords(
  log: GroupLog,
  present: { readonly term: number; readonly members: readonly PeerInfo[] },
  peers: readonly PeerInfo[],
  salt: number,
): ResetRecords {
  const { groupId } = log;
  const index = log.lastIndex + 1;
  const term = nextGenerationTerm(present.term, salt);
  const data = encodeConfChangeV2({
    transition: "auto",
    changes: describeReset(present.members, peers),
    context: encodeChangeContext(peers, true),
  });
  // Nobody led this term, and nobody votes in it: the first campaign is in the next.
  const hardState = { term, vote: 0, commit: index };
  return {
    records: [
      { kind: "entries", groupId, entries: [{ term, index, type: "confChangeV2", data }] },
      { kind: "hardState", groupId, hardState },
    ],
    hardState,
    index,
  };
}

/** The reset as single changes, for state machines. The authoritative list is in the change's context. */
function describeReset(members: readonly PeerInfo[], peers: readonly PeerInfo[]): ConfChangeSingle[] {
  const stays = new Set(peers.map(({ peerId }) => peerId));
  const gone = members.filter(({ peerId }) => !stays.has(peerId));
  return [
    ...peers.map(({ peerId, role }): ConfChangeSingle => ({
      type: role === "voter" ? "addNode" : "addLearnerNode",
      nodeId: peerId,
    })),
    ...gone.map(({ peerId }): ConfChangeSingle => ({ type: "removeNode", nodeId: peerId })),
  ];
}

/**
 * Checks a message from a group that was reset, on a peer whose log predates the reset. A follower normally
 * acknowledges everything that it has committed, but this one may have committed entries that the reset discarded
 * ("diverged"). "drop" means that this message is inconclusive.
 */
export function checkAfterReset(message: Message, log: GroupLog, committed: number): "accept" | "diverged" | "drop" {
  if (message.term < FIRST_RESET_TERM || (message.type !== "app" && message.type !== "snap")) return "accept";
  const { truncatedIndex, truncatedTerm, lastIndex } = log;
  if (generationOf(log.term(lastIndex)) === generationOf(message.term)) return "accept";
  if (message.snapshot !== undefined) return message.snapshot.metadata.index > committed ? "accept" : "diverged";
  if (message.index > committed) return "accept";
  if (committed > lastIndex) return "drop";
  const check = (index: number, term: number): "accept" | "diverged" | "drop" => {
    if (index >= truncatedIndex) return log.term(index) === term ? "accept" : "diverged";
    return term > truncatedTerm ? "diverged" : "drop";
  };
  let decision = check(message.index, message.logTerm);
  let last = message.index;
  for (const entry of message.entries) {
    if (decision !== "accept" || entry.index > committed) break;
    decision = check(entry.index, entry.term);
    last = entry.index;
  }
  return decision === "accept" && last < committed ? "drop" : decision;
}

/** The error with which a peer of the old history stops. */
export function divergedError(groupId: number, committed: number, term: number): RheaError {
  const what = `group ${groupId} was reset by force (term ${term}) at a peer that lacked entries committed here (up to ${committed})`;
  return new RheaError("STALE_IDENTITY", `${what}: this peer's state is not the group's: remove it and add a new one`, {
    details: { regionId: groupId },
  });
}
