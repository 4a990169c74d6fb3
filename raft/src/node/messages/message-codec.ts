/**
 * Converts between the core's messages and protobuf. An "initial" message also carries the group's epoch and range, so
 * that the receiver can create the peer.
 */
import {
  RAFT_TYPES,
  type HeartbeatAckItem,
  type HeartbeatItem,
  type RaftEntry,
  type RaftMessage,
  type RaftMessageInit,
  type RaftSnapshotMeta,
  type RaftSnapshotMetaInit,
} from "@rhea/proto";
import { EMPTY_CONF_STATE, encodeReadSequence, makeMessage } from "../../core/index.js";
import type { ConfState, Entry, Message, MessageType } from "../../core/types.js";
import type { SnapshotPosition } from "../../snapshot/api.js";
import type { GroupDescription, PeerInfo } from "../api.js";
import { peerFromWire, peerToWire } from "../members/membership.js";

const WIRE_TYPES = RAFT_TYPES satisfies Partial<Record<MessageType, number>>;

type WireType = keyof typeof WIRE_TYPES;

const TYPES_BY_NUMBER: readonly (WireType | undefined)[] = (() => {
  const types: (WireType | undefined)[] = [];
  for (const [type, number] of Object.entries(WIRE_TYPES)) types[number] = type as WireType;
  return types;
})();

/** The numbers of entry types on the wire: positions here. Fixed. */
const ENTRY_KINDS: readonly Entry["type"][] = ["normal", "confChange", "confChangeV2"];

function isWireType(type: MessageType): type is WireType {
  return type in WIRE_TYPES;
}

/** Returns the payload bytes a message carries: what counts against queues. */
export function payloadBytes(message: Message): number {
  let bytes = 0;
  for (const { data } of message.entries) bytes += data.length;
  return bytes;
}

/**
 * Encodes a message to another peer; `description` goes with initial ones. Undefined for types that never leave a
 * process.
 */
export function messageToWire(
  groupId: number,
  message: Message,
  description: GroupDescription | undefined,
): RaftMessageInit | undefined {
  if (!isWireType(message.type)) return undefined;
  const wire: RaftMessageInit = {
    type: WIRE_TYPES[message.type],
    groupId,
    fromPeer: message.from,
    toPeer: message.to,
    term: message.term,
    logTerm: message.logTerm,
    index: message.index,
    commit: message.commit,
    reject: message.reject,
    rejectHint: message.rejectHint,
    context: message.context,
    entries: message.entries.map(entryToWire),
  };
  if (description === undefined) return wire;
  const { epoch, startKey, endKey } = description;
  return { ...wire, initial: true, epoch, startKey, endKey };
}

/** Decodes a message; undefined for a type this version does not know. */
export function messageFromWire(wire: RaftMessage): Message | undefined {
  const type = TYPES_BY_NUMBER[wire.type];
  if (type === undefined) return undefined;
  return makeMessage({
    type,
    to: wire.toPeer,
    from: wire.fromPeer,
    term: wire.term,
    logTerm: wire.logTerm,
    index: wire.index,
    entries: wire.entries.map(entryFromWire),
    commit: wire.commit,
    reject: wire.reject,
    rejectHint: wire.rejectHint,
    context: wire.context.length === 0 ? undefined : wire.context,
  });
}

/** Decodes a heartbeat's item. */
export function heartbeatFromWire(item: HeartbeatItem): Message {
  return makeMessage({
    type: "heartbeat",
    to: item.toPeer,
    from: item.fromPeer,
    term: item.term,
    commit: item.commit,
    context: item.readSeq === 0 ? undefined : encodeReadSequence(item.readSeq),
  });
}

/** Decodes the item of a heartbeat's response. */
export function ackFromWire(item: HeartbeatAckItem): Message {
  return makeMessage({
    type: "heartbeatResp",
    to: item.toPeer,
    from: item.fromPeer,
    term: item.term,
    context: item.readSeq === 0 ? undefined : encodeReadSequence(item.readSeq),
  });
}

/** Reads epoch and range of an initial message. */
export function descriptionFromWire(wire: RaftMessage | HeartbeatItem): GroupDescription {
  const epoch = {
    confVer: wire.epoch?.confVer ?? 0,
    version: wire.epoch?.version ?? 0,
  };
  return { epoch, startKey: wire.startKey, endKey: wire.endKey };
}

/** Encodes what a snapshot holds. */
export function snapshotMetaToWire(
  index: number,
  term: number,
  confState: ConfState,
  peers: readonly PeerInfo[],
): RaftSnapshotMetaInit {
  return { index, term, confState, peers: peers.map(peerToWire) };
}

/** Decodes what a snapshot holds. */
export function snapshotMetaFromWire(meta: RaftSnapshotMeta): SnapshotPosition {
  const { voters, learners, votersOutgoing, learnersNext, autoLeave } = meta.confState ?? EMPTY_CONF_STATE;
  const confState = { voters, learners, votersOutgoing, learnersNext, autoLeave };
  return { index: meta.index, term: meta.term, confState, peers: meta.peers.map(peerFromWire) };
}

function entryToWire({ type, term, index, data }: Entry): RaftEntry {
  return { kind: type === "normal" ? 0 : ENTRY_KINDS.indexOf(type), term, index, data };
}

function entryFromWire({ kind, term, index, data }: RaftEntry): Entry {
  // An unknown kind must not pass for a user's bytes: the change-of-membership decoder will refuse it loudly.
  return { type: ENTRY_KINDS[kind] ?? "confChangeV2", term, index, data };
}
