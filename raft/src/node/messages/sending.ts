/**
 * Puts a group's message into the outbox to the receiver's store. Heartbeats and their responses become compact items,
 * which all groups send together and which a full outbox still accepts. They may overtake other messages.
 */
import { InvariantError } from "@rhea/common";
import { decodeReadSequence } from "../../core/index.js";
import type { Message, PeerId } from "../../core/types.js";
import type { Outbox } from "../../transport/outbox.js";
import type { GroupDescription } from "../api.js";
import { messageToWire, payloadBytes } from "./message-codec.js";

/** Used if the application provides no `describeGroup`. */
export const NO_DESCRIPTION: GroupDescription = {
  epoch: { confVer: 0, version: 0 },
  startKey: Buffer.alloc(0),
  endKey: Buffer.alloc(0),
};

/** The group's side of a message. */
export interface Sender {
  readonly groupId: number;
  /** Where its log begins; sent with heartbeats. */
  readonly truncatedIndex: number;
  /** On a heartbeat: whether the leader offers to quiesce. */
  readonly offersQuiesce: boolean;
  /** On a heartbeat response: the commit index at which the follower has quiesced, or 0. */
  readonly quiescedAt: number;
}

/** Queues a message; `description` goes with initial ones. False when the outbox is full: the message is lost. */
export function enqueueMessage(
  outbox: Outbox,
  { groupId, truncatedIndex, offersQuiesce, quiescedAt }: Sender,
  message: Message,
  description: GroupDescription | undefined,
): boolean {
  const { type, from: fromPeer, to: toPeer, term, commit } = message;
  if (type === "heartbeat") {
    const item = {
      groupId,
      fromPeer,
      toPeer,
      term,
      commit,
      readSeq: decodeReadSequence(message.context),
      truncatedIndex,
      quiet: offersQuiesce,
    };
    outbox.addHeartbeat(description === undefined ? item : { ...item, ...description, initial: true });
    return true;
  }
  if (type === "heartbeatResp") {
    const readSeq = decodeReadSequence(message.context);
    outbox.addAck({ groupId, fromPeer, toPeer, term, readSeq, quietCommit: quiescedAt });
    return true;
  }
  const wire = messageToWire(groupId, message, description);
  if (wire === undefined) throw new InvariantError(`group ${groupId}: ${type} is addressed to peer ${toPeer}`);
  return outbox.addMessage(wire, payloadBytes(message));
}

/**
 * Whether the target peer may not exist yet, so that the message must describe the group. Like TiKV's `is_initial_msg`.
 */
export function isInitialMessage(
  { type, commit, to }: Message,
  activity: { hasContact(peerId: PeerId): boolean },
): boolean {
  switch (type) {
    case "vote":
    case "preVote":
      return true;
    case "heartbeat":
      // A heartbeat's commit index is capped at what the peer has acknowledged, so it is 0 for a peer that is missing.
      return commit === 0;
    case "app":
    case "snap":
      return !activity.hasContact(to);
    default:
      return false;
  }
}
