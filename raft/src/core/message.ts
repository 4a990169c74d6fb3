import { NO_PEER, type Entry, type Message, type MessageType, type PeerId } from "./types.js";

/** The shared empty list for messages without entries. */
export const NO_ENTRIES: readonly Entry[] = Object.freeze([]);

/**
 * The context of an empty append that only announces the commit index. A follower responds only to reject it; older
 * builds always respond.
 */
export const COMMIT_ANNOUNCEMENT: Uint8Array = Uint8Array.of(1);

export function isCommitAnnouncement({ type, context }: Message): boolean {
  return type === "app" && context?.length === 1 && context[0] === COMMIT_ANNOUNCEMENT[0];
}

/**
 * Builds a message; what is not given is 0, false, empty or absent. All messages have one shape, which keeps the hot
 * path fast.
 */
export function makeMessage(
  fields: Partial<Message> & Pick<Message, "type">,
  from: PeerId = fields.from ?? NO_PEER,
  term: number = fields.term ?? 0,
): Message {
  return {
    type: fields.type,
    to: fields.to ?? NO_PEER,
    from,
    term,
    logTerm: fields.logTerm ?? 0,
    index: fields.index ?? 0,
    entries: fields.entries ?? NO_ENTRIES,
    commit: fields.commit ?? 0,
    vote: fields.vote ?? NO_PEER,
    snapshot: fields.snapshot,
    reject: fields.reject ?? false,
    rejectHint: fields.rejectHint ?? 0,
    context: fields.context,
    responses: fields.responses,
  };
}

/** Whether only the host itself may step a message of this type. */
export function isLocalMessage(type: MessageType): boolean {
  switch (type) {
    case "hup":
    case "beat":
    case "unreachable":
    case "snapStatus":
    case "checkQuorum":
    case "storageAppend":
    case "storageAppendResp":
    case "storageApply":
    case "storageApplyResp":
      return true;
    default:
      return false;
  }
}

/** Whether a message of this type answers one of ours, and so counts only if its sender is a member. */
export function isResponseMessage(type: MessageType): boolean {
  switch (type) {
    case "appResp":
    case "voteResp":
    case "heartbeatResp":
    case "unreachable":
    case "readIndexResp":
    case "preVoteResp":
    case "storageAppendResp":
    case "storageApplyResp":
      return true;
    default:
      return false;
  }
}

/** Whether responses of this type acknowledge stored state, and so must wait until it is durable. */
export function waitsForStorage(type: MessageType): boolean {
  return type === "appResp" || type === "voteResp" || type === "preVoteResp";
}
