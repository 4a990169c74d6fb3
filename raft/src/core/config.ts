import { RheaError } from "@rhea/common";
import type { RaftEvent } from "./events.js";
import { NO_LIMIT, type PeerId, type ReadOnlyOption, type SharedLoad, type Storage } from "./types.js";

/** Is the priority of a peer that campaigns without asking for priorities. */
export const NO_PRIORITY = -1;

/** Configures one peer of one group. */
export interface RaftConfig {
  /** Is this peer's id, above 0. */
  readonly id: PeerId;
  /** Is the number of ticks without a leader's sign of life before an election; must exceed `heartbeatTick` (10 times is usual). */
  readonly electionTick: number;
  /** Is the number of ticks between two heartbeats of a leader, at least 1. */
  readonly heartbeatTick: number;
  /** What is durable. */
  readonly storage: Storage;
  /** Is the last index the state machine already holds; entries up to it are not handed out again. Default 0. */
  readonly applied?: number;
  /** Replaces `advance()` by storage messages that carry their own acknowledgements. Default false. */
  readonly asyncStorageWrites?: boolean;
  /** Bounds the entry bytes of one append message; 0 means one entry per message. Default no limit. */
  readonly maxSizePerMsg?: number;
  /** Bounds the committed entry bytes handed out and not yet applied; default (or 0) `maxSizePerMsg`. */
  readonly maxCommittedSizePerReady?: number;
  /** Bounds the payload bytes in a leader's uncommitted tail; beyond it proposals are dropped. Default (or 0) no limit. */
  readonly maxUncommittedEntriesSize?: number;
  /** Bounds the append messages in flight to one follower, at least 1. Default 256. */
  readonly maxInflightMsgs?: number;
  /** Bounds the entry bytes in flight to one follower; at least `maxSizePerMsg`. Default (or 0) no limit. */
  readonly maxInflightBytes?: number;
  /**
   * Finds what peers of several groups in the process of peer `id` have in flight together: the more others have, the less may be in flight to
   * it. Default: groups know nothing of each other. A peer that is given up must be told so (`RawNode.close`), as it would count for ever.
   */
  readonly loadOf?: ((id: PeerId) => SharedLoad) | undefined;
  /** Makes a leader step down when it has not heard from a quorum for an election timeout, and peers with a live leader refuse votes. Default false. */
  readonly checkQuorum?: boolean;
  /** Makes a candidate ask whether it could win before it raises its term (thesis 9.6). Default false. */
  readonly preVote?: boolean;
  /** Default "safe". All peers of a group must have the same. */
  readonly readOnlyOption?: ReadOnlyOption;
  /**
   * Is this peer's election priority: -1 does without (the default), 0 is never elected unless leadership is handed over to it, above 0
   * it campaigns only if no voter has a higher one (see `RawNode.setPriorities`), or none of those got elected for a while.
   */
  readonly priority?: number;
  /** Drops proposals on followers instead of forwarding them to the leader. Default false. */
  readonly disableProposalForwarding?: boolean;
  /** Lets membership changes into the log that do not fit the membership in effect; the host must then serialise them itself. Default false. */
  readonly disableConfChangeValidation?: boolean;
  /**
   * Tells the commit index with each request for a pre-vote, as raft-rs does. Without it two of three voters may never elect a leader: where the one with
   * the longer log does not know that the other's promotion is committed. Default false.
   */
  readonly commitWithPreVote?: boolean;
  /** Makes a leader step down when it is removed or becomes a learner. Default false. */
  readonly stepDownOnRemoval?: boolean;
  /** Returns a uniform integer of [0, n). It spreads election timeouts. */
  readonly random: (n: number) => number;
  /** Receives what a log file would: called synchronously, must not call back into the core. */
  readonly onEvent?: (event: RaftEvent) => void;
}

/** Is a configuration with all defaults filled in. */
export type ResolvedRaftConfig = Required<Omit<RaftConfig, "onEvent" | "loadOf">> & Pick<RaftConfig, "loadOf">;

/**
 * Checks a configuration and fills in the defaults.
 * @throws RheaError INVALID_CONFIG naming the option and its value.
 */
export function resolveRaftConfig(config: RaftConfig): ResolvedRaftConfig {
  const { id, electionTick, heartbeatTick, storage, random } = config;
  const maxSizePerMsg = config.maxSizePerMsg ?? NO_LIMIT;
  const resolved: ResolvedRaftConfig = {
    id,
    electionTick,
    heartbeatTick,
    storage,
    random,
    applied: config.applied ?? 0,
    asyncStorageWrites: config.asyncStorageWrites ?? false,
    maxSizePerMsg,
    // At least 1, so that a limit of "one entry at a time" lets one entry through.
    maxCommittedSizePerReady: Math.max(1, orElse(config.maxCommittedSizePerReady, maxSizePerMsg)),
    maxUncommittedEntriesSize: orElse(config.maxUncommittedEntriesSize, NO_LIMIT),
    maxInflightMsgs: config.maxInflightMsgs ?? 256,
    maxInflightBytes: orElse(config.maxInflightBytes, NO_LIMIT),
    loadOf: config.loadOf,
    checkQuorum: config.checkQuorum ?? false,
    preVote: config.preVote ?? false,
    readOnlyOption: config.readOnlyOption ?? "safe",
    priority: config.priority ?? NO_PRIORITY,
    disableProposalForwarding: config.disableProposalForwarding ?? false,
    disableConfChangeValidation: config.disableConfChangeValidation ?? false,
    commitWithPreVote: config.commitWithPreVote ?? false,
    stepDownOnRemoval: config.stepDownOnRemoval ?? false,
  };
  require(Number.isSafeInteger(id) && id > 0, `id is ${id}: it must be a whole number above 0`);
  require(heartbeatTick > 0, `heartbeatTick is ${heartbeatTick}: it must be above 0`);
  require(electionTick >
    heartbeatTick, `electionTick is ${electionTick}: it must exceed heartbeatTick (${heartbeatTick})`);
  require(resolved.maxInflightMsgs > 0, `maxInflightMsgs is ${resolved.maxInflightMsgs}: it must be above 0`);
  require(resolved.maxInflightBytes >= maxSizePerMsg ||
    resolved.maxInflightBytes ===
      NO_LIMIT, `maxInflightBytes is ${resolved.maxInflightBytes}: it must be at least maxSizePerMsg (${maxSizePerMsg})`);
  require(Number.isSafeInteger(resolved.priority) &&
    resolved.priority >=
      NO_PRIORITY, `priority is ${resolved.priority}: it must be -1 (off), 0 (never elected) or a whole number above`);
  require(resolved.readOnlyOption === "safe" ||
    resolved.checkQuorum, "readOnlyOption is leaseBased: that needs checkQuorum, else an old leader never notices that it is one");
  return resolved;
}

function orElse(value: number | undefined, fallback: number): number {
  return value === undefined || value === 0 ? fallback : value;
}

function require(condition: boolean, message: string): void {
  if (!condition) throw new RheaError("INVALID_CONFIG", `raft: ${message}`);
}
